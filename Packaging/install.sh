#!/usr/bin/env bash
# install.sh BINARY PREFIX: installs the command and its files under $DESTDIR/PREFIX.
set -euo pipefail
umask 022
binary=$(realpath "$1")
# Neither make nor every shell expands the tilde of PREFIX=~/dir.
prefix=$(realpath --canonicalize-missing --no-symlinks "${2/#\~/$HOME}")
root=${DESTDIR:-}$prefix
here=$(dirname "$0")

if ! mkdir -p "$root/bin" 2>/dev/null || [[ ! -w $root/bin ]]; then
  echo "error: cannot write to $root. Use PREFIX=~/.local, or run: sudo make -o build install" >&2
  exit 1
fi

# put PATH: installs standard input.
put() {
  mkdir -p "$(dirname "$root/$1")"
  cat >"$root/$1"
}

# The symbols stay in the binary, for perf. Debuggers find the rest by the build ID.
id=$(readelf --notes "$binary" | sed -n 's/.*Build ID: //p')
debug=$root/lib/debug/.build-id/${id:0:2}/${id:2}.debug
mkdir -p "$(dirname "$debug")"
objcopy --only-keep-debug --compress-debug-sections "$binary" "$debug"
chmod 644 "$debug"
# The stripped symbols only label Swift's metadata.
objcopy --strip-debug --remove-section=.swift_ast --wildcard --strip-symbol='symbolic *' \
  --strip-symbol='associated conformance *' --strip-symbol='l__swift5_reflection_*' --strip-symbol='got.*' \
  --strip-symbol='[$]s*M[ABDFIKLPVcfnp]' --strip-symbol='[$]s*W[CLPVpz]' --strip-symbol='[$]s*T[Lqu]' \
  --strip-symbol='[$]s*[COV]N' --strip-symbol='[$]s*MX[EMX]' --strip-symbol='[$]s*Tv_' \
  --strip-symbol='[$]s*Wvd' "$binary" "$root/bin/.cyclades.new"
chmod 755 "$root/bin/.cyclades.new"
# Renamed, because a running node's file cannot be overwritten.
mv "$root/bin/.cyclades.new" "$root/bin/cyclades"

# The command looks here for the program that prints the backtrace of a crash. Toolchains use a subfolder.
if resources=$(swift -print-target-info 2>/dev/null | sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p'); then
  install -D -s "$resources/../../libexec/swift/linux/swift-backtrace-static" "$root/libexec/swift/swift-backtrace"
else
  echo "warning: swift is not in the PATH, so a crash will print no backtrace" >&2
fi

if [[ -d ${binary%/*}/parquet ]]; then install -D -m 644 -t "$root/lib/cyclades" "${binary%/*}"/parquet/*; fi

"$binary" --generate-completion-script bash | put share/bash-completion/completions/cyclades
"$binary" --generate-completion-script zsh | put share/zsh/site-functions/_cyclades
"$binary" --generate-completion-script fish | put share/fish/vendor_completions.d/cyclades.fish
python3 "$here/manual.py" "$binary" | gzip -9n | put share/man/man1/cyclades.1.gz
unit=$(<"$here/cyclades.service")
echo "${unit/\/usr\/local\/bin\/cyclades/\""$prefix/bin/cyclades"\"}" | put lib/systemd/system/cyclades.service
echo 'u cyclades - "Cyclades" /var/lib/cyclades' | put lib/sysusers.d/cyclades.conf
put share/doc/cyclades/copyright <"$here/../LICENSE"
for file in cyclades.conf alerts.yml dashboard.json; do
  put "share/cyclades/$file" <"$here/$file"
done
echo "Installed $root/bin/cyclades"
