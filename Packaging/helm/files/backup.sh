# shellcheck shell=bash
# Backs up into a new folder under the URL that the argument gives.
address=$(founder)
exec cyclades backup --connect "$address" --output "${1%/}/$(date --utc +%Y%m%dT%H%M%SZ)"
