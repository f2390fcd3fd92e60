"""typed_jobs.py PROGRAMS: checks the results, allocations and memory of the benchmark's Swift jobs."""

import os
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from counting import AllocationCounter
from swift_jobs import FORMATS, JOBS, ROWS, Workspace
from swift_jobs_part import compare, usage_of

BUDGET_MIB = 256
# The program and its libraries lie outside the budget.
RESIDENT_MIB = BUDGET_MIB + 64
SPLIT_BYTES = 32 << 20


def allocations(space, counter, kind):
    space.clear_output()
    before = counter.read()
    for command in space.commands("sum-combined", kind):
        subprocess.run(command, env=os.environ | counter.environment, capture_output=True, check=True)
    return counter.read() - before


def main():
    failures = 0
    with tempfile.TemporaryDirectory() as folder:
        space = Workspace(Path(sys.argv[1]).resolve(), Path(sys.executable), Path(folder), Path(folder, "output"))
        small, counter = replace(space, rows=ROWS // 10), AllocationCounter(folder)
        larger = replace(space, rows=2 * small.rows)
        for kind in FORMATS:
            for job in JOBS:
                compare(small, job, kind, rounds=1, peers=["DuckDB"])
            # A task or a batch may allocate, but a row may not. Both sizes make one task.
            assert larger.sources("sum-combined", kind)[0].stat().st_size < SPLIT_BYTES
            per_row = (allocations(larger, counter, kind) - allocations(small, counter, kind)) / small.rows
            failures += per_row > 0.02
            print(f"{per_row:7.2f} allocations for a row of {kind}, with a PlainRecord")
        for job in JOBS:
            space.clear_output()
            commands = replace(space, rows=10 * ROWS).commands(job, "parquet")
            peak = max(usage_of([*command, "--memory", str(BUDGET_MIB)])[1] for command in commands)
            failures += peak > RESIDENT_MIB
            print(f"{peak:7.2f} MiB for {job} on {10 * ROWS:,} rows with --memory {BUDGET_MIB}")
    sys.exit(f"{failures} figures are above their limits" if failures else 0)


if __name__ == "__main__":
    main()
