#!/usr/bin/env bash
# Makes what tests of TLS show each other, valid for a day, in a folder:
#   roots.pem  node.pem node.key            a node of this machine, and the roots it leads to
#   other-roots.pem  other.pem other.key    one whose certificate leads to other roots
set -euo pipefail
cd "${1:?the folder to make them in}"

new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1)
make() { # ROOTS NAME
  "${new[@]}" -subj "/CN=$1" -keyout "$1.key" -out "$1.pem" \
    -addext keyUsage=critical,keyCertSign,cRLSign
  "${new[@]}" -subj "/CN=$2" -CA "$1.pem" -CAkey "$1.key" -keyout "$2.key" -out "$2.pem" \
    -addext basicConstraints=critical,CA:FALSE \
    -addext subjectAltName=IP:127.0.0.1,IP:::1,DNS:localhost
}
{ make roots node && make other-roots other; } 2>log || { cat log >&2; exit 1; }
