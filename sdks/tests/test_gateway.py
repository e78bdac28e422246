"""Programs that do what no SDK does."""

import json

from rig import TOKEN, Cluster, http, until

HELLO = {"name": "plain", "slots": 1, "kinds": [{"name": "probe"}], "ofLaterVersions": True}


def post(cluster, path, body, **headers):
    body = body if isinstance(body, str) else json.dumps(body, indent=1)
    return http.request(
        "POST", f"{cluster.url}/gateway/{path}", body, headers={"Authorization": f"Bearer {TOKEN}"} | headers
    ).json()


class Program:
    def __init__(self, cluster, **hello):
        self.cluster, self.after, self.number = cluster, 0, 0
        self.path = f"v1/sessions/{post(cluster, 'v1/sessions', HELLO | hello)['session']}"

    def post(self, path, body):
        return post(self.cluster, f"{self.path}/{path}", body)

    def command(self):
        self.after += 1
        return until(lambda: self.post("poll", {"after": self.after - 1})["commands"])[0]

    def report(self, task, type="completed", **fields):
        self.number += 1
        return self.post("reports", {"number": self.number, "reports": [{"type": type, "task": task, **fields}]})


def test_wrong_requests_are_refused(cluster):
    for wrong in [{"slots": 0}, {"kinds": []}, {"kinds": [{"name": "http"}]}, {"name": "a/b"}, {"slots": "1"}]:
        assert post(cluster, "v1/sessions", HELLO | wrong)["code"] == "invalid"
    assert post(cluster, "v0/sessions", HELLO)["code"] == "gateway.version"
    assert post(cluster, "v1/sessions", HELLO, Origin=cluster.url)["code"] == "origin.foreign"
    assert post(cluster, "v1/sessions", HELLO, Authorization="")["code"] == "auth.invalid"
    assert len(cluster.api("/workers")["workers"]) == 1
    assert Program(cluster).post("poll", {"after": 5})["code"] == "invalid"


def test_a_cluster_with_authentication_has_no_gateway_without_a_token():
    with Cluster("--auth", token="") as cluster:
        assert post(cluster, "v1/sessions", HELLO)["status"] == 404


def test_the_first_answer_counts(cluster):
    program, execution = Program(cluster), cluster.start({})
    task = program.command()["task"]
    assert Program(cluster).report(task, value="of another program") == {"stale": [task]}
    assert program.post("reports", " " * ((16 << 20) + 1))["code"] == "limit.body"
    assert program.post(f"checkpoints/{task}", "{")["code"] == "invalid"
    assert program.report(task, value=[1]) == {"stale": []}
    assert program.report(task, value=[2]) == {"stale": [task]}
    assert cluster.result(execution)["output"] == [1]


def test_results_that_cannot_be_stored_fail_their_task(cluster):
    program = Program(cluster)
    for report, code in [
        ({"value": "\ud800"}, "task.bad_output"),
        ({"value": "x" * (9 << 20)}, "limit.payload"),
        ({"type": "failed", "code": ""}, "task.error"),
    ]:
        execution = cluster.start({}, attempts=1)
        program.report(program.command()["task"], **report)
        assert cluster.result(execution)["error"]["code"] == code


def test_a_task_that_hangs_fails_and_its_late_answer_is_stale(cluster):
    program, execution = Program(cluster, kinds=[{"name": "probe", "heartbeatMs": 2000}]), cluster.start({}, attempts=1)
    task = program.command()["task"]
    program.report(task, "heartbeat", value={"row": 7})
    assert program.command() == {"type": "cancel", "task": task}
    assert cluster.result(execution)["error"].items() >= {"code": "timeout.heartbeat", "detail": {"row": 7}}.items()
    assert program.report(task) == {"stale": [task]}
    assert program.post(f"checkpoints/{task}", 1)["code"] == "gateway.gone"


def test_another_program_continues_for_one_that_has_died(cluster):
    program, execution = Program(cluster), cluster.start({"do": "hang"})
    task = program.command()["task"]
    program.post(f"checkpoints/{task}", 41)
    cluster.probe("go")
    assert cluster.result(execution)["output"] == [41, 2]
    assert program.report(task)["code"] == "gateway.gone"


def test_secrets_reach_the_program_and_are_masked_in_what_it_reports(cluster):
    cluster.api("/secrets", {"name": "key", "value": "very-secret-value"})
    cluster.apply("secret", {"type": "task", "kind": "probe", "with": {"key": "${ secret('key') }"}})
    program, execution = Program(cluster), f"/executions/{cluster.api('/executions', {'workflow': 'secret'})['id']}"
    command = program.command()
    assert command["argument"] == {"key": "very-secret-value"}
    program.report(command["task"], "log", message="very-secret-value")
    program.report(command["task"], value="very-secret-value")
    assert (cluster.result(execution)["output"], cluster.log(execution)) == ("***", ["***"])
