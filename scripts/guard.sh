#!/usr/bin/env bash
# Counts the instructions of the hot path and compares them with benchmarks/baseline.toml. NOVA_UPDATE=1 updates the file.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never}

cargo=(cargo)
wanted=$(sed -n 's/^rustc = "\(.*\)"$/\1/p' benchmarks/baseline.toml)
own=$(rustc -vV | sed -n 's/^release: //p')
# The counts depend on the compiler version. Without rustup, the guard itself reports a different version.
if [ -z "${NOVA_UPDATE:-}" ] && [ "$own" != "$wanted" ] && command -v rustup >/dev/null; then
  echo "guard: rustc is $own, but the baseline was counted with $wanted; using $wanted"
  rustup toolchain list | grep -q "^$wanted-" || rustup toolchain install "$wanted" --profile minimal
  cargo=(rustup run "$wanted" cargo)
fi
# With all crates and the features of `make test`, it uses the dependencies that the tests have compiled. Cargo selects the
# features of dev-dependencies only if it also builds a test, so a small one (of nova-kinds) is included.
"${cargo[@]}" build -q --locked --config benchmarks/guard.toml --workspace --no-default-features --features nova-hostile/services,nova-cli/kafka-tls,nova-cli/kubernetes --bin guard --test docs
exec "${CARGO_TARGET_DIR:-target}/debug/guard"
