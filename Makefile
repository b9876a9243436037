# `make run` starts a server and `make test` tests it. `make help` lists all targets.

SHELL := /bin/bash

# Build output, tools and test environments are kept outside the checkout.
export QUIRE_CACHE ?= $(HOME)/.cache/quire
export CARGO_TARGET_DIR ?= $(QUIRE_CACHE)/target
export QUIRE_TOOLS ?= $(QUIRE_CACHE)/tools

# jemalloc cannot be built in a directory whose path contains a space.
ifneq ($(words $(QUIRE_CACHE)$(CARGO_TARGET_DIR)$(QUIRE_TOOLS)),1)
$(error the cache's path must not contain spaces; set QUIRE_CACHE to another directory)
endif
ifneq ($(filter-out /%,$(QUIRE_CACHE) $(QUIRE_TOOLS)),)
$(error the paths in QUIRE_CACHE and QUIRE_TOOLS must be absolute)
endif

# Programs that deploy/tool has installed take precedence over the machine's own.
TOOLS_ON_PATH := rust compiler python node nextest coverage cargo-deny ruff biome shellcheck actionlint mdbook
export PATH := $(subst : ,:,$(foreach name,$(TOOLS_ON_PATH),$(QUIRE_TOOLS)/$(name)/bin:))$(HOME)/.cargo/bin:$(PATH)

# The rocksdb crate generates its bindings with libclang. The copy in the cache has no C headers, and uses the
# compiler's. These variables are evaluated for each recipe, so they see what deploy/prepare has just installed.
SYSTEM_LIBCLANG = $(shell ls /usr/lib/llvm-*/lib/libclang.so /usr/lib*/libclang.so 2>/dev/null)
export LIBCLANG_PATH ?= $(firstword $(SYSTEM_LIBCLANG) $(QUIRE_TOOLS)/libclang/lib)
export BINDGEN_EXTRA_CLANG_ARGS ?= -ffreestanding -idirafter $(shell PATH="$(PATH)" cc -print-file-name=include 2>/dev/null)

# RocksDB is compiled once by deploy/rocksdb, and shared by all profiles. Before version 4.4, make exports no
# variables to $(shell).
ROCKSDB_LIB_DIR ?= $(shell PATH="$(PATH)" QUIRE_CACHE="$(QUIRE_CACHE)" QUIRE_TOOLS="$(QUIRE_TOOLS)" deploy/rocksdb --directory)
export ROCKSDB_LIB_DIR
export ROCKSDB_STATIC := 1

# Cargo ignores the flags in .cargo/config.toml if this variable is set.
ifneq ($(origin RUSTFLAGS),undefined)
override export RUSTFLAGS := $(if $(filter tokio_unstable,$(RUSTFLAGS)),,--cfg tokio_unstable) $(RUSTFLAGS)
endif

# Some ARM kernels use 64 KiB pages, and jemalloc supports no page size above the one it was built for.
ifeq ($(shell uname -m),aarch64)
export JEMALLOC_SYS_WITH_LG_PAGE := 16
endif

# The release binary, for packages, benchmarks and the long test tier. Set QUIRE_BIN to test another one.
QUIRED := $(or $(QUIRE_BIN),$(CARGO_TARGET_DIR)/release/quired)
BINARIES = "$(QUIRED)" $(ALSO_FOR:%="$(CARGO_TARGET_DIR)/%-unknown-linux-gnu/release/quired")

DATA ?= ./data
# The console's port. A server on another client port picks a free one, so that several can run at once.
HTTP_PORT ?= $(if $(filter --port --port=%,$(ARGS)),0,9216)
PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
PACKAGES ?= $(QUIRE_CACHE)/packages
# An optional directory of recorded MongoDB replies; see tests/compatibility/answers.
export QUIRE_ANSWERS ?= $(wildcard ../shared/conformance/answers)
TIMES ?= 10
LONG_SECONDS ?= 600
FUZZ_SECONDS ?= 60
SIM_SECONDS ?= 60
CHAOS_SECONDS ?= 900
MEMBERS ?= 3
ROUNDS ?= 50
KILL_ROUNDS ?= 200
IDLE_CONNECTIONS ?= 10000

# Runs all of the given targets, even after a failure, and then fails if any did.
ALL_OF = $(MAKE) --no-print-directory --keep-going
# Builds programs with the features that `cargo test --workspace` enables, so that no crate is compiled twice. Cargo
# selects those features whenever a test target is named; `golden` is a small one.
CARGO_BUILD = cargo build --locked --workspace --test golden
SHELL_SCRIPTS = $(shell grep -rlE '^.!(/usr/bin/env bash|/bin/sh)' .cargo .ci deploy tests)

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' Makefile)
# Prerequisites run in order, because one installs what the next needs. Cargo and the tests already use all cores.
.NOTPARALLEL:

help: ## List the targets
	@sed -n 's/^\([a-z%-]*\):.*## /\1|/p' Makefile | awk -F'|' '{ printf "make %-17s %s\n", $$1, $$2 }'

# ---- Build and run

run: server ## Start a server on 127.0.0.1:27017 with its data in ./data (DATA=, HTTP_PORT=, ARGS="--port 27018")
	@mkdir -p "$(DATA)"
	@exec "$(CARGO_TARGET_DIR)/debug/quired" --dbpath "$(DATA)" --bind_ip 127.0.0.1 \
		$(if $(filter --httpPort%,$(ARGS)),,--httpPort $(HTTP_PORT)) $(ARGS)

server: rocksdb ## Build the optimised server that `make run` and `make test` share
	$(CARGO_BUILD) --bin quired

build: prepare-release ## Build the release binary, with link-time optimisation and static linking
	deploy/build

install: build ## Install quired into /usr/local/bin as root, otherwise into ~/.local/bin (PREFIX=)
	install -D -m 755 "$(QUIRED)" "$(PREFIX)/bin/quired"
	@[[ ":$$PATH:" = *":$(PREFIX)/bin:"* ]] || echo "Add $(PREFIX)/bin to your PATH."

uninstall: ## Remove the installed quired
	rm -f "$(PREFIX)/bin/quired"

packages: prepare-packages build ## Build all packages into ~/.cache/quire/packages (ALSO_FOR=aarch64)
	$(ALSO_FOR:%=deploy/cross % &&) deploy/packages/build $(BINARIES) "$(PACKAGES)"

release: clean-checkout prepare-packages build docs ## Build a complete release into ~/.cache/quire/releases (ALSO_FOR=aarch64)
	$(ALSO_FOR:%=deploy/cross % &&) deploy/release "$(QUIRE_CACHE)/docs" "$(QUIRE_CACHE)/releases" $(BINARIES)

clean-checkout:
	@changes="$$(git status --porcelain)" && [ -z "$(QUIRE_BIN)$$changes" ] || \
		{ echo "A release needs a checkout without uncommitted changes, and no QUIRE_BIN." >&2; exit 1; }

image: ## Build the Docker image `quire` from source, in a container
	DOCKER_BUILDKIT=1 docker build --file deploy/Dockerfile --tag quire \
		--build-arg QUIRE_REVISION=$$(git rev-parse HEAD) .

# Testcontainers for Node.js reads the MongoDB version from the tag.
image-mongosh: image ## Build `quire-mongosh:8.0`, which adds a shell and mongosh
	docker build --tag quire-mongosh:8.0 - <deploy/mongosh.Dockerfile

docs: ## Build the documentation site into ~/.cache/quire/docs
	@deploy/tool mdbook >/dev/null
	mdbook build docs --dest-dir "$(QUIRE_CACHE)/docs"

env: rocksdb ## Print the variables with which plain cargo shares make's tools and cache: eval "$(make -s env)"
	@for name in PATH QUIRE_CACHE CARGO_TARGET_DIR LIBCLANG_PATH BINDGEN_EXTRA_CLANG_ARGS $${!ROCKSDB_*} $${!JEMALLOC_*} $${!RUSTFLAGS*}; do \
		printf 'export %s=%q\n' "$$name" "$${!name}"; \
	done

prepare-%:
	@deploy/prepare $*

rocksdb: prepare-build
	@deploy/rocksdb

# ---- The merge gate. CONTRIBUTING.md describes the test tiers.

test: prepare-test server ## Tier 1: the Rust tests, the specifications through stock drivers, and each feature end to end
	@tests/run --tier 1

test-extended: prepare-extended next-format ## Tier 2: slow tests, frameworks, Kubernetes, the browser and other MongoDB versions
	@tests/run --tier 2

suite-%: prepare-test next-format ## Run one suite, e.g. suite-python (ARGS=); `tests/run --list` lists them
	@tests/run $* $(ARGS)

# Packages contain the release binary.
suite-packages: prepare-packages build
	@QUIRE_BIN="$(QUIRED)" tests/run packages $(ARGS)

test-repeat: prepare-test next-format ## Find races: run each test of tier 1, or of one SUITE=, TIMES=10 times (ARGS=)
	@tests/run --repeat $(TIMES) $(or $(SUITE),--tier 1) $(ARGS)

# A server that supports one more format version, for the upgrade tests.
next-format: server
	$(CARGO_BUILD) --example next_format

coverage: prepare-test rocksdb ## Measure the line coverage of the Rust tests (PACKAGE=quire-bson for one crate)
	@deploy/tool coverage >/dev/null
	export LLVM_COV=llvm-cov LLVM_PROFDATA=llvm-profdata; \
	cargo llvm-cov nextest --locked $(or $(PACKAGE:%=--package %),--workspace) --html --output-dir "$(QUIRE_CACHE)/coverage"

lint: lint-scripts lint-rust ## Run all linters

lint-scripts: prepare-lint ## Lint Python, JavaScript, shell scripts and the GitHub workflows
	ruff check --no-cache --config .config/ruff.toml
	biome lint --error-on-warnings --config-path .config/biome-lint.json
	shellcheck $(SHELL_SCRIPTS)
	actionlint .github/workflows/*.yml

lint-rust: prepare-lint rocksdb ## Check formatting, clippy, rustdoc and the dependency rules
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --locked --workspace --no-deps
	cargo deny --locked check --hide-inclusion-graph bans licenses sources

fmt: prepare-build ## Format the code
	cargo fmt --all

# ---- The long run

test-long: prepare-long build next-format ## Tier 3: packages, containers and advisories, and a search for bugs with fresh seeds
	@$(ALL_OF) suite-packages test-deploy audit fresh-differential fresh-security long-scaling long-backup long-migration \
		long-hostile long-search long-bucket long-release planted-leak evicted-suites models sim chaos fuzz \
		QUIRE_BIN="$(QUIRED)" SIM_SECONDS=$(LONG_SECONDS) CHAOS_SECONDS=$(LONG_SECONDS) MEMBERS=5 SECURED=yes

test-deploy: prepare-packages build ## Test the image and the Compose cluster on a Docker engine
	tests/deploy/run

audit: prepare-build prepare-lint ## Check the dependencies against the RustSec advisory database
	if timeout 300 cargo deny fetch db; then cargo deny --locked check advisories; \
	else tests/without advisories "the advisory database could not be fetched"; fi

fresh-differential:
	QUIRE_FUZZ_SECONDS=$(LONG_SECONDS) tests/run differential

fresh-security:
	seed=$$RANDOM; echo "SECURITY_SEED=$$seed"; SECURITY_SEED=$$seed tests/run security

long-%:
	QUIRE_LONG=1 tests/run $*

planted-leak:
	QUIRE_LONG=1 QUIRE_SOAK_LEAK=1 tests/run release test_soak.py

evicted-suites:
	tests/run bucket evicted_suites.py

long-backup: build rocksdb
	seed=$$RANDOM; echo "QUIRE_SEED=$$seed"; QUIRE_SEED=$$seed QUIRE_RESTORES=200 QUIRE_BIN="$(QUIRED)" \
		cargo test --locked --workspace --test system -- backup::history

models: rocksdb ## Model-check the replication protocol in all scenarios, and with each guard removed
	QUIRE_LONG=1 cargo test --locked --workspace --test models -- --nocapture

sim: rocksdb ## Simulate a replica set with fresh seeds (SIM_SECONDS=), one SEED=, or SIM_SEEDS= from SIM_FROM=
	$(CARGO_BUILD) --bin quire-sim
	"$(CARGO_TARGET_DIR)/debug/quire-sim" $(if $(SEED),--seed $(SEED),--seconds $(SIM_SECONDS)) \
		$(SIM_FROM:%=--from %) $(SIM_SEEDS:%=--count %)

# Chaos and benchmark data go to the cache, because /tmp may be a tmpfs, where fsync does nothing.
chaos: build rocksdb ## Inject process, network and disk faults under load (MEMBERS=5, CHAOS_SECONDS=, CHAOS_SEED=, SECURED=yes, SHORT_LOG=yes)
	$(CARGO_BUILD) --bin quire-chaos
	"$(CARGO_TARGET_DIR)/debug/quire-chaos" chaos --quired "$(QUIRED)" --directory "$(QUIRE_CACHE)/chaos" \
		--members $(MEMBERS) --seconds $(CHAOS_SECONDS) $(CHAOS_SEED:%=--seed %) $(if $(SHORT_LOG),--short-log) $(if $(SECURED),--secured)

fuzz: prepare-build ## Run each fuzz target for FUZZ_SECONDS=
	tests/fuzz/run $(FUZZ_SECONDS)

kill-loop: build rocksdb ## Kill a server under load KILL_ROUNDS= times, and check for lost writes
	QUIRE_BIN="$(QUIRED)" QUIRE_KILL_ROUNDS=$(KILL_ROUNDS) cargo test --locked --workspace --test system -- crash --nocapture

# ---- Measurements

# Installs a program, and expands to its directory.
tool = $(shell QUIRE_TOOLS="$(QUIRE_TOOLS)" deploy/tool $(1))

# conda-forge's 8.x packages are debug builds, so the baseline is 7.0.
MONGOD ?= $(addsuffix /mongod,$(call tool,mongodb-7.0.34))

bench: build ## Benchmark against mongod (WORKLOAD=find-by-id, MONGOD=, BENCH_ARGS=--help)
ifneq ($(filter migration search bucket console hostile,$(WORKLOAD)),)
	QUIRE_BIN="$(QUIRED)" tests/run $(WORKLOAD) benchmark.py -s
else
	set -o pipefail; PATH="$$PATH$(if $(filter backup,$(WORKLOAD)),:$(call tool,mongo-tools))" \
	cargo run --release --locked -p quire-bench -- --quired "$(QUIRED)" --directory "$(QUIRE_CACHE)/bench" \
		$(MONGOD:%=--mongod %) $(WORKLOAD:%=--workload '%') $(BENCH_ARGS) | tee "$(QUIRE_CACHE)/benchmark.md"
	$(if $(WORKLOAD)$(BENCH_ARGS),,$(if $(MONGOD),tests/bench/chart "$(QUIRE_CACHE)/benchmark.md" >"$(QUIRE_CACHE)/benchmark.svg"))
endif

bench-compare: build ## Benchmark against another revision (REV=main~10)
	tests/bench/compare "$(REV)" --quired "$(QUIRED)" $(WORKLOAD:%=--workload %) $(BENCH_ARGS)

bench-counts: rocksdb ## Compare instruction counts with another revision (REV=main); needs valgrind
	tests/bench/compare "$(REV)" --instructions

failover: build rocksdb ## Measure how long writes are unavailable after the primary fails (ROUNDS=)
	$(CARGO_BUILD) --bin quire-chaos
	"$(CARGO_TARGET_DIR)/debug/quire-chaos" failover --quired "$(QUIRED)" --directory "$(QUIRE_CACHE)/chaos" --rounds $(ROUNDS)

idle-connections: build rocksdb ## Measure the memory per idle connection (IDLE_CONNECTIONS=, at most `ulimit -Hn`)
	QUIRE_BIN="$(QUIRED)" QUIRE_IDLE_CONNECTIONS=$(IDLE_CONNECTIONS) cargo test --locked --workspace --test system -- \
		idle_connection --nocapture
