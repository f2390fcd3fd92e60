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
TRAITS := --traits Archives,Compression,HTTP,PCRE,S3,Scripts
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
# Colours are a flag of the compiler too, which SwiftPM would pass on a terminal and not in a pipe.
optimised = for product in $(2); do CYCLADES_EXTRAS='$(1)' $(SWIFT) build -c release --product $$product $(TRAITS) \
  --static-swift-stdlib -Xswiftc -load-plugin-executable -Xswiftc '$(abspath $(MACRO_PLUGIN))\#CycladesMacros' \
  --no-color-diagnostics $(or $(BUILD_FLAGS),-Xswiftc -gline-tables-only); done >&2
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
# The fastest cold build: no debug information, one compiler process per module, and none of the compiler's checks of
# itself. The C core is optimised, which costs seconds and saves the tests more.
# For a debugger, or to recompile file by file, set TEST_BUILD_FLAGS to ''.
export TEST_BUILD_FLAGS ?= -debug-info-format none -Xcc -O2 -Xswiftc -whole-module-optimization \
  -Xswiftc -num-threads -Xswiftc 2 -Xswiftc -no-emit-module-separately-wmo -Xswiftc -disable-batch-mode \
  -Xswiftc -Xfrontend -Xswiftc -disable-llvm-verify -Xswiftc -Xfrontend -Xswiftc -sil-verify-none
# Beside those of TRAITS, for the tests; each with a comma in front.
MORE_TRAITS ?=
FUZZ_SECONDS ?= 600
COMMANDS ?= 200000
OPERATIONS ?= 1000000
# The release from which nodes upgrade one at a time, and whose manual must still hold. The data of all releases is in Tests/Fixtures.
RELEASE := aa508085

# These do not check durability, and on a disk they would mostly wait for fsync.
allocations differential import-sizes redis-tests: export TMPDIR ?= /dev/shm

# The recipes are in these files. A check is a target of the first with a description.
RECIPES := Tests/checks.mk Tests/Simulation/simulations.mk Tests/Fuzz/fuzzers.mk Benchmarks/benchmarks.mk
CHECKS := $(sort $(shell sed -n 's/^\([a-z-]*\):.*\#\# .*/\1/p' $(firstword $(RECIPES))))
# The first word of ARGS may select a part of a target, which then gets the other words.
NAME := $(firstword $(ARGS))
run = $(MAKE) --no-print-directory $(1) ARGS='$(subst ','\'',$(wordlist 2,$(words $(ARGS)),$(ARGS)))'
list = echo '$(1)'; for name in $(2); do \
  printf '  %-15s %s\n' $$name "$$(sed -n "s/^$$name:.*\#\# //p" Makefile $(RECIPES))"; done

help:
	@$(call list,Use,tour demo build parquet install package docs clean)
	@$(call list,Test,test check simulate bugs fuzz nightly)
	@$(call list,Measure,bench profile figures)
	@$(call list,Contribute,format lint lint-scripts api-check release)

check: ## Run one integration check, as in ARGS=backup; without ARGS, list them.
ifneq ($(filter $(NAME),$(CHECKS)),)
	@$(call run,$(NAME))
else
	@$(call list,Choose one with ARGS=NAME,$(CHECKS))
	@test -z '$(NAME)' || { echo 'error: there is no check named $(NAME)' >&2; exit 64; }
endif

setup: ## Install the system libraries that are missing (apt, with sudo when not root).
	@.ci/setup libraries

tools: ## Install what only tests use: Redis and its tools, redis-py, xxhash for Python.
	@.ci/setup libraries test_programs redis
	@.ci/setup python "$(TOOLS)/python"

build: setup ## Build the optimised `cyclades` command; the binary runs without a Swift installation.
	@$(call optimised,,cyclades)

built-checks: build
	@$(call optimised,checks,cyclades-checks)

parquet: ## Build the module with which jobs read and write Parquet; fetches Apache Arrow if it is missing.
	@.ci/setup arrow "$(TOOLS)/arrow"
	CSources/Parquet/build.sh "$$($(SWIFT) build -c release --show-bin-path)/parquet" "$(TOOLS)/arrow/bin/python3"

install: build ## Install the command, man page, completions and systemd unit under PREFIX.
	@.ci/setup installer
	@Packaging/install.sh .build/release/cyclades "$(PREFIX)"

package: build ## Build the Debian package into .build/package.
	@.ci/setup installer packager
	@Packaging/debian/build.sh .build/release/cyclades .build/package

tour: setup ## Show the ring, TCP, actors and MapReduce from Swift; ARGS=FILE counts the words of your file.
	@echo 'Building the tour; the first build takes two to three minutes.'
	@$(call debug,examples,$(TESTED) --product Tour)
	@exec $(EXAMPLES)/Tour $(ARGS)

demo: build ## Start three nodes, kill one and run a word count; seconds after the build.
	.build/release/cyclades demo $(ARGS)

built-tests: setup ## Build the tests of `make test`, and install the programs that they run.
	@.ci/setup test_programs
	@echo 'Building the tests; the first build takes a few minutes.'
	@$(call debug,,$(TESTED) --build-tests)

built-all-tests: setup ## Also build Tests/Medium, Tests/Slow and the examples.
	@.ci/setup test_programs
	@$(call debug,examples medium-tests slow-tests,$(TESTED) --build-tests)

test: $(if $(findstring --filter,$(ARGS)),built-all-tests,built-tests) ## Build and run the tests. ARGS="--filter NAME" selects some, also slow ones; IO=epoll avoids io_uring.
	@$(RUN_TESTS) $(ARGS)

WITH_MACROS := --scratch-path .build/macros --traits Macros

# Unoptimised, which swift-syntax builds in a fraction of the time. SwiftPM does not know that benchmarks use it.
built-macro: setup
	@$(call debug,,$(WITH_MACROS) --target CycladesState) >&2
	@find Benchmarks -name '*.swift' -type f ! -newer $(MACRO_PLUGIN) -exec grep -q @FastCodable {} \; -exec touch {} +

lint: ## Check the format of Swift and C, each target's name and imports, the layers of its folders, and other rules of layout.
	swift format lint --strict --parallel --recursive $(SWIFT_SOURCES)
	@! grep -rnP '\t|.{101,}| +$$' CSources --include='*.[ch]' --include='*.cc' \
	  || { echo 'error: tab, trailing space or a line above 100 columns in C' >&2; exit 1; }
	@echo 'Format is clean.'
	@.ci/check_imports.py . Examples Benchmarks
	@.ci/check_target_names.py
	@.ci/check_layers.py
	@.ci/check_rules.py

lint-scripts: ## Check Python with ruff and mypy, shell with shellcheck, and JavaScript with eslint and tsc.
	@.ci/setup linters "$(TOOLS)/linters"
	.ci/lint-scripts "$(TOOLS)/linters"

docs: setup ## Build the DocC reference into .build/docs and compile its examples; ARGS=CycladesRing checks one.
	.ci/build_docs.py $(ARGS)

api-check: setup ## Compare the public API with the lists in .ci/api; ARGS=--update writes them.
	.ci/check_api.py $(filter --update --all-traits-only,$(ARGS))

release: ## Set VERSION=x.y.z in the sources and the changelog, commit and tag. Pushes nothing.
	@.ci/release.py "$${VERSION:-}"

format: ## Format all Swift files in place.
	swift format --in-place --parallel --recursive $(SWIFT_SOURCES)

built-examples: setup ## Build every example.
	@$(call debug,examples,$(TESTED))

# One step, because both compile into .build/api.
interfaces: api-check docs

nightly: ## Run the long checks that have not passed on these sources yet; ARGS=--help.
	@exec python3 .ci/nightly $(ARGS)

# In advance, because two steps cannot run apt at once.
nightly-tools: tools
	@.ci/setup cross tcl postgresql namespaces installer packager valkey "$(TOOLS)/valkey" engines "$(TOOLS)/engines" \
	  chart "$(TOOLS)/engines" operating "$(TOOLS)/operating" arrow "$(TOOLS)/arrow"

clean: ## Remove everything that was built or installed into the clone.
	rm -rf .build

include $(RECIPES)

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z -]*\):.*/\1/p' Makefile $(RECIPES))
