#!/usr/bin/env bash
# engines.sh TOOLS SCRIPT [TEST...]: runs Python as root, with a network, a host name and process IDs of its own.
# The servers reach nothing else, and end with it.
set -euo pipefail
if [[ $$ != 1 ]]; then exec unshare --net --uts --pid --fork --kill-child --mount-proc "$0" "$@"; fi

tools=$(realpath "$1")
shift
# Slurm needs an address beside loopback.
ip link set lo up
ip link add one type veth peer name two
ip address add 10.77.0.1/24 dev one
ip link set one up
ip link set two up
hostname engines
hosts=$(mktemp)
printf '127.0.0.1 localhost\n10.77.0.1 engines\n' >"$hosts"
mount --bind "$hosts" /etc/hosts
rm "$hosts"
PATH=$tools/python/bin:$PATH:$tools/servers/bin:/usr/sbin python3 "$@"
