#!/usr/bin/env bash
# image.sh PACKAGES FOLDER: builds the image on a debootstrap base, tries it, and unpacks it into FOLDER/root.
# It needs root, but no registry and no container engine.
set -euo pipefail
packages=$(realpath "$1")
packaging=$(realpath "$(dirname "$0")/../../Packaging")
mkdir -p "$2"
cd "$2"
export BUILDAH_ISOLATION=chroot PATH=$PATH:/usr/sbin
buildah=(buildah --storage-driver vfs --root "$PWD/storage" --runroot "$PWD/run")

if ! "${buildah[@]}" inspect --type image localhost/base >/dev/null 2>&1; then
  container=$("${buildah[@]}" from scratch)
  root=$("${buildah[@]}" mount "$container")
  unshare --mount debootstrap --variant=minbase bookworm "$root" >debootstrap.log
  "${buildah[@]}" commit --quiet --rm "$container" localhost/base
fi
"${buildah[@]}" build --pull-never --tag localhost/cyclades --build-arg BASE=localhost/base \
  --build-context "package=$packages" "$packaging" >build.log
"${buildah[@]}" rmi --prune >/dev/null

container=$("${buildah[@]}" from --pull-never localhost/cyclades)
trap '"${buildah[@]}" rm "$container" >/dev/null' EXIT
rm -rf --one-file-system root
cp -a "$("${buildah[@]}" mount "$container")" root
"${buildah[@]}" run --user cyclades "$container" cyclades demo
"${buildah[@]}" run "$container" sh -ec '
  touch /var/lib/cyclades/kept
  dpkg --purge cyclades
  test ! -e /usr/bin/cyclades
  test -e /var/lib/cyclades/kept'
echo 'The image runs the demo, and purging the package keeps the data.'
