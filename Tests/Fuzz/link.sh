#!/usr/bin/env bash
# Builds a library with coverage, ASan and, for what is C, UBSan, and links a fuzzer against it.
#
#   Tests/Fuzz/link.sh TARGET SCRATCH OUTPUT SOURCE...
set -euo pipefail
cd "$(dirname "$0")/../.."

target=$1 scratch=$2 output=$3
shift 3
swift build --target "$target" --scratch-path "$scratch" --disable-default-traits \
  --disable-index-store -Xswiftc -sanitize=fuzzer,address -Xswiftc -whole-module-optimization \
  -Xswiftc -num-threads -Xswiftc 2 -Xswiftc -no-emit-module-separately-wmo -Xswiftc -disable-batch-mode \
  -Xswiftc -gline-tables-only \
  -Xcc -fsanitize=address,undefined,fuzzer-no-link -Xcc -fno-sanitize-recover=undefined
modules=()
for map in "$scratch"/debug/CCyclades*.build/module.modulemap; do modules+=(-Xcc "-fmodule-map-file=$map"); done
for headers in CSources/*/include; do modules+=(-Xcc "-I$headers"); done
mapfile -t objects < <(find "$scratch"/debug/*.build -name '*.o')
# The name that SwiftPM gives the package is that of its folder.
swiftc -g -package-name "$(basename "$PWD" | tr -c '[:alnum:]\n' _ | tr '[:upper:]' '[:lower:]')" \
  -parse-as-library -swift-version 6 -sanitize=fuzzer,address -suppress-warnings \
  -enable-experimental-feature Lifetimes -I "$scratch/debug/Modules" "${modules[@]}" \
  "$@" "${objects[@]}" -lxxhash -luring -lssl -lcrypto -o "$output"
