# `make fuzz`. The Makefile includes this file.

fuzz-ring: setup ## Fuzz the decoder of ring snapshots for FUZZ_SECONDS.
	Tests/Fuzz/ring.sh $(FUZZ_SECONDS)

fuzz-shuffle: setup ## Fuzz MapReduce's decoders of files and shuffle data for FUZZ_SECONDS.
	Tests/Fuzz/shuffle.sh $(FUZZ_SECONDS)

fuzz-columns: setup ## Fuzz the loops of jobs on tables for FUZZ_SECONDS.
	Tests/Fuzz/columns.sh $(FUZZ_SECONDS)

fuzz-runs: setup ## Fuzz the blocks, filters and merges of sorted runs for FUZZ_SECONDS.
	Tests/Fuzz/runs.sh $(FUZZ_SECONDS)

fuzz-client: setup ## Fuzz the client's reply parser for FUZZ_SECONDS.
	Tests/Fuzz/client.sh $(FUZZ_SECONDS)

fuzz-wire: setup ## Fuzz the frame and log decoders, with sanitizers, for FUZZ_SECONDS.
	Tests/Fuzz/run.sh $(FUZZ_SECONDS) wire

fuzz-step: setup ## Fuzz the protocol's core with well-formed messages for FUZZ_SECONDS.
	Tests/Fuzz/step.sh $(FUZZ_SECONDS)

fuzz-store: setup ## Fuzz request parser and table, with sanitizers, FUZZ_SECONDS each.
	Tests/Fuzz/run.sh $(FUZZ_SECONDS)

fuzz-commands: setup ## Fuzz all commands on data, with sanitizers, for FUZZ_SECONDS; it takes minutes to build.
	Tests/Fuzz/commands.sh $(FUZZ_SECONDS)

ifneq ($(filter $(NAME),ring shuffle columns runs client wire step store commands),)
fuzz:
	@$(call run,fuzz-$(NAME))
else
fuzz: fuzz-ring fuzz-shuffle fuzz-columns fuzz-runs fuzz-client fuzz-wire fuzz-step fuzz-store ## Run the fuzzers; or ARGS=ring, shuffle, columns, runs, client, wire, step, store, or commands (not run otherwise).
endif
