# `make demo` runs a demonstration, `make test` runs all tests, and `make help` lists all targets.
SHELL := /bin/bash
.DEFAULT_GOAL := help

help: ## list all targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

demo: ## install missing tools, build, and run a workflow on a local cluster
	@scripts/setup.sh build
	@scripts/demo.sh

demo-vm: ## install missing tools, build, and move a virtual machine between two hosts while it runs
	@scripts/setup.sh build
	@scripts/demo-vm.sh

test: ## everything that CI runs: format, lints, all tests (also with real processes, Kafka and a browser), instruction counts, documentation
	@scripts/setup.sh test
	@scripts/test.sh

check: ## the fast part of `make test`: format, lints, unit tests
	cargo fmt --all --check
	cargo clippy --workspace --all-targets -- -D warnings
	cargo test --workspace --lib -q

guard: ## compare the instruction counts of the hot path with benchmarks/baseline.toml; NOVA_UPDATE=1 updates the file
	@scripts/setup.sh test
	@scripts/guard.sh

build: ## build `nova` and the load generator in release mode
	@scripts/setup.sh build
	@scripts/build.sh

console: ## build the web console; needs Node.js
	@scripts/console.sh build

package: console build ## make a .deb and a tarball in target/package, with manual pages, completion and systemd units
	@scripts/setup.sh package
	@scripts/package.sh

test-chart: ## install, upgrade and repair the Helm chart on a Kubernetes control plane, and query the dashboard; needs root, Go and micromamba
	@scripts/setup.sh test
	cargo build --locked -p nova-cli
	@scripts/chart.sh cluster

dashboards: ## start Prometheus, and Grafana if it is installed, for a `nova dev` that runs
	@scripts/dashboards.sh

faults: ## run 10,000 executions on real processes and Kafka while a process of each kind is killed
	@scripts/setup.sh test
	@scripts/build.sh
	NOVA_BIN=$(abspath $(or $(CARGO_TARGET_DIR),target))/release/nova NOVA_FAULTS_EXECUTIONS=10000 cargo test -p nova-cli --test cluster -- --nocapture each_execution \
	  | tee >(cat >&2) | { grep 'test result: ok. 1 passed' >/dev/null || { echo 'faults: the test failed or did not run' >&2; exit 1; }; }

PEERS ?= restate-1 restate-3 temporal
NOVAFLOW ?= embedded embedded-3
SCENARIOS ?= s1 s2 s3 s4
ROUNDS ?= 3
RECORD ?= benchmarks/results/peers-$(shell date -u +%Y%m%d-%H%M).json
comma := ,
bench-peers: build ## run the same load on Restate, Temporal and NovaFlow, and compare the results; PEERS= NOVAFLOW= SCENARIOS= ROUNDS= RECORD= APPEND=1 ANYWAY=1
	@$(if $(strip $(PEERS)),benchmarks/peers/setup.sh $(PEERS))
	cargo build --release -p nova-peers
	NOVA_PEERS=$(or $(NOVA_CACHE),$(CURDIR)/.cache)/peers cargo run --release --quiet -p nova-peers -- \
	  $(PEERS) $(NOVAFLOW) --scenarios $(subst $() ,$(comma),$(strip $(SCENARIOS))) --rounds $(ROUNDS) --record $(RECORD) \
	  $(if $(filter 1,$(APPEND)),--append) $(if $(filter 1,$(ANYWAY)),--anyway)

scale: ## compare the scaling model with measurements, and predict the throughput of twelve servers; RECORDS= (files of nova-loadtest)
	cargo run --release --locked --quiet -p nova-scale -- check $(RECORDS)
	cargo run --release --locked --quiet -p nova-scale -- knee twelve twelve-history twelve-two
	cargo run --release --locked --quiet -p nova-scale -- predict twelve-two --rate 100000

SEEDS ?= 100
SECONDS_EACH ?= 600
simulate: ## run clusters in simulated time under faults; SEEDS= SECONDS_EACH=
	cargo run --profile simulate --locked --quiet -p nova-simulator -- run --seeds $(SEEDS) --seconds $(SECONDS_EACH)

torture: ## run all fault tests in their long form, about two and a half hours; SEEDS= SECONDS_EACH= RUNS= SWEEP= GAPS= MOVES= FLEET= STALLS=
	@scripts/setup.sh test
	@scripts/torture.sh

soak: build ## run a cluster under faults for an hour, and check that throughput and resource use stay the same; SOAK_SECONDS=
	@scripts/setup.sh test
	cargo build --locked -p nova-torture
	NOVA_BIN=$(or $(CARGO_TARGET_DIR),target)/release/nova $(or $(CARGO_TARGET_DIR),target)/debug/nova-torture run --soak \
	  --seconds $(or $(SOAK_SECONDS),3600) --calm 20 --pause 100

FUZZ_SECONDS ?= 60
FUZZ_TARGETS ?=
fuzz: ## fuzz all decoders with libFuzzer; FUZZ_SECONDS= (for each target) FUZZ_TARGETS=
	@scripts/setup.sh fuzz
	@scripts/fuzz.sh $(FUZZ_SECONDS) $(FUZZ_TARGETS)

schemathesis: ## test a running `nova dev` with valid and invalid requests generated from the OpenAPI document
	@scripts/setup.sh schemathesis
	@scripts/schemathesis.sh

model: ## check the protocol model, and that it finds each planted bug (one to two minutes)
	cd docs/reference/protocol-model && cargo run --release --locked -- $(ARGS)

deny: ## check licences, security advisories and sources of all dependencies
	@scripts/setup.sh deny
	cargo deny check

clean: ## remove build output, caches and the data of the demo
	cargo clean
	rm -rf .cache data console/node_modules console/dist/site

.PHONY: help demo demo-vm test check guard build console package test-chart dashboards faults bench-peers scale simulate torture soak fuzz schemathesis model deny clean
