#!/usr/bin/env python3
"""Prints the crates and npm packages in `nova` as CycloneDX. A scan of the lock files would also list those of tests."""

import gzip
import json
import re
import subprocess
import tomllib
from pathlib import Path


def main() -> None:
    command = "cargo tree --locked -p nova-cli -e normal,no-proc-macro --prefix none --format {p}|{l}|"
    lines = subprocess.run(command.split(), check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
    licences = {tuple(line.split("|")[0].split()[:2]): line.split("|")[1] for line in lines}
    locked = tomllib.loads(Path("Cargo.lock").read_text())["package"]
    components = [
        {
            "type": "library",
            "name": it["name"],
            "version": it["version"],
            "purl": f"pkg:cargo/{it['name']}@{it['version'].replace('+', '%2B')}",
            "licenses": [{"expression": licence.replace("/", " OR ")}] if licence else [],
            "hashes": [{"alg": "SHA-256", "content": it["checksum"]}],
        }
        for it in locked
        if "checksum" in it and (licence := licences.get((it["name"], f"v{it['version']}"))) is not None
    ]
    bundled = gzip.decompress(Path("console/dist/site/licenses.txt.gz").read_bytes()).decode()
    for name, version, licence in re.findall(r"^## (\S+) - (\S+) \((.+)\)$", bundled, re.MULTILINE):
        package = {"type": "library", "name": name, "version": version, "licenses": [{"expression": licence}]}
        components.append(package | {"purl": f"pkg:npm/{name.replace('@', '%40')}@{version}"})
    own = {"type": "application", "name": "novaflow", "version": lines[0].split()[1][1:]}
    head = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "metadata": {"component": own}}
    print(json.dumps(head | {"components": components}, indent=1))


if __name__ == "__main__":
    main()
