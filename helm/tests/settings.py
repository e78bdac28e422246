"""Checks that `nova` accepts the arguments and config files of the manifests on standard input."""

import sys
import tempfile
from pathlib import Path

import yaml
from kubernetes import run


def main(nova: str, folder: str) -> None:
    manifests = [manifest for manifest in yaml.safe_load_all(sys.stdin) if manifest]
    files = {it["metadata"]["name"]: it["data"] for it in manifests if it["kind"] == "ConfigMap"}
    workloads = [it for it in manifests if it["kind"] in ("StatefulSet", "Deployment")]
    replaced = {"/etc/nova/config": folder, "$(POD_INDEX)": "0", "$(POD_NAME)": "pod"}
    assert len(workloads) == 7
    for workload in workloads:
        for name, text in files[workload["metadata"]["name"]].items():
            Path(folder, name).write_text(text)
        [container] = workload["spec"]["template"]["spec"]["containers"]
        words = container["command"][1:] + container["args"] + ["--print-config"]
        for old, new in replaced.items():
            words = [word.replace(old, new) for word in words]
        run(nova, *words)
        assert workload["metadata"]["labels"]["app.kubernetes.io/version"] in run(nova, "--version").split()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(sys.argv[1], temporary)
