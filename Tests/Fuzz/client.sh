#!/usr/bin/env bash
# Fuzzes what a client reads from a server for SECONDS (default 30) with libFuzzer and ASan.
#
#   Tests/Fuzz/client.sh [SECONDS]      inputs that were worth keeping stay in .build/fuzz/replies
set -euo pipefail
cd "$(dirname "$0")/../.."

seconds=${1:-30}
built=.build/fuzz
corpus=$built/replies
mkdir -p "$corpus"
printf '\3*2\r\n:1\r\n%%1\r\n+k\r\n$2\r\nab\r\n-ERR no\r\n' >"$corpus/replies"
printf '\1>2\r\n+message\r\n,1.5\r\n|1\r\n+a\r\n_\r\n~1\r\n#t\r\n=5\r\ntxt:a\r\n!1\r\nE\r\n(1\r\n' \
  >"$corpus/types"

Tests/Fuzz/link.sh CycladesClient "$built/client" "$built/fuzz-replies" Tests/Fuzz/FuzzReplies.swift
"$built/fuzz-replies" -max_total_time="$seconds" -max_len=512 -timeout=20 -rss_limit_mb=2048 \
  -artifact_prefix="$built/" -print_final_stats=1 "$corpus"
