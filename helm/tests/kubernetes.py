"""A real Kubernetes control plane: etcd, the API server and the controllers of workloads."""

import json
import os
import secrets
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
Json = dict[str, Any]
ROOT = Path(__file__).resolve().parents[2]
NAMESPACE = "flows"
# The address of the bridge, at which pods reach Kafka and the API server.
NODE = "10.99.0.1"
SERVER = f"https://{NODE}:6443"
UNVERIFIED = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
UNVERIFIED.check_hostname, UNVERIFIED.verify_mode = False, ssl.CERT_NONE


def run(*command: str | Path, **variables: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, env=os.environ | variables, check=False)
    if done.returncode:
        raise ChildProcessError(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
    return done.stdout


def spawn(log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    with log.open("ab") as file:
        return subprocess.Popen(command, stdout=file, stderr=file, stdin=subprocess.DEVNULL)


def until(what: str, condition: Callable[[], T | None], seconds: float = 180) -> T:
    end, last = time.monotonic() + seconds, None
    while time.monotonic() < end:
        try:
            if found := condition():
                return found
        except OSError as error:
            last = error
        time.sleep(0.2)
    raise AssertionError(f"{what} did not come within {seconds} s: {last}")


def http(
    url: str, body: Json | None = None, method: str | None = None, tls: ssl.SSLContext = UNVERIFIED, **headers: str
) -> bytes:
    media = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {name.replace("_", "-"): value for name, value in headers.items()} | {"Content-Type": media}
    request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers, method=method)
    with urllib.request.urlopen(request, timeout=20, context=tls) as response:
        return bytes(response.read())


class ControlPlane:
    """Its namespace enforces the restricted pod security level."""

    def __init__(self, folder: Path) -> None:
        self.token = secrets.token_hex()
        key, tokens, config = folder / "accounts.key", folder / "tokens.csv", folder / "kubeconfig"
        run("openssl", "genrsa", "-out", key, "2048")
        tokens.write_text(f"{self.token},admin,1,system:masters\n")
        config.touch(0o600)
        config.write_text(f"""
            current-context: test
            contexts: [{{ name: test, context: {{ cluster: test, user: admin, namespace: {NAMESPACE} }} }}]
            clusters: [{{ name: test, cluster: {{ server: "{SERVER}", insecure-skip-tls-verify: true }} }}]
            users: [{{ name: admin, user: {{ token: "{self.token}" }} }}]""")
        os.environ["KUBECONFIG"] = str(config)
        spawn(folder / "etcd.log", "etcd", f"--data-dir={folder}/etcd")
        flags = f"""--etcd-servers=http://127.0.0.1:2379 --bind-address={NODE} --advertise-address={NODE}
            --authorization-mode=RBAC --cert-dir={folder} --token-auth-file={tokens} --service-cluster-ip-range=10.96.0.0/16
            --service-account-issuer=test --service-account-key-file={key} --service-account-signing-key-file={key}"""
        spawn(folder / "apiserver.log", "kube-apiserver", *flags.split())
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        namespace = {"metadata": {"name": NAMESPACE, "labels": labels}}
        until("the API server", lambda: self.call("/api/v1/namespaces", namespace))
        flags = f"""--kubeconfig={config} --leader-elect=false --secure-port=0
            --controllers=deployment,replicaset,statefulset,serviceaccount,garbagecollector,disruption,pvc-protection"""
        spawn(folder / "controllers.log", "kube-controller-manager", *flags.split())
        until("the controllers", lambda: self.call("serviceaccounts/default"))

    def call(self, path: str, body: Json | None = None, method: str | None = None) -> Json:
        path = path if path.startswith("/") else f"/api/v1/namespaces/{NAMESPACE}/{path}"
        return dict(json.loads(http(SERVER + path, body, method, Authorization=f"Bearer {self.token}")))
