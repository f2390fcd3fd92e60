"""across_shards.py CYCLADES: pipelines across shards allocate for each batch, and not for each key."""

import os
import sys
import tempfile
from pathlib import Path
from unittest import mock

from counting import AllocationCounter
from loads import GET, KEY, LOADS, SET, Load
from stores import Cluster, running

COUNT = 80_000
PER_KEY_MAX = 0.5

with tempfile.TemporaryDirectory() as scratch:
    counter = AllocationCounter(scratch)
    cluster = Cluster(Path(sys.argv[1]).resolve(), "two shards", size=(1, 2))
    cluster.is_ready = lambda: cluster.ask("DBSIZE") == "0"
    with mock.patch.dict(os.environ, counter.environment), running(Path(scratch), cluster):
        del os.environ["LD_PRELOAD"]
        # New keys need memory.
        cluster.fill(SET, 1000)
        rates = {}
        for command in (SET, GET, LOADS["mset"].command, ("MGET", *[KEY] * 10), ("EXISTS", KEY, KEY)):
            before = counter.read()
            Load("", command, pipeline=32, keys=1000).run(cluster.port, COUNT)
            rates[command[0]] = (counter.read() - before) / COUNT / command.count(KEY)
for name, rate in rates.items():
    print(f"{rate:6.2f} {name} across shards")
if wrong := [name for name, rate in rates.items() if not 0 < rate < PER_KEY_MAX]:
    sys.exit(f"error: unexpected allocations in {', '.join(wrong)}")
