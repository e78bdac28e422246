#!/usr/bin/env bash
# Runs all checks of `make test`. The fastest checks run first.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never}

# librdkafka compiles itself with `-O2 -g` in every profile, and its C++ interface too, which takes most of a minute. This makes its
# Makefile append other flags, and leave out the interface.
export GNUMAKEFLAGS='--eval=CFLAGS=-O0\ -g0 --eval=override\ LIBSUBDIRS=src'
# jemalloc takes minutes to compile, and no test depends on it.
features=(--no-default-features --features nova-hostile/services,nova-cli/kafka-tls,nova-cli/kubernetes)

step() { printf '\n==> %s (%d s)\n' "$1" "$SECONDS"; }

step "format"
cargo fmt --all --check
step "benchmark tables"
scripts/results.py --check
step "Python, dashboard and alerts"
(
  . scripts/tools.sh
  use_python
  use_prometheus
  python=(helm/tests scripts/dashboard.py scripts/package/sbom.py)
  ruff format --check "${python[@]}"
  ruff check "${python[@]}"
  mypy --strict --disable-error-code import-untyped "${python[@]}"
  scripts/dashboard.py --check
  promtool test rules helm/tests/alerts.yaml
)
step "types and lints of the console and the SDKs"
scripts/console.sh check
scripts/sdks.sh check
step "protobuf files"
buf=${NOVA_CACHE:-.cache}/buf/node_modules/.bin/buf
"$buf" lint proto
"$buf" breaking proto --against proto/released.binpb
step "build, with lints and documentation"
build=(--workspace --locked "${features[@]}")
# Arguments of clippy. Cargo compiles everything again when they change.
export CLIPPY_ARGS='-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__'
RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/rustc.sh cargo test --all-targets "${build[@]}" --no-run
step "chart"
scripts/chart.sh lint
step "tests"
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if ! RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/rustc.sh cargo test --tests "${build[@]}" --no-fail-fast 2>&1 | tee "$log"; then
  step "failed tests"
  # Their messages are repeated here, because thousands of lines may follow them above.
  awk '/^---- .* stdout ----$/ { on = 1 } /^(stack backtrace:|note: run with )/ { on = 0 } on' "$log" | cut -c1-2000 | tail -n 200
  exit 1
fi
step "console, in a browser"
RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/rustc.sh cargo build "${build[@]}" --example shop --example probe
scripts/console.sh test
step "SDKs"
scripts/sdks.sh test
step "instruction counts"
scripts/guard.sh
step "done"
