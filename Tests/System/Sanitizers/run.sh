#!/usr/bin/env bash
# run.sh SCRATCH SANITIZER: the tests of transport, MapReduce and the Swift API, as the Makefile has built them
# in SCRATCH, for `address` (with LeakSanitizer) or `thread`. FILTER in the environment selects tests.
set -euo pipefail
scratch=$(realpath "$1")
sanitizer=$2
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../../.."

filter='^Cyclades(Medium|Slow)?(Transport|MapReduce|State)Tests'
if [[ $sanitizer == thread ]]; then
  # The paths on which tasks, reactors and encoding threads meet.
  filter+="|CallPathTests|LargeStateTests|StoreClientPipelineTests"
  # The searches among seeds would take too long.
  filter+='|^Cyclades(Medium|Slow)?ActorsTests\.(?!\w*(Simulation|Nightly))'
fi

# A test has workers trap. The runtime then reads what is around their stacks, to print them, which
# AddressSanitizer takes for an overflow.
export SWIFT_BACKTRACE=enable=no
export LSAN_OPTIONS="suppressions=$here/leak.supp:print_suppressions=0"
export TSAN_OPTIONS="suppressions=$here/thread.supp:halt_on_error=1"
# Without randomised addresses: ThreadSanitizer finds no room for its shadow on some kernels.
CYCLADES_IO=${CYCLADES_IO:-auto} setarch -R python3 -B Tests/Runner/run.py \
  "$scratch/debug/cycladesPackageTests.xctest" --jobs "$(nproc)" --filter "${FILTER:-$filter}"
[[ $sanitizer == thread ]] || exit 0

# Are the suppressions, and JobState in the engine for stateless jobs, still needed?
for reason in continuation empty mutex stateless; do
  swiftc -sanitize=thread -parse-as-library "$here/$reason.swift" -o "$scratch/$reason"
  # It exits with an error when it reports, which is what is asked here.
  report=$(TSAN_OPTIONS=halt_on_error=1 timeout 60 setarch -R "$scratch/$reason" 2>&1 || true)
  if [[ $report == *'WARNING: ThreadSanitizer'* ]]; then
    echo "ThreadSanitizer still takes what $reason.swift does for a race."
  else
    echo "ThreadSanitizer understands $reason.swift now: what was done for it can go."
  fi
done
