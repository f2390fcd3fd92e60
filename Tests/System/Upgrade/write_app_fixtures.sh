#!/usr/bin/env bash
# write_app_fixtures.sh RELEASE: has a release write the folders of Swift apps that every later one must open.
# APP_FIXTURES names a program of AppFixtures/ that is built already.
set -euo pipefail
release=$1
cd "$(dirname "$0")/../../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [[ -z ${APP_FIXTURES:-} ]]; then
  git archive "$release" | tar --extract --directory "$work"
  # As a target of the release's package, the program can ask for snapshots.
  cp -R Tests/System/Upgrade/AppFixtures "$work/Sources/"
  echo 'package.targets += [.executableTarget(name: "AppFixtures", dependencies: ["CycladesActors"],
    swiftSettings: [.define("FIXTURE_WRITER")])]' >>"$work/Package.swift"
  swift build --package-path "$work" --product AppFixtures -Xlinker --wrap=clock_gettime
fi

"${APP_FIXTURES:-$work/.build/debug/AppFixtures}" "$work/folders"
# Most bytes are preallocated zeros, which the tests need not unpack.
find "$work/folders" -type f -size +0 -exec fallocate --dig-holes {} \;
tar --create --xz --sparse --owner=0 --group=0 --file "Tests/Fixtures/Apps/$release.tar.xz" --directory "$work/folders" .
