#!/usr/bin/env bash
# Backs a cluster of three nodes up while it is written to, and restores the copy into one of another
# size. Then puts the keys of five nodes together out of three of their folders.
# Usage: run.sh CYCLADES. Needs redis-cli.
set -euo pipefail
cyclades=$1
. "$(dirname "$0")/../stage.sh"

# Sets `plain`, `data` and `cluster`, a process. The ports may be somebody's, then others are tried. But never those
# of the other cluster, which would answer in place of the new one: each size has a range of its own, below the ports
# that connections get.
start() { # NODES FOLDER
  local first attempt
  for attempt in 1 2 3 4 5; do
    first=$((12000 + 3000 * $1 + RANDOM % 2500))
    data=$2-$attempt
    "$cyclades" cluster --nodes "$1" --shards 16 --port "$first" --data "$data" >"$2.log" 2>&1 &
    cluster=$!
    pids+=("$cluster")
    plain=$((first + 101))
    for _ in $(seq 50); do
      if redis-cli -p "$plain" SET ready 1 2>/dev/null | grep -q OK; then
        redis-cli -p "$plain" DEL ready >/dev/null
        return
      fi
      sleep 0.1
    done
  done
  fail "a cluster of $1 does not start: $(cat "$2.log")"
}

start 3 "$folder/three"
from=$plain
{
  for i in $(seq 3000); do echo "SET string:$i value-$i"; done
  for i in $(seq 50); do
    for j in $(seq 40); do
      echo "HSET hash:$i field-$j $j"; echo "RPUSH list:$i item-$j"
      echo "SADD set:$i member-$j"; echo "ZADD sorted:$i $j.5 member-$j"
    done
  done
  for i in $(seq 100); do echo "SET short:$i x PX 600000"; done
  echo "EXPIRE list:7 1000"
  for i in $(seq 3000); do echo "RPUSH long item-$i"; done
  # More than a server takes in one command.
  part=$(printf '%0100000d' 0)
  for i in $(seq 200); do echo "RPUSH large $i-$part"; done
} | redis-cli -p "$from" >/dev/null
redis-cli -p "$from" FUNCTION LOAD "#!lua name=shop
redis.register_function('look', function(keys) return redis.call('GET', keys[1]) end)" >/dev/null
keys=$(redis-cli -p "$from" DBSIZE)

# Somebody goes on counting meanwhile: up by one in keys of all shards, one after the other, round after round.
counters=$(seq -f 'counter:%g' 32)
# shellcheck disable=SC2086
yes "$(printf 'INCR %s\n' $counters)" | redis-cli -p "$from" >/dev/null 2>&1 &
pids+=($!)
writer=$!
until [ "$(redis-cli -p "$from" EXISTS counter:32)" = 1 ]; do sleep 0.05; done
"$cyclades" backup --connect "127.0.0.1:$from" --output "$folder/copy"
"$cyclades" backup --connect "127.0.0.1:$from" --output "$folder/shards" --shard-by-shard
kill "$writer"

"$cyclades" restore --check --input "$folder/copy"
"$cyclades" restore --check --input "$folder/shards"

start 2 "$folder/two"
to=$plain
# One key is enough for a refusal, whichever node has it.
for node in 1 2; do
  for i in $(seq 100); do
    if [ "$(redis-cli -p $((to - 101 + node)) SET "lonely:$i" 1)" = OK ]; then break; fi
  done
  "$cyclades" restore --connect "127.0.0.1:$to" --input "$folder/copy" 2>/dev/null \
    && fail "restored beside a key of node $node"
  redis-cli -p "$to" DEL "lonely:$i" >/dev/null
done
"$cyclades" restore --connect "127.0.0.1:$to" --input "$folder/copy"
# At any one moment the first counters are ahead of the others by one, or none is.
# shellcheck disable=SC2086
counts=$(redis-cli -p "$to" MGET $counters)
sort -c -n -r <<<"$counts" && (($(head -1 <<<"$counts") - $(tail -1 <<<"$counts") <= 1)) \
  || fail "the backup is not of one moment:" $counts
# shellcheck disable=SC2086
redis-cli -p "$to" DEL $counters >/dev/null
[ "$(redis-cli -p "$to" DBSIZE)" = "$keys" ] || fail "other keys than the $keys there were"
for command in "GET string:17" "FCALL look 1 string:18" "HGETALL hash:5" "LRANGE list:9 0 -1" "LRANGE long 0 -1" \
  "LRANGE large 0 -1" "SMEMBERS set:3" "ZRANGE sorted:8 0 -1 WITHSCORES" "PEXPIRETIME short:5" \
  "PEXPIRETIME list:7"; do
  # shellcheck disable=SC2086
  [ "$(redis-cli -p "$from" $command | sort)" = "$(redis-cli -p "$to" $command | sort)" ] \
    || fail "$command differs"
done
[ "$(redis-cli -p "$from" LRANGE long 0 -1)" = "$(redis-cli -p "$to" LRANGE long 0 -1)" ] \
  || fail "a list has lost its order"
printf 'x' | dd of="$folder/copy/shard-00003" bs=1 seek=99 conv=notrunc status=none
"$cyclades" restore --check --input "$folder/copy" 2>"$folder/refusal" \
  && fail "did not see the damage"
grep -q shard-00003 "$folder/refusal" || fail "the refusal does not name the file: $(cat "$folder/refusal")"
echo "Backed up, restored, and compared: $keys keys; damage is refused."

# Each shard is on three of five nodes: no folder has them all, and any three folders have.
start 5 "$folder/five"
for i in $(seq 2000); do echo "SET string:$i value-$i"; done | redis-cli -p "$plain" >/dev/null
redis-cli -p "$plain" DEL string:1 >/dev/null
kill "$cluster"
wait "$cluster" || true
peers=$(for node in 1 2 3 4 5; do printf '%s=127.0.0.1:%s,' "$node" $((plain + 99 + node)); done)
copies=()
for node in 1 2 3; do
  "$cyclades" recover --id "$node" --cluster cyclades --peers "${peers%,}" --shards 16 \
    --data "$data/node-$node" --export "$folder/left-$node"
  copies+=(--input "$folder/left-$node")
done
start 1 "$folder/one"
for action in --check --commands "--connect=127.0.0.1:$plain"; do
  "$cyclades" restore "$action" "${copies[@]:0:2}" >"$folder/printed" 2>"$folder/refusal" \
    && fail "one folder of five cannot have all shards"
  grep "no input has hash slots" "$folder/refusal" || fail "the missing slots are not named"
  [ ! -s "$folder/printed" ] || fail "a refused restore has printed something"
done
[ "$(redis-cli -p "$plain" DBSIZE)" = 0 ] || fail "a refused restore has written keys"
"$cyclades" restore --connect "127.0.0.1:$plain" --allow-partial "${copies[@]:0:2}"
redis-cli -p "$plain" FLUSHALL >/dev/null
redis-cli -p "$plain" CONFIG SET maxmemory 100000 maxmemory-policy allkeys-lru >/dev/null
"$cyclades" restore --connect "127.0.0.1:$plain" "${copies[@]}" && fail "evicted keys count as restored"
redis-cli -p "$plain" CONFIG SET maxmemory 0 maxmemory-policy noeviction >/dev/null
redis-cli -p "$plain" FLUSHALL >/dev/null
"$cyclades" restore --connect "127.0.0.1:$plain" "${copies[@]}" 2>"$folder/warnings"
grep warning "$folder/warnings" && fail "three folders of five have all shards"
[ "$(redis-cli -p "$plain" DBSIZE)" = 1999 ] || fail "not all keys are back"
[ "$(redis-cli -p "$plain" GET string:1234)" = value-1234 ] || fail "a key has another value"
echo "Put together out of three folders of five: all keys."
