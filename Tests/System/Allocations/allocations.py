"""allocations.py CYCLADES COUNTER: the fast paths of the Swift API allocate only what they return.

It needs optimised builds, because a debug build allocates for most generic calls.
"""

import sys
import tempfile
from pathlib import Path

from rounds import output_of
from servers import free_ports
from stores import ONE_NODE, Cluster, running

# Whole allocations per command: a reply's array, or the place of a read's result.
EXPECTED = {
    "Replica.propose": 1,
    "Replica.propose(_:decode:)": 0,
    "Replicated.propose": 0,
    "Replicated.read": 1,
    "Replicated.propose(contentsOf:)": 0,
    "Sharded.propose": 0,
    "StoreClient.set": 0,
    "StoreClient.get": 1,
    "StoreClient.pipeline": 0,
}
# What many commands share: requests, log entries, and their tasks.
SHARED = 0.5

cyclades, counter = (Path(name).resolve() for name in sys.argv[1:])
with tempfile.TemporaryDirectory() as folder, running(Path(folder), Cluster(cyclades, ONE_NODE)) as (store,):
    output = output_of(counter, folder, free_ports(3), f"127.0.0.1:{store.port}")
counts = {name: float(count) for count, name in map(str.split, output.splitlines())}
for name, count in counts.items():
    print(f"{count:6.2f} {name}")
if wrong := [name for name, least in EXPECTED.items() if not least <= counts[name] < least + SHARED]:
    sys.exit(f"error: unexpected allocations in {', '.join(wrong)}")
