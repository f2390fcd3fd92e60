# The checks that `make check` lists. The Makefile includes this file.

compile-parquet: ## Check that the Parquet module compiles and links, without optimising it.
	@.ci/setup arrow "$(TOOLS)/arrow"
	CSources/Parquet/build.sh .build/parquet-check "$(TOOLS)/arrow/bin/python3" -O0 -Wl,-z,defs

medium-tests: built-all-tests ## Run Tests/Medium.
	@$(RUN_TESTS) --module Medium --batch 12 $(ARGS)

slow-tests: built-all-tests ## Run Tests/Slow, without Tests/Runner/nightly.txt.
	@$(RUN_TESTS) --module 'Slow|^Bank' --skip '$(NIGHTLY_TESTS)' $(ARGS)

test-runner: built-tests ## Check that `make test` reports failures, crashes and hangs.
	python3 Tests/Runner/test_runner.py $(TEST_EXECUTABLE)

macros: setup ## Test the codecs that @FastCodable generates, and its diagnostics.
	@CYCLADES_TESTED='State MapReduce:Support,TypedJobMacroTests.swift' \
	  $(call debug,,$(WITH_MACROS) --product cycladesPackageTests)
	python3 Tests/Runner/run.py .build/macros/debug/cycladesPackageTests.xctest --filter MacroTests
	python3 Tests/System/Macros/diagnostics.py .build/macros/debug

long-tests: built-all-tests ## Run Tests/Runner/nightly.txt, the job coordinator with SEED_BLOCKS x 100 seeds, and clusters on epoll.
	CYCLADES_SEED_BLOCKS=$(SEED_BLOCKS) CYCLADES_ACTOR_SEEDS=$(NIGHTLY_SEEDS) $(RUN_TESTS) --timeout 3600 $(ARGS) \
	  --filter '$(NIGHTLY_TESTS)' --filter ShapeTests --filter MapReduceTests.CoordinatorTests --skip '$(APP_SEEDS)'
	CYCLADES_IO=epoll python3 Tests/Runner/run.py $(TEST_EXECUTABLE) --filter ServerTests/ClusterTests $(ARGS)

test-tooling: ## Test `make release` and the checks of API, docs, imports and layers, in throwaway repositories.
	python3 -m unittest discover --start-directory Tests/Tooling $(ARGS)

examples: built-examples ## Run the examples of TCP, replicated state and MapReduce, and check what they do.
	python3 Tests/System/Examples/replicated_examples.py $(EXAMPLES)
	python3 Tests/System/Examples/network_examples.py $(EXAMPLES)
	python3 Tests/System/Examples/job_program.py $(EXAMPLES)/WordCount
	Tests/System/Examples/typed_job.sh $(EXAMPLES)/Revenue
	python3 Tests/System/Examples/tour.py $(EXAMPLES)/Tour

dependent: built-dependent ## Build and run examples in packages that depend on this one by a git URL.
	.build/dependent/programs/Ring
	for example in BankInMemory BankServer CartServer; do \
	  python3 Tests/System/Examples/replicated_examples.py .build/dependent/programs $$example; \
	done

cart-page: built-dependent ## Follow a cart of Examples/CartServer in Chromium, while its nodes die.
	@.ci/setup operating "$(TOOLS)/operating"
	"$(TOOLS)/operating/bin/python3" Tests/System/Examples/cart_page.py .build/dependent/programs/CartServer

built-dependent: setup
	GLIBC_TUNABLES=$(MALLOC) Tests/System/Examples/dependent.sh .build/dependent

tutorial: build ## Follow docs/apps/tutorial.md in an empty folder, and compare what its commands print.
	@.ci/setup test_programs
	python3 Tests/System/Documentation/tutorial.py .build/release/cyclades

fencing: build built-examples ## Check fencing tokens while leaders and lock holders are killed or paused FAULTS times.
	python3 Tests/System/Fencing/fencing.py .build/release/cyclades $(EXAMPLES)/FencingWorker --kills $(FAULTS)

actors: built-examples ## Check durable actors while their processes are killed or paused FAULTS times, and a subscriber.
	python3 Tests/System/Actors/processes.py $(EXAMPLES)/ActorWorker --faults $(FAULTS)
	PYTHONPATH=Tests/System/Fencing python3 Tests/System/Actors/crashes.py $(EXAMPLES)/ActorWorker
	python3 Tests/System/Actors/scaling.py $(EXAMPLES)/ActorWorker
	python3 Tests/System/Actors/forks.py $(EXAMPLES)/ActorWorker

deploys: built-examples ## Check that rolling restarts, a join and a leave repeat no method and fail no call; ARGS="--rounds 2".
	python3 Tests/System/Actors/deploys.py $(EXAMPLES)/ActorWorker $(ARGS)

network: tools build built-examples ## Run servers and actors on links that break, forget and queue, in namespaces; needs root.
	@.ci/setup namespaces
	"$(CYCLADES_PYTHON)" Tests/System/Network/network.py .build/release/cyclades $(EXAMPLES)/ActorWorker $(ARGS)

ports: tools build built-examples ## Try each port from another namespace, without, with a wrong and with the right credential; needs root.
	@.ci/setup namespaces
	"$(CYCLADES_PYTHON)" Tests/System/Network/ports.py .build/release/cyclades $(EXAMPLES)/ActorWorker $(ARGS)

app-backups: build built-examples ## Back up and archive actors amid kills, and restore them, also through S3; ARGS="--backups 3".
	@.ci/setup moto "$(TOOLS)/moto"
	"$(TOOLS)/moto/bin/python3" Tests/System/Actors/backups.py $(EXAMPLES)/ActorWorker .build/release/cyclades $(ARGS)
	python3 Tests/System/Actors/archives.py $(EXAMPLES)/ActorWorker .build/release/cyclades

year: build built-examples ## Live through a year of churn, full disks, damage and restarts with an archive; needs root. ARGS="--months 4".
	unshare --mount python3 Tests/System/Actors/small_disks.py $(EXAMPLES)/ActorWorker
	unshare --mount python3 Tests/System/Actors/year.py $(EXAMPLES)/ActorWorker .build/release/cyclades $(ARGS)

vectors: tools ## Check the golden vectors of placement against PyPI's xxhash and uhashring.
	"$(CYCLADES_PYTHON)" Tests/System/Golden/ring_vectors.py --check
	"$(CYCLADES_PYTHON)" Tests/System/Golden/ring_others_vectors.py --check

simd: setup ## Compare the SSE2 and NEON paths with the scalar code, natively and under qemu-user.
	@.ci/setup cross
	Tests/System/Native/simd.sh

macos: setup ## Compile and link the C code of the portable modules for macOS.
	@.ci/setup zig "$(TOOLS)/zig"
	Tests/System/Native/macos.sh "$(TOOLS)/zig/bin/python3"

zones: setup ## Compare every time zone with Python's zoneinfo.
	python3 Tests/System/Native/zones.py

crash-states: built-all-tests ## Test log recovery after power loss, with CRASH_STATES disk states per write.
	CYCLADES_CRASH_STATES=$(CRASH_STATES) $(RUN_TESTS) --timeout 1200 \
	  --filter ReplicationTests.CrashStateTests

fixtures: tools build ## Open each release's data files; check that results do not depend on the processor.
	"$(CYCLADES_PYTHON)" Tests/System/Upgrade/fixtures.py .build/release/cyclades
	"$(CYCLADES_PYTHON)" Tests/System/Upgrade/machines.py .build/release/cyclades

failed-reads: tools build built-examples ## Fail each listing and read of a start, a restore and a job in turn; ARGS=--quick.
	"$(CYCLADES_PYTHON)" Tests/System/Faults/failed_reads.py .build/release/cyclades $(EXAMPLES)/ActorWorker $(ARGS)

upgrade-test: $(RELEASE:%=upgrade-%) ## Upgrade servers and actor nodes of the last release under checked load, and give them a secret; needs root.

$(RELEASE:%=upgrade-%): upgrade-%: tools build built-examples built-%
	@.ci/setup namespaces
	"$(CYCLADES_PYTHON)" Tests/System/Upgrade/rolling.py .build/releases/$*/cyclades .build/release/cyclades $(ARGS)
	python3 Tests/System/Upgrade/rolling_actors.py .build/releases/$*/ActorWorker $(EXAMPLES)/ActorWorker

$(RELEASE:%=built-%): built-%: setup
	GLIBC_TUNABLES=$(MALLOC) Tests/System/Upgrade/build_release.sh $*

clients: tools build ## Test common Redis clients against a cluster and print a table of the results.
	REQUESTS=$(REQUESTS) Tests/System/Clients/run.sh .build/release/cyclades

languages: tools build ## Test Redis clients for Node.js, PHP, Ruby and Go, and the failover of Jedis and redis-py.
	@.ci/setup redis languages jedis "$(TOOLS)/jedis"
	Tests/System/Clients/run.sh .build/release/cyclades languages

applications: build ## Test job queues, locks and caches built on Redis and print a table of the results.
	@.ci/setup applications "$(TOOLS)/applications"
	"$(TOOLS)/applications/bin/python3" Tests/System/Applications/applications.py .build/release/cyclades $(ARGS)

redis-tests: build ## Run Redis' own test suite with each count of SHARDS; ARGS="type/hash scripting" selects files.
	@.ci/setup redis tcl
	@mkdir -p "$(TOOLS)"
	for shards in $(SHARDS); do \
	  echo "Shards: $$shards"; \
	  SHARDS=$$shards python3 Tests/System/RedisSuite/run.py .build/release/cyclades "$(TOOLS)" $(ARGS); \
	done

redis-py-tests: tools build ## Run redis-py's own tests against a cluster and Valkey, or REDIS_SERVER, and compare.
	@.ci/setup valkey "$(TOOLS)/valkey"
	timeout 1200 "$(CYCLADES_PYTHON)" Tests/System/RedisPy/run.py .build/release/cyclades \
	  "$${REDIS_SERVER:-$(VALKEY)}" "$(TOOLS)/redis-py" $(ARGS)

soak: built-checks ## Kill a node KILLS times under load and look for lost writes.
	timeout 7200 .build/release/cyclades-checks soak --kills $(KILLS) $(ARGS)

backup: tools build ## Back up a cluster under writes, restore it into another, and compare them.
	Tests/System/Backup/run.sh .build/release/cyclades

rdb-files: tools build ## Load the RDB files of BGSAVE and redis-cli into a real Redis, and compare the keys.
	@.ci/setup redis_server
	timeout 600 "$(CYCLADES_PYTHON)" Tests/System/Import/rdb_files.py .build/release/cyclades

jobs: tools build ## Test `cyclades mapreduce` on archives, tables and streaming commands.
	CYCLADES=.build/release/cyclades python3 -m unittest discover --start-directory Tests/System/Jobs $(ARGS)

TABLE_TESTS = TABLE_FIRST_SEED=$(FIRST_SEED) TABLE_SEEDS=$(SEEDS) TABLE_FORMATS="csv tsv jsonl parquet" \
  PYTHONPATH=Tests/System/Jobs "$(TOOLS)/engines/python/bin/python3" -m unittest

sanitize-tables: build parquet ## Run SEEDS random jobs on tables, with their C code under ASan and UBSan.
	@.ci/setup engines "$(TOOLS)/engines"
	Tests/System/Sanitizers/columns.sh .build/release env $(TABLE_TESTS) test_random_tables typed_tables

tables: build parquet built-all-tests ## Test SEEDS random tables in all formats, also in typed jobs, and Parquet against pyarrow, DuckDB and Spark.
	@.ci/setup engines "$(TOOLS)/engines"
	CYCLADES=.build/release/cyclades CYCLADES_PARQUET=$(abspath .build/release/parquet) \
	  ROW_SHAPES=$(EXAMPLES)/SystemRowShapes $(TABLE_TESTS) default_forms other_programs parquet_files row_shapes stored_types \
	  test_random_tables typed_tables $(if $(PARQUET_TESTING),parquet_testing)
	CYCLADES_PARQUET=$(abspath .build/release/parquet) $(RUN_TESTS) --filter PlainRecordTests

last-release: build parquet built-$(RELEASE) ## Run SEEDS random jobs on tables with the last release and with this build, and compare them.
	@.ci/setup engines "$(TOOLS)/engines"
	Tests/System/Upgrade/build_parquet.sh $(RELEASE) "$(TOOLS)/arrow/bin/python3"
	CYCLADES=.build/release/cyclades RELEASE=.build/releases/$(RELEASE)/cyclades $(TABLE_TESTS) last_release

engines: build parquet ## Run jobs on real Slurm, Spark, Kubernetes and S3 servers, in namespaces; needs root.
	@.ci/setup engines "$(TOOLS)/engines"
	CYCLADES=.build/release/cyclades timeout 1800 Tests/System/Jobs/engines.sh "$(TOOLS)/engines" Tests/System/Jobs/engines.py $(ARGS)

nodes: tools build ## Test adding and replacing a node with `cyclades nodes`.
	Tests/System/Nodes/run.sh .build/release/cyclades

import: tools build ## Import from a real Redis, from a dump and live under writes, and compare the keys.
	@.ci/setup redis_server
	timeout 120 "$(CYCLADES_PYTHON)" Tests/System/Import/import.py .build/release/cyclades
	timeout 300 "$(CYCLADES_PYTHON)" Tests/System/Import/sources.py .build/release/cyclades
	timeout 600 "$(CYCLADES_PYTHON)" Tests/System/Import/sizes.py .build/release/cyclades --boundaries

import-sizes: tools build ## Import and RESTORE elements of every size to 20,000 bytes, from Redis and Valkey.
	@.ci/setup redis_server valkey "$(TOOLS)/valkey"
	for server in redis-server "$(VALKEY)"; do \
	  for script in sizes sources import; do \
	    REDIS_SERVER="$$server" timeout 1800 "$(CYCLADES_PYTHON)" Tests/System/Import/$$script.py \
	      .build/release/cyclades; \
	  done; \
	done

packaging: build ## Start a node as the systemd unit does, and nodes that know each other by name.
	Tests/System/Packaging/run.sh .build/release/cyclades
	Tests/System/Packaging/names.sh .build/release/cyclades

no-bugs: build ## Check that the command has the name of no planted bug.
	python3 Tests/Simulation/bugs.py absent .build/release/cyclades

released-manual: tools build ## Build and run the examples of the last release's manual, and look for its names and flags.
	@.ci/setup test_programs
	GLIBC_TUNABLES=$(MALLOC) \
	  python3 Tests/System/Upgrade/released_manual.py $(RELEASE) .build/release/cyclades

OPERATING := CYCLADES=.build/release/cyclades PYTHONPATH=Tests/System/Jobs:Tests/System/Operating

installation: tools package ## Test the package and the HTTP port: the quick part of `operating`.
	@.ci/setup manual
	$(OPERATING) "$(CYCLADES_PYTHON)" -m unittest test_package test_http test_access

operating: package built-examples ## Test the package, caches, bad disks, the HTTP port, the page in Chromium, and the alerts in Prometheus.
	@.ci/setup test_programs operating "$(TOOLS)/operating"
	$(OPERATING) WORKER=$(EXAMPLES)/ActorWorker "$(TOOLS)/operating/bin/python3" -m unittest discover \
	  --start-directory Tests/System/Operating $(ARGS)

sharding: tools build ## Test that backups, recovery, eviction and jobs see transactions across shards whole, and their contention.
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/whole.py $(ARGS)
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/contention.py

sizes: tools build ## Test large values, moves and pipelines, and kill nodes in the middle of them.
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/sizes.py $(ARGS)
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/waiters.py

growth: tools build ## Grow a cluster with --shards auto from three nodes to six under load, and let it shrink.
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/growth.py $(ARGS)
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/changes.py
	$(OPERATING) "$(CYCLADES_PYTHON)" Tests/System/Sharding/failures.py

chart: package ## Build the image, and run the Helm chart's pods from it in namespaces; needs root.
	@.ci/setup engines "$(TOOLS)/engines" chart "$(TOOLS)/engines"
	$(OPERATING) timeout 600 Tests/System/Jobs/engines.sh "$(TOOLS)/engines" Tests/System/Chart/releases.py
	Tests/System/Chart/image.sh .build/package .build/image
	$(OPERATING) IMAGE=.build/image/root timeout 1800 Tests/System/Jobs/engines.sh "$(TOOLS)/engines" Tests/System/Chart/chart.py $(ARGS)

app-chart: built-dependent ## Build the image of Examples/CartServer, and run its StatefulSet in namespaces; needs root.
	@.ci/setup engines "$(TOOLS)/engines" chart "$(TOOLS)/engines"
	Tests/System/Chart/cart_image.sh .build/dependent/programs/CartServer .build/cart-image
	$(OPERATING) IMAGE=.build/cart-image/root timeout 1800 Tests/System/Jobs/engines.sh "$(TOOLS)/engines" \
	  Tests/System/Chart/cart_server.py $(ARGS)

histories: built-checks ## Run OPERATIONS client operations under faults and check them for strict serializability.
	timeout 7200 .build/release/cyclades-checks histories --operations $(OPERATIONS) $(ARGS)

elasticity: built-checks ## Add a fourth node under load and measure the effect on clients.
	@# In memory: four nodes on one disk would measure how long it makes all of them wait at once.
	TMPDIR=$${TMPDIR:-/dev/shm} timeout 600 .build/release/cyclades-checks elasticity $(ARGS)

crowd: tools build ## Measure memory and service with 10,000 clients, half of which never read.
	timeout 300 python3 Tests/System/Crowd/crowd.py .build/release/cyclades

differential: export CYCLADES_FIRST_SEED = $(FIRST_SEED)
differential: tools build built-all-tests ## Compare the replies of one shard and of 16 with Valkey's, for COMMANDS random commands.
	@.ci/setup valkey "$(TOOLS)/valkey"
	CYCLADES_VALKEY="$(VALKEY)" CYCLADES_DIFFERENTIAL=$(COMMANDS) $(RUN_TESTS) --timeout 1800 \
	  --filter "StoreTests.(DifferentialTests|KeyEventTests)"
	CYCLADES_VALKEY="$(VALKEY)" CYCLADES_DIFFERENTIAL=$(COMMANDS) CYCLADES_SHARDED=.build/release/cyclades \
	  $(RUN_TESTS) --timeout 1800 --filter StoreTests.DifferentialTests
	PYTHONPATH=Tests/System/Jobs "$(CYCLADES_PYTHON)" Tests/System/Clients/acl_categories.py .build/release/cyclades "$(VALKEY)"

sanitize: $(SANITIZERS:%=sanitize-%) ## Run the tests of transport, MapReduce and the Swift API under each of SANITIZERS.

sanitize-address sanitize-thread: sanitize-%: built-%
	@.ci/setup test_programs
	Tests/System/Sanitizers/run.sh .build/sanitize/$* $*

TESTED_address := $(foreach name,Transport MapReduce State,$(name) Medium$(name) Slow$(name))
TESTED_thread := $(TESTED_address) Actors MediumActors SlowActors Replicated SlowReplicated:CallPathTests.swift \
  Server:ServerTests.swift,Support,Sessions/StoreClientPipelineTests.swift
# The tests of MapReduce start the command.
built-address built-thread: built-%: setup
	@for product in cycladesPackageTests cyclades; do CYCLADES_TESTED='$(TESTED_$*)' \
	  $(call debug,medium-tests slow-tests,--scratch-path .build/sanitize/$* --sanitize=$* --product $$product); \
	done

compile-benchmarks: built-benchmarks built-allocations ## Check that every benchmark builds.
	$(NIO_BUILD) $(TEST_BUILD_FLAGS)

test-bench: build built-allocations ## Test the benchmark suite itself, on short runs.
	@.ci/setup postgresql redis redis_server sockets plots "$(TOOLS)/plots"
	$(BENCH_PYTHON) "$(TOOLS)/plots/bin/python3" \
	  -m unittest discover --start-directory Tests/System/Benchmarks

allocations: build built-allocations ## Count the allocations of commands, log entries and actors' writes, and an idle actor's bytes.
	@.ci/setup redis
	$(BENCH_PYTHON) python3 Tests/System/Allocations/across_shards.py .build/release/cyclades
	$(BENCH_PYTHON) python3 Tests/System/Allocations/allocations.py .build/release/cyclades \
	  .build/release/count-allocations
	$(BENCH_PYTHON) python3 Tests/System/Allocations/three_nodes.py .build/release/ladder

swift-jobs: built-swift-jobs ## Check the results of the benchmark's Swift jobs, their allocations, and their memory at ten times the rows.
	$(BENCH_PYTHON) "$(TOOLS)/bench/bin/python3" Tests/System/Allocations/typed_jobs.py .build/release
