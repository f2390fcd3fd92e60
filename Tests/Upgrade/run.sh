#!/usr/bin/env bash
# Builds the earlier releases, and upgrades a cluster from each to CYCLADES one node at a time.
# Usage: run.sh CYCLADES. CYCLADES_PREVIOUS names a binary of 0.1.0 that is built already, and CYCLADES_0_2_0 one of 0.2.0.
set -euo pipefail
cyclades=$(realpath "$1")
cd "$(dirname "$0")/../.."

# Prints the path of the binary of a commit, which is built if need be.
built() {
  local release=$1
  local tree=$PWD/.build/releases/$release
  if [[ ! -x $tree/.build/release/cyclades ]]; then
    git cat-file -e "$release^{commit}" \
      || { echo "error: this clone lacks the release $release: run git fetch --unshallow" >&2; exit 1; }
    echo "==> building the release $release" >&2
    mkdir -p "$tree"
    git archive "$release" | tar --extract --directory "$tree"
    # Unoptimised, which builds faster: the test checks compatibility, not speed.
    make -C "$tree" build BUILD_FLAGS="-debug-info-format none -Xswiftc -Onone" >"$tree/build.log" 2>&1 \
      || { tail -n 40 "$tree/build.log" >&2; exit 1; }
  fi
  echo "$tree/.build/release/cyclades"
}

# Each build uses little more than one core.
[[ -n ${CYCLADES_PREVIOUS:-} ]] || built f7f63ae >/dev/null &
second=${CYCLADES_0_2_0:-$(built c9e61bad)}
wait $!
first=${CYCLADES_PREVIOUS:-$(built f7f63ae)}

python=${CYCLADES_PYTHON:-python3}
"$python" Tests/Upgrade/rolling.py "$first" "$cyclades"
"$python" Tests/Upgrade/collections_across_shards.py "$second" "$cyclades"
