#!/usr/bin/env bash
# Installs the tools that are missing on a Debian machine. Usage: setup.sh build|kafka|test|package|deny|fuzz|schemathesis
#   build  a C toolchain and the headers of OpenSSL, for librdkafka and zstd
#   kafka  also Java and Maven, for Kafka
#   test   also strace for the tests of data syncs, valgrind for instruction counts, buf for the protobuf files, PostgreSQL, MariaDB, and the
#          tools of the fault tests: iproute2, nftables, xfsprogs, libfaketime and tcpdump; also Go, Chromium, QEMU and a guest
#   package  help2man and the tools of dpkg
#   deny   cargo-deny
#   fuzz   cargo-fuzz
#   schemathesis  Python, and schemathesis in a virtual environment
set -euo pipefail

need=${1:?setup.sh build|kafka|test|package|deny|fuzz|schemathesis}
die() { echo "setup: $*" >&2; exit 1; }

missing=()
want() { # command, Debian package
  command -v "$1" >/dev/null || missing+=("$2")
}

command -v cargo >/dev/null || die "Rust is missing: install rustup from your distribution or https://rustup.rs, then run this again"
want gcc gcc
want g++ g++
want make make
want pkg-config pkg-config
[ -e /usr/include/zlib.h ] || missing+=(zlib1g-dev)
[ -e /usr/include/openssl/ssl.h ] || missing+=(libssl-dev)
if [ "$need" = kafka ] || [ "$need" = test ]; then
  want java openjdk-17-jre-headless
  want mvn maven
fi
if [ "$need" = test ]; then
  want strace strace
  want valgrind valgrind
  want ip iproute2
  want nft nftables
  want mkfs.xfs xfsprogs
  want faketime faketime
  want tcpdump tcpdump
  want npm npm
  want go golang-go
  want chromium chromium
  [ -d /usr/share/fonts/opentype/inter ] || missing+=(fonts-inter)
  [ -d /usr/lib/postgresql ] || missing+=(postgresql)
  want mariadbd mariadb-server-core
  want my_print_defaults mariadb-client-core
fi
if [ "$need" = package ]; then
  want help2man help2man
  want dpkg-shlibdeps dpkg-dev
fi
if [ "$need" = schemathesis ] || [ "$need" = test ]; then
  want python3 python3
  python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3-venv)
fi
if [ ${#missing[@]} -gt 0 ]; then
  command -v apt-get >/dev/null || die "please install: ${missing[*]}"
  sudo=; [ "$(id -u)" = 0 ] || sudo=sudo
  echo "setup: installing ${missing[*]}"
  $sudo apt-get update -q >/dev/null || die "apt-get update failed"
  $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}" >/dev/null \
    || die "apt-get could not install ${missing[*]}"
fi
if [ "$need" = test ]; then
  # For virtual machines.
  "$(dirname "$0")/qemu.sh" >/dev/null
  "$(dirname "$0")/linux-guest.sh" >/dev/null
  version=1.76.0
  place=${NOVA_CACHE:-$(cd "$(dirname "$0")/.." && pwd)/.cache}/buf
  if [ "$("$place/node_modules/.bin/buf" --version 2>/dev/null)" != "$version" ]; then
    npm install --silent --no-audit --no-fund --prefix "$place" "@bufbuild/buf@$version"
  fi
  # An identity provider, and libraries that sign webhooks as their senders do.
  place=$(dirname "$place")/identity
  wanted="oidc-provider@8.8.1 stripe@19.3.1 @octokit/webhooks-methods@6.0.0 standardwebhooks@1.0.0"
  if [ "$(cat "$place/installed" 2>/dev/null)" != "$wanted" ]; then
    # shellcheck disable=SC2086
    npm install --silent --no-audit --no-fund --prefix "$place" $wanted
    echo "$wanted" >"$place/installed"
  fi
fi
if [ "$need" = deny ]; then
  cargo deny --version >/dev/null 2>&1 || cargo install --locked cargo-deny
fi
if [ "$need" = fuzz ]; then
  version=0.13.2
  [ "$(cargo fuzz --version 2>/dev/null)" = "cargo-fuzz $version" ] || cargo install --locked --version "$version" cargo-fuzz
fi
if [ "$need" = schemathesis ]; then
  version=4.32.5
  place=${NOVA_CACHE:-$(cd "$(dirname "$0")/.." && pwd)/.cache}/schemathesis
  if ! "$place/bin/schemathesis" --version 2>/dev/null | grep -qF " $version"; then
    python3 -m venv "$place"
    "$place/bin/pip" install --quiet "schemathesis==$version"
  fi
fi
