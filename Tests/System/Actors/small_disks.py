#!/usr/bin/env python3
"""small_disks.py WORKER: actors with default options fill disks that are smaller than their log and buffers."""

import sys

from chores import Chores
from harness import Processes, wait_for


def fill_and_empty(app):
    count = 0
    while app.save(range(count, count := count + 64), 1, 30_000, may_refuse=True) < 64:
        assert count < 20_000, "the disks take more than they hold"
    stored = len(app.model)
    wait_for(lambda: app.save(range(64), 2, 30_000, may_refuse=True) == 0, "rewrites")
    app.check(range(count))
    app.delete(range(count // 2))
    wait_for(lambda: app.save(range(8), 3, 30_000, may_refuse=True) == 0, "growth")
    app.check(range(count))
    return stored * 30_000


# Whether a snapshot comes before the first seals is a matter of timing.
for size in ("64m", "64m", "64m", "256m"):
    with Processes() as processes:
        chores = Chores(processes, sys.argv[1], None, environment={"DEFAULT_OPTIONS": "1"})
        chores.boot_on_disks(size)
        print(f"disks of {size} took {fill_and_empty(chores) >> 20} MiB, and growth resumed after deletions")
