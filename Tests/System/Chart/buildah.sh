# shellcheck shell=bash
# build_image FOLDER ARGUMENT...: builds an image on a debootstrap base, and unpacks it into FOLDER/root.
# It needs root, but no registry and no container engine.
build_image() {
  mkdir -p "$1"
  cd "$1" || exit
  shift
  export BUILDAH_ISOLATION=chroot PATH=$PATH:/usr/sbin
  buildah=(buildah --storage-driver vfs --root "$PWD/storage" --runroot "$PWD/run")

  if ! "${buildah[@]}" inspect --type image localhost/base >/dev/null 2>&1; then
    container=$("${buildah[@]}" from scratch)
    root=$("${buildah[@]}" mount "$container")
    unshare --mount debootstrap --variant=minbase bookworm "$root" >debootstrap.log
    "${buildah[@]}" commit --quiet --rm "$container" localhost/base
  fi
  "${buildah[@]}" build --pull-never --tag localhost/tested --build-arg BASE=localhost/base "$@" >build.log
  "${buildah[@]}" rmi --prune >/dev/null

  container=$("${buildah[@]}" from --pull-never localhost/tested)
  trap '"${buildah[@]}" rm "$container" >/dev/null' EXIT
  rm -rf --one-file-system root
  cp -a "$("${buildah[@]}" mount "$container")" root
}

# in_image USER COMMAND...
in_image() { "${buildah[@]}" run --user "$1" "$container" "${@:2}"; }
