# shellcheck shell=bash
# Drains and removes the nodes beyond the number that the argument gives.
if ! address=$(founder); then
  # An upgrade that removes no pod must go on, since it may be the one that repairs the cluster.
  # Argo CD also runs this before the first pod exists. The API server's name then shows that DNS works.
  has_dns() { [[ -z ${KUBERNETES_SERVICE_HOST:-} ]] || getent hosts "$(host 1)" || getent hosts kubernetes.default.svc; }
  if has_dns && ! getent hosts "$(host $(($1 + 1)))"; then exit 0; fi
  echo "No founder answers, so no node can be drained. If this upgrade removes no pod, repeat it with --no-hooks." >&2
  exit 1
fi
ids=$(cyclades nodes --json --connect "$address" | grep -oP '"id":\K\d+' | sort -rn)
for id in $ids; do
  if ((id > $1)); then cyclades nodes drain "$id" --connect "$address"; fi
done
# Last, because a removed node learns of no more changes.
for id in $ids; do
  if ((id > $1)); then cyclades nodes remove "$id" --connect "$address"; fi
done
