#!/usr/bin/env bash
# columns.sh BUILD COMMAND...: runs a command whose CYCLADES has MapReduce's C code under ASan and UBSan.
# The other objects come from BUILD, the optimised build, so that no Swift is compiled.
set -euo pipefail
build=$(realpath "$1")
shift
root=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for target in Buffer Columns Rows Shuffle; do
  mkdir "$work/$target"
  env -C "$work/$target" clang -c -g -O1 -fPIC -std=gnu17 -D_GNU_SOURCE -fno-omit-frame-pointer \
    -fsanitize=address,undefined -fno-sanitize-recover=undefined \
    -I"$root"/CSources/{Buffer,Columns,Rows,Shuffle}/include "$root/CSources/$target"/*.c
done
grep -vE '/CCyclades(Buffer|Columns|Rows|Shuffle)\.build/' "$build/cyclades.product/Objects.LinkFileList" >"$work/objects"
swiftc -sanitize=address -static-stdlib -use-ld=lld "@$work/objects" "$work"/*/*.o -o "$work/cyclades" \
  -Xlinker --defsym=main=CycladesCommand_main -l:lib{lua5.1-cjson,lua5.1-bitop,lua5.1}.a \
  -l{xxhash,uring,ssl,crypto,z,zstd,microhttpd,gnutls}
ln -s "$build/parquet" "$work/parquet"

# Reports go to files, because a job survives the crash of a worker, and a test may expect a job to fail.
export ASAN_OPTIONS=detect_leaks=0:log_path=$work/report UBSAN_OPTIONS=print_stacktrace=1:log_path=$work/report
status=0
CYCLADES=$work/cyclades "$@" || status=$?
if compgen -G "$work/report.*" >/dev/null; then
  head -n 40 "$work"/report.*
  exit 1
fi
exit "$status"
