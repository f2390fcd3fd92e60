#!/usr/bin/env bash
# cart_image.sh PROGRAM FOLDER: builds the image of Examples/CartServer, and unpacks it into FOLDER/root.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=Tests/System/Chart/buildah.sh
source "$here/buildah.sh"
install -D "$1" "$2/program/CartServer"
install "$(dirname "$(realpath "$(command -v swift)")")/../libexec/swift/linux/swift-backtrace-static" "$2/program"
build_image "$2" --build-context "program=$(realpath "$2/program")" "$here/../../../Examples/CartServer"
in_image 10001 sh -c 'CartServer 2>&1 | grep "CYCLADES_CLUSTER is not set"' >/dev/null
echo 'The image runs the program.'
