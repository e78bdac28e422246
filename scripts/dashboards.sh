#!/usr/bin/env bash
# Runs Prometheus with the alerts, and Grafana with the dashboard, for the `nova dev` at NOVA_URL, until Ctrl-C.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/tools.sh
use_prometheus
url=${NOVA_URL:-http://127.0.0.1:7700} monitoring=$PWD/helm/novaflow/monitoring work=$cache/dashboards
mkdir -p "$work"/{datasources,dashboards}
cd "$work"
trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT

cat >prometheus.yaml <<END
rule_files: ["$monitoring/alerts.yaml"]
scrape_configs: [{ job_name: nova, scrape_interval: 5s, static_configs: [{ targets: ["${url#*://}"] }] }]
END
prometheus --config.file=prometheus.yaml --storage.tsdb.path=prometheus --web.listen-address=127.0.0.1:9090 --log.level=warn &
echo "Prometheus: http://127.0.0.1:9090"

if command -v grafana >/dev/null; then
  echo '{ apiVersion: 1, datasources: [{ name: Prometheus, type: prometheus, url: "http://127.0.0.1:9090", isDefault: true }] }' >datasources/nova.yaml
  echo "{ apiVersion: 1, providers: [{ name: nova, options: { path: \"$monitoring\" } }] }" >dashboards/nova.yaml
  GF_PATHS_PROVISIONING=$work GF_PATHS_DATA=$work/grafana GF_SERVER_HTTP_ADDR=127.0.0.1 GF_AUTH_ANONYMOUS_ENABLED=true GF_LOG_MODE=console GF_LOG_LEVEL=warn \
    grafana server --homepath "${GRAFANA_HOME:-/usr/share/grafana}" &
  echo "Grafana: http://127.0.0.1:3000/dashboards"
else
  echo "Grafana is not installed. Install it, or import $monitoring/dashboard.json into another one."
fi
wait -n
