"""Installs the chart, and upgrades, rolls back and repairs it while executions run. Started by scripts/chart.sh."""

import json
import math
import os
import shutil
import ssl
import sys
import threading
import unittest
import urllib.parse
from pathlib import Path

from kubernetes import NAMESPACE, NODE, ROOT, ControlPlane, Json, http, run, spawn, until
from node import Node

CHART = ROOT / "helm/novaflow"
API = f"nova-api.{NAMESPACE}.svc"
# A debug build can pretend to know a later feature level.
IMAGES = {"nova:old": {}, "nova:new": {"NOVA_PRETEND_LEVEL": "99"}}
STEPS = [
    {"id": "first", "type": "task", "kind": "sleep", "with": {"ms": 500}, "retry": 10},
    {"id": "second", "type": "task", "kind": "echo", "with": "${ input }", "pool": "large", "retry": 10},
]


class Client(threading.Thread):
    """Submits numbered executions through the Service, each until it is accepted."""

    def __init__(self, node: Node) -> None:
        super().__init__(daemon=True)
        [pod] = node.running("nova-coordinator-0")
        self.key = pod.execute("nova admin create-key admin").strip()
        self.certificates = pod.volumes["tls"]
        self.tls = ssl.create_default_context(cafile=self.certificates / "ca.pem")
        self.accepted: list[str] = []
        self.done = threading.Event()
        workflow: Json = {"apiVersion": "nova/v1", "kind": "Workflow", "metadata": {"name": "work"}}
        self.call("workflows", workflow | {"spec": {"do": STEPS, "output": "${ nodes.second.output }"}})
        self.call("secrets", {"name": "token", "value": "stored with the generated key"})

    def call(self, path: str, body: Json | None = None, **headers: str) -> Json:
        url, key = f"https://{API}:7700/api/v1/{path}", f"Bearer {self.key}"
        return dict(
            json.loads(until(path, lambda: http(url, body, None, self.tls, Authorization=key, **headers) or b"{}"))
        )

    def run(self) -> None:
        while not self.done.wait(0.2):
            number = len(self.accepted)
            body = {"workflow": "work", "input": {"number": number}}
            self.accepted.append(self.call("executions", body, Idempotency_Key=str(number))["id"])

    def check(self) -> None:
        assert self.is_alive()
        self.done.set()
        self.join()
        for number, execution in enumerate(self.accepted):
            result = self.call(f"executions/{execution}/result", Prefer="wait=15")
            assert (result["state"], result["output"]) == ("COMPLETED", {"number": number}), result
        print(f"all {len(self.accepted)} executions have completed")


def start_kafka(plane: ControlPlane, folder: Path, nova: Path) -> None:
    certificates = folder / "kafka-certificates"
    run(nova, "admin", "certs", "--dir", certificates, f"broker={NODE}")
    run(
        ROOT / "scripts/kafka.sh",
        "start",
        folder / "kafka",
        KAFKA_HOSTS=NODE,
        KAFKA_TLS=str(certificates),
        KAFKA_PASSWORD="test",
    )
    properties = (
        '{ "security.protocol" = "sasl_ssl", "ssl.ca.location" = "/etc/nova/kafka/ca.pem", '
        '"sasl.mechanism" = "SCRAM-SHA-512", "sasl.username" = "nova", "sasl.password" = "test" }'
    )
    data = {"properties": properties, "ca.pem": (certificates / "ca.pem").read_text()}
    plane.call("secrets", {"metadata": {"name": "kafka"}, "stringData": data})


def helm(node: Node, *arguments: str | Path) -> None:
    """Runs a command to its end. Fails as soon as a service crashes."""
    print("helm", *arguments, flush=True)
    log = node.folder / "helm.log"
    log.write_text("")
    process = spawn(log, "helm", *arguments, "--timeout=10m")
    until("the end of helm", lambda: node.crashes or process.poll() is not None, 660)
    process.kill()
    if node.crashes or process.returncode:
        raise ChildProcessError("\n".join(node.crashes) or log.read_text())


def refused(node: Node, why: str, *arguments: str | Path) -> None:
    try:
        helm(node, *arguments)
    except ChildProcessError as error:
        assert why in str(error), error
    else:
        raise AssertionError(f"not refused: {why}")


def change_version(node: Node, tag: str, *arguments: str | Path) -> list[str]:
    """Returns the pods in the order in which their services have started."""
    before, count = len(node.started), len(node.running())
    helm(node, *arguments, "--wait")
    until("all pods", lambda: [pod.is_ready for pod in node.running()] == [True] * count)
    assert [started for _, started in node.started[before:]] == [tag] * count, node.started[before:]
    return [name for name, _ in node.started[before:]]


def replace_member(node: Node) -> None:
    """The steps of docs/kubernetes.md."""
    helm(node, "upgrade", "nova", CHART, "--reuse-values", "--set=coordinator.replaced.1=4")
    [first], [old] = node.running("nova-coordinator-0"), node.running("nova-coordinator-1")
    first.execute("nova admin remove-member 2 --yes")
    node.plane.call("persistentvolumeclaims/data-nova-coordinator-1", method="DELETE")
    node.plane.call("pods/nova-coordinator-1", method="DELETE")
    old.join()
    add = f"nova admin add-member 4 http://nova-coordinator-1.nova-coordinator.{NAMESPACE}.svc:7710"
    until("the new member", lambda: first.execute(add))
    members = json.loads(first.execute("nova admin members -o json"))
    assert sorted(member["id"] for member in members if member["votes"]) == [1, 3, 4], members


def check_dashboard(node: Node, client: Client) -> None:
    """Every query has numbers in a real Prometheus."""
    tls, folder = client.certificates, node.folder
    settings = [
        f'coordinators=["http://nova-coordinator-0.nova-coordinator.{NAMESPACE}.svc:7710"]',
        f'tls={{ certificate = "{tls}/operator.pem", key = "{tls}/operator-key.pem", ca = "{tls}/ca.pem" }}',
        "name=node",
        f"qemu={os.environ['QEMU']}",
        f"data={folder}/machines",
    ]
    spawn(folder / "machines.log", node.nova, "serve", "machines", *(f"--set={it}" for it in settings))
    targets = [{"targets": ["127.0.0.1:7751"], "labels": {}}]
    for pod in node.running():
        scheme, port = ("https", 7700) if pod.name.startswith("nova-api") else ("http", 9090)
        targets.append({"targets": [f"{pod.address}:{port}"], "labels": {"__scheme__": scheme}})
    job = {
        "job_name": "nova",
        "scrape_interval": "2s",
        "static_configs": targets,
        "authorization": {"credentials": client.key},
        "tls_config": {"ca_file": f"{tls}/ca.pem", "server_name": API},
    }
    (folder / "prometheus.yaml").write_text(json.dumps({"scrape_configs": [job]}))
    flags = [f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/prometheus"]
    spawn(folder / "prometheus.log", "prometheus", *flags)
    panels = json.loads((CHART / "monitoring/dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]

    def check(query: str) -> None:
        url = f"http://127.0.0.1:9090/api/v1/query?query={urllib.parse.quote(query)}"
        until(
            query,
            lambda: any(math.isfinite(float(it["value"][1])) for it in json.loads(http(url))["data"]["result"]),
            60,
        )

    for query in queries:
        check(query.replace("$job", "nova").replace("$__rate_interval", "1m"))
    print(f"all {len(queries)} queries of the dashboard have data")


def check_operator(node: Node, client: Client) -> None:
    """Two operators run. The host of machines has the name of the only node."""
    call, pools = node.plane.call, f"/apis/novaflow.dev/v1/namespaces/{NAMESPACE}/workerpools"
    pool = f"{pools}/extra"

    def until_workers(count: int) -> None:
        wanted = {"wanted": count, "replicas": count, "workers": count}
        until(f"{count} workers", lambda: wanted.items() <= call(pool)["status"].items())

    def states() -> set[str]:
        both = client.call("workers")["workers"] + client.call("machine-hosts")["hosts"]
        return {it["state"] for it in both} - {"GONE"}

    head = {"apiVersion": "novaflow.dev/v1", "kind": "WorkerPool", "metadata": {"name": "extra"}}
    call(pools, head | {"spec": {"template": "lrge", "slots": 1}})
    until("the problem", lambda: "no workers.lrge" in str(call(pool).get("status")))
    for wrong in [{"replicas": -1}, {"autoscale": {"min": 3, "max": 2}}]:
        with unittest.TestCase().assertRaisesRegex(OSError, "422"):
            call(pool, {"spec": wrong}, "PATCH")
    call(pool, {"spec": {"template": "large"}}, "PATCH")
    call(f"{pool}/scale", {"spec": {"replicas": 2}}, "PATCH")
    until_workers(2)
    call(pool, {"spec": {"autoscale": {"max": 2, "cooldownSeconds": 5}}}, "PATCH")
    until_workers(0)
    spec = {"do": [{"id": "a", "type": "task", "kind": "noop", "pool": "extra"}]}
    client.call("workflows", {"apiVersion": "nova/v1", "kind": "Workflow", "metadata": {"name": "extra"}, "spec": spec})
    execution = client.call("executions", {"workflow": "extra"})["id"]
    until("a worker for the task", lambda: client.call(f"executions/{execution}")["state"] == "COMPLETED")
    call(pool, method="DELETE")
    until("the end of the pool", lambda: not node.running("nova-pool") and "extra" not in str(client.call("pools")))
    call("/api/v1/nodes", {"metadata": {"name": "node"}, "spec": {"unschedulable": True}})
    until("the drain", lambda: states() == {"DRAINING", "drained"})
    call("/api/v1/nodes/node", {"spec": {"unschedulable": False}}, "PATCH")
    until("the end of the drain", lambda: states() == {"CONNECTED", "ready"})
    print("the operators have scaled a pool to zero and back, and drained a node")


def main(folder: Path, nova: Path) -> None:
    plane = ControlPlane(folder)
    start_kafka(plane, folder, nova)
    node = Node(plane, folder, nova, IMAGES)
    helm(node, "install", "nova", CHART, "--values", ROOT / "helm/tests/values.yaml", "--wait")
    client = Client(node)
    client.start()
    assert run("curl", "-sko/dev/null", "-w%{http_code}", f"https://{API}:7700/api/v1/workflows") == "401"
    check_dashboard(node, client)
    check_operator(node, client)
    upgrade: list[str | Path] = ["upgrade", "nova", CHART, "--reuse-values"]
    refused(node, "cannot change after the installation", *upgrade, "--set=shards=8")
    order = change_version(node, "new", *upgrade, "--set=image.tag=new")
    # The other services may start as soon as the last old member has ended.
    assert order[:2] == ["nova-coordinator-2", "nova-coordinator-1"], order
    change_version(node, "old", "rollback", "nova")
    replace_member(node)
    client.check()
    helm(node, "test", "nova")

    broken = shutil.copytree(CHART, folder / "broken") / "templates/_workload.tpl"
    broken.write_text(broken.read_text().replace("--set=name=", "--set=nmae="))
    refused(node, "nmae", "upgrade", "nova", folder / "broken", "--reuse-values", "--wait")
    print("a wrong argument in the chart was found")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
