#!/usr/bin/env bash
# build.sh FOLDER PYTHON [FLAG...]: builds the Parquet module into FOLDER. It links the Apache Arrow that pkg-config
# finds, or else copies the libraries of PYTHON's pyarrow beside the module. The FLAGs go to the compilers.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
folder=$(realpath --canonicalize-missing "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$folder"

if pkg-config --exists parquet; then
  read -ra arrow <<<"$(pkg-config --libs parquet arrow)"
  arrow+=("-Wl,-rpath,$(pkg-config --variable=libdir parquet)")
  headers=$(pkg-config --variable=includedir parquet)
else
  wheel=$("$2" -c 'import pyarrow; print(pyarrow.__path__[0])')
  # shellcheck disable=SC2016
  arrow=("$wheel"/lib{parquet,arrow}.so.[0-9]* '-Wl,-rpath,$ORIGIN')
  headers=$wheel/include
  cp --remove-destination "$wheel"/lib{parquet,arrow}.so.[0-9]* "$folder"
  find "$wheel"-*.dist-info \( -name LICENSE.txt -o -name NOTICE.txt \) -exec cp {} "$folder" \;
fi

flags=(-O3 -DNDEBUG -fPIC -fvisibility=hidden -Wall -Wextra ${CYCLADES_STRICT:+-Werror}
  -I "$here/../Rows/include" -I "$here/../Columns/include" "${@:3}")
cd "$work"
"${CC:-cc}" "${flags[@]}" -c "$here"/../Rows/{date,json,utf8}.c
"${CXX:-c++}" -std=c++20 "${flags[@]}" -idirafter "$headers" -shared "$here/module.cc" ./*.o "${arrow[@]}" \
  -o libcyclades-parquet.so
mv libcyclades-parquet.so "$folder"
echo "Built $folder/libcyclades-parquet.so"
