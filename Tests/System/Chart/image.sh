#!/usr/bin/env bash
# image.sh PACKAGES FOLDER: builds the server's image, tries it, and unpacks it into FOLDER/root.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=Tests/System/Chart/buildah.sh
source "$here/buildah.sh"
build_image "$2" --build-context "package=$(realpath "$1")" "$here/../../../Packaging"
in_image cyclades cyclades demo
in_image root sh -ec '
  touch /var/lib/cyclades/kept
  dpkg --purge cyclades
  test ! -e /usr/bin/cyclades
  test -e /var/lib/cyclades/kept'
echo 'The image runs the demo, and purging the package keeps the data.'
