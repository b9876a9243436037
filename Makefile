# Two commands are all that is needed: `make run` and `make test`. Both first check that the machine
# has what the build needs. Tests of whole servers, and benchmarks, start the daemon as it ships.

SHELL := /bin/bash

# Build results, tools and test environments; outside the checkout so that they survive it.
QUIRE_CACHE ?= $(HOME)/.cache/quire
export QUIRE_CACHE

# Where rustup puts cargo, for a shell that was open before.
export PATH := $(PATH):$(HOME)/.cargo/bin

CARGO_TARGET_DIR ?= $(QUIRE_CACHE)/target
export CARGO_TARGET_DIR

# RocksDB is compiled once and linked from the cache.
ROCKSDB_LIB_DIR ?= $(shell deploy/rocksdb --directory)
export ROCKSDB_LIB_DIR
export ROCKSDB_STATIC := 1

# Some ARM systems have pages of 64 KiB, and the allocator takes none larger than it was built for.
ifeq ($(shell uname -m),aarch64)
export JEMALLOC_SYS_WITH_LG_PAGE := 16
endif

# What `buildInfo` shows as gitVersion: the last revision that changed what the server is built from, so
# that no other one has it linked again. Nothing outside of a checkout.
QUIRE_REVISION ?= $(shell git log -1 --format=%H -- Cargo.toml Cargo.lock config server storage wire \
	2>/dev/null)
export QUIRE_REVISION

# For the driver suites; a path to another build tests that one.
QUIRE_BIN ?= $(CARGO_TARGET_DIR)/dist/quired
export QUIRE_BIN

# More flags for the server: make run ARGS="--port 27018 -v"
ARGS ?=
DATA ?= ./data
# Where `make install` puts the server: for everybody if root does it, else for oneself.
PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
PACKAGES ?= $(QUIRE_CACHE)/packages
# For which other machines packages are made beside this one's kind, as in ALSO_FOR=aarch64: see deploy/cross.
ALSO_FOR ?=
# A folder of questions with MongoDB's answers. `make test` asks them where it is there: see tests/drivers/answers.
ANSWERS ?= $(wildcard ../shared/conformance/answers)
# The suites of tests/drivers/run that `make test` runs; `make suite-NAME` runs one against the last build.
SUITES := python older_python node unified unified_timeouts mongosh django django_atomic beanie parse socketio \
	anywhere packages harnesses projects readme security scaling recovery differential
FUZZ_SECONDS ?= 60
# For each time-limited part of `make test-long`.
LONG_SECONDS ?= 600
# For `make sim`: how long, or a seed to run again with a line for everything that happens.
SIM_SECONDS ?= 60
SEED ?=
# Or so many seeds from a known one on, for a verdict that does not depend on the day.
SIM_FROM ?=
SIM_SEEDS ?=
KILL_ROUNDS ?= 200
IDLE_CONNECTIONS ?= 10000
# For `make chaos` and `make failover`; without a seed the clock gives one.
CHAOS_SECONDS ?= 900
# With FORGETFUL=yes logs forget at once, and change streams catch up.
FORGETFUL ?=
# With SECURED=yes members use a key file, clients authenticate, and all connections use TLS.
SECURED ?=
CHAOS_SEED ?=
ROUNDS ?= 50
# For `make bench`: workloads by name (all of them unless given), and more flags (see --help).
WORKLOAD ?=
REV ?=
BENCH_ARGS ?=

.PHONY: help try run build install uninstall test test-rust test-drivers bench bench-compare chaos failover sim \
	lint fmt fuzz kill-loop idle-connections prepare prepare-test test-deploy image image-mongosh packages \
	hot-functions pgo test-long test-secured-node test-answers

help:
	@echo "make try     build in minutes, and start the server on 127.0.0.1:27017 with its data in memory"
	@echo "make run     build, and start the server on 127.0.0.1:27017 with its data in $(DATA)"
	@echo "make test    build, and run every test, stock drivers included"
	@echo "make test-long    fresh seeds, requests at the size limit, and chaos with users and TLS"
	@echo "make build   build the server as it ships"
	@echo "make install    put it on the path, as $(PREFIX)/bin/quired; make uninstall takes it away"
	@echo "make bench   measure the server beside its yardsticks; WORKLOAD=find-by-id for one workload"
	@echo "make bench-compare REV=main~10    the same beside the server of another revision"
	@echo "make pgo     make anew the profile by which the compiler optimises, and then the hot functions"
	@echo "make hot-functions     find anew which functions the linker puts side by side; needs perf"
	@echo "make lint    formatting, clippy and dependency rules"
	@echo "make fmt     format the code"
	@echo "make fuzz    run every fuzz target for $(FUZZ_SECONDS) seconds"
	@echo "make sim     simulate a replica set under fresh seeds for $(SIM_SECONDS) seconds; SEED=n for one"
	@echo "make kill-loop         kill the server under load $(KILL_ROUNDS) times and look for losses"
	@echo "make image   build the Docker image quire; deploy/docker-compose.yml makes three nodes of it"
	@echo "make image-mongosh    the same with a shell and mongosh, as quire-mongosh:8.0, for testcontainers"
	@echo "make packages    put the server into packages for npm, pip, Maven, Go, cargo, dpkg and rpm, in $(PACKAGES)"
	@echo "make chaos             kill, pause and cut off members of a set under load for $(CHAOS_SECONDS) seconds;"
	@echo "                       CHAOS_SECONDS= and CHAOS_SEED= choose others; SECURED=yes adds users and TLS"
	@echo "make failover          measure how long nobody can write when the primary goes; ROUNDS=$(ROUNDS)"
	@echo "make idle-connections  hold $(IDLE_CONNECTIONS) connections and print what each costs"

prepare:
	@deploy/prepare build
	@deploy/rocksdb

prepare-test:
	@deploy/prepare test
	@deploy/rocksdb

build: prepare
	deploy/build

# For trying: without RocksDB, which takes longer to compile than all the rest, so that nothing is kept.
try:
	@deploy/prepare try
	cargo build --profile quick --locked -p quired --no-default-features
	@exec "$(CARGO_TARGET_DIR)/quick/quired" --storageEngine inMemory --bind_ip 127.0.0.1 $(ARGS)

# Without the minutes that the shipped build takes to link.
run: prepare
	cargo build --release --locked -p quired
	@mkdir -p $(DATA)
	@exec "$(CARGO_TARGET_DIR)/release/quired" --dbpath $(DATA) --bind_ip 127.0.0.1 $(ARGS)

install: build
	install -d "$(PREFIX)/bin"
	install -m 755 "$(QUIRE_BIN)" "$(PREFIX)/bin/quired"
	@case ":$$PATH:" in *":$(PREFIX)/bin:"*) ;; *) \
		echo "$(PREFIX)/bin is not on your PATH yet; put this into ~/.profile:"; \
		echo "  export PATH=\"$(PREFIX)/bin:\$$PATH\"" ;; esac

uninstall:
	rm -f "$(PREFIX)/bin/quired"

# A failure does not stop the remaining suites; make names each one that failed.
test: prepare-test
	@$(MAKE) --no-print-directory --keep-going --jobs=1 test-rust test-drivers test-deploy

# The tests of whole servers start the daemon that ships, so it is built first.
test-rust: prepare-test
	deploy/build
	cargo test --release --locked --workspace --features quire-documents/rocks --no-fail-fast

# Kills the server under its writers, KILL_ROUNDS times, and prints what that gave.
kill-loop: build
	QUIRE_KILL_ROUNDS=$(KILL_ROUNDS) cargo test --release --locked -p quire-tests --test system -- \
		crash --nocapture

# What an idle connection costs; the limit of descriptors (ulimit -Hn) must allow so many.
idle-connections: build
	QUIRE_IDLE_CONNECTIONS=$(IDLE_CONNECTIONS) cargo test --release --locked -p quire-tests \
		--test system -- an_idle_connection_costs_little --nocapture

test-drivers: build prepare-test
	@$(MAKE) --no-print-directory --keep-going --jobs=1 $(SUITES:%=suite-%) test-secured-node test-answers

# Fresh seeds for the comparison with mongod and the search for secrets, requests at full size, and secured chaos.
test-long: build prepare-test
	QUIRE_FUZZ_SECONDS=$(LONG_SECONDS) tests/drivers/run differential
	SECURITY_SEED=$$RANDOM tests/drivers/run security
	QUIRE_LONG=1 tests/drivers/run scaling
	$(MAKE) chaos SECURED=yes CHAOS_SECONDS=$(LONG_SECONDS)

suite-%:
	tests/drivers/run $*

test-secured-node:
	QUIRE_GUARDED=yes tests/drivers/run node

test-answers:
	PYTHONDONTWRITEBYTECODE=1 python3 -m unittest discover tests/answers
	$(if $(ANSWERS),tests/drivers/run answers "$(ANSWERS)",@echo "NOT TESTED without ANSWERS: MongoDB's recorded answers")

# deploy/docker-compose.yml as it stands, with nodes taken away; left out where no Docker engine is up.
test-deploy: prepare-test
	deploy/build
	tests/deploy/run

# Nothing is published from here.
packages: build
	$(ALSO_FOR:%=deploy/cross % &&) deploy/packages/build "$(QUIRE_BIN)" \
		$(ALSO_FOR:%="$(CARGO_TARGET_DIR)/%-unknown-linux-gnu/dist/quired") "$(PACKAGES)"

# Compiles in a container of its own; DOCKER_BUILDKIT is for Docker before 23.
image:
	DOCKER_BUILDKIT=1 docker build --file deploy/Dockerfile --tag quire \
		--build-arg QUIRE_REVISION=$(QUIRE_REVISION) .

# testcontainers for Node reads MongoDB's version from the tag.
image-mongosh: image
	docker build --tag quire-mongosh:8.0 - <deploy/mongosh.Dockerfile

# The data goes beside the builds: a temporary directory may be in memory, where no flush costs.
# PostgreSQL and etcd are measured too where they are installed (Debian: postgresql, etcd-server).
bench: prepare
	deploy/build
	cargo build --release --locked -p quire-bench
	"$(CARGO_TARGET_DIR)/release/quire-bench" --quired "$(QUIRE_BIN)" \
		--directory "$(QUIRE_CACHE)/bench" $(WORKLOAD:%=--workload %) $(BENCH_ARGS)

# The other revision is built in a tree and a target directory of its own, both in the cache.
bench-compare: prepare
	@test -n "$(REV)" || { echo "make bench-compare REV=<revision>" >&2; exit 2; }
	deploy/build
	cargo build --release --locked -p quire-bench
	tests/bench/compare "$(REV)" "$(QUIRE_BIN)" $(WORKLOAD:%=--workload %) $(BENCH_ARGS)

# The compiler decides by the profile which functions are left, so they are found anew behind it.
pgo: prepare
	cargo build --release --locked -p quire-bench
	deploy/pgo/train "$(CARGO_TARGET_DIR)/release/quire-bench" "$(QUIRE_CACHE)/bench"
	$(MAKE) hot-functions

hot-functions: build
	cargo build --release --locked -p quire-bench
	tests/bench/hot-functions "$(CARGO_TARGET_DIR)/release/quire-bench" "$(QUIRE_BIN)" "$(QUIRE_CACHE)/bench"

# Three processes, stock clients, and faults. Data goes to a real disk, as for `make bench`.
chaos: prepare
	deploy/build
	cargo build --release --locked -p quire-chaos
	"$(CARGO_TARGET_DIR)/release/quire-chaos" chaos --quired "$(QUIRE_BIN)" \
		--directory "$(QUIRE_CACHE)/chaos" --seconds $(CHAOS_SECONDS) \
		$(if $(CHAOS_SEED),--seed $(CHAOS_SEED)) $(if $(FORGETFUL),--forgetful) $(if $(SECURED),--secured)

# Beside etcd, when it is installed (Debian: etcd-server).
failover: prepare
	deploy/build
	cargo build --release --locked -p quire-chaos
	"$(CARGO_TARGET_DIR)/release/quire-chaos" failover --quired "$(QUIRE_BIN)" \
		--directory "$(QUIRE_CACHE)/chaos" --rounds $(ROUNDS)

lint: prepare
	.ci/lint

fmt:
	cargo fmt --all

# Built as the tests are, so that nothing is built twice.
sim: prepare
	cargo build --release --locked --workspace --features quire-documents/rocks --bin quire-sim
	"$(CARGO_TARGET_DIR)/release/quire-sim" \
		$(if $(SEED),--seed $(SEED),--seconds $(SIM_SECONDS) \
		$(if $(SIM_FROM),--from $(SIM_FROM)) $(if $(SIM_SEEDS),--count $(SIM_SEEDS)))

fuzz: prepare
	tests/fuzz/run $(FUZZ_SECONDS)
