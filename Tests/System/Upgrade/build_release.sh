#!/usr/bin/env bash
# build_release.sh COMMIT: builds the programs of a release into .build/releases/COMMIT, unless they are there.
set -euo pipefail
release=${1:?the commit of a release}
cd "$(dirname "$0")/../../.."
folder=$PWD/.build/releases/$release

if [[ ! -x $folder/cyclades ]]; then
  git cat-file -e "$release^{commit}" \
    || { echo "error: this clone lacks the release $release: run git fetch --unshallow" >&2; exit 1; }
  echo "==> building the release $release"
  mkdir -p "$folder/tree"
  git archive "$release" | tar --extract --skip-old-files --directory "$folder/tree"
  # `cyclades` is last, because it marks the folder as complete.
  for product in ActorWorker cyclades; do
    # Unoptimised, because the tests check compatibility and not speed. The variable puts the examples into the
    # release's package, so that both programs share one build of the libraries.
    env -u CYCLADES_STRICT CYCLADES_EXTRAS=examples SWIFT_DETERMINISTIC_HASHING=1 \
      swift build --quiet --package-path "$folder/tree" -c release --product "$product" --traits HTTP,Scripts \
      -debug-info-format none -Xswiftc -Onone -Xswiftc -no-emit-module-separately-wmo -Xswiftc -suppress-warnings
    mv "$folder/tree/.build/release/$product" "$folder"
  done
  rm -rf "$folder/tree"
fi
echo "The release $release is built: version $("$folder/cyclades" --version)."
