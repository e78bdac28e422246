"""Starts and follows executions."""

import contextlib
import json
import os
import time
from collections.abc import Iterable, Iterator
from functools import partial
from secrets import token_hex
from typing import Any
from urllib.parse import quote

from urllib3.exceptions import HTTPError

from ._http import TRANSIENT, ApiError, Http, address, encode, retry


class ExecutionError(Exception):
    """An execution has ended without an output."""

    def __init__(self, state: str, error: dict[str, Any]) -> None:
        super().__init__(f"{state}: {error.get('code')}: {error.get('message')}")
        self.state, self.error = state, error


def _path(execution: str, rest: str = "") -> str:
    return f"/executions/{quote(execution, safe='')}{rest}"


class Client:
    """The defaults are NOVA_URL, NOVA_TOKEN and NOVA_NAMESPACE. Threads can share a client."""

    def __init__(self, url: str | None = None, token: str | None = None, namespace: str | None = None) -> None:
        headers = {"Nova-Namespace": namespace or os.getenv("NOVA_NAMESPACE") or "default"}
        self._http = Http(f"{address(url)}/api/v1", token or os.getenv("NOVA_TOKEN"), headers)

    def submit(self, workflow: str, input: object, key: str = "") -> str:
        """Starts an execution once for each key, and returns its id."""
        body = encode({"workflow": workflow, "input": input, "idempotencyKey": key or token_hex(16)})
        return str(self._http.call("/executions", body)["id"])

    def submit_many(self, workflow: str, inputs: Iterable[object]) -> list[str | ApiError]:
        """Returns an id or an error for each input. It slows down while the cluster is busy."""
        results: list[str | ApiError] = []
        lines: dict[int, bytes] = {}
        key, size = token_hex(12), 0

        def send() -> None:
            answers = self._http.send("/executions/batch", b"\n".join(lines.values())).data.splitlines()
            for index, answer in zip(list(lines), map(json.loads, answers), strict=True):
                problem = answer.get("problem")
                if problem and problem["status"] in TRANSIENT:
                    busy = problem
                else:
                    results[index] = ApiError(problem["status"], problem) if problem else answer["id"]
                    del lines[index]
            if lines:
                raise ApiError(busy["status"], busy)

        def flush() -> None:
            try:
                retry(send)
            except ApiError as error:
                while lines:
                    results[lines.popitem()[0]] = error

        for index, input in enumerate(inputs):
            line = encode({"workflow": workflow, "input": input, "idempotencyKey": f"{key}-{index}"})
            if len(lines) == 1000 or (lines and size + len(line) > 1_000_000):
                flush()
                size = 0
            lines[index], size = line, size + len(line)
            results.append("")
        if lines:
            flush()
        return results

    def get(self, execution: str) -> dict[str, Any]:
        """The execution with the states of its nodes."""
        return dict(self._http.call(_path(execution)))

    def wait(self, execution: str) -> Any:
        """Returns its output, or raises ExecutionError."""
        read = partial(self._http.send, _path(execution, "/result"), headers={"Prefer": "wait=20"})
        while (response := retry(read)).status == 202:
            time.sleep(0.05)
        result = response.json()
        if result["state"] != "COMPLETED":
            raise ExecutionError(result["state"], result["error"] or {})
        return result["output"]

    def watch(self, execution: str) -> Iterator[dict[str, Any]]:
        """Each of its events once, also across lost connections, until it has ended."""
        headers: dict[str, str] = {}
        read = partial(self._http.send, _path(execution, "/watch"), stream=True, headers=headers)
        while (response := retry(read)).status != 204:
            with response, contextlib.suppress(HTTPError):
                for line in response:
                    if (
                        line.startswith(b"data:")
                        and line.endswith(b"\n")
                        and "number" in (event := json.loads(line[5:]))
                    ):
                        headers["Last-Event-ID"] = str(event["number"])
                        yield event
            time.sleep(0.05)

    def signal(self, execution: str, name: str, value: object = None) -> None:
        """Sends a signal. It is not repeated, because the execution would get it twice."""
        self._http.send("/signals", encode({"execution": execution, "signal": name, "value": value}))

    def cancel(self, execution: str) -> None:
        """Cancels the execution, unless it has ended."""
        try:
            self._http.call(_path(execution, "/cancel"), b"{}")
        except ApiError as error:
            if error.code != "execution.ended":
                raise
