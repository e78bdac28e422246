"""Each SDK passes the same tests."""

import json
import os
import signal
import time

import pytest
from rig import PROBES, SDKS, http, until

pytestmark = pytest.mark.parametrize("sdk", PROBES)


def hanging(cluster):
    execution = cluster.start({"do": "hang"})
    assert until(lambda: cluster.log(execution)) == ["hanging"]
    return execution


def test_vectors(cluster, sdk):
    cluster.probe(sdk)
    large = {"with": {"do": "echo", "value": "ї" * 200_000}, "output": "ї" * 200_000}
    for vector in [*json.loads((SDKS / "tests/vectors.json").read_text()), large]:
        execution = cluster.start(vector["with"], vector.get("kind", "probe"))
        result, error = cluster.result(execution), vector.get("error")
        assert (result["state"], result["output"]) == ("FAILED" if error else "COMPLETED", vector.get("output")), result
        assert (error or {}).items() <= (result["error"] or {}).items()
        events = [it["type"] for it in cluster.api(f"{execution}/events")["events"]]
        assert events.count("attemptStarted") == vector.get("attempts", 1)


def test_a_worker_repeats_nothing_when_responses_are_lost(cluster, sdk):
    worker = cluster.probe(sdk, url=cluster.lossy())
    executions = [cluster.start({"do": "echo", "value": n}, attempts=1) for n in range(20)]
    assert [cluster.result(it)["output"] for it in executions] == list(range(20))
    execution = hanging(cluster)
    cluster.api(f"{execution}/cancel", {})
    assert worker.stdout.readline().split() == ["cancelled", execution[-32:]]
    assert cluster.result(execution)["state"] == "CANCELLED"


def test_a_worker_that_stops_hands_over_without_a_new_attempt(cluster, sdk):
    worker, execution = cluster.probe(sdk), hanging(cluster)
    worker.terminate()
    assert worker.wait() == 0
    cluster.probe(sdk)
    assert cluster.result(execution)["output"] == ["halfway", 1]


def test_a_worker_without_a_gateway_stops_its_tasks_and_connects_again(cluster, sdk):
    worker, execution = cluster.probe(sdk), hanging(cluster)
    cluster.server.send_signal(signal.SIGSTOP)
    assert worker.stdout.readline().startswith("cancelled")
    cluster.server.send_signal(signal.SIGCONT)
    assert cluster.result(execution)["output"] == ["halfway", 2]


def test_a_wrong_token_ends_a_worker(cluster, sdk, capfd):
    assert cluster.probe(sdk, token="wrong").wait() != 0
    assert "NOVA_GATEWAY_TOKEN" in capfd.readouterr().err


def test_a_client_repeats_nothing_when_responses_are_lost(cluster, sdk):
    cluster.apply("waits", {"type": "receive", "signal": "go"})
    cluster.apply("counts", {"type": "transform", "with": "${ input.n }"}, input={"properties": {"n": {"minimum": 0}}})
    said = json.load(cluster.probe(sdk, "client", cluster.lossy()).stdout)
    assert said == [
        ["accepted", "nodeStarted", "nodeCompleted", "ended"],
        "привіт",
        "waits",
        "CANCELLED",
        "input.invalid",
        1099,
    ]
    until(lambda: total(cluster, "completed") >= 1101)
    assert total(cluster, "started") == 1102


def total(cluster, field):
    return sum(it[field] for it in cluster.api("/usage?from=2020-01-01T00:00:00Z")["usage"])


@pytest.mark.skipif(not os.getenv("NOVA_FIGURES"), reason="a measurement, for a release build in NOVA_BIN")
def test_throughput(cluster, sdk):
    cluster.probe(sdk)
    cluster.result(cluster.start({"do": "echo"}))
    cluster.apply(
        "wide",
        {"nodes": [{"id": f"n{n}", "type": "task", "kind": "probe", "with": {"do": "echo"}} for n in range(100)]},
    )
    begun = time.monotonic()
    http.request("POST", f"{cluster.url}/api/v1/executions/batch", '{"workflow":"wide"}\n' * 1000)
    until(lambda: total(cluster, "completed") == 1001)
    print(f"{sdk}: {100_000 / (time.monotonic() - begun):.0f} tasks per second")
