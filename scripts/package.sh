#!/usr/bin/env bash
# Packs the release build into a .deb and a tarball in target/package, and runs a workflow with each of them.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
target=$(realpath "${CARGO_TARGET_DIR:-target}")
out=$target/package
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
usr=$work/root/usr
nova=$usr/bin/nova

install -D "$target/release/nova" "$nova"
version=$("$nova" --version | cut -d' ' -f2)
put() { install -D -m644 /dev/stdin "$usr/$1"; }
"$nova" completion bash | put share/bash-completion/completions/nova
"$nova" completion zsh | put share/zsh/vendor-completions/_nova
"$nova" completion fish | put share/fish/vendor_completions.d/nova.fish
put lib/systemd/system/nova@.service <scripts/package/nova@.service
put lib/systemd/system/nova@machines.service.d/machines.conf <scripts/package/machines.conf
put share/doc/novaflow/copyright <LICENSE
scripts/package/sbom.py | put share/doc/novaflow/sbom.cdx.json
tar -c --exclude=target README.md docs examples helm/novaflow | tar -x -C "$usr/share/doc/novaflow"

manual() { # the words of a command
  local name inner
  name=$(echo nova "$@" | tr ' ' -)
  # help2man takes the title from the name of the program.
  printf '#!/bin/sh\nexec "%s" %s --help\n' "$nova" "$*" | install /dev/stdin "$work/$name"
  help2man --no-info --version-string "$version" --name "$("$nova" "$@" -h | sed -n 1p)" "$work/$name" | gzip -9n | put "share/man/man1/$name.1.gz"
  for inner in $("$nova" "$@" -h | sed -n '/^Commands:/,/^$/s/^  \([a-z][a-z-]*\) .*/\1/p'); do
    [ "$inner" = help ] || manual "$@" "$inner"
  done
}
manual

rm -rf "$out"
mkdir -p "$out" "$work/debian"
cp "$usr/share/doc/novaflow/sbom.cdx.json" "$out/novaflow-$version.cdx.json"
tar -czf "$out/novaflow-$version-linux-$(uname -m).tar.gz" --owner=0 --group=0 --transform "s|^usr|novaflow-$version|" -C "$work/root" usr

install -D scripts/package/postinst "$work/root/DEBIAN/postinst"
mkdir -p "$work/root/etc/nova"
touch "$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O "$nova")
cat >"$work/root/DEBIAN/control" <<END
Package: novaflow
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: NovaFlow
Section: admin
Priority: optional
Installed-Size: $(du -sk "$usr" | cut -f1)
Depends: ${libraries#*=}, ca-certificates, passwd
Suggests: qemu-system-x86 (>= 1:9.0), iproute2
Conflicts: python3-novaclient
Description: durable, event-streamed workflow engine
 The program nova is the command line, a whole cluster for one computer, and
 each service of a larger one.
END
dpkg-deb --root-owner-group --build "$work/root" "$out" >/dev/null

cd "$work"
dpkg-deb -x "$out"/*.deb unpacked
tar -xf "$out"/*.tar.gz
for prefix in unpacked/usr "novaflow-$version"; do
  coproc { exec "$prefix/bin/nova" dev --data "$prefix/data" --port 0 --announce 2>dev.log; }
  read -r -t 60 _ url <&"${COPROC[0]}" || { cat dev.log >&2; exit 1; }
  "$prefix/bin/nova" --url "$url" run "$prefix/share/doc/novaflow/examples/hello.yaml" --input '{"name": "Ada"}' 2>&1 | tail -n 1
  kill "$COPROC_PID"
  wait
done
cd "$out"
sha256sum novaflow* | tee SHA256SUMS
