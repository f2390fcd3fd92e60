# `make bench`, `make profile` and `make figures`. The Makefile includes this file.

BENCH_PYTHON := PYTHONPATH=Benchmarks:Benchmarks/bench-paxos:Benchmarks/suite
# Ctrl-C waits until the imports are done, and `run_main` takes it.
BENCH_RUN := env --block-signal=INT $(BENCH_PYTHON)
BENCH = $(BENCH_RUN) "$(TOOLS)/plots/bin/python3" Benchmarks/suite/bench.py \
  --peer "$$(command -v "$(VALKEY)" || echo redis-server)"

bench-tools:
	@.ci/setup redis redis_server sockets plots "$(TOOLS)/plots"
	@.ci/setup valkey "$(TOOLS)/valkey" || echo 'warning: comparing with redis-server instead' >&2

NIO_BUILD := $(SWIFT) build --package-path Benchmarks --scratch-path .build/nio --disable-index-store --no-color-diagnostics

built-nio: setup
	$(NIO_BUILD) -c release -debug-info-format none
	install -D .build/nio/release/transport-nio "$$($(SWIFT) build -c release --show-bin-path)/transport-nio"

# Not a target of the package, so that nothing else needs its library.
built-ring-peer:
	cc -O2 -Wall -Wextra -Werror -o .build/release/ring-libmemcached Benchmarks/ring-libmemcached/main.c \
	  $$(pkg-config --cflags --libs libmemcached libxxhash) -lhashkit -lm

PROGRAMS := actor-backup actor-upkeep bench-ring bench-transport cold-actors ladder large-state paxos-raw paxos-replica store-client \
  store-latency table-jobs width

# `make bench` builds the programs of each part when it gets there, with PROGRAMS=NAMES.
built-programs: setup
	@$(call optimised,benchmarks,$(PROGRAMS))

built-benchmarks: built-macro
	@$(call optimised,benchmarks macro,$(PROGRAMS))

built-allocations: built-macro
	@$(call optimised,benchmarks macro,count-allocations ladder)

# Only the rung of @FastCodable needs swift-syntax, which takes minutes to build.
LADDER_MACRO := $(if $(filter replicated-macro,$(ARGS)),macro)

built-ladder: setup $(LADDER_MACRO:%=built-%)
	@$(call optimised,benchmarks $(LADDER_MACRO),ladder)

ifneq ($(filter $(NAME),ladder store cache scaling client shards sizes scraping secret upkeep failover network paxos ring transport mapreduce tables swift-jobs),)
bench:
	@$(call run,bench-$(NAME))
else
bench: build ## Measure beside peers; ARGS=quick stops after one screen. Or ARGS=ladder, store, cache, scaling, client, shards, sizes, scraping, secret, upkeep, failover, network, paxos, ring, transport, mapreduce, tables or swift-jobs.
	@.ci/setup plots "$(TOOLS)/plots"
	@.ci/setup valkey "$(TOOLS)/valkey" || echo 'warning: comparing with redis-server instead' >&2
	@exec $(BENCH) --prepare $(ARGS)
endif

figures: ## Write the figures of a whole `make bench` into the manual; ARGS=.build/bench/results.json.
	@$(BENCH_RUN) python3 Benchmarks/suite/publish.py $(ARGS)

RUNGS := language-% core-% replica% sharded-% actor-% hot-% cart-%

profile: $(if $(filter $(RUNGS),$(NAME)),built-ladder,$(if $(filter job-%,$(NAME)),built-swift-jobs,build)) ## Draw a flame graph of a load on the store, a rung or a job; ARGS=zadd, actor-write, job-sum or --help.
	@.ci/setup redis profiler
	@$(BENCH_RUN) python3 Benchmarks/suite/flame.py $(ARGS)

bench-store: build bench-tools ## The store's throughput and memory from `make bench`.
	@$(BENCH) --only store memory $(ARGS)

bench-cache: build bench-tools ## Measure a cache's hit rate and memory beside Valkey, and how full it stays under faults.
	@$(BENCH_RUN) python3 Benchmarks/suite/cache.py --peer "$(VALKEY)" $(ARGS)

bench-scaling: build bench-tools ## Project the throughput of 3, 6 and 12 nodes, beside Valkey Cluster.
	@$(BENCH) --only scaling $(ARGS)

bench-client: build bench-tools ## The Swift client's part of `make bench`.
	@$(call optimised,benchmarks,store-client)
	@$(BENCH) --only client $(ARGS)

bench-scraping: build ## Measure what scraping every second and an open page cost.
	@.ci/setup redis
	@$(BENCH_RUN) python3 Benchmarks/suite/scraping.py $(ARGS)

bench-secret: build built-ladder ## Measure what the cluster's secret costs; ARGS="--baseline FOLDER" compares another build.
	@.ci/setup redis
	@$(BENCH_RUN) python3 Benchmarks/suite/secret_cost.py $(ARGS)

bench-upkeep: setup ## Measure how late actors' timers are, and the first lookup after a restore of a million actors, or ARGS.
	@$(call optimised,benchmarks,actor-upkeep)
	@folder=$$(mktemp -d .build/upkeep.XXXXXX); trap 'rm -rf "$$folder"' EXIT; \
	  .build/release/actor-upkeep "$$folder" 17911 $(or $(ARGS),1000000)

bench-shards: build ## Measure ordered pipelines and transactions across shards; ARGS="--baseline OTHER_BINARY".
	@.ci/setup redis
	@$(BENCH_RUN) python3 Benchmarks/suite/sharding.py $(ARGS)

bench-sizes: build bench-tools ## Measure scripts on large keys, and how long large commands hold up other clients.
	@$(BENCH_RUN) python3 Benchmarks/suite/sizes.py --peer "$(VALKEY)" $(ARGS)

bench-ring: setup ## Measure the ring against other searches, all in one run.
	@$(call optimised,benchmarks,bench-ring)
	.build/release/bench-ring $(ARGS)

bench-paxos: setup ## Measure one replicated group beside etcd and Redis, all in one run.
	@.ci/setup redis redis_server etcd
	@$(call optimised,benchmarks,paxos-replica paxos-raw)
	$(BENCH_RUN) python3 Benchmarks/bench-paxos/bench_paxos.py .build/release $(ARGS)

bench-ladder: built-ladder bench-tools ## Measure one update at each layer, beside PostgreSQL and Valkey.
	@.ci/setup postgresql
	@$(BENCH) --only ladder $(ARGS)

bench-failover: build ## Measure how long writes stall when a leader is killed, beside etcd and Redis Cluster.
	@.ci/setup redis redis_server etcd
	$(BENCH_RUN) python3 Benchmarks/bench-failover/bench_failover.py .build/release/cyclades $(ARGS)

bench-network: build ## Measure how long writes stall after faults of the network, beside etcd; needs root.
	@.ci/setup etcd namespaces
	$(BENCH_RUN) python3 Benchmarks/bench-failover/bench_network.py .build/release/cyclades $(ARGS)

bench-transport: built-nio ## Measure the transport beside raw C and SwiftNIO, all in one run.
	@$(call optimised,benchmarks,bench-transport)
	.build/release/bench-transport $(ARGS)

bench-tables: build parquet ## Measure sixteen jobs on Parquet and CSV beside DuckDB and Polars; ARGS=--help.
	@.ci/setup duckdb "$(TOOLS)/bench"
	@$(BENCH_RUN) "$(TOOLS)/bench/bin/python3" Benchmarks/suite/tables_part.py $(ARGS)

built-swift-jobs: build parquet
	@.ci/setup duckdb "$(TOOLS)/bench"
	@$(call optimised,benchmarks,table-jobs)

bench-swift-jobs: built-swift-jobs ## Measure jobs in Swift beside the built-in ones, DuckDB and Polars; ARGS=--help.
	@$(BENCH_RUN) "$(TOOLS)/bench/bin/python3" Benchmarks/suite/swift_jobs_part.py $(ARGS)

bench-mapreduce: built-checks ## Measure MapReduce beside DuckDB, Polars, Spark, GNU sort and C; ARGS="--only sort --json".
	@.ci/setup bench_mapreduce "$(TOOLS)/bench"
	@$(call optimised,benchmarks,mapreduce-jobs)
	$(BENCH_RUN) Benchmarks/bench-mapreduce/run.py --tools "$(TOOLS)" \
	  --jobs .build/release/mapreduce-jobs --cyclades .build/release/cyclades $(ARGS)
