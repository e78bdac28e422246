"""A real cluster, the probe of each SDK, and a proxy that loses responses."""

import collections
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import urllib3

SDKS = Path(__file__).parents[1]
TARGET = SDKS.parent / os.getenv("CARGO_TARGET_DIR", "target")
NOVA = os.getenv("NOVA_BIN", TARGET / "debug/nova")
TOKEN = "the-token-of-this-test"
PROBES = {
    "python": [sys.executable, SDKS / "python/probe.py"],
    "typescript": ["node", SDKS / "typescript/dist/tests/probe.js"],
    "go": [TARGET / "tmp/probe-go"],
    "rust": [Path(NOVA).parent / "examples/probe"],
}
http = urllib3.PoolManager(maxsize=16, retries=False, timeout=70)


def until(condition):
    deadline = time.monotonic() + 60
    while not (found := condition()):
        assert time.monotonic() < deadline, "the condition has not become true"
        time.sleep(0.05)
    return found


class Cluster(contextlib.ExitStack):
    def __init__(self, *flags, token=TOKEN):
        super().__init__()
        data = Path(self.enter_context(tempfile.TemporaryDirectory()))
        if token:
            (data / "gateway.token").write_text(f"\ufeff{token}\r\n")
        self.server = self.spawn([NOVA, "dev", "--port", "0", "--announce", "--data", data, *flags])
        self.url = self.server.stdout.readline().split()[1]

    def spawn(self, command, **variables):
        process = self.enter_context(
            subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.PIPE, text=True)
        )
        self.callback(process.kill)
        return process

    def probe(self, sdk, role="worker", url=None, token=TOKEN):
        return self.spawn([*PROBES[sdk], role], NOVA_URL=url or self.url, NOVA_GATEWAY_TOKEN=token)

    def api(self, path, body=None):
        response = http.request(
            "GET" if body is None else "POST",
            f"{self.url}/api/v1{path}",
            json=body,
            headers={"Prefer": "wait=60"} if path.endswith("/result") else {},
        )
        assert response.status < 300, response.data
        return response.json()

    def apply(self, name, node, **spec):
        spec |= {"do": [{"id": "a", **node}], "output": "${ nodes.a.output }"}
        self.api("/workflows", {"apiVersion": "nova/v1", "kind": "Workflow", "metadata": {"name": name}, "spec": spec})

    def start(self, argument, kind="probe", attempts=2):
        """Starts one task, and returns the path of its execution."""
        self.apply(
            kind,
            {"type": "task", "kind": kind, "with": "${ input }", "retry": {"maxAttempts": attempts, "initial": "1ms"}},
        )
        return f"/executions/{self.api('/executions', {'workflow': kind, 'input': argument})['id']}"

    def result(self, execution):
        return self.api(f"{execution}/result")

    def log(self, execution):
        return [it["text"] for it in self.api(f"{execution}/logs")["lines"]]

    def lossy(self):
        """Loses every other response of a route, ends streams after one event, and has the first line of a batch refused."""
        url, counts = self.url, collections.Counter()

        class Proxy(BaseHTTPRequestHandler):
            def do_POST(self):
                body, route = self.rfile.read(int(self.headers.get("Content-Length", 0))), self.path.split("/")[-1]
                with http.request(
                    self.command, url + self.path, body, headers=dict(self.headers), preload_content=False
                ) as response:
                    data = (
                        next((it for it in response if it.startswith(b"data:")), b"")
                        if route == "watch"
                        else response.read()
                    )
                counts[route] += 1
                if counts[route] % 2 and route not in ("sessions", "signals"):
                    return
                if route == "batch" and counts[route] == 2:
                    data = (
                        json.dumps({"problem": {"status": 429, "code": "too_busy"}}).encode()
                        + data[data.index(b"\n") :]
                    )
                self.send_response_only(response.status)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                self.wfile.write(data)

            do_GET = do_POST

        proxy = self.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
        threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
        self.callback(proxy.shutdown)
        return f"http://127.0.0.1:{proxy.server_port}"
