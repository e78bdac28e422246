"""Requests, and when they are repeated."""

import json
import os
import random
import time
from collections.abc import Callable
from typing import Any, TypeVar

import urllib3

T = TypeVar("T")
TRANSIENT = (429, 502, 503, 504)


class ApiError(Exception):
    """A refusal of the server. The status is 0 if there was no response."""

    def __init__(self, status: int, problem: dict[str, Any], retry_after: float = 0) -> None:
        places = [f"{it.get('path', '')} {it['message']}" for it in problem.get("problems", [])]
        super().__init__(": ".join([problem[part] for part in ("code", "title", "detail") if part in problem] + places))
        self.status, self.problem, self.retry_after = status, problem, retry_after
        self.code: str = problem.get("code", "")
        self.transient = status == 0 or status in TRANSIENT


def address(url: str | None) -> str:
    return (url or os.getenv("NOVA_URL") or "http://127.0.0.1:7700").rstrip("/")


def encode(value: object) -> bytes:
    return json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def retry(request: Callable[[], T]) -> T:
    """Repeats for a minute, which is less than the time for which the cluster remembers idempotency keys."""
    deadline, delay = time.monotonic() + 60, 0.05
    while True:
        try:
            return request()
        except ApiError as error:
            pause = max(error.retry_after, delay * random.uniform(1, 2))
            if not error.transient or time.monotonic() + pause > deadline:
                raise
        time.sleep(pause)
        delay = min(2 * delay, 1)


class Http:
    def __init__(self, base: str, token: str | None, headers: dict[str, str]) -> None:
        self.base, self.pool = base, urllib3.PoolManager(maxsize=32, retries=False)
        self.headers = headers | ({"Authorization": f"Bearer {token}"} if token else {})

    def send(
        self,
        path: str,
        body: bytes | None = None,
        timeout: float = 40,
        stream: bool = False,
        headers: dict[str, str] | None = None,
    ) -> urllib3.BaseHTTPResponse:
        method, headers = "GET" if body is None else "POST", self.headers | (headers or {})
        try:
            response = self.pool.request(
                method,
                self.base + path,
                body,
                headers=headers,
                timeout=urllib3.Timeout(timeout),
                preload_content=not stream,
            )
            if response.status < 300:
                return response
            problem = (
                response.json()
                if "json" in response.headers.get("Content-Type", "")
                else {"title": f"HTTP {response.status}"}
            )
        except urllib3.exceptions.HTTPError as error:
            raise ApiError(0, {"title": f"no response from {self.base}: {error}"}) from None
        after = response.headers.get("Retry-After", "")
        raise ApiError(response.status, problem, int(after) if after.isdigit() else 0)

    def call(self, path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> Any:
        return retry(lambda: self.send(path, body, headers=headers).json())
