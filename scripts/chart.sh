#!/usr/bin/env bash
# Tests the Helm chart with a debug build of `nova`.
#   chart.sh lint      its templates and schema, and that each service accepts the rendered settings
#   chart.sh cluster   the newest versions of Kubernetes, and a running cluster (helm/tests/cluster.py); needs root and Go
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/tools.sh
use_helm
use_python
nova=$(realpath "${CARGO_TARGET_DIR:-target}/debug/nova")
chart=(helm/novaflow --values helm/tests/values.yaml --kube-version 1.34.0)
folder=$(mktemp -d)

lint() {
  helm lint --quiet --strict "${chart[@]}" --set monitoring.prometheusOperator=true,monitoring.apiKeySecret=key,monitoring.labels.a=b
  for wrong in workers.large.replicas=-1 coordinator.replicas=2 scheduler.replcas=1 kafka.bootstrap=; do
    field=${wrong%=*}
    if said=$(helm template "${chart[@]}" --set "$wrong" 2>&1) || [[ $said != *"${field##*.}"* ]]; then
      echo "chart: $wrong is not refused by its name" >&2
      exit 1
    fi
  done
  helm template nova "${chart[@]}" | python3 helm/tests/settings.py "$nova"
  helm template nova "${chart[@]}" --set kafka.strimzi.enabled=true,keda.enabled=true,workers.large.autoscaled=true,history.existingSecret=a |
    python3 helm/tests/settings.py "$nova"
}

cluster() {
  for version in 1.35.4 1.36.3 1.37.1; do
    [ -e "$cache/kubernetes-$version.json" ] && continue
    go mod download "k8s.io/kubernetes@v$version"
    cp "$(go env GOMODCACHE)/k8s.io/kubernetes@v$version/api/openapi-spec/swagger.json" "$cache/kubernetes-$version.json"
  done
  helm template "${chart[@]}" | python3 helm/tests/schemas.py "$cache"/kubernetes-*.json
  use_conda kube-apiserver kubernetes-server=1.34.3
  use_conda etcd etcd=3.4.16
  use_prometheus
  scripts/kafka.sh fetch
  echo "the logs are in $folder"
  # All processes, mounts and networks end with these namespaces.
  QEMU=$(scripts/qemu.sh) no_proxy='*' NO_PROXY='*' unshare --net --pid --mount-proc --kill-child sh -ec '
    mount -t tmpfs tmpfs /run
    ip link set lo up
    ip link add pods address 02:00:00:00:00:01 up type bridge
    ip address add 10.99.0.1/24 dev pods
    python3 -u helm/tests/cluster.py "$@"' sh "$folder" "$nova"
}

case ${1:-} in
  lint | cluster) "$1" ;;
  *) echo "usage: chart.sh lint|cluster" >&2; exit 2 ;;
esac
rm -rf --one-file-system "$folder"
