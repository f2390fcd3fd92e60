#!/usr/bin/env bash
# Goes through `cyclades nodes` as its user would, while a client counts: a node is added, gets another weight, and
# takes the place of a founder, which is removed; a split is cancelled, and begun again.
# Usage: run.sh CYCLADES. Needs redis-cli.
set -euo pipefail
cyclades=$1
. "$(dirname "$0")/../stage.sh"

# Twelve ports that nobody listens at, below those that connections get: cluster, plain and peer port of each node.
ports=()
for ((port = 28000 + RANDOM % 4000; ${#ports[@]} < 12; port++)); do
  (: </dev/tcp/127.0.0.1/$port) 2>/dev/null || ports+=("$port")
done
address() { echo "127.0.0.1:${ports[$1 + $2 - 1]}"; } # FIRST NODE
serve() { # NODE FLAG...
  "$cyclades" serve --id "$1" --listen "$(address 0 "$1")" --plain "$(address 4 "$1")" \
    --peer-listen "$(address 8 "$1")" --data "$folder/$1" "${@:2}" >"$folder/$1.log" 2>&1 &
  pids+=($!)
}
nodes() { timeout 90 "$cyclades" nodes "$@" --connect "$(address 4 2)"; }
ask() { redis-cli -p "${ports[5]}" "$@"; }
holds() { nodes list | awk -v node="$1" '$1 == node { print $6 }'; }

for node in 1 2 3; do
  serve "$node" --shards 4 --spare-shards 1 --peers "1=$(address 8 1),2=$(address 8 2),3=$(address 8 3)"
done
for _ in $(seq 100); do
  if ask DBSIZE 2>/dev/null | grep -qx 0; then break; fi
  sleep 0.1
done
redis-cli -p "${ports[5]}" -r -1 -i 0.005 INCR count >"$folder/counts" &
pids+=($!)

nodes add 4 >"$folder/added" &
adding=$!
until grep -q "Start it" "$folder/added"; do kill -0 "$adding"; sleep 0.1; done
grep -q "3 of 12 replicas move" "$folder/added" || fail "another plan: $(cat "$folder/added")"
serve 4 --join "$(address 4 1)"
wait "$adding"
[ "$(holds 4)" = 3 ] || fail "node 4 is said to have its share: $(nodes list)"

nodes weight 4 3
nodes add 4 | grep "4 of 4 shards" || fail "the heavier node does not have all shards"
nodes replace 1 --by 4
kill "${pids[0]}"
nodes remove 1
[ -z "$(holds 1)" ] && [ "$(holds 4)" = 4 ] || fail "node 4 is not in the place of node 1: $(nodes list)"

# A split waits for half a second before it freezes anything; a busy machine may be too late all the same.
ask CYCLADES NODES SPLIT 0 >/dev/null
for _ in $(seq 500); do
  if [[ $(ask CYCLADES STATUS) =~ splitsAt|\"lastSlot\":2047 ]]; then break; fi
done
if said=$(nodes split 0 --cancel 2>&1); then
  [ "$said" = "Shard 0 keeps slots 0 to 4095." ] || fail "cancelled otherwise: $said"
  nodes split 0 | grep "Shard 4 has slots 2048 to 4095" || fail "the only spare shard is not used again"
else
  grep -E "too late|is not being split" <<<"$said" || fail "not cancelled: $said"
fi

# The last line may be there in part.
head -n -1 "$folder/counts" | awk '$0 != NR { bad = 1 } END { exit bad || NR < 10 }' \
  || fail "the client did not count one by one: $(grep -v -m3 '^[0-9]*$' "$folder/counts")"
echo "A node was added, weighted and put in the place of another; $(ask GET count) counts without an error."
