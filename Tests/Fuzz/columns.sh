#!/usr/bin/env bash
# Fuzzes the loops of jobs on tables for SECONDS (default 30) with libFuzzer, ASan and UBSan.
#
#   Tests/Fuzz/columns.sh [SECONDS]      inputs that were worth keeping stay in .build/fuzz/columns
set -euo pipefail
cd "$(dirname "$0")/../.."

root=$PWD
mkdir -p .build/fuzz/columns
rm -rf .build/fuzz/columns-objects
compile=(clang -g -O1 -std=gnu17 -D_GNU_SOURCE -Wall -Wextra -Werror -fno-omit-frame-pointer
  "-fsanitize=address,undefined" -fno-sanitize-recover=undefined -I"$root"/CSources/{Buffer,Columns,Rows,Shuffle}/include)
for target in Buffer Columns Rows Shuffle; do
  mkdir -p ".build/fuzz/columns-objects/$target"
  env -C ".build/fuzz/columns-objects/$target" "${compile[@]}" -fsanitize=fuzzer-no-link -c "$root/CSources/$target"/*.c
done
cd .build/fuzz
"${compile[@]}" "$root/Tests/System/Sanitizers/overruns.c" columns-objects/*/*.o -fuse-ld=lld -lxxhash -lm -o overruns
"${compile[@]}" -fsanitize=fuzzer "$root/Tests/Fuzz/columns_fuzzer.c" columns-objects/*/*.o -fuse-ld=lld -lxxhash -lm \
  -o fuzz-columns

for name in small-block big-block grown-block released-block column column-after-reset; do
  ./overruns "$name" 0
  [[ $(ASAN_OPTIONS=symbolize=0 ./overruns "$name" 1 2>&1) == *use-after-poison* ]] \
    || { echo "error: AddressSanitizer missed the planted overrun $name" >&2; exit 1; }
done
echo 'AddressSanitizer reports the planted overruns of blocks and columns.'

for check in 0 1 2 3 4 5 6; do
  printf '%b' "\\0$check\\0\\02\\01" >"columns/seed-$check"
  printf '%s\t' 1 -2.50 1.0 "\$1,250.50" '' true 'a "b"' 1 2024-10-27T03:30:00.5+02:00 0.1 1999-12-31 7 \
    123456789012345678901234567890123456789012 99999999999999999999999999999999999999 >>"columns/seed-$check"
done
./fuzz-columns -max_total_time="${1:-30}" -max_len=8192 -timeout=20 -print_final_stats=1 columns
