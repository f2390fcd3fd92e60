#!/usr/bin/env bash
# macos.sh PYTHON: compiles and links the C code of CycladesRing and CycladesState for macOS, with PYTHON's ziglang.
set -euo pipefail
python=$(realpath -s "$1")
cd "$(dirname "$0")/../../../CSources"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A Mac has xxHash from Homebrew. The other headers of this system must stay out.
cp "$(pkg-config --variable=includedir libxxhash)/xxhash.h" "$work"
printf '#define XXH_STATIC_LINKING_ONLY\n#define XXH_IMPLEMENTATION\n#include "xxhash.h"\n' >"$work/xxhash.c"
echo 'int main(void) { return 0; }' >"$work/main.c"
for machine in aarch64 x86_64; do
  # A program, because a library may leave symbols undefined, and with -rdynamic the linker keeps all functions.
  "$python" -m ziglang cc -target "$machine-macos" -O0 -g0 -rdynamic -D_GNU_SOURCE -I"$work" -ICXXHash \
    -I{Ring,Wire,Types}/include {Ring,Wire,Types}/*.c "$work"/{xxhash,main}.c -o "$work/program"
  echo "linked for $machine"
done
