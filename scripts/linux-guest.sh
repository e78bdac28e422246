#!/usr/bin/env bash
# Builds a small Linux guest from Debian's packages, without installing them, and prints the folder with `vmlinuz` and `initrd`.
# It runs its user data as a shell script (examples/machines/init).
set -euo pipefail
cd "$(dirname "$0")/.."
init=$PWD/examples/machines/init
mkdir -p "${NOVA_CACHE:-.cache}/linux-guest"
cd "${NOVA_CACHE:-.cache}/linux-guest"
exec 9>lock
flock 9
die() { echo "linux-guest: $*" >&2; exit 1; }

if ! cmp -s "$init" init; then
  rm -rf work
  mkdir -p work/lists/partial work/root/{bin,lib/modules,proc,sys,dev,cidata}
  (
    cd work
    apt=(-q -o Debug::NoLocking=1 -o APT::Sandbox::User= -o "Dir::State::Lists=$PWD/lists")
    apt-get "${apt[@]}" update >log 2>&1 || die "apt-get update failed: $(tail -n 3 log)"
    kernel=$(apt-cache "${apt[@]}" depends linux-image-cloud-amd64 | awk '/Depends/ && !n++ { print $2 }')
    apt-get "${apt[@]}" download "$kernel" busybox-static >log 2>&1 || die "cannot download the kernel: $(tail -n 3 log)"
    for package in *.deb; do dpkg-deb -x "$package" all; done
    find all -path '*/bin/busybox' -exec cp {} root/bin \;
    for module in $(sed -n 's/^modules="\(.*\)"$/\1/p' "$init"); do find all -name "$module.ko*" -exec cp {} root/lib/modules \;; done
    install "$init" root/init
    cp all/boot/vmlinuz-* ../vmlinuz
    cd root
    find . | bin/busybox cpio -o -H newc >../../initrd 2>../log
  )
  rm -rf work
  cp "$init" init
fi
pwd
