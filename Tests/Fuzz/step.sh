#!/usr/bin/env bash
# Fuzzes the protocol's core with sequences of well-formed messages for SECONDS (default 30), guided by
# coverage, with libFuzzer and ASan.
#
#   Tests/Fuzz/step.sh [SECONDS]      inputs that were worth keeping stay in .build/fuzz/step
set -euo pipefail
cd "$(dirname "$0")/../.."

seconds=${1:-30}
# Optimising takes longer than a short run gains by it.
level=$([ "$seconds" -lt 60 ] && echo -Onone || echo -O)
built=.build/fuzz
corpus=$built/step
mkdir -p "$corpus"
compiler=$(dirname "$(readlink -f "$(command -v swiftc)")")/clang
objects=()
for source in CSources/Wire/*.c; do
  object=$built/$(basename "$source" .c).o
  "$compiler" -c -g -O1 -std=gnu17 -D_GNU_SOURCE -fno-omit-frame-pointer \
    -fsanitize=address,fuzzer-no-link -ICSources/Wire/include "$source" -o "$object"
  objects+=("$object")
done
cat >"$built/wire.modulemap" <<MAP
module CCycladesWire { header "$PWD/CSources/Wire/include/CCycladesWire.h" export * }
MAP
swiftc -module-name CycladesPlanted -package-name cyclades -parse-as-library -emit-module -wmo -c \
  Sources/CycladesPlanted/Planted.swift -o "$built/CycladesPlanted.o"
objects+=("$built/CycladesPlanted.o")
swiftc -g "$level" -I "$built" -module-name CycladesPaxos -package-name cyclades -parse-as-library -swift-version 6 \
  -sanitize=fuzzer,address -suppress-warnings \
  -enable-upcoming-feature MemberImportVisibility \
  -enable-upcoming-feature InternalImportsByDefault -enable-experimental-feature Lifetimes \
  -Xcc -fmodule-map-file="$built/wire.modulemap" \
  $(find Sources/CycladesPaxos -name '*.swift') Tests/Unit/Paxos/FuzzedReplica.swift \
  Tests/Fuzz/FuzzStep.swift "${objects[@]}" -lxxhash -o "$built/fuzz-step"
"$built/fuzz-step" -max_total_time="$seconds" -max_len=4096 -len_control=0 -timeout=20 \
  -rss_limit_mb=2048 -artifact_prefix="$built/" -print_final_stats=1 "$corpus"
