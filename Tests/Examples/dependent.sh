#!/usr/bin/env bash
# Builds and runs the examples in a package elsewhere, which depends on this clone's last commit by a git URL.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# A user's build has none of this project's settings.
unset CYCLADES_STRICT CYCLADES_EXAMPLES
# Otherwise SwiftPM passes traits in a random order, and builds everything anew each time.
swift() { SWIFT_DETERMINISTIC_HASHING=1 command swift "$@"; }

git init --quiet --bare "$scratch/cyclades"
git -C "$root" push --quiet "$scratch/cyclades" HEAD:refs/heads/main
mkdir "$scratch/app"
git -C "$root" archive HEAD:Examples | tar -x -C "$scratch/app"
cd "$scratch/app"
sed -i -E "s|name: \"cyclades\", path: \"[./]+\"|url: \"file://$scratch/cyclades\", branch: \"main\"|" \
  Package.swift {Bank,Cart}Server/Package.swift

echo '==> Without liburing'
mkdir "$scratch/hidden"
echo '#error liburing is hidden' >"$scratch/hidden/liburing.h"
echo 'INPUT(liburing-is-hidden)' >"$scratch/hidden/liburing.so"
without_liburing() {
  swift build --quiet --scratch-path .build-portable -Xcc "-I$scratch/hidden" -Xlinker "-L$scratch/hidden" "$@"
}
without_liburing --product Ring
without_liburing --product BankInMemory
.build-portable/debug/Ring
python3 "$root/Tests/Examples/replicated_examples.py" .build-portable/debug BankInMemory
if without_liburing --product Echo >"$scratch/echo.log" 2>&1 || ! grep -q 'liburing is hidden' "$scratch/echo.log"; then
  echo 'error: liburing was not hidden from the build' >&2
  exit 1
fi

echo '==> The examples and their tests'
swift build --quiet --build-tests
swift test --skip-build
python3 "$root/Tests/Examples/replicated_examples.py" .build/debug

echo '==> The bank and the carts behind Hummingbird'
for server in BankServer CartServer; do
  # One build folder, so that the libraries are compiled once.
  swift build --quiet --package-path "$server" --scratch-path "$PWD/.build" --disable-build-manifest-caching --product "$server"
  python3 "$root/Tests/Examples/replicated_examples.py" .build/debug "$server"
done
