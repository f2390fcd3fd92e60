#!/usr/bin/env bash
# build_parquet.sh COMMIT PYTHON: builds the Parquet module of a release beside its command, unless it is there.
set -euo pipefail
cd "$(dirname "$0")/../../.."
folder=.build/releases/${1:?the commit of a release}/parquet
[[ -f $folder/libcyclades-parquet.so ]] && exit
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
git archive "$1" CSources | tar --extract --directory "$tree"
env -u CYCLADES_STRICT "$tree/CSources/Parquet/build.sh" "$folder" "${2:?a Python with pyarrow}" -O0
