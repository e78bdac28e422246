#!/usr/bin/env bash
# Usage: sdks.sh check|test [arguments of pytest]. `test` needs debug builds of `nova` and of the example `probe`.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/tools.sh
use_python
PATH=$cache/nodejs/bin:$PATH
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
cd sdks
if [ typescript/package-lock.json -nt typescript/node_modules/.package-lock.json ]; then
  npm --prefix typescript ci --no-audit --no-fund --ignore-scripts --loglevel error >/dev/null
fi
npm --prefix typescript run --silent prepare

if [ "${1:?sdks.sh check|test}" = check ]; then
  ruff format --check python tests
  ruff check python tests
  mypy --strict python
  npm --prefix typescript run --silent check
  if gofmt -l go | grep .; then exit 1; fi
  (cd go && go vet ./...)
else
  (cd go && go build -buildvcs=false -o "$target/tmp/probe-go" ./internal/probe)
  pytest --quiet --timeout 180 -p no:cacheprovider tests "${@:2}"
fi
