"""How the jobs on tables scale with ten times the rows, and with 16 workers."""

import zlib
from dataclasses import replace
from pathlib import Path

from figures import Target
from servers import Failure, note
from table_runs import Runner

BUDGET_MIB = 256
# What a process needs beside its budget for job data.
OVERHEAD_MIB = 64


def _checksums(folder: Path) -> list[int]:
    checksums = []
    for part in sorted(folder.glob("part-*")):
        checksum = 0
        # In blocks, because a child's peak memory starts at that of this process.
        with part.open("rb") as file:
            while block := file.read(1 << 20):
                checksum = zlib.crc32(block, checksum)
        checksums.append(checksum)
    return checksums


def check(runner: Runner, job: str, formats: str, with_workers: bool) -> list[Target]:
    name = f"{job} {formats}"
    large = replace(runner, rows=10 * runner.rows)
    base = runner.run(job, formats, "--memory", BUDGET_MIB)
    grown = large.run(job, formats, "--memory", BUDGET_MIB)
    note(f"{name}: {base.total:.2f} s; ten times the rows: {grown.total:.2f} s, {grown.peak_mib:.0f} MiB")
    limits: list[tuple[str, float, float]] = [
        ("peak MiB", grown.peak_mib, BUDGET_MIB + OVERHEAD_MIB),
        ("growth of CPU time", grown.total / base.total, 13),
    ]
    if with_workers:
        expected = _checksums(runner.output)
        usages = []
        for workers in (1, 16):
            usage = large.run(job, formats, "--memory", BUDGET_MIB, "--workers", workers)
            note(f"{name} --workers {workers}: busiest {usage.busiest_worker:.2f} s, driver {usage.driver:.2f} s")
            if _checksums(runner.output) != expected:
                raise Failure(f"{name}: the output with --workers {workers} differs from that with threads")
            if not usage.busiest_worker:
                raise Failure(f"{name}: found no worker in /proc/PID/task/*/children; try more --rows")
            usages.append(usage)
        one, many = usages
        limits += [
            ("peak MiB with workers", max(one.peak_mib, many.peak_mib), BUDGET_MIB + OVERHEAD_MIB),
            ("busiest of 16 workers, % of one", 100 * many.busiest_worker / one.busiest_worker, 12.5),
            ("driver, % of one worker", 100 * many.driver / one.busiest_worker, 12.5),
        ]
    return [Target(f"{name}: {what}", value, bound, is_minimum=False) for what, value, bound in limits]
