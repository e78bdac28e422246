#!/usr/bin/env python3
"""Writes the Grafana dashboard, with the types, units and meanings of the metrics in docs/reference/telemetry.md.

With --check, it only compares the file, and checks that each alert has known metrics, a runbook and a test.
"""

import json
import re
import sys
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parents[1]
FOLDER = ROOT / "helm/novaflow/monitoring"
SOURCE = {"type": "prometheus", "uid": "${source}"}
JOB = '{job="$job"}'
ROW = re.compile(r"^\| `(nova_\w+)` \| (\w+) \| ?(.*?) \| (.*) \|$", re.MULTILINE)
METRICS = {row[0]: row[1:] for row in ROW.findall((ROOT / "docs/reference/telemetry.md").read_text())}


class Panel(NamedTuple):
    title: str
    metric: str
    by: str = ""
    # How the values of a gauge are combined. All coordinators report the same state.
    combine: str = "max"
    # A counter that does not exist until something has happened.
    is_rare: bool = False


SECTIONS = {
    "Work": [
        Panel("Submissions", "nova_api_submissions_total", "outcome"),
        Panel("Time to accept a submission", "nova_api_submit_seconds"),
        Panel("Open executions", "nova_executions_open"),
        Panel("Attempts", "nova_worker_attempts_total", "outcome"),
        Panel("Tasks that wait for a worker", "nova_queue_tasks"),
        Panel("Age of the oldest waiting task", "nova_queue_oldest_seconds"),
    ],
    "Workers": [
        Panel("Connected workers", "nova_worker_sessions"),
        Panel("Slots", "nova_slots"),
        Panel("Slots in use", "nova_leases"),
        Panel("Attempts by kind", "nova_worker_attempts_total", "kind"),
        Panel("Duration of attempts", "nova_worker_attempt_seconds", "kind"),
        Panel("Longest running attempt", "nova_worker_oldest_attempt_seconds"),
    ],
    "API and triggers": [
        Panel("Requests", "nova_api_requests_total", "status"),
        Panel("Refused submissions", "nova_api_refused_total", "reason", is_rare=True),
        Panel("Age of the history", "nova_history_age_seconds", "instance"),
        Panel("Triggered executions", "nova_trigger_fired_total", "kind", is_rare=True),
        Panel("Lag of Kafka triggers", "nova_trigger_kafka_lag_records"),
        Panel("Dead letters", "nova_trigger_dead_letters_total", "reason", is_rare=True),
    ],
    "Coordinators": [
        Panel("Leader", "nova_raft_is_leader", "instance"),
        Panel("Commit latency", "nova_coordinator_commit_seconds"),
        Panel("Disk sync latency", "nova_raft_log_sync_seconds", "instance"),
        Panel("Log entries", "nova_raft_log_entries_total", "instance"),
        Panel("Memory of the state", "nova_state_bytes", "kind"),
        Panel("Time until a certificate expires", "nova_certificate_expires_seconds", "use", "min"),
    ],
    "Schedulers and Kafka": [
        Panel("Shards", "nova_scheduler_shards", "instance"),
        Panel("Unread commands", "nova_bus_commands_lag_records"),
        Panel("Age of the oldest unsent message", "nova_outbox_oldest_seconds"),
    ],
    "Virtual machines": [
        Panel("Running machines", "nova_machines_running", combine="sum"),
        Panel("Migrations", "nova_machines_migrations_total", "outcome", is_rare=True),
        Panel("Shortest lease of a host", "nova_machines_lease_seconds", combine="min"),
    ],
}


def queries(panel: Panel) -> dict[str, str]:
    """The queries of a panel, by their legends."""
    by, series = panel.by, "{{" + panel.by + "}}" if panel.by else ""
    match METRICS[panel.metric][0]:
        case "histogram":
            buckets = f"sum by ({by + ', ' if by else ''}le) (rate({panel.metric}_bucket{JOB}[$__rate_interval]))"
            return {f"{series} p{it}".strip(): f"histogram_quantile(0.{it}, {buckets})" for it in (50, 99)}
        case "counter":
            zero = " or on () vector(0)" if panel.is_rare else ""
            return {series: f"sum by ({by}) (rate({panel.metric}{JOB}[$__rate_interval])){zero}"}
        case _:
            return {series or panel.title: f"{panel.combine} by ({by}) ({panel.metric}{JOB})"}


def chart(panel: Panel) -> dict[str, Any]:
    kind, unit, meaning = METRICS[panel.metric]
    if panel.by not in ("", "instance") and f"`{panel.by}`" not in meaning:
        sys.exit(f"{panel.metric} has no label {panel.by}")
    unit = "ops" if kind == "counter" else {"seconds": "s", "bytes": "bytes"}.get(unit, "short")
    targets = zip("AB", queries(panel).items(), strict=False)
    return {
        "type": "timeseries",
        "title": panel.title,
        "description": meaning,
        "datasource": SOURCE,
        "fieldConfig": {"defaults": {"unit": unit, "min": 0}, "overrides": []},
        "targets": [{"refId": name, "expr": query, "legendFormat": legend} for name, (legend, query) in targets],
    }


def dashboard() -> dict[str, Any]:
    panels: list[dict[str, Any]] = []
    top = 0
    for title, section in SECTIONS.items():
        panels.append({"type": "row", "title": title, "gridPos": {"x": 0, "y": top, "w": 24, "h": 1}})
        for at, panel in enumerate(section):
            panels.append(chart(panel) | {"gridPos": {"x": at % 3 * 8, "y": top + 1 + at // 3 * 7, "w": 8, "h": 7}})
        top = panels[-1]["gridPos"]["y"] + 7
    jobs = {"query": "label_values(nova_raft_term, job)", "datasource": SOURCE, "refresh": 2}
    variables = [
        {"name": "source", "label": "Data source", "type": "datasource", "query": "prometheus"},
        {"name": "job", "label": "Cluster", "type": "query", **jobs},
    ]
    return {
        "uid": "novaflow",
        "title": "NovaFlow",
        "schemaVersion": 36,
        "refresh": "30s",
        "graphTooltip": 1,
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": variables},
        "panels": [panel | {"id": number} for number, panel in enumerate(panels, 1)],
    }


def check_alerts() -> None:
    alerts = (FOLDER / "alerts.yaml").read_text()
    if unknown := {name.removesuffix("_bucket") for name in re.findall(r"\bnova_\w+", alerts)} - METRICS.keys():
        sys.exit(f"alerts.yaml uses metrics that do not exist: {unknown}")
    for file in ("docs/monitoring.md", "helm/tests/alerts.yaml"):
        named = set(re.findall(r"(?:^### |alertname: )(Nova\w+)", (ROOT / file).read_text(), re.MULTILINE))
        if different := named ^ set(re.findall(r"alert: (\w+)", alerts)):
            sys.exit(f"{file} and alerts.yaml differ in {different}")


if __name__ == "__main__":
    text = json.dumps(dashboard(), indent=1, ensure_ascii=False) + "\n"
    if sys.argv[1:] != ["--check"]:
        (FOLDER / "dashboard.json").write_text(text)
    elif (FOLDER / "dashboard.json").read_text() != text:
        sys.exit("dashboard.json is stale: run scripts/dashboard.py")
    else:
        check_alerts()
