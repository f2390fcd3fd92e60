# shellcheck shell=bash
set -o pipefail

# host ID: the name of a node's pod. A node's ID is its pod's ordinal plus one.
host() { echo "$CLUSTER-$(($1 - 1)).$DOMAIN"; }

# The address of a founder that answers. Not the Service: after a full restart, it may have no ready pod until
# the later pods have joined.
founder() {
  local id
  for id in $(seq "$FOUNDERS"); do
    if cyclades status --json --connect "$(host "$id"):6379" >/dev/null; then
      echo "$(host "$id"):6379"
      return
    fi
  done
  return 1
}
