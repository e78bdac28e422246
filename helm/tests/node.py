"""Stands in for the kubelet and DNS. It runs each pod as processes with a network and a root folder of their own.

An image is this system's /usr, a `nova`, and some variables. Network policies and resource limits have no effect.
"""

import base64
import re
import shlex
import subprocess
import threading
import time
from datetime import UTC, datetime
from pathlib import Path

from kubernetes import NAMESPACE, NODE, ControlPlane, Json, http, run, spawn


class Node:
    def __init__(self, plane: ControlPlane, folder: Path, nova: Path, images: dict[str, dict[str, str]]) -> None:
        self.plane, self.folder, self.nova, self.images = plane, folder, nova, images
        self.pods: dict[str, Pod] = {}
        # Pod and tag of each main container, in the order of their starts.
        self.started: list[tuple[str, str]] = []
        # The output of each main container that has failed.
        self.crashes: list[str] = []
        self.hosts = folder / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        run("mount", "--bind", self.hosts, "/etc/hosts")
        threading.Thread(target=self.follow, daemon=True).start()

    def running(self, prefix: str = "") -> list["Pod"]:
        return [pod for pod in list(self.pods.values()) if pod.name.startswith(prefix) and pod.is_alive()]

    def follow(self) -> None:
        while True:
            for item in self.plane.call("pods")["items"]:
                uid = item["metadata"]["uid"]
                if uid not in self.pods:
                    self.pods[uid] = Pod(self, item, len(self.pods) + 2)
                    self.pods[uid].start()
                if "deletionTimestamp" in item["metadata"]:
                    self.pods[uid].deleted.set()
            self.publish_names()
            time.sleep(0.5)

    def publish_names(self) -> None:
        lines = ["127.0.0.1 localhost"]
        for service in self.plane.call("services")["items"]:
            name, spec = service["metadata"]["name"], service["spec"]
            for pod in self.running():
                is_selected = spec["selector"].items() <= pod.labels.items()
                if is_selected and (pod.is_ready or spec.get("publishNotReadyAddresses")):
                    is_own = spec["clusterIP"] == "None" and pod.spec.get("subdomain") == name
                    lines.append(f"{pod.address} {pod.name + '.' if is_own else ''}{name}.{NAMESPACE}.svc")
        # In place and at once, because the file is mounted and being read.
        with self.hosts.open("r+") as file:
            file.write("\n".join(lines).ljust(2_000) + "\n")


class Pod(threading.Thread):
    def __init__(self, node: Node, item: Json, number: int) -> None:
        super().__init__(name=item["metadata"]["name"], daemon=True)
        self.node, self.spec, self.labels = node, item["spec"], item["metadata"]["labels"]
        self.network, self.address = f"pod{number}", f"10.99.0.{number}"
        self.folder = node.folder / f"{self.network}-{self.name}"
        self.deleted, self.is_ready = threading.Event(), False
        self.volumes: dict[str, Path] = {}

    def run(self) -> None:
        call, net = self.node.plane.call, self.network
        call(f"pods/{self.name}/binding", {"metadata": {"name": self.name}, "target": {"name": "node"}})
        script = f"""ip netns add {net}; ip link add {net} type veth peer eth0 netns {net}; ip link set {net} master pods up
            ip -n {net} address add {self.address}/24 dev eth0; ip -n {net} link set eth0 up; ip -n {net} link set lo up
            ip -n {net} route add default via {NODE}"""
        run("sh", "-ec", script)
        self.volumes = {volume["name"]: self.volume(volume) for volume in self.spec["volumes"]}
        for container in self.spec.get("initContainers", []):
            while not self.deleted.is_set() and self.supervise(container) != 0:
                time.sleep(1)
        [main] = self.spec["containers"]
        while not self.deleted.is_set():
            self.node.started.append((self.name, main["image"].split(":")[1]))
            if code := self.supervise(main):
                self.node.crashes.append(f"{self.name} ended with {code}: {(self.folder / 'log').read_text()[-600:]}")
            if self.spec["restartPolicy"] == "Never":
                self.report(False, "Failed" if code else "Succeeded")
                return
            self.deleted.wait(2)
        run("ip", "netns", "delete", net)
        call(f"pods/{self.name}", {"gracePeriodSeconds": 0}, "DELETE")

    def secret(self, name: str) -> dict[str, str]:
        data = self.node.plane.call(f"secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def volume(self, volume: Json) -> Path:
        folder, files = self.folder / str(volume["name"]), {}
        if claim := volume.get("persistentVolumeClaim"):
            uid = self.node.plane.call(f"persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
            folder = self.node.folder / str(uid)
        elif source := volume.get("configMap"):
            files = self.node.plane.call(f"configmaps/{source['name']}")["data"]
        elif source := volume.get("secret"):
            files = self.secret(source["secretName"])
            files = {item["path"]: files[item["key"]] for item in source.get("items", [])} or files
        elif volume["name"].startswith("kube-api-access"):
            granted = self.node.plane.call(f"serviceaccounts/{self.spec['serviceAccountName']}/token", {"spec": {}})
            authority = (self.node.folder / "apiserver.crt").read_text()
            files = {"token": granted["status"]["token"], "namespace": NAMESPACE, "ca.crt": authority}
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (folder / name).write_text(text)
        if not files:
            run("install", "-d", "-m2775", f"-g{self.spec['securityContext']['fsGroup']}", folder)
        return folder

    def command(self, container: Json, words: list[str]) -> list[str]:
        variables = {"PATH": "/image:/usr/bin"} | self.node.images[container["image"]]
        variables |= {"KUBERNETES_SERVICE_HOST": NODE, "KUBERNETES_SERVICE_PORT": "6443"}
        fields = {f"metadata.labels['{key}']": value for key, value in self.labels.items()} | {
            "metadata.name": self.name
        }

        def expand(text: str) -> str:
            return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)

        for variable in container["env"]:
            match variable.get("valueFrom"):
                case {"fieldRef": {"fieldPath": path}}:
                    variables[variable["name"]] = fields.get(path, "")
                case {"secretKeyRef": {"name": name, "key": key}}:
                    variables[variable["name"]] = self.secret(name)[key]
                case _:
                    variables[variable["name"]] = expand(variable["value"])
        mounts = {path: Path(path) for path in ["/usr", "/lib", "/lib64", "/dev", "/proc", "/etc/ssl", "/etc/hosts"]}
        mounts |= {"/image/nova": self.node.nova} | {
            it["mountPath"]: self.volumes[it["name"]] for it in container["volumeMounts"]
        }
        # It belongs to root, so the container can only write to its volumes.
        root, steps = self.folder / "root", []
        for path, source in mounts.items():
            target = root / path.lstrip("/")
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
            steps.append(["mount", "--rbind", str(source), str(target)])
        user = "--userspec={runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        environment = [f"{name}={value}" for name, value in variables.items()]
        steps.append(["exec", "chroot", user, str(root), "env", "-i", *environment, *map(expand, words)])
        # This also makes a mount namespace.
        return ["ip", "netns", "exec", self.network, "sh", "-ec", "\n".join(map(shlex.join, steps))]

    def execute(self, command: str) -> str:
        """Like `kubectl exec`."""
        return run(*self.command(self.spec["containers"][0], command.split()))

    def supervise(self, container: Json) -> int:
        process = spawn(self.folder / "log", *self.command(container, container["command"] + container.get("args", [])))
        while process.poll() is None and not self.deleted.wait(1):
            if "readinessProbe" in container and self.is_ready != self.probe(container):
                self.report(not self.is_ready)
        self.report(False)
        if process.poll() is None:
            time.sleep(container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0))
            process.terminate()
        try:
            return process.wait(self.spec["terminationGracePeriodSeconds"])
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()

    def probe(self, container: Json) -> bool:
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        try:
            for kind in ["readiness"] if self.is_ready else ["startup", "liveness", "readiness"]:
                get = container[f"{kind}Probe"]["httpGet"]
                http(f"{get['scheme'].lower()}://{self.address}:{ports[get['port']]}{get['path']}")
        except OSError:
            return False
        return True

    def report(self, is_ready: bool, phase: str = "Running") -> None:
        self.is_ready = is_ready
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": f"{datetime.now(UTC):%FT%TZ}"}
        self.node.plane.call(f"pods/{self.name}/status", {"status": {"phase": phase, "conditions": [ready]}}, "PATCH")
