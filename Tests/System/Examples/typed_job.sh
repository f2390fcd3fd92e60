#!/usr/bin/env bash
# typed_job.sh PROGRAM: runs Examples/Revenue on threads, on workers, and as a pipe.
set -euo pipefail

sales=$'City;Quantity;Unit Price\nOslo;2;1,25\nBern;1;\nOslo;1;0,1'
expected='{"key":"Oslo","value":2.6}'
for workers in 0 2; do
  diff <("$1" revenue --input - --output - --workers=$workers <<<"$sales") - <<<"$expected"
done
diff <("$1" pipe map revenue <<<"$sales" | "$1" pipe reduce revenue) - <<<"$expected"
echo 'The typed job gives the same result in every role.'
