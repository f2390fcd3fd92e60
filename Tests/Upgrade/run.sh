#!/usr/bin/env bash
# run.sh RELEASE CYCLADES ACTOR_WORKER: upgrades clusters to these two programs, one node at a time.
# RELEASE is a folder of build_release.sh.
set -euo pipefail
release=$(realpath "$1")
cyclades=$(realpath "$2")
worker=$(realpath "$3")
cd "$(dirname "$0")/../.."

python=${CYCLADES_PYTHON:-python3}
# The first release has no transactions across shards.
if [[ $release == */f7f63ae ]]; then
  "$python" Tests/Upgrade/rolling.py "$release/cyclades" "$cyclades"
else
  "$python" Tests/Upgrade/collections_across_shards.py "$release/cyclades" "$cyclades"
fi
if [[ -e $release/ActorWorker ]]; then "$python" Tests/Actors/upgrade.py "$release/ActorWorker" "$worker"; fi
