#!/usr/bin/env bash
# The release build of `nova` and of the load generator. The binaries are stripped; their symbols are in *.debug beside them,
# where debuggers, profilers and the backtraces of a panic find them.
set -euo pipefail
cd "$(dirname "$0")/.."
out=${CARGO_TARGET_DIR:-target}/release

scripts/console.sh try
cargo build --release --config 'profile.release.strip="none"' "$@" -p nova-cli -p nova-loadtest
for program in nova nova-loadtest; do
  # Cargo's own copy keeps its symbols: the next build would miss them.
  cp "$out/$program" "$out/$program.full"
  objcopy --only-keep-debug "$out/$program.full" "$out/$program.debug"
  (cd "$out" && objcopy --strip-all --add-gnu-debuglink="$program.debug" "$program.full" "$program.stripped")
  mv "$out/$program.stripped" "$out/$program"
  rm "$out/$program.full"
done
