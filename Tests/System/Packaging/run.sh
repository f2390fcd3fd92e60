#!/usr/bin/env bash
# Starts a node as the unit of systemd does. Usage: run.sh CYCLADES.
set -euo pipefail
cyclades=$(realpath "$1")
packaging=$(cd "$(dirname "$0")/../../../Packaging" && pwd)
folder=$(mktemp -d)
node=
clean() {
  if [ -n "$node" ]; then kill -9 "$node" 2>/dev/null || true; fi
  rm -rf "$folder"
}
trap clean EXIT

fail() { echo "error: $*" >&2; exit 1; }

unit=$folder/cyclades.service
sed "s|/usr/local/bin/cyclades|$cyclades|; s|/etc/cyclades.conf|$folder/conf|" \
  "$packaging/cyclades.service" >"$unit"
if command -v systemd-analyze >/dev/null; then
  complaints=$(systemd-analyze verify "$unit" 2>&1) || fail "$complaints"
  [ -z "$complaints" ] || fail "$complaints"
fi

# launch: the command of the unit.
launch() {
  # Not left to the new process: what the last node said would pass for its word. A signal would then go to a shell
  # that is not the node yet, which dies of it, or loses it.
  rm -f "$folder/log"
  $(sed -n 's/^ExecStart=//p' "$unit") >"$folder/log" 2>&1 &
  node=$!
  for _ in $(seq 100); do
    if grep -qs serves "$folder/log"; then return; fi
    sleep 0.1
  done
  fail "the node does not start: $(cat "$folder/log")"
}

# start [PEER]: node 1 of a new cluster.
start() {
  local port=$((20000 + RANDOM % 10000))
  plain=127.0.0.1:$port
  rm -rf "$folder/data"
  cat >"$folder/conf" <<END
id      1
listen  127.0.0.1:$((port + 1))
plain   $plain
peers   1=127.0.0.1:$((port + 2))$*
data    $folder/data
END
  launch
}

# stop: as systemd does.
stop() {
  kill "$node"
  timeout 20 tail --pid "$node" -s 0.05 -f /dev/null || fail "the node does not end: $(cat "$folder/log")"
  wait "$node" || fail "the node ended with exit code $?: $(cat "$folder/log")"
  node=
}

start ,2=127.0.0.1:1
"$cyclades" status --check --connect "$plain" 2>"$folder/refusal" && fail "all is well without a quorum"
grep -q 'no leader' "$folder/refusal" || fail "other than expected: $(cat "$folder/refusal")"
stop
start
# As when its terminal is closed.
kill -HUP "$node"
for _ in $(seq 100); do
  if "$cyclades" status --check --connect "$plain" 2>/dev/null; then break; fi
  sleep 0.1
done
"$cyclades" status --check --connect "$plain" || fail "the node does not lead its shards: $(cat "$folder/log")"
stop

# The service can go on with what root has started by hand.
if [ "$(id -u)" = 0 ]; then
  chmod 755 "$folder"
  chown -R nobody "$folder/data"
  launch
  stop
  strange=$(find "$folder/data" ! -user nobody)
  [ -z "$strange" ] || fail "the owner of the data cannot open $strange"
fi
