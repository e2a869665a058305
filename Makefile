# Tidewire: `make demo` runs the demo and `make test` the tests. `make help` lists the other targets.
SHELL := /bin/bash
export CARGO_TARGET_DIR ?= $(HOME)/.cache/tidewire/target
export TIDEWIRE_VENV ?= $(HOME)/.cache/tidewire/venv
export PATH := $(PATH):$(TIDEWIRE_VENV)/bin
TIDEWIRE := $(CARGO_TARGET_DIR)/demo/tidewire
FOR ?= 60
# CYCLONE=no builds on RustDDS alone, without cmake, a C++ compiler and OpenSSL.
CYCLONE ?= yes
FEATURES := $(if $(filter no,$(CYCLONE)),--no-default-features)
# Build scripts run the IDL compiler, which would otherwise be optimised for them.
CLIPPY := cargo clippy --locked --profile demo --all-targets --config profile.demo.package.tidewire-idl.opt-level=0

.PHONY: help demo build edge package wheel release release-check test test-edge fuzz oracle differential power-cuts soak day lint advisories manual fmt page screenshot model skab-model bench setup-build setup-lint setup-manual setup-test setup-wheel

help: ## show this list
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

demo: build ## build, then run the demo graph for 60 s (FOR=0: until Ctrl-C)
	@$(TIDEWIRE) demo --for $(FOR)s

build: setup-build ## build the tidewire binary (CYCLONE=no: without a C++ compiler)
	@deploy/announce-build.sh "$(TIDEWIRE)"
	@cargo build --locked --profile demo -p tidewire $(FEATURES)

edge: setup-build ## build only tidewire-edge, the small binary for robots and gateways
	@cargo build --locked --profile demo -p tidewire-edge $(FEATURES)

test: setup-build setup-test setup-wheel ## install what tests need and run them all
	@deploy/announce-build.sh "$(TIDEWIRE)"
	@.ci/test.sh

test-edge: setup-build setup-test ## test tidewire-edge and its libraries, without compiling SQL, Rerun or Burn
	@.ci/test.sh --edge

release-check: setup-build setup-test setup-wheel ## run the release-only checks: installs by git URL, packages, the container, compatibility with earlier releases, long soak tests
	@.ci/release-check.sh $(STEPS)

fuzz: setup-build ## fuzz each target for FOR seconds, 60 by default (.ci/fuzz.sh SECONDS TARGET for one)
	@.ci/fuzz.sh $(FOR)

oracle: setup-build setup-test ## compare the recorder with its reference model for FOR, such as 30m, on fresh seeds (SEED=N repeats a run)
	@TIDEWIRE_ORACLE_FOR=$(FOR) TIDEWIRE_ORACLE_SEED=$(or $(SEED),$(shell date +%s)) .ci/test.sh -p tidewire-server --profile oracle

differential: build setup-test ## compare generated SQL with DuckDB for FOR seconds, on fresh seeds (SEED=N repeats a run)
	@$(TIDEWIRE_VENV)/bin/python tests/differential/run.py $(TIDEWIRE) --seconds $(FOR) --seed $(or $(SEED),$(shell date +%s))

power-cuts: build setup-test ## cut the power of simulated disks CUTS times, 500 by default, on fresh seeds; needs root (SEED=N repeats a run)
	@$(TIDEWIRE_VENV)/bin/python tests/power/run.py $(TIDEWIRE) --cuts $(or $(CUTS),500) --seed $(or $(SEED),$(shell date +%s))

soak: setup-build ## run the bus for FOR seconds while its processes are killed, stopped and restarted (SEED=N repeats a run)
	@cargo run --locked --profile demo -p tidewire-soak -- --for $(FOR) $(if $(SEED),--seed $(SEED))

day: build ## simulate a day of a plant in FOR seconds, and check that memory, disk use and write latency stay flat
	@cargo run --locked --profile demo -p tidewire-soak -- day $(if $(filter command line,$(origin FOR)),--for $(FOR))

lint: setup-build setup-lint manual ## check Rust, TypeScript, Python, licences, the workflow and the manual; warnings are errors
	npm --prefix recorder/server/page run --silent check
	$(TIDEWIRE_VENV)/bin/python tests/scripts/site-links.py "$(CARGO_TARGET_DIR)/manual"
	$(TIDEWIRE_VENV)/bin/ruff check
	$(TIDEWIRE_VENV)/bin/mypy --strict tests/release
	$(TIDEWIRE_VENV)/bin/mypy --strict tests/scripts
	$(TIDEWIRE_VENV)/bin/mypy --strict tests/differential
	$(TIDEWIRE_VENV)/bin/mypy --strict tests/guides
	$(TIDEWIRE_VENV)/bin/mypy --strict tests/power
	cd launch/python && $(TIDEWIRE_VENV)/bin/mypy --strict tidewire ../edge/src/kinds/*.py ../bench/src/python/*.py ../../examples/*/*.py
	cd launch/python && $(TIDEWIRE_VENV)/bin/mypy --strict ../bench/src/sql/*.py
	$(TIDEWIRE_VENV)/bin/kubernetes-validate --strict --quiet deploy/kubernetes/*.yaml
	deploy/kubernetes/groups.sh 3 >"$(CARGO_TARGET_DIR)/groups.yaml"
	$(TIDEWIRE_VENV)/bin/kubernetes-validate --strict --quiet "$(CARGO_TARGET_DIR)/groups.yaml"
	actionlint .github/workflows/*.yml
	cargo fmt --all --check
	cargo fetch --locked --quiet
	cargo deny --offline --log-level error check licenses bans sources
	$(CLIPPY) --workspace -- -D warnings
	$(CLIPPY) -p tidewire-bus -p tidewire-bench -p tidewire-unify -- -D warnings

advisories: setup-lint ## check the dependencies against RustSec's security advisories
	cargo deny --locked check advisories

manual: setup-manual ## build the manual and the contributors' book as websites with search
	deploy/manual.sh "$(CARGO_TARGET_DIR)/manual"

fmt: ## format the code
	cargo fmt --all

page: setup-lint ## rebuild the embedded dashboard after a change to its TypeScript
	npm --prefix recorder/server/page run --silent build

bench: build ## benchmark the bus against iceoryx2 and RustDDS, and the store against MCAP
	$(TIDEWIRE) bench bus
	$(TIDEWIRE) bench store

model: build ## record the demo's healthy plant and retrain the shipped models
	tests/scripts/train-demo-models.sh "$(TIDEWIRE)"

skab-model: build ## train launch/models/skab.twm from the anomaly-free SKAB recording
	tests/scripts/train-skab-model.sh "$(TIDEWIRE)"

screenshot: build setup-test ## run the demo, and capture docs/demo.png and docs/robot.png from the Rerun viewer and docs/page.png from the dashboard
	tests/scripts/screenshot.sh "$(TIDEWIRE)" docs/demo.png
	tests/scripts/robot-picture.sh "$(TIDEWIRE)" docs/robot.png
	tests/scripts/page-picture.sh "$(TIDEWIRE)" docs/page.png

package: build ## pack the binary, man pages, completions, launch files and a systemd unit into packages/ (.deb, .tar.gz)
	@deploy/package.sh "$(TIDEWIRE)" packages

wheel: setup-build setup-wheel ## build the Python package, with the command in it, into packages/
	@deploy/wheel.sh build packages $(FEATURES)

release: setup-build setup-wheel ## build all that users download into release/, with checksums (MACHINES=aarch64: for that one only)
	@deploy/release.sh release $(MACHINES)

setup-build:
	@deploy/setup.sh build
	@$(if $(FEATURES),,deploy/setup.sh cyclone)

setup-lint:
	@deploy/setup.sh lint

setup-manual:
	@deploy/setup.sh manual

setup-test:
	@deploy/setup.sh test

setup-wheel:
	@deploy/setup.sh wheel
