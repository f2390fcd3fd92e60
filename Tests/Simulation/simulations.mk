# `make simulate` and `make bugs`. The Makefile includes this file.

APP_SEEDS := ActorSimulationTests/(transfers|repeatedCalls|rollouts|drains|storage|watches|indexes|archives|$\
  handovers|replacements|oldLogs)|$\
  backupsUnderFaults|aMinorityStopsNothing|$\
  NightlyTests/(changesAreHonest|nodesJoinAndLeaveUnderFaults|nodesFoundJoinAndHeal)

simulate-apps: built-all-tests ## Run SEEDS simulated apps of each kind: actors, backups and shards; five times as many of member changes and progress.
	@# One test runs all seeds of the actors, which take about eight seconds of CPU time each.
	some=$(FIRST_SEED)-$$(($(FIRST_SEED) + $(SEEDS) - 1)) many=$(FIRST_SEED)-$$(($(FIRST_SEED) + 5 * $(SEEDS) - 1)); \
	CYCLADES_ACTOR_SEEDS=$$some CYCLADES_BACKUP_SEEDS=$$some CYCLADES_MEMBER_SEEDS=$$many CYCLADES_PROGRESS_SEEDS=$$many \
	  CYCLADES_SHARDED_FIRST_SEED=$(FIRST_SEED) CYCLADES_SHARDED_SEEDS=$(SEEDS) SWIFT_DETERMINISTIC_HASHING=1 \
	  $(RUN_TESTS) --timeout $$((1800 + 16 * $(SEEDS))) --jobs $(JOBS) --filter '$(APP_SEEDS)'

SIMULATE = .build/release/cyclades-checks simulate --first $(FIRST_SEED)

ifneq ($(filter $(NAME),nodes transactions caches apps actors steady scale all),)
simulate:
	@$(call run,simulate-$(NAME))
else
simulate: built-checks ## Run SEEDS simulated groups with faults; or ARGS=nodes, transactions, caches, apps, actors, steady, scale or all.
	$(SIMULATE) --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)
endif

simulate-nodes: built-checks ## Run SEEDS simulated clusters of whole nodes with faults; check that seeds replay exactly.
	$(SIMULATE) --nodes --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)
	for seed in 5 8 11; do \
	  for run in 1 2; do .build/release/cyclades-checks simulate --nodes --seed $$seed >.build/seed-$$seed-$$run; done; \
	  cmp .build/seed-$$seed-1 .build/seed-$$seed-2; \
	done
	@echo 'The seeds replayed exactly.'

simulate-caches: built-checks ## Run SEEDS simulated caches with faults, which must evict what is needed and no more.
	$(SIMULATE) --nodes --cache --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

simulate-transactions: built-checks ## Compare TRANSACTION_SEEDS runs of scripts and large moves across shards with one shard.
	$(SIMULATE) --transactions --seeds $(TRANSACTION_SEEDS) --jobs $(JOBS) $(ARGS)

# A seed of whole nodes takes two seconds, so these are tried first. Replace one that no longer finds its bug
# with the seed that the search then prints.
KNOWN_SEEDS ?= delayIsSkew=5 keepsSilentLinks=2 mixesIdentities=3 repeatsPulls=4 \
  backupFailsOnNewLayout=5 cutIgnoresLocks=13 cutsAtLeaves=2 expiryUnderLock=14 forgetsEarly=4 \
  forgetsEvictions=45 scanIgnoresLocks=5 splitIgnoresLocks=50 staleIncarnation=23 unlockOnTimeout=3

BUGS := --scratch-path .build/bugs --traits Scripts
BUG_TESTS := $(foreach name,Actors Paxos Replicated Replication Simulator,$(name) Slow$(name)) MediumReplication

# The only builds with planted bugs.
built-bugs: setup
	@for product in cyclades-checks actor-bugs; do \
	  CYCLADES_EXTRAS='bugs checks' $(SWIFT) build -c release --product $$product $(BUGS) -debug-info-format none >&2; done
	@CYCLADES_TESTED='$(BUG_TESTS)' $(call debug,bugs medium-tests slow-tests,$(BUGS) --product cycladesPackageTests)

simulate-actors: setup ## Run NIGHTLY_SEEDS simulated clusters of actors in an optimised build, each in one of the scenarios.
	@CYCLADES_EXTRAS='bugs checks' $(SWIFT) build -c release --product actor-bugs $(BUGS) -debug-info-format none >&2
	SWIFT_DETERMINISTIC_HASHING=1 .build/bugs/release/actor-bugs $(FIRST_SEED) $$(($(FIRST_SEED) + $(NIGHTLY_SEEDS) - 1))

bugs: built-bugs ## Plant each known bug in turn, and print the seed with which a simulator finds it.
	SWIFT_DETERMINISTIC_HASHING=1 python3 Tests/Simulation/bugs.py find .build/bugs \
	  --seeds $(BUG_SEEDS) --jobs $(JOBS) $(KNOWN_SEEDS:%=--known-seed %)

simulate-scale: built-checks ## Simulate clusters of SCALE nodes that lose a zone; print idle messages and metadata.
	$(SIMULATE) --scale $(SCALE)

simulate-all: built-checks ## Run NIGHTLY_SEEDS simulated clusters in every scenario, with and without pauses.
	$(SIMULATE) --all --seeds $(NIGHTLY_SEEDS) --jobs $(JOBS)

simulate-steady: built-checks ## Run STEADY_SEEDS groups and SEEDS clusters of whole nodes whose clients never pause.
	$(SIMULATE) --steady --seeds $(STEADY_SEEDS) --jobs $(JOBS)
	$(SIMULATE) --nodes --steady --seeds $(SEEDS) --jobs $(JOBS)
