#!/usr/bin/env bash
# Fuzzes sorted runs for SECONDS (default 30) with libFuzzer, ASan and UBSan.
#
#   Tests/Fuzz/runs.sh [SECONDS]      inputs that were worth keeping stay in .build/fuzz/runs
set -euo pipefail
cd "$(dirname "$0")/../.."

mkdir -p .build/fuzz/runs
clang -g -O1 -std=gnu17 -Wall -Wextra -Werror -fno-omit-frame-pointer -fsanitize=address,undefined,fuzzer \
  -fno-sanitize-recover=undefined -ICSources/Runs/include CSources/Runs/*.c Tests/Fuzz/runs_fuzzer.c -fuse-ld=lld \
  -o .build/fuzz/fuzz-runs
cd .build/fuzz
./fuzz-runs -max_total_time="${1:-30}" -max_len=4096 -timeout=20 -print_final_stats=1 runs
