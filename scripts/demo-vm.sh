#!/usr/bin/env bash
# Starts a cluster with two hosts of virtual machines, and moves a machine that counts from one to the other while it runs.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/demo-build.sh

qemu=$(scripts/qemu.sh)
mkdir "$data/images"
as --32 -o "$data/counter.o" examples/machines/counter.s
ld -m elf_i386 -e start -Ttext 0x100000 -o "$data/images/counter" "$data/counter.o"

# The coordinator listens ten ports above.
port=$((20000 + RANDOM % 10000))
"$nova" dev --data "$data/cluster" --port $port --announce >"$data/dev.out" 2>"$data/dev.err" & pids+=($!)
NOVA_URL=$(ready "$data/dev.out" "${pids[0]}")
export NOVA_URL
for host in host-1 host-2; do
  "$nova" serve machines --set name=$host --set "coordinators=[\"http://127.0.0.1:$((port + 10))\"]" --set "qemu=$qemu" \
    --set "images=$data/images" --set "data=$data/$host" --set "object_store=$data/cluster/payloads" --set lease_ms=10000 --set observe=127.0.0.1:0 \
    >"$data/$host.out" 2>&1 & pids+=($!)
done
for _ in $(seq 100); do
  [ "$("$nova" vm hosts | grep -c host-)" = 2 ] && break
  kill -0 "${pids[@]}" || { cat "$data"/host-*.out >&2; exit 1; }
  sleep 0.2
done

say "1. Create a virtual machine that counts on its serial port:  nova vm create count --memory 8 --kernel counter"
"$nova" vm create count --memory 8 --kernel counter --host host-1
sleep 3

say "2. Move it to the other host while it counts:  nova vm migrate count"
"$nova" vm migrate count
sleep 2

say "3. Empty that host, as before its maintenance:  nova vm drain host-2"
"$nova" vm drain host-2
sleep 2

say "4. Its console, from both hosts:  nova vm console count"
"$nova" vm console count >"$data/console"
tail -n 3 "$data/console"
counted=$(grep -c '^count' "$data/console")
if [ "$(grep '^count' "$data/console" | head -n -1)" = "$(seq -f 'count %g' $((counted - 1)))" ]; then
  echo "It has counted to $counted, and no number is missing or repeated."
else
  echo "demo: the numbers are not complete" >&2; exit 1
fi
"$nova" vm stop count
