"""across_shards.py CYCLADES: pipelines across shards allocate for each batch, and not for each key."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest import mock

from loads import GET, KEY, LOADS, SET, Load
from stores import Cluster, running

COUNT = 80_000
PER_KEY_MAX = 0.5

with tempfile.TemporaryDirectory() as scratch:
    library, counter = Path(scratch, "count.so"), Path(scratch, "count")
    counter.write_bytes(bytes(8))
    subprocess.run(["cc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("count.c")], check=True)
    cluster = Cluster(Path(sys.argv[1]).resolve(), "two shards", size=(1, 2))
    cluster.is_ready = lambda: cluster.ask("DBSIZE") == "0"
    with mock.patch.dict(os.environ, LD_PRELOAD=str(library), ALLOCATION_COUNT=str(counter)), running(Path(scratch), cluster):
        del os.environ["LD_PRELOAD"]
        # New keys need memory.
        cluster.fill(SET, 1000)
        rates = {}
        for command in (SET, GET, LOADS["mset"].command, ("MGET", *[KEY] * 10), ("EXISTS", KEY, KEY)):
            before = int.from_bytes(counter.read_bytes(), sys.byteorder)
            Load("", command, pipeline=32, keys=1000).run(cluster.port, COUNT)
            rates[command[0]] = (int.from_bytes(counter.read_bytes(), sys.byteorder) - before) / COUNT / command.count(KEY)
for name, rate in rates.items():
    print(f"{rate:6.2f} {name} across shards")
if wrong := [name for name, rate in rates.items() if not 0 < rate < PER_KEY_MAX]:
    sys.exit(f"error: unexpected allocations in {', '.join(wrong)}")
