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
Tests/Fuzz/link.sh CycladesStore "$built/store" "$built/fuzz-commands" \
  Tests/Unit/Store/{FuzzedShard,ReplyNode,Support}.swift Tests/Fuzz/FuzzCommands.swift
"$built/fuzz-commands" -max_total_time="$seconds" -max_len=1024 -len_control=0 -timeout=20 \
  -rss_limit_mb=3072 -artifact_prefix="$built/" -print_final_stats=1 "$corpus"
