"""The program that sdks/tests runs."""

import json
import sys
from typing import Any

from novaflow import ApiError, Client, ExecutionError, Task, TaskError, Worker

worker = Worker(slots=256)


@worker.task("probe")
@worker.task("beating", heartbeat=2)
def probe(argument: dict[str, Any], task: Task) -> object:
    match argument["do"]:
        case "fail":
            raise TaskError("card.declined", "no funds", detail=argument["value"])
        case "crash":
            raise ValueError("broken")
        case "huge":
            return "x" * 100_000_000
        case "hang":
            if saved := task.restore():
                return [saved, task.attempt]
            task.checkpoint("halfway")
            task.heartbeat("alive")
            task.log("hanging")
            task.cancelled.wait()
            print("cancelled", task.execution, flush=True)
    return argument.get("value")


def use_client() -> object:
    client, events = Client(), []
    first, second = client.submit("waits", {"n": 1}), client.submit("waits", {"n": 2})
    for event in client.watch(first):
        events.append(event["type"])
        if event["type"] == "accepted":
            client.signal(first, "go", "привіт")
    client.cancel(second)
    try:
        state = client.wait(second)
    except ExecutionError as error:
        state = error.state
    many = client.submit_many("counts", ({"n": n} for n in range(-1, 1100)))
    ends = [it.code if isinstance(it, ApiError) else client.wait(it) for it in (many[0], many[-1])]
    return [events, client.wait(first), client.get(first)["workflow"], state, *ends]


if sys.argv[1] == "worker":
    worker.run()
else:
    print(json.dumps(use_client()))
