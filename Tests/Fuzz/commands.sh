#!/usr/bin/env bash
# Fuzzes the commands on data, from the request's bytes to the table, for SECONDS (default 30), guided by coverage,
# with libFuzzer and ASan; what is C with UBSan as well.
#
#   Tests/Fuzz/commands.sh [SECONDS]      inputs that were worth keeping stay in .build/fuzz/commands
set -euo pipefail
cd "$(dirname "$0")/../.."

seconds=${1:-30}
built=.build/fuzz
corpus=$built/commands
mkdir -p "$corpus"
swift build --target CycladesStore --scratch-path "$built/store" --disable-default-traits \
  --disable-index-store -Xswiftc -sanitize=fuzzer,address -Xswiftc -whole-module-optimization \
  -Xswiftc -num-threads -Xswiftc 2 \
  -Xcc -fsanitize=address,undefined,fuzzer-no-link -Xcc -fno-sanitize-recover=undefined
store=$built/store/debug
modules=()
for map in "$store"/CCyclades*.build/module.modulemap; do modules+=(-Xcc "-fmodule-map-file=$map"); done
for headers in CSources/*/include; do modules+=(-Xcc "-I$headers"); done
mapfile -t objects < <(find "$store"/*.build -name '*.o')
# The name that SwiftPM gives the package is that of its folder.
swiftc -g -package-name "$(basename "$PWD" | tr -c '[:alnum:]\n' _ | tr '[:upper:]' '[:lower:]')" \
  -parse-as-library -swift-version 6 -sanitize=fuzzer,address -suppress-warnings \
  -enable-experimental-feature Lifetimes -I "$store/Modules" "${modules[@]}" \
  Tests/CycladesStoreTests/{FuzzedShard,ReplyNode,Support}.swift Tests/Fuzz/FuzzCommands.swift \
  "${objects[@]}" -lxxhash -luring -o "$built/fuzz-commands"
"$built/fuzz-commands" -max_total_time="$seconds" -max_len=1024 -len_control=0 -timeout=20 \
  -rss_limit_mb=3072 -artifact_prefix="$built/" -print_final_stats=1 "$corpus"
