"""Jobs in Swift, from file to file with two threads, beside the built-in jobs, DuckDB and Polars.

A figure is user plus system CPU time: for Cyclades that of its processes, for a peer only that of the query.
"""

import argparse
import math
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Collection, Sequence
from pathlib import Path

import tables
from command import positive, run_main
from figures import CPU_SECONDS, RATIO, Figure, Run, Target, distinct, summary
from rounds import Setup
from servers import Failure, note
from swift_jobs import CODABLE, EVERYDAY, FORMATS, JOBS, ROWS, Workspace

PART = "typed"
SWIFT, BUILT_IN = "Swift", "built in"
PEERS = {"DuckDB": "duckdb", "Polars": "polars"}


def usage_of(command: Sequence[str]) -> tuple[float, float]:
    """The CPU seconds and the peak resident MiB of a command."""
    with tempfile.TemporaryFile("w+") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        _, status, usage = os.wait4(process.pid, 0)
        if status != 0:
            log.seek(0)
            raise Failure(f"{shlex.join(command)} ended with {os.waitstatus_to_exitcode(status)}: {log.read()[-500:]}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def _seconds(space: Workspace, job: str, kind: str, system: str) -> float:
    space.clear_output()
    if system in PEERS:
        output = space.output / f"part-0.{kind}"
        return float(space.peer(PEERS[system], JOBS[job].query, output, *space.sources(job, kind)))
    commands = space.commands(job, kind) if system == SWIFT else [space.built_in(job, kind)]
    return sum(usage_of(command)[0] for command in commands)


def compare(space: Workspace, job: str, kind: str, rounds: int, peers: Sequence[str] = tuple(PEERS)) -> list[Figure]:
    systems = [SWIFT, *([BUILT_IN] if JOBS[job].built_in else []), *peers]
    workload = f"{job} {kind}"
    seconds: dict[str, list[float]] = {system: [] for system in systems}
    digests = {}
    for index in range(rounds):
        for system in systems if index % 2 == 0 else reversed(systems):
            seconds[system].append(_seconds(space, job, kind, system))
            if index == 0:
                digests[system] = space.peer("digest", JOBS[job].query, space.output)
    own = digests[SWIFT]
    if not own[0] or not all(math.isclose(a, b) for other in digests.values() for a, b in zip(own, other, strict=True)):
        raise Failure(f"{workload}: the results are empty or differ; checksums: {digests}")
    figures = [summary(PART, workload, system, CPU_SECONDS, values) for system, values in seconds.items()]
    note(f"{workload}: " + "; ".join(f"{figure.system} {figure.value:.2f} s" for figure in figures))
    swift = seconds.pop(SWIFT)
    return figures + [
        summary(PART, workload, system, RATIO, [theirs / ours for theirs, ours in zip(values, swift, strict=True)])
        for system, values in seconds.items()
    ]


def measure(setup: Setup) -> list[Figure]:
    with tempfile.TemporaryDirectory(dir=setup.scratch) as folder:
        space = Workspace(setup.programs, setup.tools / "bench/bin/python3", Path(folder), Path(folder, "output"))
        return [figure for kind in FORMATS for job in JOBS for figure in compare(space, job, kind, setup.rounds)]


def targets(figures: list[Figure]) -> list[Target]:
    own = [figure for figure in figures if (figure.part, figure.metric) == (PART, RATIO)]

    def ratios(systems: Collection[str], jobs: Collection[str], kinds: Collection[str] = FORMATS) -> list[float]:
        """For each workload, that of the fastest of these systems."""
        least: dict[str, float] = {}
        for figure in own:
            job, kind = figure.workload.split()
            if figure.system in systems and job in jobs and kind in kinds:
                least[figure.workload] = min(figure.value, least.get(figure.workload, math.inf))
        return list(least.values())

    found = []
    name = "The faster peer's CPU time over Swift's"
    if values := ratios(PEERS, EVERYDAY):
        found.append(Target(f"{name}: geometric mean", statistics.geometric_mean(values), 1))
        found.append(Target(f"{name}: lowest job", min(values), 0.4))
    if values := ratios(PEERS, EVERYDAY, ["csv"]):
        found.append(Target(f"{name} on CSV: geometric mean", statistics.geometric_mean(values), 1.15))
    if values := ratios(PEERS, CODABLE):
        found.append(Target(f"{name} with Codable: geometric mean", statistics.geometric_mean(values), 0.32))
    if values := ratios([BUILT_IN], ["sum-batches"]):
        found.append(Target("CPU time of the sum on batches over the built-in one", 1 / min(values), 1.5, False))
    return found


def markdown(figures: list[Figure]) -> str:
    own = [figure for figure in figures if (figure.part, figure.metric) == (PART, CPU_SECONDS)]
    seconds = {(figure.workload, figure.system): f"{figure.value:.2f}" for figure in own}
    systems, formats = [SWIFT, BUILT_IN, *PEERS], distinct(figure.workload.split()[1] for figure in own)
    rows = [[CPU_SECONDS, "Format", *systems]]
    for workload in sorted(distinct(figure.workload for figure in own), key=lambda w: list(JOBS).index(w.split()[0])):
        job, kind = workload.split()
        rows.append([f"`{job}` {JOBS[job].title}" if kind == formats[0] else "", kind, *(seconds.get((workload, system), "") for system in systems)])
    return tables.markdown(rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench ARGS='swift-jobs ...'", description=__doc__)
    parser.add_argument("--programs", type=Path, default=".build/release", help="(%(default)s)")
    parser.add_argument("--data", type=Path, default=".build/bench/tables", help="caches the tables (%(default)s)")
    parser.add_argument("--rows", type=positive(int), default=ROWS, help="(%(default)s)")
    parser.add_argument("--jobs", nargs="+", choices=JOBS, default=list(JOBS), metavar="JOB", help="of: %(choices)s")
    parser.add_argument("--formats", nargs="+", choices=FORMATS, default=FORMATS)
    parser.add_argument("--peers", nargs="*", choices=PEERS, default=list(PEERS), help="may be empty")
    parser.add_argument("--rounds", type=positive(int), default=3, help="(%(default)s)")
    parser.add_argument("--json", action="store_true", help="print JSON instead of tables")
    options = parser.parse_args()
    data = options.data.resolve()
    data.mkdir(parents=True, exist_ok=True)
    run = Run({"rows": str(options.rows)}, [], [])
    with tempfile.TemporaryDirectory(dir=data) as folder:
        space = Workspace(options.programs.resolve(), Path(sys.executable), data, Path(folder, "output"), options.rows)
        for kind in distinct(options.formats):
            for job in distinct(options.jobs):
                run.figures += compare(space, job, kind, options.rounds, options.peers)
    run.targets += targets(run.figures)
    if options.json:
        print(run.json())
        return
    print(markdown(run.figures))
    if run.targets:
        print(tables.text(tables.of_targets(run)))


if __name__ == "__main__":
    run_main(main)
