#!/usr/bin/env bash
# Usage: console.sh build|try|check|test. `try` builds the console only if Node.js is installed. `test` needs a debug build of `nova`.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/tools.sh
action=${1:?console.sh build|try|check|test}
PATH=$cache/nodejs/bin:$PATH
# The first versions with this feature are those that Vite needs.
if [ "$(node -p process.features.require_module 2>/dev/null)" != true ] || ! command -v npm >/dev/null; then
  if [ "$action" != try ] && command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --prefix "$cache/nodejs" --channel conda-forge nodejs=22
  else
    echo "The console is not built: it needs npm and Node.js 20.19, 22.12 or later." >&2
    [ "$action" = try ]
    exit
  fi
fi

cd console
case $action in check | test) last=vitest parts=--include=dev ;; *) last=vite parts=--omit=dev ;; esac
if [ ! -d "node_modules/$last" ] || [ package-lock.json -nt node_modules/.package-lock.json ]; then
  npm ci "$parts" --no-audit --no-fund --ignore-scripts --loglevel error >/dev/null
fi
if [ "$action" = check ]; then exec npm run --silent check; fi
# New files would make the next release build compile the API server again.
built=dist/site/index.html.gz
if [ ! -e $built ] || [ -n "$(find src public ./*.* ../docs/reference/errors.md -newer $built ! -name '*.d.ts')" ]; then
  npm run --silent build
fi
if [ "$action" = test ]; then exec npm test --silent -- "${@:2}"; fi
