"""Runs tasks from a gateway, each in a thread."""

import asyncio
import inspect
import logging
import os
import signal
import threading
import time
import traceback
from collections.abc import Callable
from queue import SimpleQueue
from typing import Any, TypeVar

from ._http import ApiError, Http, address, encode

Handler = Callable[[Any, "Task"], Any]
H = TypeVar("H", bound=Handler)
logger = logging.getLogger("novaflow")


class TaskError(Exception):
    """A failure with a code that workflows can catch. Other exceptions are a retryable `task.error`."""

    def __init__(self, code: str, message: str = "", *, retryable: bool = False, detail: object = None) -> None:
        super().__init__(message)
        self.code, self.retryable, self.detail = code, retryable, detail


class Task:
    """One attempt. When `cancelled` is set, the handler must return within a second."""

    def __init__(self, session: "_Session", command: dict[str, Any]) -> None:
        self._session, self.cancelled = session, threading.Event()
        self.token: str = command["task"]
        self.attempt: int = command["attempt"]
        self.namespace: str = command["namespace"]
        self.execution: str = command["execution"]
        self.node: str = command["node"]
        self.idempotency_key: str = command["idempotencyKey"]
        self.traceparent: str | None = command["traceparent"]

    def log(self, line: str) -> None:
        """Adds a line to what `nova logs` shows."""
        self._report("log", message=line[:16_384])

    def heartbeat(self, details: object = None) -> None:
        """Tells that the task makes progress."""
        self._report("heartbeat", value=details)

    def checkpoint(self, value: object) -> None:
        """Stores a value for later attempts, and returns when it is stored."""
        self._session.http.call(f"{self._session.path}/checkpoints/{self.token}", encode(value))

    def restore(self) -> Any:
        """The last checkpoint, or None."""
        return self._session.http.call(f"{self._session.path}/checkpoints/{self.token}")

    def _report(self, type: str, **fields: object) -> None:
        try:
            report = encode({"type": type, "task": self.token, **fields})
        except (TypeError, ValueError, RecursionError) as error:
            return self._report("failed", code="task.bad_output", message=str(error), retryable=False)
        if len(report) > 9 << 20:
            return self._report(
                "failed", code="limit.payload", message="the value has more than 8 MiB", retryable=False
            )
        self._session.reports.put(report)

    def _run(self, handler: Handler, argument: object) -> None:
        try:
            output = None if self.cancelled.is_set() else handler(argument, self)
            self._report("completed", value=asyncio.run(output) if inspect.iscoroutine(output) else output)
        except TaskError as error:
            self._report("failed", code=error.code, message=str(error), retryable=error.retryable, value=error.detail)
        except BaseException as error:
            self.log(traceback.format_exc())
            self._report("failed", message=f"{type(error).__name__}: {error}")


class _Session:
    def __init__(self, http: Http, hello: object, handlers: dict[str, Handler]) -> None:
        self.path = f"/{http.send('', encode(hello)).json()['session']}"
        self.http, self.handlers, self.threads, self.is_over = http, handlers, 0, False
        self.tasks: dict[str, Task] = {}
        self.reports: SimpleQueue[bytes] = SimpleQueue()
        self.commands: SimpleQueue[dict[str, Any]] = SimpleQueue()

    def send_reports(self) -> None:
        number = 0
        while batch := bytearray(self.reports.get()):
            while len(batch) < 1 << 20 and not self.reports.empty():
                batch += b"," + self.reports.get()
            if self.is_over:
                return
            number += 1
            try:
                self.http.call(f"{self.path}/reports", b'{"number":%d,"reports":[%b]}' % (number, bytes(batch)))
            except ApiError as error:
                if error.status != 410:
                    logger.warning("%s", error)
                self.is_over = True

    def work(self) -> None:
        while command := self.commands.get():
            self.tasks[command["task"]]._run(self.handlers[command["kind"]], command["argument"])
            del self.tasks[command["task"]]

    def take(self, command: dict[str, Any]) -> None:
        if command["type"] == "cancel" and (task := self.tasks.get(command["task"])):
            task.cancelled.set()
        elif command["type"] == "run":
            self.tasks[command["task"]] = Task(self, command)
            self.commands.put(command)
            # The threads of an executor would keep the program from ending while a handler hangs.
            if self.threads < len(self.tasks):
                self.threads += 1
                threading.Thread(target=self.work, daemon=True).start()

    def run(self, stop: threading.Event) -> None:
        threading.Thread(target=self.send_reports, daemon=True).start()
        after, deadline = 0, time.monotonic() + 5
        try:
            while not self.is_over:
                if stop.is_set():
                    self.reports.put(b'{"type":"drain"}')
                left = deadline - time.monotonic()
                try:
                    news = self.http.send(
                        f"{self.path}/poll", encode({"after": after, "wait": left > 0.5}), max(left, 0.4)
                    ).json()
                except ApiError as error:
                    if left <= 0 or not error.transient:
                        raise
                    time.sleep(0.05)
                    continue
                after, deadline = news["next"], time.monotonic() + news["leaseMs"] / 1000
                for command in news["commands"]:
                    self.take(command)
        finally:
            self.is_over = True
            self.reports.put(b"")
            for task in list(self.tasks.values()):
                task.cancelled.set()
            for _ in range(self.threads):
                self.commands.put({})


class Worker:
    """The defaults are NOVA_GATEWAY_URL, else NOVA_URL, and NOVA_GATEWAY_TOKEN."""

    def __init__(self, name: str = "python", slots: int = 16, url: str | None = None, token: str | None = None) -> None:
        base = address(url or os.getenv("NOVA_GATEWAY_URL"))
        self._http = Http(f"{base}/gateway/v1/sessions", token or os.getenv("NOVA_GATEWAY_TOKEN"), {})
        self._hello: dict[str, Any] = {"name": name, "slots": slots, "kinds": []}
        self._handlers: dict[str, Handler] = {}

    def task(self, kind: str, heartbeat: float = 0) -> Callable[[H], H]:
        """Registers a function of the argument and the Task. `heartbeat` is the longest silence in seconds."""

        def register(handler: H) -> H:
            self._hello["kinds"].append({"name": kind, "heartbeatMs": round(1000 * heartbeat)})
            self._handlers[kind] = handler
            return handler

        return register

    def run(self, stop: threading.Event | None = None) -> None:
        """Works until `stop` is set, by default until SIGINT or SIGTERM. Running tasks can finish."""
        if stop is None:
            stop = threading.Event()
            for number in (signal.SIGINT, signal.SIGTERM):
                signal.signal(number, lambda *_: stop.set())
        while not stop.is_set():
            try:
                _Session(self._http, self._hello, self._handlers).run(stop)
            except ApiError as error:
                if not error.transient and error.status != 410:
                    raise
                if not stop.is_set():
                    logger.warning("%s; connecting again", error)
                    time.sleep(1)
