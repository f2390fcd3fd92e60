# For scripts that start processes, to be sourced: `folder` is theirs, and goes at the end with the processes in `pids`.
folder=$(mktemp -d)
pids=()
clean() {
  for pid in "${pids[@]}"; do kill "$pid" 2>/dev/null || true; done
  wait 2>/dev/null || true
  rm -rf "$folder"
}
trap clean EXIT

fail() { echo "error: $*" >&2; exit 1; }
