#!/usr/bin/env bash
# Makes what tests of TLS show each other, valid for a day, in a folder:
#   roots.pem  node.pem node.key            a node of this machine, and the roots it leads to
#   other-roots.pem  other.pem other.key    one whose certificate leads to other roots
#   name.pem  address.pem  misnamed.pem     nodes with only the name, only the address, or the address and another name
#   wildcard.pem                            one for *.nodes
set -euo pipefail
cd "${1:?the folder to make them in}"

new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1)
sign() { # ROOTS NAME ALTERNATIVE-NAMES
  "${new[@]}" -subj "/CN=$2" -CA "$1.pem" -CAkey "$1.key" -keyout "$2.key" -out "$2.pem" \
    -addext basicConstraints=critical,CA:FALSE -addext "subjectAltName=$3"
}
make() { # ROOTS NAME
  "${new[@]}" -subj "/CN=$1" -keyout "$1.key" -out "$1.pem" \
    -addext keyUsage=critical,keyCertSign,cRLSign
  sign "$1" "$2" IP:127.0.0.1,IP:::1,DNS:localhost
}
{
  make roots node && make other-roots other && sign roots name DNS:localhost && sign roots address IP:127.0.0.1 &&
    sign roots misnamed DNS:db.example,IP:127.0.0.1 && sign roots wildcard 'DNS:*.nodes'
} 2>log || { cat log >&2; exit 1; }
