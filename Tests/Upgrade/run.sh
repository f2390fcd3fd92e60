#!/usr/bin/env bash
# Builds the previous release, and upgrades a cluster from it to CYCLADES one node at a time.
# Usage: run.sh CYCLADES. CYCLADES_PREVIOUS names a binary of that release that is built already.
set -euo pipefail
cyclades=$(realpath "$1")
cd "$(dirname "$0")/../.."
release=f7f63ae

previous=${CYCLADES_PREVIOUS:-}
if [[ -z $previous ]]; then
  tree=$PWD/.build/releases/$release
  previous=$tree/.build/release/cyclades
  if [[ ! -x $previous ]]; then
    git cat-file -e "$release^{commit}" \
      || { echo "error: this clone lacks the release $release: run git fetch --unshallow" >&2; exit 1; }
    echo "==> building the release $release"
    mkdir -p "$tree"
    git archive "$release" | tar --extract --directory "$tree"
    make -C "$tree" build BUILD_FLAGS="-debug-info-format none" >"$tree/build.log" 2>&1 \
      || { tail -n 40 "$tree/build.log" >&2; exit 1; }
  fi
fi
"${CYCLADES_PYTHON:-python3}" Tests/Upgrade/rolling.py "$previous" "$cyclades"
