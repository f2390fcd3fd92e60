#!/usr/bin/env bash
# build.sh BINARY FOLDER: builds the Debian package, and one with its debug information.
set -euo pipefail
umask 022
here=$(realpath "$(dirname "$0")")
# Debian sorts 1.0.0~dev before 1.0.0, but 1.0.0-dev after it.
version=$("$1" --version | tr - '~')
architecture=$(dpkg --print-architecture)
output=$(realpath --canonicalize-missing "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

DESTDIR=$work/cyclades "$here/../install.sh" "$1" /usr >/dev/null
cd "$work"
mkdir -p "$output" debian cyclades/DEBIAN cyclades-dbgsym/{DEBIAN,usr/lib}
rm -f "$output"/cyclades{,-dbgsym}_*.deb
# The package does not depend on Apache Arrow.
rm -rf cyclades/usr/lib/cyclades
mv cyclades/usr/lib/debug cyclades-dbgsym/usr/lib/
mv cyclades/usr/share/zsh/{site-functions,vendor-completions}
install -D -m 644 "$here/../cyclades.conf" cyclades/etc/cyclades.conf
echo /etc/cyclades.conf >cyclades/DEBIAN/conffiles
install "$here"/{postinst,prerm,postrm} cyclades/DEBIAN/

# package NAME SECTION DEPENDS DESCRIPTION
package() {
  cat >"$1/DEBIAN/control" <<END
Package: $1
Version: $version
Architecture: $architecture
Maintainer: ${DEBFULLNAME:-The Cyclades project} <${DEBEMAIL:-root@localhost}>
Installed-Size: $(du -sk "$1" | cut -f1)
Depends: $3
Section: $2
Priority: optional
Description: $4
END
  (cd "$1" && find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
  dpkg-deb --root-owner-group -Zxz -z1 --build "$1" "$output" >/dev/null
  echo "Built $output/$1_${version}_$architecture.deb"
}

# dpkg-shlibdeps wants to run in a source package.
touch debian/control
libraries=$(dpkg-shlibdeps --warnings=0 -O cyclades/usr/bin/cyclades cyclades/usr/libexec/swift/swift-backtrace)
package cyclades-dbgsym debug "cyclades (= $version)" "debug information for cyclades"
# libarchive and libcurl are loaded on first use, which dpkg-shlibdeps does not see.
package cyclades database "${libraries#*=}, libarchive13, libcurl4, passwd, tzdata" "replicated Redis-compatible store and MapReduce engine
 Cyclades replicates its data with Paxos, so acknowledged writes survive the loss
 of a node. This package has the server and its command-line tools."
