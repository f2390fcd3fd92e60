#!/usr/bin/env bash
# run.sh SCRATCH SANITIZER...: the tests of transport, MapReduce and the Swift API under each sanitizer,
# `address` (with LeakSanitizer) or `thread`, in a build of its own below SCRATCH. FILTER in the environment
# selects tests.
set -euo pipefail
scratch=$(mkdir -p "$1" && realpath "$1")
shift
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../.."
# The examples need a trait that these builds leave out.
unset CYCLADES_EXAMPLES

tests() {
  local targets="CycladesTransportTests CycladesMapReduceTests CycladesStateTests"
  local filter="^(${targets// /|})"
  if [[ $1 == thread ]]; then
    # The paths on which tasks, reactors and encoding threads meet.
    targets+=" CycladesReplicatedTests CycladesServerTests CycladesActorsTests"
    filter+="|CallPathTests|LargeStateTests|StoreClientPipelineTests"
    # The searches among seeds would take too long.
    filter+='|^CycladesActorsTests\.(?!\w*(Simulation|Nightly))'
  fi
  # Whole modules compile a third faster, and these builds are rarely incremental.
  CYCLADES_TEST_TARGETS=$targets SWIFT_DETERMINISTIC_HASHING=1 \
    swift build --build-tests --sanitize="$1" --scratch-path "$scratch/$1" --traits TLS \
    -Xswiftc -whole-module-optimization -Xswiftc -disable-batch-mode -Xswiftc -num-threads -Xswiftc 2 \
    -Xswiftc -no-emit-module-separately-wmo -Xswiftc -index-ignore-system-modules || return
  # Without randomised addresses: ThreadSanitizer finds no room for its shadow on some kernels.
  CYCLADES_IO=${CYCLADES_IO:-auto} setarch -R python3 -B Tests/Runner/run.py \
    "$scratch/$1/debug/cycladesPackageTests.xctest" --jobs "$(nproc)" --filter "${FILTER:-$filter}"
}

# A test has workers trap. The runtime then reads what is around their stacks, to print them, which
# AddressSanitizer takes for an overflow.
export SWIFT_BACKTRACE=enable=no
export LSAN_OPTIONS="suppressions=$here/leak.supp:print_suppressions=0"
export TSAN_OPTIONS="suppressions=$here/thread.supp:halt_on_error=1"
status=0
for sanitizer in "$@"; do tests "$sanitizer" || status=1; done
[[ " $* " == *" thread "* ]] || exit "$status"

# Are the suppressions, and JobState in the engine for stateless jobs, still needed?
for reason in continuation mutex stateless; do
  swiftc -sanitize=thread -parse-as-library "$here/$reason.swift" -o "$scratch/$reason"
  # It exits with an error when it reports, which is what is asked here.
  report=$(TSAN_OPTIONS=halt_on_error=1 timeout 60 setarch -R "$scratch/$reason" 2>&1 || true)
  if [[ $report == *'WARNING: ThreadSanitizer'* ]]; then
    echo "ThreadSanitizer still takes what $reason.swift does for a race."
  else
    echo "ThreadSanitizer understands $reason.swift now: what was done for it can go."
  fi
done
exit "$status"
