#!/usr/bin/env bash
# dependent.sh FOLDER: builds examples into FOLDER/programs, in packages that depend on this work tree by a git URL.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
scratch=$(realpath -m "$1")
# A user's build has none of this project's settings.
unset CYCLADES_STRICT CYCLADES_EXTRAS
read -ra flags <<<"${TEST_BUILD_FLAGS:-}"

fail() {
  echo "error: $*" >&2
  exit 1
}

cd "$root"
sources=(Package.swift Sources CSources Examples/{Package.swift,Ring,Bank,BankServer,CartServer} Tests/System/Examples/dependent.sh)
digest=$({ swift --version; find "${sources[@]}" -name .build -prune -o -type f -exec sha256sum {} +; } | sort | sha256sum)
if [[ -e $scratch/digest && $(<"$scratch/digest") == "$digest" ]]; then exit 0; fi

rm -rf "${scratch:?}"/{digest,cyclades,app,hidden,programs}
mkdir -p "$scratch"/{app,hidden,programs}
git init --quiet --bare --initial-branch main "$scratch/cyclades"
copy=(git --git-dir "$scratch/cyclades" --work-tree "$root" -c user.name=test -c user.email=test@localhost)
"${copy[@]}" add --all
"${copy[@]}" commit --quiet --no-gpg-sign --message 'The work tree'
"${copy[@]}" archive HEAD:Examples | tar -x -C "$scratch/app"
cd "$scratch/app"
sed -i -E "s|name: \"cyclades\", path: \"[./]+\"|url: \"file://$scratch/cyclades\", branch: \"main\"|" \
  Package.swift {Bank,Cart}Server/Package.swift

# build PRODUCT OPTION...
build() {
  # Otherwise SwiftPM passes traits in a random order, and builds everything anew each time.
  SWIFT_DETERMINISTIC_HASHING=1 swift build --scratch-path "$PWD/.build" --disable-index-store "${flags[@]}" \
    --disable-build-manifest-caching --disable-dependency-cache --product "$@" \
    && cp ".build/debug/$1" "$scratch/programs"
}

echo '==> Without liburing'
echo '#error liburing is hidden' >"$scratch/hidden/liburing.h"
echo 'INPUT(liburing-is-hidden)' >"$scratch/hidden/liburing.so"
without_liburing() { build "$1" -Xcc "-I$scratch/hidden" -Xlinker "-L$scratch/hidden"; }
without_liburing Ring
without_liburing BankInMemory
if without_liburing Echo >echo.log 2>&1 || ! grep -q 'liburing is hidden' echo.log; then
  fail 'liburing was not hidden from the build'
fi
[[ -d .build/checkouts/swift-log ]] || fail 'the checkouts are not in .build/checkouts'
for package in swift-nio swift-syntax; do
  [[ ! -e .build/checkouts/$package ]] || fail "a dependent has fetched $package, which only benchmarks and a trait need"
done

echo '==> The bank and the carts behind Hummingbird'
# With equal traits, the libraries and Hummingbird are compiled once for both.
traits=$(grep -o 'traits: \[.*\]' CartServer/Package.swift)
sed -i "s/traits: \[.*\]/$traits/" Package.swift BankServer/Package.swift
for server in CartServer BankServer; do build "$server" --package-path "$server" --static-swift-stdlib; done
echo "$digest" >"$scratch/digest"
