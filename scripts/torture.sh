#!/usr/bin/env bash
# Runs all fault tests for `make torture`: simulated clusters under faults, simulations with planted bugs, clusters of real
# processes under faults, processes that are killed at each of their system calls, recovery times, 10,000 executions while
# processes are killed, migrations of virtual machines, and short stalls of Kafka. The results are documented in docs/testing.md.
set -euo pipefail
cd "$(dirname "$0")/.."
seeds=${SEEDS:-400} seconds=${SECONDS_EACH:-600} runs=${RUNS:-20} gaps=${GAPS:-20} sweep=${SWEEP:-40} stalls=${STALLS:-45} moves=${MOVES:-200} fleet=${FLEET:-300}

step() { printf '\n==> %s (%d s)\n' "$1" "$SECONDS"; }
broken=()
part() { # name, command...
  step "$1"
  "${@:2}" || broken+=("$1")
}

step "build of $(git describe --always --dirty)"
cargo build --profile simulate --locked -p nova-simulator
# A separate build, because building both together would add the planted bugs to `nova`.
scripts/build.sh --locked
# A debug build is sufficient: it only starts the processes and checks the results. Measured is the release build of `nova`.
cargo build --locked -p nova-torture
export NOVA_BIN=${CARGO_TARGET_DIR:-target}/release/nova
torture=${CARGO_TARGET_DIR:-target}/debug/nova-torture
sim=${CARGO_TARGET_DIR:-target}/simulate/nova-sim

simulate() { "$sim" run --seeds "$seeds" --seconds "$seconds" | grep -v '^seed .*trace [0-9a-f]*$'; }
part "$seeds clusters in simulated time, $seconds seconds each" simulate
part "planted bugs" "$sim" plants
part "$runs clusters of real processes" "$torture" run --runs "$runs" --seconds 45
part "processes killed at each system call" "$torture" sweep --most "$sweep"
part "recovery times: leader" "$torture" gaps --of leader --times $((5 * gaps))
part "recovery times: other components" "$torture" gaps --of scheduler,worker,broker,power --times "$gaps"
part "10,000 executions" make faults
part "$seeds simulations of virtual machines" env NOVA_MACHINE_SEEDS="$seeds" cargo test --locked -p nova-vm-lifecycle simulation
part "$moves migrations of a virtual machine" env NOVA_FAULTS_SEED="${NOVA_FAULTS_SEED:-$RANDOM}" NOVA_FAULTS_MACHINES="$moves" \
  cargo test --locked -p nova-cli --test it -- --nocapture machines::faults
part "$fleet machines leave a host" env NOVA_FAULTS_FLEET="$fleet" \
  cargo test --locked -p nova-cli --test it -- --nocapture machines::fleet
stalls() { # brokers
  NOVA_STALLS_ROUNDS=$stalls NOVA_STALLS_BROKERS=$1 cargo test --locked -p nova-cli --test cluster -- --nocapture work_goes_on \
    | tee >(cat >&2) | grep 'test result: ok. 1 passed' >/dev/null
}
part "short stalls of one broker, $stalls times" stalls 1
part "short stalls of three brokers in turn, $stalls times" stalls 3
step "done"
if [ ${#broken[@]} -gt 0 ]; then
  printf 'torture: failed: %s\n' "${broken[@]}" >&2
  exit 1
fi
