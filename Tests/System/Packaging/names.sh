#!/usr/bin/env bash
# Two nodes that know each other by name, as containers do: when they start, neither name has an address for
# the other. Clients are sent to names, too. Usage: names.sh CYCLADES, as root: names come from a file that
# only these processes see in place of /etc/hosts.
set -euo pipefail
cyclades=$(realpath "$1")
if [ -z "${NAMES_FOLDER:-}" ]; then
  NAMES_FOLDER=$(mktemp -d)
  export NAMES_FOLDER
  trap 'rm -rf "$NAMES_FOLDER"' EXIT
  unshare --mount "$0" "$cyclades"
  exit
fi

folder=$NAMES_FOLDER
nodes=()
clean() {
  if [ ${#nodes[@]} -gt 0 ]; then kill -9 "${nodes[@]}" 2>/dev/null || true; fi
}
trap clean EXIT

fail() { echo "error: $*; $(tail "$folder"/log-* 2>&1)" >&2; exit 1; }

port=$((20000 + RANDOM % 10000))
head -c 32 /dev/urandom | base64 | install -m 600 /dev/stdin "$folder/secret"
echo password | install -m 600 /dev/stdin "$folder/password"
export CYCLADES_SECRET_FILE=$folder/secret
touch "$folder/hosts"
mount --bind "$folder/hosts" /etc/hosts
# Nobody outside is asked.
mount --bind /dev/null /etc/resolv.conf

# name NODE...: has these names, and no others, mean something. Written in place: the file is mounted.
name() {
  for node in "$@"; do echo "127.0.0.$((node + 1)) node$node"; done >"$folder/hosts"
}

# start NODE
start() {
  "$cyclades" serve --id "$1" --data "$folder/data-$1" --listen "0.0.0.0:$((port + $1))" \
    --plain "node$1:$((port + 10))" --peers "1=node1:$((port + 20)),2=node2:$((port + 20))" \
    --secret-file "$folder/secret" --password-file "$folder/password" \
    --announce-host "node$1" --announce-port "$((port + $1))" >"$folder/log-$1" 2>&1 &
  nodes+=($!)
  for _ in $(seq 100); do
    if grep -qs serves "$folder/log-$1"; then return; fi
    sleep 0.1
  done
  fail "node $1 does not start"
}

name 1
start 1
# Node 1 reads the same file, and must not see the name that node 2 needs for its own start.
kill -STOP "${nodes[0]}"
name 2
start 2
name
kill -CONT "${nodes[0]}"
"$cyclades" status --check --connect "127.0.0.2:$((port + 10))" 2>"$folder/refusal" \
  && fail "all is well though no node knows another"
grep -q 'no leader' "$folder/refusal" || fail "other than expected: $(cat "$folder/refusal")"
name 1 2
for _ in $(seq 100); do
  if "$cyclades" status --check --connect "node1:$((port + 10))" &>/dev/null; then break; fi
  sleep 0.2
done
"$cyclades" status --check --connect "node1:$((port + 10))" >/dev/null || fail "the nodes do not find each other"
exec 3<>"/dev/tcp/127.0.0.2/$((port + 1))"
printf 'AUTH password\r\nCLUSTER NODES\r\nQUIT\r\n' >&3
timeout 10 cat <&3 >"$folder/told"
for node in 1 2; do
  grep -q " node$node:$((port + node))@" "$folder/told" \
    || fail "clients are not told the name of node $node: $(cat "$folder/told")"
done
