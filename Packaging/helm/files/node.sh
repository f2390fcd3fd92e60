# shellcheck shell=bash
# Runs the node. The arguments are more options of `cyclades serve`.
id=$((${POD##*-} + 1))
if ((id <= FOUNDERS)); then
  peers=$(for each in $(seq "$FOUNDERS"); do echo "$each=$(host "$each"):7201"; done | paste -sd,)
  set -- --peers "$peers" --cluster "$CLUSTER" --shards "$SHARDS" ${SPARE_SHARDS:+--spare-shards "$SPARE_SHARDS"} "$@"
  if [[ $CLUSTER_STATE == existing || ${FOUNDED:-} == true ]]; then set -- --cluster-state existing "$@"; fi
else
  # Process 1 ignores the signals that it does not handle.
  trap exit TERM
  until address=$(founder); do sleep 1; done
  set -- --peers "$id=$(host "$id"):7201" --join "$address" "$@"
fi
if [[ $POD_IP == *:* ]]; then any='[::]'; else any=0.0.0.0; fi
exec cyclades serve --id "$id" --announce-host "$(host "$id")" ${ZONE:+--zone "$ZONE"} \
  --plain "$any:6379" --listen "$any:7001" --peer-listen "$any:7201" --http "$any:7301" "$@"
