#!/usr/bin/env bash
# Builds NovaFlow, starts a cluster in one process and a small HTTP server, and runs a workflow with them: three parallel
# requests, one of which fails twice, a branch, a merge, and a request that sends the result.
set -euo pipefail
cd "$(dirname "$0")/.."

# A debug build reads the console when it runs, so neither build waits for the other.
nice scripts/console.sh try & console=$!
. scripts/demo-build.sh

"$shop" >"$data/shop.out" 2>&1 & pids+=($!)
"$nova" dev --data "$data/cluster" --port 0 --announce >"$data/dev.out" 2>"$data/dev.err" & pids+=($!)
shop_url=$(ready "$data/shop.out" "${pids[0]}")
url=$(ready "$data/dev.out" "${pids[1]}")
export NOVA_URL=$url
say "The cluster runs at $url, and a small shop at $shop_url"

say "1. Validation shows the position of each mistake:  nova validate"
sed 's/needs: \[customer/needs: [custmer/; s/maxAttempts/maxAttemps/' examples/order.yaml >"$data/mistake.yaml"
"$nova" validate "$data/mistake.yaml" | sed "s|$data/||" || true

say "2. Run the corrected workflow:  nova run examples/order.yaml"
"$nova" run examples/order.yaml --input "{\"baseUrl\": \"$shop_url\", \"orderId\": \"A-1001\"}" --key demo-1

say "3. Submit it again with the same idempotency key: the first execution is returned"
id=$("$nova" run order --input "{\"baseUrl\": \"$shop_url\", \"orderId\": \"A-1001\"}" --key demo-1 --detach)
echo "$id"

say "4. List the executions:  nova list executions"
"$nova" list executions

say "Next steps"
cat <<TEXT
  nova dev                      start the same cluster; its data is kept in ./data
  nova run examples/hello.yaml  run the smallest workflow
  docs/reference/language.md    the workflow language; nova validate checks workflows without a cluster
  docs/architecture.md          how NovaFlow works
TEXT

if wait "$console" && [ -e console/dist/site/index.html.gz ]; then
  trap - EXIT
  (sleep 15m & pids+=($!); trap cleanup EXIT; wait $!) >/dev/null 2>&1 &
  say "See this run in the console. Its cluster stops in 15 minutes, or with:  kill $!"
  echo "  $url/ui/default/executions/$id"
fi
