# Everything a clone needs, from one command. `make` lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Warnings are errors here and in CI, never for those who depend on the package.
export CYCLADES_STRICT := 1

SWIFT_SOURCES := Package.swift Sources Tests Examples Benchmarks
TOOLS := .build/tools
EXAMPLES := .build/tests/debug
# What users of the library choose for themselves: MapReduce's formats, storage and patterns, scripts, HTTP.
TRAITS := --traits Archives,Compression,HTTP,PCRE,S3,Scripts,TLS
# The compiler spends a tenth of its time in malloc; larger thread caches and huge pages shorten that.
MALLOC := glibc.malloc.tcache_count=2000:glibc.malloc.top_pad=67108864:glibc.malloc.hugetlb=1
# SwiftPM passes traits on in the order of a hash table. In another order than the last time, it would build
# everything anew.
SWIFT := env SWIFT_DETERMINISTIC_HASHING=1 GLIBC_TUNABLES=$(MALLOC) swift
# The tests have a build folder of their own, so that both can be built at the same time.
TESTED = --scratch-path .build/tests $(TRAITS),Metrics,ServiceLifecycle,Tracing$(MORE_TRAITS)
MACRO_PLUGIN := .build/macros/debug/CycladesMacros-tool
# The two builds. Everything in one has the same flags, because any other would compile the libraries again.
#   $(call debug,EXTRAS,OPTIONS) and $(call optimised,EXTRAS,PRODUCTS), with the extras of Package.swift
# SwiftPM needs an index store to link tests, but not an index of the system's modules.
debug = CYCLADES_EXTRAS='$(1)' $(SWIFT) build $(2) -Xswiftc -index-ignore-system-modules $(TEST_BUILD_FLAGS) 2>&1 \
  | sed -u -E '/^remark: Incremental compilation|^$$|^\[[0-9/]+\] (Write|Wrapping AST|Compiling \S+$$|Compiling CCyclades)/d'
# The compiler starts the plugin only for the benchmarks that use @FastCodable.
optimised = for product in $(2); do CYCLADES_EXTRAS='$(1)' $(SWIFT) build -c release --product $$product $(TRAITS) \
  --static-swift-stdlib -Xswiftc -load-plugin-executable -Xswiftc '$(abspath $(MACRO_PLUGIN))\#CycladesMacros' \
  $(or $(BUILD_FLAGS),-Xswiftc -gline-tables-only); done >&2
TEST_EXECUTABLE := .build/tests/debug/cycladesPackageTests.xctest
RUN_TESTS = CYCLADES_IO=$(IO) python3 Tests/Runner/run.py $(TEST_EXECUTABLE)
NIGHTLY_TESTS = $(shell grep '^[A-Za-z]' Tests/Runner/nightly.txt | paste -s -d '|')
export PYTHONDONTWRITEBYTECODE := 1
# The Python that has redis-py and xxhash.
export CYCLADES_PYTHON := $(abspath $(TOOLS)/python/bin/python3)
VALKEY := $(or $(VALKEY_SERVER),$(abspath $(TOOLS)/valkey/bin/valkey-server))

# To be overridden, as in make demo ARGS="--input FILE" or make soak KILLS=100.
REQUESTS ?= 100000
SEEDS ?= 200
FIRST_SEED ?= 1
BUG_SEEDS ?= 6000
NIGHTLY_SEEDS ?= 2000
STEADY_SEEDS ?= 5000
TRANSACTION_SEEDS ?= 10000
CRASH_STATES ?= 4096
SEED_BLOCKS ?= 100
SANITIZERS ?= address thread
JOBS ?= $(shell nproc)
SHARDS ?= 1 16
SCALE ?= 16 64 256
KILLS ?= 20
FAULTS ?= 50
IO ?= $(CYCLADES_IO)
BUILD_FLAGS ?=
PREFIX ?= /usr/local
# The fastest cold build: no debug information, one compiler process per module. The C core is optimised, which
# costs seconds and saves the tests more. For a debugger, or to recompile file by file, set TEST_BUILD_FLAGS to ''.
export TEST_BUILD_FLAGS ?= -debug-info-format none -Xcc -O2 -Xswiftc -whole-module-optimization \
  -Xswiftc -num-threads -Xswiftc 2 -Xswiftc -no-emit-module-separately-wmo -Xswiftc -disable-batch-mode
# Beside those of TRAITS, for the tests; each with a comma in front.
MORE_TRAITS ?=
FUZZ_SECONDS ?= 600
COMMANDS ?= 200000
OPERATIONS ?= 1000000
# The release whose public API must keep compiling.
API_BASELINE ?= aa508085
# The release from which nodes must upgrade one at a time. The data of all releases is in Tests/Fixtures.
RELEASES := aa508085

# These do not check durability, and on a disk they would mostly wait for fsync.
allocations differential import-sizes redis-tests: export TMPDIR ?= /dev/shm

CHECKS := actors allocations app-backups app-chart applications backup bugs cart-page chart clients compile-benchmarks compile-parquet \
  crash-states crowd dependent deploys differential elasticity engines \
  examples failed-reads fencing fixtures growth histories import import-sizes installation jobs languages last-release long-tests macos macros medium-tests network nodes operating ports \
  packaging rdb-files redis-py-tests redis-tests sanitize sanitize-tables sharding simd sizes slow-tests soak swift-jobs tables \
  test-bench test-runner test-tooling tutorial upgrade-test vectors year zones
# The first word of ARGS may select a part of a target, which then gets the other words.
NAME := $(firstword $(ARGS))
run = $(MAKE) --no-print-directory $(1) ARGS='$(subst ','\'',$(wordlist 2,$(words $(ARGS)),$(ARGS)))'
list = echo '$(1)'; for name in $(2); do \
  printf '  %-15s %s\n' $$name "$$(sed -n "s/^$$name:.*\#\# //p" Makefile)"; done

.PHONY: help
help:
	@$(call list,Use,tour demo build parquet install package docs clean)
	@$(call list,Test,test check simulate fuzz nightly)
	@$(call list,Measure,bench profile figures)
	@$(call list,Contribute,format lint lint-scripts api-check release)

.PHONY: check
check: ## Run one integration check, as in ARGS=backup; without ARGS, list them.
ifneq ($(filter $(NAME),$(CHECKS)),)
	@$(call run,$(NAME))
else
	@$(call list,Choose one with ARGS=NAME,$(CHECKS))
	@test -z '$(NAME)' || { echo 'error: there is no check named $(NAME)' >&2; exit 64; }
endif

.PHONY: setup
setup: ## Install the system libraries that are missing (apt, with sudo when not root).
	@.ci/setup libraries

.PHONY: tools
tools: ## Install what only tests use: Redis and its tools, redis-py, xxhash for Python.
	@.ci/setup libraries test_programs redis
	@.ci/setup python "$(TOOLS)/python"

.PHONY: build
build: setup ## Build the optimised `cyclades` command; the binary runs without a Swift installation.
	@$(call optimised,,cyclades)

.PHONY: built-checks
built-checks: build
	@$(call optimised,checks,cyclades-checks)

.PHONY: parquet
parquet: ## Build the module with which jobs read and write Parquet; fetches Apache Arrow if it is missing.
	@.ci/setup arrow "$(TOOLS)/arrow"
	CSources/Parquet/build.sh "$$($(SWIFT) build -c release --show-bin-path)/parquet" "$(TOOLS)/arrow/bin/python3"

.PHONY: compile-parquet
compile-parquet: ## Check that the Parquet module compiles and links, without optimising it.
	@.ci/setup arrow "$(TOOLS)/arrow"
	CSources/Parquet/build.sh .build/parquet-check "$(TOOLS)/arrow/bin/python3" -O0 -Wl,-z,defs

.PHONY: install
install: build ## Install the command, man page, completions and systemd unit under PREFIX.
	@.ci/setup installer
	@Packaging/install.sh .build/release/cyclades "$(PREFIX)"

.PHONY: package
package: build ## Build the Debian package into .build/package.
	@.ci/setup installer packager
	@Packaging/debian/build.sh .build/release/cyclades .build/package

.PHONY: tour
tour: setup ## Show the ring, TCP, actors and MapReduce from Swift; ARGS=FILE counts the words of your file.
	@echo 'Building the tour; the first build takes two to three minutes.'
	@$(call debug,examples,$(TESTED) --product Tour)
	@exec $(EXAMPLES)/Tour $(ARGS)

.PHONY: demo
demo: build ## Start three nodes, kill one and run a word count; seconds after the build.
	.build/release/cyclades demo $(ARGS)

.PHONY: built-tests
built-tests: setup ## Build the tests of `make test`, and install the programs that they run.
	@.ci/setup test_programs
	@echo 'Building the tests; the first build takes a few minutes.'
	@$(call debug,,$(TESTED) --build-tests)

.PHONY: built-medium-tests
built-medium-tests: setup ## Also build Tests/Medium.
	@.ci/setup test_programs
	@$(call debug,medium-tests,$(TESTED) --build-tests)

.PHONY: built-all-tests
built-all-tests: setup ## Also build Tests/Medium, Tests/Slow and the examples.
	@.ci/setup test_programs
	@$(call debug,examples medium-tests slow-tests,$(TESTED) --build-tests)

.PHONY: test
test: $(if $(findstring --filter,$(ARGS)),built-all-tests,built-tests) ## Build and run the tests. ARGS="--filter NAME" selects some, also slow ones; IO=epoll avoids io_uring.
	@$(RUN_TESTS) $(ARGS)

.PHONY: medium-tests
medium-tests: built-medium-tests ## Run Tests/Medium, which CI adds to `make test`.
	@$(RUN_TESTS) --module Medium --batch 12 $(ARGS)

.PHONY: slow-tests
slow-tests: built-all-tests ## Run Tests/Slow, without Tests/Runner/nightly.txt.
	@$(RUN_TESTS) --module 'Slow|^Bank' --skip '$(NIGHTLY_TESTS)' $(ARGS)

.PHONY: test-runner
test-runner: built-tests ## Check that `make test` reports failures, crashes and hangs.
	python3 Tests/Runner/test_runner.py $(TEST_EXECUTABLE)

WITH_MACROS := --scratch-path .build/macros --traits Macros

# Unoptimised, which swift-syntax builds in a fraction of the time. SwiftPM does not know that benchmarks use it.
.PHONY: built-macro
built-macro: setup
	@$(call debug,,$(WITH_MACROS) --target CycladesState) >&2
	@find Benchmarks -name '*.swift' -type f ! -newer $(MACRO_PLUGIN) -exec grep -q @FastCodable {} \; -exec touch {} +

.PHONY: macros
macros: setup ## Test the codecs that @FastCodable generates, and its diagnostics.
	@CYCLADES_TESTED='State MapReduce:Support,TypedJobMacroTests.swift' \
	  $(call debug,,$(WITH_MACROS) --product cycladesPackageTests)
	python3 Tests/Runner/run.py .build/macros/debug/cycladesPackageTests.xctest --filter MacroTests
	python3 Tests/Macros/diagnostics.py .build/macros/debug

.PHONY: long-tests
long-tests: built-all-tests ## Run Tests/Runner/nightly.txt, the job coordinator with SEED_BLOCKS x 100 seeds, and clusters on epoll.
	CYCLADES_SEED_BLOCKS=$(SEED_BLOCKS) CYCLADES_ACTOR_SEEDS=$(NIGHTLY_SEEDS) $(RUN_TESTS) --timeout 3600 $(ARGS) \
	  --filter '$(NIGHTLY_TESTS)' --filter ShapeTests --filter MapReduceTests.CoordinatorTests --skip '$(APP_SEEDS)'
	CYCLADES_IO=epoll python3 Tests/Runner/run.py $(TEST_EXECUTABLE) --filter ServerTests/ClusterTests $(ARGS)

APP_SEEDS := ActorSimulationTests/(transfers|repeatedCalls|rollouts|drains|storage|watches|indexes|archives|$\
  handovers|replacements|oldLogs)|$\
  backupsUnderFaults|aMinorityStopsNothing|$\
  NightlyTests/(changesAreHonest|nodesJoinAndLeaveUnderFaults|nodesFoundJoinAndHeal)

.PHONY: simulate-apps
simulate-apps: built-all-tests ## Run SEEDS simulated apps of each kind: actors, backups and shards; five times as many of member changes and progress.
	@# One test runs all seeds of the actors, which take about eight seconds of CPU time each.
	some=$(FIRST_SEED)-$$(($(FIRST_SEED) + $(SEEDS) - 1)) many=$(FIRST_SEED)-$$(($(FIRST_SEED) + 5 * $(SEEDS) - 1)); \
	CYCLADES_ACTOR_SEEDS=$$some CYCLADES_BACKUP_SEEDS=$$some CYCLADES_MEMBER_SEEDS=$$many CYCLADES_PROGRESS_SEEDS=$$many \
	  CYCLADES_SHARDED_FIRST_SEED=$(FIRST_SEED) CYCLADES_SHARDED_SEEDS=$(SEEDS) SWIFT_DETERMINISTIC_HASHING=1 \
	  $(RUN_TESTS) --timeout $$((1800 + 16 * $(SEEDS))) --jobs $(JOBS) --filter '$(APP_SEEDS)'

.PHONY: lint
lint: ## Check the format of Swift and C, each target's name and imports, and the layers of its folders.
	swift format lint --strict --parallel --recursive $(SWIFT_SOURCES)
	@! grep -rnP '\t|.{101,}| +$$' CSources --include='*.[ch]' --include='*.cc' \
	  || { echo 'error: tab, trailing space or a line above 100 columns in C' >&2; exit 1; }
	@echo 'Format is clean.'
	@.ci/check_imports.py . Examples Benchmarks
	@.ci/check_target_names.py
	@.ci/check_layers.py

.PHONY: lint-scripts
lint-scripts: ## Check Python with ruff and mypy, shell with shellcheck, and JavaScript with eslint and tsc.
	@.ci/setup linters "$(TOOLS)/linters"
	.ci/lint-scripts "$(TOOLS)/linters"

.PHONY: docs
docs: setup ## Build the DocC reference into .build/docs and compile its examples; ARGS=CycladesRing checks one.
	.ci/build_docs.py $(ARGS)

.PHONY: api-check
api-check: setup ## Fail if the public API is incompatible with that of API_BASELINE.
	.ci/check_api.py $(API_BASELINE) $(filter --all-traits-only,$(ARGS))

.PHONY: release
release: ## Set VERSION=x.y.z in the sources and the changelog, commit and tag. Pushes nothing.
	@.ci/release.py "$${VERSION:-}"

.PHONY: test-tooling
test-tooling: ## Test `make release` and the checks of API, docs, imports and layers, in throwaway repositories.
	python3 -m unittest discover --start-directory Tests/Tooling $(ARGS)

.PHONY: format
format: ## Format all Swift files in place.
	swift format --in-place --parallel --recursive $(SWIFT_SOURCES)

.PHONY: built-examples
built-examples: setup ## Build every example.
	@$(call debug,examples,$(TESTED))

.PHONY: examples
examples: built-examples ## Run the examples of TCP, replicated state and MapReduce, and check what they do.
	python3 Tests/Examples/replicated_examples.py $(EXAMPLES)
	python3 Tests/Examples/network_examples.py $(EXAMPLES)
	python3 Tests/Examples/job_program.py $(EXAMPLES)/WordCount
	Tests/Examples/typed_job.sh $(EXAMPLES)/Revenue
	python3 Tests/Examples/tour.py $(EXAMPLES)/Tour

.PHONY: dependent
dependent: built-dependent ## Build and run examples in packages that depend on this one by a git URL.
	.build/dependent/programs/Ring
	for example in BankInMemory BankServer CartServer; do \
	  python3 Tests/Examples/replicated_examples.py .build/dependent/programs $$example; \
	done

.PHONY: cart-page
cart-page: built-dependent ## Follow a cart of Examples/CartServer in Chromium, while its nodes die.
	@.ci/setup operating "$(TOOLS)/operating"
	"$(TOOLS)/operating/bin/python3" Tests/Examples/cart_page.py .build/dependent/programs/CartServer

.PHONY: built-dependent
built-dependent: setup
	GLIBC_TUNABLES=$(MALLOC) Tests/Examples/dependent.sh .build/dependent

.PHONY: tutorial
tutorial: build ## Follow docs/apps/tutorial.md in an empty folder, and compare what its commands print.
	@.ci/setup test_programs
	python3 Tests/Documentation/tutorial.py .build/release/cyclades

.PHONY: fencing
fencing: build built-examples ## Check fencing tokens while leaders and lock holders are killed or paused FAULTS times.
	python3 Tests/Fencing/fencing.py .build/release/cyclades $(EXAMPLES)/FencingWorker --kills $(FAULTS)

.PHONY: actors
actors: built-examples ## Check durable actors while their processes are killed or paused FAULTS times, and a subscriber.
	python3 Tests/Actors/processes.py $(EXAMPLES)/ActorWorker --faults $(FAULTS)
	PYTHONPATH=Tests/Fencing python3 Tests/Actors/crashes.py $(EXAMPLES)/ActorWorker
	python3 Tests/Actors/scaling.py $(EXAMPLES)/ActorWorker

.PHONY: deploys
deploys: built-examples ## Check that rolling restarts, a join and a leave repeat no method and fail no call; ARGS="--rounds 2".
	python3 Tests/Actors/deploys.py $(EXAMPLES)/ActorWorker $(ARGS)

.PHONY: network
network: tools build built-examples ## Run servers and actors on links that break, forget and queue, in namespaces; needs root.
	@.ci/setup namespaces
	"$(CYCLADES_PYTHON)" Tests/Network/network.py .build/release/cyclades $(EXAMPLES)/ActorWorker $(ARGS)

.PHONY: ports
ports: tools build built-examples ## Try each port from another namespace, without, with a wrong and with the right credential; needs root.
	@.ci/setup namespaces
	"$(CYCLADES_PYTHON)" Tests/Network/ports.py .build/release/cyclades $(EXAMPLES)/ActorWorker $(ARGS)

.PHONY: app-backups
app-backups: build built-examples ## Back up and archive actors amid kills, and restore them, also through S3; ARGS="--backups 3".
	@.ci/setup moto "$(TOOLS)/moto"
	"$(TOOLS)/moto/bin/python3" Tests/Actors/backups.py $(EXAMPLES)/ActorWorker .build/release/cyclades $(ARGS)
	python3 Tests/Actors/archives.py $(EXAMPLES)/ActorWorker .build/release/cyclades

.PHONY: year
year: build built-examples ## Live through a year of churn, full disks, damage and restarts with an archive; needs root. ARGS="--months 4".
	unshare --mount python3 Tests/Actors/small_disks.py $(EXAMPLES)/ActorWorker
	unshare --mount python3 Tests/Actors/year.py $(EXAMPLES)/ActorWorker .build/release/cyclades $(ARGS)

.PHONY: vectors
vectors: tools ## Check the golden vectors of placement against PyPI's xxhash and uhashring.
	"$(CYCLADES_PYTHON)" Tests/Golden/ring_vectors.py --check
	"$(CYCLADES_PYTHON)" Tests/Golden/ring_others_vectors.py --check

.PHONY: simd
simd: setup ## Compare the SSE2 and NEON paths with the scalar code, natively and under qemu-user.
	@.ci/setup cross
	Tests/Native/simd.sh

.PHONY: macos
macos: setup ## Compile and link the C code of the portable modules for macOS.
	@.ci/setup zig "$(TOOLS)/zig"
	Tests/Native/macos.sh "$(TOOLS)/zig/bin/python3"

.PHONY: zones
zones: setup ## Compare every time zone with Python's zoneinfo.
	python3 Tests/Native/zones.py

.PHONY: crash-states
crash-states: built-all-tests ## Test log recovery after power loss, with CRASH_STATES disk states per write.
	CYCLADES_CRASH_STATES=$(CRASH_STATES) $(RUN_TESTS) --timeout 1200 \
	  --filter ReplicationTests.CrashStateTests

.PHONY: fuzz-ring
fuzz-ring: setup ## Fuzz the decoder of ring snapshots for FUZZ_SECONDS.
	Tests/Fuzz/ring.sh $(FUZZ_SECONDS)

.PHONY: fuzz-shuffle
fuzz-shuffle: setup ## Fuzz MapReduce's decoders of files and shuffle data for FUZZ_SECONDS.
	Tests/Fuzz/shuffle.sh $(FUZZ_SECONDS)

.PHONY: fuzz-columns
fuzz-columns: setup ## Fuzz the loops of jobs on tables for FUZZ_SECONDS.
	Tests/Fuzz/columns.sh $(FUZZ_SECONDS)

.PHONY: fuzz-runs
fuzz-runs: setup ## Fuzz the blocks, filters and merges of sorted runs for FUZZ_SECONDS.
	Tests/Fuzz/runs.sh $(FUZZ_SECONDS)

SIMULATE = .build/release/cyclades simulate --first $(FIRST_SEED)

.PHONY: simulate
ifneq ($(filter $(NAME),nodes transactions caches apps steady scale all),)
simulate:
	@$(call run,simulate-$(NAME))
else
simulate: build ## Run SEEDS simulated groups with faults; or ARGS=nodes, transactions, caches, apps, steady, scale or all.
	$(SIMULATE) --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)
endif

.PHONY: simulate-nodes
simulate-nodes: build ## Run SEEDS simulated clusters of whole nodes with faults; check that seeds replay exactly.
	$(SIMULATE) --nodes --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)
	for seed in 5 8 11; do \
	  for run in 1 2; do .build/release/cyclades simulate --nodes --seed $$seed >.build/seed-$$seed-$$run; done; \
	  cmp .build/seed-$$seed-1 .build/seed-$$seed-2; \
	done
	@echo 'The seeds replayed exactly.'

.PHONY: simulate-caches
simulate-caches: build ## Run SEEDS simulated caches with faults, which must evict what is needed and no more.
	$(SIMULATE) --nodes --cache --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

.PHONY: simulate-transactions
simulate-transactions: build ## Compare TRANSACTION_SEEDS runs of scripts and large moves across shards with one shard.
	$(SIMULATE) --transactions --seeds $(TRANSACTION_SEEDS) --jobs $(JOBS) $(ARGS)

# A seed of whole nodes takes two seconds, so these are tried first. Replace one that no longer finds its bug
# with the seed that the search then prints.
KNOWN_SEEDS ?= delayIsSkew=49 keepsSilentLinks=2 mixesIdentities=1 repeatsPulls=4 \
  backupFailsOnNewLayout=5 cutIgnoresLocks=19 cutsAtLeaves=20 expiryUnderLock=141 forgetsEarly=22 \
  forgetsEvictions=5 scanIgnoresLocks=22 splitIgnoresLocks=5 staleIncarnation=56 unlockOnTimeout=33

.PHONY: bugs
bugs: build ## Plant each known bug in Paxos, in whole nodes and in transactions, and print the seed that finds it.
	$(SIMULATE) --bugs --seeds $(BUG_SEEDS) --jobs $(JOBS)
	$(SIMULATE) --nodes --bugs --seeds $(BUG_SEEDS) --jobs $(JOBS) $(KNOWN_SEEDS:%=--known-seed %)
	$(SIMULATE) --nodes --cache --bugs --seeds $(BUG_SEEDS) --jobs $(JOBS)
	$(SIMULATE) --transactions --bugs --seeds $(BUG_SEEDS)

.PHONY: simulate-scale
simulate-scale: build ## Simulate clusters of SCALE nodes that lose a zone; print idle messages and metadata.
	$(SIMULATE) --scale $(SCALE)

.PHONY: simulate-all
simulate-all: build ## Run NIGHTLY_SEEDS simulated clusters in every scenario, with and without pauses.
	$(SIMULATE) --all --seeds $(NIGHTLY_SEEDS) --jobs $(JOBS)

.PHONY: simulate-steady
simulate-steady: build ## Run STEADY_SEEDS groups and SEEDS clusters of whole nodes whose clients never pause.
	$(SIMULATE) --steady --seeds $(STEADY_SEEDS) --jobs $(JOBS)
	$(SIMULATE) --nodes --steady --seeds $(SEEDS) --jobs $(JOBS)

.PHONY: fixtures
fixtures: tools build ## Open each release's data files; check that results do not depend on the processor.
	"$(CYCLADES_PYTHON)" Tests/Upgrade/fixtures.py .build/release/cyclades
	"$(CYCLADES_PYTHON)" Tests/Upgrade/machines.py .build/release/cyclades

.PHONY: failed-reads
failed-reads: tools build built-examples ## Fail each listing and read of a start, a restore and a job in turn; ARGS=--quick.
	"$(CYCLADES_PYTHON)" Tests/Faults/failed_reads.py .build/release/cyclades $(EXAMPLES)/ActorWorker $(ARGS)

.PHONY: upgrade-test
upgrade-test: $(RELEASES:%=upgrade-%) ## Upgrade servers and actor nodes of the last release under checked load, and give them a secret; needs root.

.PHONY: $(RELEASES:%=upgrade-%) $(RELEASES:%=built-%)
$(RELEASES:%=upgrade-%): upgrade-%: tools build built-examples built-%
	@.ci/setup namespaces
	"$(CYCLADES_PYTHON)" Tests/Upgrade/rolling.py .build/releases/$*/cyclades .build/release/cyclades $(ARGS)
	python3 Tests/Upgrade/rolling_actors.py .build/releases/$*/ActorWorker $(EXAMPLES)/ActorWorker

$(RELEASES:%=built-%): built-%: setup
	GLIBC_TUNABLES=$(MALLOC) Tests/Upgrade/build_release.sh $*

# One step, because both compile into .build/api.
.PHONY: interfaces
interfaces: api-check docs

.PHONY: nightly
nightly: ## Run the long checks that have not passed on these sources yet; ARGS=--help.
	@exec python3 .ci/nightly $(ARGS)

# In advance, because two steps cannot run apt at once.
.PHONY: nightly-tools
nightly-tools: tools
	@.ci/setup cross tcl postgresql namespaces installer packager valkey "$(TOOLS)/valkey" engines "$(TOOLS)/engines" \
	  chart "$(TOOLS)/engines" operating "$(TOOLS)/operating" arrow "$(TOOLS)/arrow"

.PHONY: clients
clients: tools build ## Test common Redis clients against a cluster and print a table of the results.
	REQUESTS=$(REQUESTS) Tests/Clients/run.sh .build/release/cyclades

.PHONY: languages
languages: tools build ## Test Redis clients for Node.js, PHP, Ruby and Go, and the failover of Jedis and redis-py.
	@.ci/setup redis languages jedis "$(TOOLS)/jedis"
	Tests/Clients/run.sh .build/release/cyclades languages

.PHONY: applications
applications: build ## Test job queues, locks and caches built on Redis and print a table of the results.
	@.ci/setup applications "$(TOOLS)/applications"
	"$(TOOLS)/applications/bin/python3" Tests/Applications/applications.py .build/release/cyclades $(ARGS)

.PHONY: redis-tests
redis-tests: build ## Run Redis' own test suite with each count of SHARDS; ARGS="type/hash scripting" selects files.
	@.ci/setup redis tcl
	@mkdir -p "$(TOOLS)"
	for shards in $(SHARDS); do \
	  echo "Shards: $$shards"; \
	  SHARDS=$$shards python3 Tests/RedisSuite/run.py .build/release/cyclades "$(TOOLS)" $(ARGS); \
	done

.PHONY: redis-py-tests
redis-py-tests: tools build ## Run redis-py's own tests against a cluster and Valkey, or REDIS_SERVER, and compare.
	@.ci/setup valkey "$(TOOLS)/valkey"
	timeout 1200 "$(CYCLADES_PYTHON)" Tests/RedisPy/run.py .build/release/cyclades \
	  "$${REDIS_SERVER:-$(VALKEY)}" "$(TOOLS)/redis-py" $(ARGS)

.PHONY: soak
soak: built-checks ## Kill a node KILLS times under load and look for lost writes.
	timeout 7200 .build/release/cyclades-checks soak --kills $(KILLS) $(ARGS)

.PHONY: backup
backup: tools build ## Back up a cluster under writes, restore it into another, and compare them.
	Tests/Backup/run.sh .build/release/cyclades

.PHONY: rdb-files
rdb-files: tools build ## Load the RDB files of BGSAVE and redis-cli into a real Redis, and compare the keys.
	@.ci/setup redis_server
	timeout 600 "$(CYCLADES_PYTHON)" Tests/Import/rdb_files.py .build/release/cyclades

.PHONY: jobs
jobs: tools build ## Test `cyclades mapreduce` on archives, tables and streaming commands.
	CYCLADES=.build/release/cyclades python3 -m unittest discover --start-directory Tests/Jobs $(ARGS)

TABLE_TESTS = TABLE_FIRST_SEED=$(FIRST_SEED) TABLE_SEEDS=$(SEEDS) TABLE_FORMATS="csv tsv jsonl parquet" \
  PYTHONPATH=Tests/Jobs "$(TOOLS)/engines/python/bin/python3" -m unittest

.PHONY: sanitize-tables
sanitize-tables: build parquet ## Run SEEDS random jobs on tables, with their C code under ASan and UBSan.
	@.ci/setup engines "$(TOOLS)/engines"
	Tests/Sanitizers/columns.sh .build/release env $(TABLE_TESTS) test_random_tables typed_tables

.PHONY: tables
tables: build parquet built-examples ## Test SEEDS random tables in all formats, also in typed jobs, and Parquet against pyarrow, DuckDB and Spark.
	@.ci/setup engines "$(TOOLS)/engines"
	CYCLADES=.build/release/cyclades CYCLADES_PARQUET=$(abspath .build/release/parquet) \
	  ROW_SHAPES=$(EXAMPLES)/RowShapes $(TABLE_TESTS) default_forms other_programs parquet_files row_shapes stored_types \
	  test_random_tables typed_tables $(if $(PARQUET_TESTING),parquet_testing)

.PHONY: last-release
last-release: build parquet built-$(API_BASELINE) ## Run SEEDS random jobs on tables with the last release and with this build, and compare them.
	@.ci/setup engines "$(TOOLS)/engines"
	Tests/Upgrade/build_parquet.sh $(API_BASELINE) "$(TOOLS)/arrow/bin/python3"
	CYCLADES=.build/release/cyclades RELEASE=.build/releases/$(API_BASELINE)/cyclades $(TABLE_TESTS) last_release

.PHONY: engines
engines: build parquet ## Run jobs on real Slurm, Spark, Kubernetes and S3 servers, in namespaces; needs root.
	@.ci/setup engines "$(TOOLS)/engines"
	CYCLADES=.build/release/cyclades timeout 1800 Tests/Jobs/engines.sh "$(TOOLS)/engines" Tests/Jobs/engines.py $(ARGS)

.PHONY: nodes
nodes: tools build ## Test adding and replacing a node with `cyclades nodes`.
	Tests/Nodes/run.sh .build/release/cyclades

.PHONY: import
import: tools build ## Import from a real Redis, from a dump and live under writes, and compare the keys.
	@.ci/setup redis_server
	timeout 120 "$(CYCLADES_PYTHON)" Tests/Import/import.py .build/release/cyclades
	timeout 300 "$(CYCLADES_PYTHON)" Tests/Import/sources.py .build/release/cyclades
	timeout 600 "$(CYCLADES_PYTHON)" Tests/Import/sizes.py .build/release/cyclades --boundaries

.PHONY: import-sizes
import-sizes: tools build ## Import and RESTORE elements of every size to 20,000 bytes, from Redis and Valkey.
	@.ci/setup redis_server valkey "$(TOOLS)/valkey"
	for server in redis-server "$(VALKEY)"; do \
	  for script in sizes sources import; do \
	    REDIS_SERVER="$$server" timeout 1800 "$(CYCLADES_PYTHON)" Tests/Import/$$script.py \
	      .build/release/cyclades; \
	  done; \
	done

.PHONY: packaging
packaging: build ## Start a node as the systemd unit does, and nodes that know each other by name.
	Tests/Packaging/run.sh .build/release/cyclades
	Tests/Packaging/names.sh .build/release/cyclades

OPERATING := CYCLADES=.build/release/cyclades PYTHONPATH=Tests/Jobs:Tests/Operating

.PHONY: installation
installation: tools package ## Test the package and the HTTP port: the quick part of `operating`.
	@.ci/setup manual
	$(OPERATING) "$(CYCLADES_PYTHON)" -m unittest test_package test_http test_access

.PHONY: operating
operating: package built-examples ## Test the package, caches, bad disks, the HTTP port, the page in Chromium, and the alerts in Prometheus.
	@.ci/setup test_programs operating "$(TOOLS)/operating"
	$(OPERATING) WORKER=$(EXAMPLES)/ActorWorker "$(TOOLS)/operating/bin/python3" -m unittest discover \
	  --start-directory Tests/Operating $(ARGS)

.PHONY: sharding
sharding: tools build ## Test that backups, recovery, eviction and jobs see transactions across shards whole, and their contention.
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/whole.py $(ARGS)
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/contention.py

.PHONY: sizes
sizes: tools build ## Test large values, moves and pipelines, and kill nodes in the middle of them.
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/sizes.py $(ARGS)
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/waiters.py

.PHONY: growth
growth: tools build ## Grow a cluster with --shards auto from three nodes to six under load, and let it shrink.
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/growth.py $(ARGS)
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/changes.py
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/Sharding/failures.py

.PHONY: chart
chart: package ## Build the image, and run the Helm chart's pods from it in namespaces; needs root.
	@.ci/setup engines "$(TOOLS)/engines" chart "$(TOOLS)/engines"
	$(OPERATING) timeout 600 Tests/Jobs/engines.sh "$(TOOLS)/engines" Tests/Chart/releases.py
	Tests/Chart/image.sh .build/package .build/image
	$(OPERATING) IMAGE=.build/image/root timeout 1800 Tests/Jobs/engines.sh "$(TOOLS)/engines" Tests/Chart/chart.py $(ARGS)

.PHONY: app-chart
app-chart: built-dependent ## Build the image of Examples/CartServer, and run its StatefulSet in namespaces; needs root.
	@.ci/setup engines "$(TOOLS)/engines" chart "$(TOOLS)/engines"
	Tests/Chart/cart_image.sh .build/dependent/programs/CartServer .build/cart-image
	$(OPERATING) IMAGE=.build/cart-image/root timeout 1800 Tests/Jobs/engines.sh "$(TOOLS)/engines" \
	  Tests/Chart/cart_server.py $(ARGS)

.PHONY: histories
histories: built-checks ## Run OPERATIONS client operations under faults and check them for strict serializability.
	timeout 7200 .build/release/cyclades-checks histories --operations $(OPERATIONS) $(ARGS)

.PHONY: elasticity
elasticity: built-checks ## Add a fourth node under load and measure the effect on clients.
	@# In memory: four nodes on one disk would measure how long it makes all of them wait at once.
	TMPDIR=$${TMPDIR:-/dev/shm} timeout 600 .build/release/cyclades-checks elasticity $(ARGS)

.PHONY: crowd
crowd: tools build ## Measure memory and service with 10,000 clients, half of which never read.
	timeout 300 python3 Tests/Crowd/crowd.py .build/release/cyclades

.PHONY: differential
differential: export CYCLADES_FIRST_SEED = $(FIRST_SEED)
differential: tools build built-all-tests ## Compare the replies of one shard and of 16 with Valkey's, for COMMANDS random commands.
	@.ci/setup valkey "$(TOOLS)/valkey"
	CYCLADES_VALKEY="$(VALKEY)" CYCLADES_DIFFERENTIAL=$(COMMANDS) $(RUN_TESTS) --timeout 1800 \
	  --filter "StoreTests.(DifferentialTests|KeyEventTests)"
	CYCLADES_VALKEY="$(VALKEY)" CYCLADES_DIFFERENTIAL=$(COMMANDS) CYCLADES_SHARDED=.build/release/cyclades \
	  $(RUN_TESTS) --timeout 1800 --filter StoreTests.DifferentialTests
	PYTHONPATH=Tests/Jobs "$(CYCLADES_PYTHON)" Tests/Clients/acl_categories.py .build/release/cyclades "$(VALKEY)"

.PHONY: fuzz-client
fuzz-client: setup ## Fuzz the client's reply parser for FUZZ_SECONDS.
	Tests/Fuzz/client.sh $(FUZZ_SECONDS)

.PHONY: fuzz-wire
fuzz-wire: setup ## Fuzz the frame and log decoders, with sanitizers, for FUZZ_SECONDS.
	Tests/Fuzz/run.sh $(FUZZ_SECONDS) wire

.PHONY: fuzz-step
fuzz-step: setup ## Fuzz the protocol's core with well-formed messages for FUZZ_SECONDS.
	Tests/Fuzz/step.sh $(FUZZ_SECONDS)

.PHONY: fuzz-store
fuzz-store: setup ## Fuzz request parser and table, with sanitizers, FUZZ_SECONDS each.
	Tests/Fuzz/run.sh $(FUZZ_SECONDS)

.PHONY: fuzz-commands
fuzz-commands: setup ## Fuzz all commands on data, with sanitizers, for FUZZ_SECONDS; it takes minutes to build.
	Tests/Fuzz/commands.sh $(FUZZ_SECONDS)

.PHONY: fuzz
ifneq ($(filter $(NAME),ring shuffle columns runs client wire step store commands),)
fuzz:
	@$(call run,fuzz-$(NAME))
else
fuzz: fuzz-ring fuzz-shuffle fuzz-columns fuzz-runs fuzz-client fuzz-wire fuzz-step fuzz-store ## Run the fuzzers; or ARGS=ring, shuffle, columns, runs, client, wire, step, store, or commands (not run otherwise).
endif

.PHONY: sanitize
sanitize: $(SANITIZERS:%=sanitize-%) ## Run the tests of transport, MapReduce and the Swift API under each of SANITIZERS.

.PHONY: sanitize-address sanitize-thread built-address built-thread
sanitize-address sanitize-thread: sanitize-%: built-%
	@.ci/setup test_programs
	Tests/Sanitizers/run.sh .build/sanitize/$* $*

TESTED_address := $(foreach name,Transport MapReduce State,$(name) Medium$(name) Slow$(name))
TESTED_thread := $(TESTED_address) Actors MediumActors SlowActors Replicated SlowReplicated:CallPathTests.swift \
  Server:ServerTests.swift,Support,Sessions/StoreClientPipelineTests.swift
# The tests of MapReduce start the command.
built-address built-thread: built-%: setup
	@for product in cycladesPackageTests cyclades; do CYCLADES_TESTED='$(TESTED_$*)' \
	  $(call debug,medium-tests slow-tests,--scratch-path .build/sanitize/$* --traits TLS --sanitize=$* --product $$product); \
	done

BENCH_PYTHON := PYTHONPATH=Benchmarks:Benchmarks/bench-paxos:Benchmarks/suite
BENCH = $(BENCH_PYTHON) "$(TOOLS)/plots/bin/python3" Benchmarks/suite/bench.py \
  --peer "$$(command -v "$(VALKEY)" || echo redis-server)"

.PHONY: bench-tools
bench-tools:
	@.ci/setup redis redis_server sockets plots "$(TOOLS)/plots"
	@.ci/setup valkey "$(TOOLS)/valkey" || echo 'warning: comparing with redis-server instead' >&2

NIO_BUILD := $(SWIFT) build --package-path Benchmarks --scratch-path .build/nio --disable-index-store

.PHONY: built-nio
built-nio: setup
	$(NIO_BUILD) -c release -debug-info-format none
	install -D .build/nio/release/transport-nio "$$($(SWIFT) build -c release --show-bin-path)/transport-nio"

PROGRAMS := actor-backup actor-upkeep bench-ring bench-transport cold-actors ladder large-state paxos-raw paxos-replica store-client \
  store-latency table-jobs

# `make bench` builds the programs of each part when it gets there, with PROGRAMS=NAMES.
.PHONY: built-programs built-benchmarks
built-programs: setup
	@$(call optimised,benchmarks,$(PROGRAMS))

built-benchmarks: built-macro
	@$(call optimised,benchmarks macro,$(PROGRAMS))

.PHONY: built-allocations
built-allocations: built-macro
	@$(call optimised,benchmarks macro,count-allocations ladder)

.PHONY: compile-benchmarks
compile-benchmarks: built-benchmarks built-allocations ## Check that every benchmark builds.
	$(NIO_BUILD) $(TEST_BUILD_FLAGS)

# Only the rung of @FastCodable needs swift-syntax, which takes minutes to build.
LADDER_MACRO := $(if $(filter bench-propose replicated-macro,$(MAKECMDGOALS) $(NAME)),macro)

.PHONY: built-ladder
built-ladder: setup $(LADDER_MACRO:%=built-%)
	@$(call optimised,benchmarks $(LADDER_MACRO),ladder)

.PHONY: bench
ifneq ($(filter $(NAME),ladder store cache scaling client shards sizes scraping secret upkeep failover network paxos propose ring transport mapreduce tables swift-jobs),)
bench:
	@$(call run,bench-$(NAME))
else
bench: build ## Measure beside peers; ARGS=quick stops after one screen. Or ARGS=ladder, store, cache, scaling, client, shards, sizes, scraping, secret, upkeep, failover, network, paxos, propose, ring, transport, mapreduce, tables or swift-jobs.
	@.ci/setup plots "$(TOOLS)/plots"
	@.ci/setup valkey "$(TOOLS)/valkey" || echo 'warning: comparing with redis-server instead' >&2
	@exec env $(BENCH) --prepare $(ARGS)
endif

.PHONY: figures
figures: ## Write the figures of a whole `make bench` into the manual; ARGS=.build/bench/results.json.
	@$(BENCH_PYTHON) python3 Benchmarks/suite/publish.py $(ARGS)

RUNGS := language-% core-% replica% sharded-% actor-% hot-% cart-%

.PHONY: profile
profile: $(if $(filter $(RUNGS),$(NAME)),built-ladder,$(if $(filter job-%,$(NAME)),built-swift-jobs,build)) ## Draw a flame graph of a load on the store, a rung or a job; ARGS=zadd, actor-write, job-sum or --help.
	@.ci/setup redis profiler
	@$(BENCH_PYTHON) python3 Benchmarks/suite/flame.py $(ARGS)

.PHONY: test-bench
test-bench: build built-allocations ## Test the benchmark suite itself, on short runs.
	@.ci/setup postgresql redis redis_server sockets plots "$(TOOLS)/plots"
	$(BENCH_PYTHON) "$(TOOLS)/plots/bin/python3" \
	  -m unittest discover --start-directory Tests/Benchmarks

.PHONY: allocations
allocations: build built-allocations ## Count the allocations of commands, log entries and actors' writes, and an idle actor's bytes.
	@.ci/setup redis
	$(BENCH_PYTHON) python3 Tests/Allocations/across_shards.py .build/release/cyclades
	$(BENCH_PYTHON) python3 Tests/Allocations/allocations.py .build/release/cyclades \
	  .build/release/count-allocations
	$(BENCH_PYTHON) python3 Tests/Allocations/three_nodes.py .build/release/ladder

.PHONY: bench-store
bench-store: build bench-tools ## The store's throughput and memory from `make bench`.
	@$(BENCH) --only store memory $(ARGS)

.PHONY: bench-cache
bench-cache: build bench-tools ## Measure a cache's hit rate and memory beside Valkey, and how full it stays under faults.
	@$(BENCH_PYTHON) python3 Benchmarks/suite/cache.py --peer "$(VALKEY)" $(ARGS)

.PHONY: bench-scaling
bench-scaling: build bench-tools ## Project the throughput of 3, 6 and 12 nodes, beside Valkey Cluster.
	@$(BENCH) --only scaling $(ARGS)

.PHONY: bench-client
bench-client: build bench-tools ## The Swift client's part of `make bench`.
	@$(call optimised,benchmarks,store-client)
	@$(BENCH) --only client $(ARGS)

.PHONY: bench-scraping
bench-scraping: build ## Measure what scraping every second and an open page cost.
	@.ci/setup redis
	@$(BENCH_PYTHON) python3 Benchmarks/suite/scraping.py $(ARGS)

.PHONY: bench-secret
bench-secret: build built-ladder ## Measure what the cluster's secret costs; ARGS="--baseline FOLDER" compares another build.
	@.ci/setup redis
	@$(BENCH_PYTHON) python3 Benchmarks/suite/secret_cost.py $(ARGS)

.PHONY: bench-upkeep
bench-upkeep: setup ## Measure how late actors' timers are, and the first lookup after a restore of a million actors, or ARGS.
	@$(call optimised,benchmarks,actor-upkeep)
	@folder=$$(mktemp -d .build/upkeep.XXXXXX); trap 'rm -rf "$$folder"' EXIT; \
	  .build/release/actor-upkeep "$$folder" 17911 $(or $(ARGS),1000000)

.PHONY: bench-shards
bench-shards: build ## Measure ordered pipelines and transactions across shards; ARGS="--baseline OTHER_BINARY".
	@.ci/setup redis
	@$(BENCH_PYTHON) python3 Benchmarks/suite/sharding.py $(ARGS)

.PHONY: bench-sizes
bench-sizes: build bench-tools ## Measure scripts on large keys, and how long large commands hold up other clients.
	@$(BENCH_PYTHON) python3 Benchmarks/suite/sizes.py --peer "$(VALKEY)" $(ARGS)

.PHONY: bench-ring
bench-ring: setup ## Measure the ring against other searches, all in one run.
	@$(call optimised,benchmarks,bench-ring)
	.build/release/bench-ring $(ARGS)

.PHONY: bench-paxos
bench-paxos: setup ## Measure one replicated group beside etcd and Redis, all in one run.
	@.ci/setup redis redis_server etcd
	@$(call optimised,benchmarks,paxos-replica paxos-raw)
	python3 Benchmarks/bench-paxos/bench_paxos.py .build/release $(ARGS)

.PHONY: bench-ladder bench-propose
bench-ladder bench-propose: built-ladder bench-tools ## Measure one update at each layer, beside PostgreSQL and Valkey.
	@.ci/setup postgresql
	@$(BENCH) --only ladder $(ARGS)

.PHONY: bench-failover
bench-failover: build ## Measure how long writes stall when a leader is killed, beside etcd and Redis Cluster.
	@.ci/setup redis redis_server etcd
	python3 Benchmarks/bench-failover/bench_failover.py .build/release/cyclades $(ARGS)

.PHONY: bench-network
bench-network: build ## Measure how long writes stall after faults of the network, beside etcd; needs root.
	@.ci/setup etcd namespaces
	python3 Benchmarks/bench-failover/bench_network.py .build/release/cyclades $(ARGS)

.PHONY: bench-transport
bench-transport: built-nio ## Measure the transport beside raw C and SwiftNIO, all in one run.
	@$(call optimised,benchmarks,bench-transport)
	.build/release/bench-transport $(ARGS)

.PHONY: bench-tables
bench-tables: build parquet ## Measure sixteen jobs on Parquet and CSV beside DuckDB and Polars; ARGS=--help.
	@.ci/setup duckdb "$(TOOLS)/bench"
	@$(BENCH_PYTHON) "$(TOOLS)/bench/bin/python3" Benchmarks/suite/tables_part.py $(ARGS)

.PHONY: built-swift-jobs
built-swift-jobs: build parquet built-macro
	@.ci/setup duckdb "$(TOOLS)/bench"
	@$(call optimised,benchmarks macro,table-jobs)

.PHONY: bench-swift-jobs
bench-swift-jobs: built-swift-jobs ## Measure jobs in Swift beside the built-in ones, DuckDB and Polars; ARGS=--help.
	@$(BENCH_PYTHON) "$(TOOLS)/bench/bin/python3" Benchmarks/suite/swift_jobs_part.py $(ARGS)

.PHONY: swift-jobs
swift-jobs: built-swift-jobs ## Check the results of the benchmark's Swift jobs, their allocations, and their memory at ten times the rows.
	$(BENCH_PYTHON) "$(TOOLS)/bench/bin/python3" Tests/Allocations/typed_jobs.py .build/release

.PHONY: bench-mapreduce
bench-mapreduce: built-checks ## Measure MapReduce beside DuckDB, Polars, Spark, GNU sort and C; ARGS="--only sort --json".
	@.ci/setup bench_mapreduce "$(TOOLS)/bench"
	@$(call optimised,benchmarks,mapreduce-jobs)
	Benchmarks/bench-mapreduce/run.py --tools "$(TOOLS)" \
	  --jobs .build/release/mapreduce-jobs --cyclades .build/release/cyclades $(ARGS)

.PHONY: clean
clean: ## Remove everything that was built or installed into the clone.
	rm -rf .build
