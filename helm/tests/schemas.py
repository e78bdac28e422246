"""Validates manifests on standard input against the OpenAPI documents of Kubernetes versions. Unknown fields are errors."""

import json
import sys
from pathlib import Path

import jsonschema
import yaml


def main() -> None:
    manifests = [manifest for manifest in yaml.safe_load_all(sys.stdin) if manifest]
    assert manifests
    for file in map(Path, sys.argv[1:]):
        definitions, kinds = json.loads(file.read_text())["definitions"], {}
        for name, definition in definitions.items():
            if "properties" in definition:
                definition["additionalProperties"] = False
            elif definition.get("format") == "int-or-string":
                definition["type"] = ["integer", "string"]
            for it in definition.get("x-kubernetes-group-version-kind", []):
                kinds[f"{it['group']}/{it['version']}".lstrip("/"), it["kind"]] = f"#/definitions/{name}"
        for manifest in manifests:
            schema = {"$ref": kinds[manifest["apiVersion"], manifest["kind"]], "definitions": definitions}
            jsonschema.Draft4Validator(schema).validate(manifest)
        print(f"{len(manifests)} objects are valid for {file.stem}")


if __name__ == "__main__":
    main()
