#!/usr/bin/env bash
# Builds the earlier releases, and upgrades a cluster from each to CYCLADES one node at a time.
# Usage: run.sh CYCLADES ACTOR_WORKER. These variables name binaries that are built already: CYCLADES_PREVIOUS (0.1.0),
# CYCLADES_0_2_0, CYCLADES_0_3_0 and ACTOR_WORKER_0_3_0.
set -euo pipefail
cyclades=$(realpath "$1")
worker=$(realpath "$2")
cd "$(dirname "$0")/../.."

# Prints the path of a program of a commit, which is built if need be.
built() {
  local release=$1 product=${2:-cyclades}
  local tree=$PWD/.build/releases/$release
  if [[ ! -x $tree/.build/release/$product ]]; then
    git cat-file -e "$release^{commit}" \
      || { echo "error: this clone lacks the release $release: run git fetch --unshallow" >&2; exit 1; }
    echo "==> building $product of the release $release" >&2
    mkdir -p "$tree"
    git archive "$release" | tar --extract --skip-old-files --directory "$tree"
    # Unoptimised, which builds faster: the test checks compatibility, not speed.
    make -C "$tree" build BUILD_FLAGS="-debug-info-format none -Xswiftc -Onone --product $product" \
      >"$tree/build.log" 2>&1 || { tail -n 40 "$tree/build.log" >&2; exit 1; }
  fi
  echo "$tree/.build/release/$product"
}

# Each build uses little more than one core.
[[ -n ${CYCLADES_PREVIOUS:-} ]] || built f7f63ae >/dev/null &
second=${CYCLADES_0_2_0:-$(built c9e61bad)}
# With the examples in the package, both programs share one build of the libraries.
third=${CYCLADES_0_3_0:-$(CYCLADES_EXAMPLES=1 built 06f5d56c)}
third_worker=${ACTOR_WORKER_0_3_0:-$(CYCLADES_EXAMPLES=1 built 06f5d56c ActorWorker)}
wait $!
first=${CYCLADES_PREVIOUS:-$(built f7f63ae)}

python=${CYCLADES_PYTHON:-python3}
"$python" Tests/Upgrade/rolling.py "$first" "$cyclades"
"$python" Tests/Upgrade/collections_across_shards.py "$second" "$cyclades"
"$python" Tests/Upgrade/collections_across_shards.py "$third" "$cyclades"
"$python" Tests/Actors/upgrade.py "$third_worker" "$worker"
