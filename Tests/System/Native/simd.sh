#!/usr/bin/env bash
# Compares the SSE2 and NEON paths with the scalar code. The other architecture runs under qemu-user.
set -euo pipefail
cd "$(dirname "$0")/../../.."

fail() {
  echo "error: $*" >&2
  exit 1
}

while read -r file; do
  [[ $(grep -cE '^#.*__(SSE|AVX)' "$file") == "$(grep -c '^#.*__ARM_NEON' "$file")" ]] \
    || fail "$file has an x86 vector path without a NEON twin"
done < <(grep -rlE '__(SSE|AVX)' CSources)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
compiler=$(dirname "$(readlink -f "$(command -v swiftc)")")/clang
cp -r CSources/{Ring,Rows,Shuffle} "$(pkg-config --variable=includedir libxxhash)/xxhash.h" "$work"
includes=(-isystem "$work")
for folder in CSources/*/include; do includes+=("-I$folder"); done

# digests ARCHITECTURE FLAG...
digests() {
  local emulator=()
  [[ $1 == "$(uname -m)" ]] || emulator=("qemu-$1")
  "$compiler" --target="$1-linux-gnu" -fuse-ld=lld -static -O2 -std=gnu17 -D_GNU_SOURCE -Wall -Wextra -Werror \
    "${@:2}" "${includes[@]}" Tests/System/Native/simd.c "$work"/Ring/*.c "$work"/Rows/{csv,utf8}.c \
    "$work"/Shuffle/{memory,partition,sort,table,text}.c -lm -o "$work/simd"
  timeout 120 "${emulator[@]}" "$work/simd"
}

digests "$(uname -m)" -U__SSE2__ -U__ARM_NEON -DXXH_VECTOR=0 >"$work/scalar"
for architecture in x86_64 aarch64; do
  digests "$architecture" >"$work/vector"
  diff "$work/scalar" "$work/vector" || fail "the vector code for $architecture differs from the scalar code"
  echo "$architecture: all $(wc -l <"$work/scalar") digests equal those of the scalar code."
done

# Plant a fault in the vector code behind each digest, which proves that this code ran.
sed -i -E 's/(_mm_set1_epi8|vdupq_n_u8)\(/&1 ^ /g' "$work"/Rows/vector.h "$work"/Shuffle/text.c
sed -i -E 's/(_mm_set1_epi32|vdupq_n_u32)\(/&(tag != 0) ^ /' "$work"/Shuffle/table.c
sed -i -E 's/(_mm_set1_epi16|vdupq_n_s16)\(/&1 | /' "$work"/Ring/search.c
for architecture in x86_64 aarch64; do
  digests "$architecture" >"$work/vector"
  ! grep -Fxf "$work/scalar" "$work/vector" || fail "the digests above missed a planted fault on $architecture"
  echo "$architecture: each digest detects its planted fault."
done
