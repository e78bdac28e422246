# Functions that put tools on the PATH. They download into .cache, and install nothing. Scripts source this file.
# shellcheck shell=bash
cache=$(realpath -m "${NOVA_CACHE:-.cache}")

use_conda() { # program, package of conda-forge
  PATH=$cache/$1/bin:$PATH
  command -v "$1" >/dev/null && return
  command -v micromamba >/dev/null || { echo "please install $1, or micromamba to download it" >&2; exit 1; }
  micromamba create --quiet --yes --prefix "$cache/$1" --channel conda-forge "$2" >&2
}

use_helm() {
  PATH=$cache/helm/bin:$PATH
  # Debian has no package. Compiling it takes five minutes.
  if ! command -v helm micromamba >/dev/null && command -v go >/dev/null; then
    GOBIN=$cache/helm/bin go install helm.sh/helm/v4/cmd/helm@v4.3.1
  fi
  use_conda helm kubernetes-helm=4.2.0
}

use_prometheus() {
  PATH=$cache/prometheus/usr/bin:$PATH
  command -v promtool >/dev/null && return
  mkdir -p "$cache/prometheus/lists/partial"
  (
    cd "$cache/prometheus"
    apt=(apt-get -qq -o Debug::NoLocking=1 -o APT::Sandbox::User= -o "Dir::State::Lists=$PWD/lists")
    "${apt[@]}" update
    "${apt[@]}" download prometheus
    # From Debian 13 on, it is a package of its own.
    "${apt[@]}" download promtool 2>/dev/null || true
    for package in *.deb; do dpkg-deb -x "$package" .; done
    rm -rf lists ./*.deb
  )
}

use_python() {
  local wanted="ruff==0.14.0 mypy==1.18.2 PyYAML==6.0.2 jsonschema==4.25.1 pytest==8.4.2 pytest-timeout==2.4.0 urllib3==2.5.0"
  if [ "$(cat "$cache/python/installed" 2>/dev/null)" != "$wanted" ]; then
    python3 -m venv "$cache/python"
    # shellcheck disable=SC2086
    "$cache/python/bin/pip" install --quiet --disable-pip-version-check $wanted
    echo "$wanted" >"$cache/python/installed"
  fi
  PATH=$cache/python/bin:$PATH
  export PYTHONDONTWRITEBYTECODE=1 RUFF_CACHE_DIR=$cache/ruff MYPY_CACHE_DIR=$cache/mypy
}
