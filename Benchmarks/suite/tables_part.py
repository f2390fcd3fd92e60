"""Sixteen jobs on tables, from file to file with two threads, beside DuckDB and Polars.

A figure is user plus system CPU time: for Cyclades that of the whole process, for a peer only that of the query, without
the start of Python and the import. Cyclades always orders its rows by key; a peer does so only if its name says so.
"""

import argparse
import json
import math
import shlex
import statistics
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import table_growth
import tables
from command import positive, run_main
from figures import CPU_SECONDS, RATIO, Figure, Run, Target, distinct, summary
from rounds import Setup
from servers import Failure, note
from table_jobs import JOBS
from table_runs import FORMATS, Runner

PART = "tables"
ROWS = 3_000_000
PEERS = {
    "duckdb": "DuckDB",
    "polars": "Polars",
    "duckdb-ordered": "DuckDB, ordered",
    "polars-ordered": "Polars, ordered",
}
DEFAULT_PEERS = ("duckdb", "polars")
TITLES = {"parquet": "Parquet", "csv": "CSV"}
LEAST_MEANS = {"parquet": 1, "csv": 1.8}


def _seconds(runner: Runner, job: str, kind: str, system: Path | str) -> float:
    """Runs a build of Cyclades, or a peer."""
    if isinstance(system, Path):
        return replace(runner, cyclades=system).run(job, kind).total
    engine, _, ordered = system.partition("-")
    runner.clear_output()
    order = JOBS[job].order if ordered else ""
    return float(runner.peer(engine, job, order, runner.output / f"part-0.{kind}", *runner.sources(job, kind)))


def compare(
    runner: Runner, job: str, kind: str, peers: Sequence[str], rounds: int, baseline: Path | None
) -> list[Figure]:
    systems: dict[str, Path | str] = {"Cyclades": runner.cyclades, **{PEERS[peer]: peer for peer in peers}}
    if baseline:
        systems["baseline"] = baseline.resolve()
    workload = f"{job} {kind}"
    seconds: dict[str, list[float]] = {name: [] for name in systems}
    digests = {}
    for index in range(rounds):
        for name in systems if index % 2 == 0 else reversed(systems):
            seconds[name].append(_seconds(runner, job, kind, systems[name]))
            if index == 0 and len(systems) > 1:
                digests[name] = runner.peer("digest", job, runner.output / "part-*", *runner.sources(job, kind))
    for name, (counts, sums) in digests.items():
        own_counts, own_sums = digests["Cyclades"]
        if not counts[0] or counts != own_counts or None in own_sums or not all(map(math.isclose, sums, own_sums)):
            raise Failure(f"{workload}: the results of Cyclades and {name} are empty or differ; checksums: {digests}")
    figures = [summary(PART, workload, name, CPU_SECONDS, values) for name, values in seconds.items()]
    note(f"{workload}: " + "; ".join(f"{figure.system} {figure.value:.2f} s" for figure in figures))
    own = seconds.pop("Cyclades")
    return figures + [
        summary(PART, workload, name, RATIO, [theirs / ours for theirs, ours in zip(values, own, strict=True)])
        for name, values in seconds.items()
    ]


def measure(setup: Setup) -> list[Figure]:
    with tempfile.TemporaryDirectory(dir=setup.scratch) as folder:
        runner = Runner(setup.cyclades, setup.tools / "bench/bin/python3", Path(folder), Path(folder, "output"), ROWS)
        return [
            figure
            for kind in TITLES
            for job in JOBS
            for figure in compare(runner, job, kind, DEFAULT_PEERS, setup.rounds, setup.baseline)
        ]


def _values(figures: list[Figure], kind: str, system: str, metric: str) -> dict[str, float]:
    """By job."""
    own = [figure for figure in figures if (figure.part, figure.system, figure.metric) == (PART, system, metric)]
    return {figure.workload.split()[0]: figure.value for figure in own if figure.workload.endswith(kind)}


def targets(figures: list[Figure]) -> list[Target]:
    found = []
    for kind, bound in LEAST_MEANS.items():
        if ratios := _values(figures, kind, PEERS[DEFAULT_PEERS[0]], RATIO).values():
            name = f"DuckDB's CPU time over ours on {TITLES[kind]}"
            found.append(Target(f"{name}: geometric mean", statistics.geometric_mean(ratios), bound))
            found.append(Target(f"{name}: lowest job", min(ratios), 0.5))
    return found


def markdown(figures: list[Figure]) -> str:
    systems = distinct(figure.system for figure in figures if figure.part == PART)
    seconds = {
        (kind, system): values
        for kind in TITLES
        for system in systems
        if (values := _values(figures, kind, system, CPU_SECONDS))
    }
    rows = [
        [CPU_SECONDS, *(f"{TITLES[kind]}: {system}" if system == "Cyclades" else system for kind, system in seconds)],
    ]
    for job in next(iter(seconds.values())):
        rows.append([f"`{job}` {JOBS[job].title}", *(f"{values[job]:.2f}" for values in seconds.values())])
    means = [statistics.geometric_mean(_values(figures, *column, RATIO).values() or [1]) for column in seconds]
    rows.append(["Relative to Cyclades, geometric mean", *(f"{mean:.2f}" for mean in means)])
    return tables.markdown(rows)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench ARGS='tables ...'", description=__doc__)
    parser.add_argument("--cyclades", type=Path, default=".build/release/cyclades", help="(%(default)s)")
    parser.add_argument("--baseline", type=Path, metavar="PATH", help="another cyclades to compare with")
    parser.add_argument("--data", type=Path, default=".build/bench/tables", help="caches the tables (%(default)s)")
    parser.add_argument("--rows", type=positive(int), default=ROWS, help="(%(default)s)")
    parser.add_argument(
        "--jobs", nargs="+", choices=JOBS, default=list(JOBS), metavar="JOB", help="some of: %(choices)s"
    )
    parser.add_argument("--formats", nargs="+", choices=FORMATS, help="csv-parquet needs --growth or --commands")
    parser.add_argument("--peers", nargs="*", choices=PEERS, default=DEFAULT_PEERS, help="may be empty %(default)s")
    parser.add_argument("--rounds", type=positive(int), default=3, help="(%(default)s)")
    parser.add_argument("--json", action="store_true", help="print JSON instead of tables")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--commands", action="store_true", help="only generate the tables and print the command lines")
    mode.add_argument("--growth", action="store_true", help="check memory and CPU time at ten times the rows")
    parser.add_argument("--no-workers", action="store_true", help="with --growth, omit the runs on 1 and 16 workers")
    options = parser.parse_args()
    options.formats = options.formats or list(FORMATS if options.growth else TITLES)
    if "csv-parquet" in options.formats and not (options.growth or options.commands):
        parser.error("csv-parquet needs --growth or --commands")
    return options


def main() -> None:
    options = parse_arguments()
    data = options.data.resolve()
    data.mkdir(parents=True, exist_ok=True)
    runner = Runner(options.cyclades.resolve(), Path(sys.executable), data, data / "output", options.rows)
    cases = [(job, kind) for kind in distinct(options.formats) for job in distinct(options.jobs)]
    if options.commands:
        commands = [runner.command(*case) for case in cases]
        print(json.dumps(commands) if options.json else "\n".join(map(shlex.join, commands)))
        return
    run = Run({"rows": str(options.rows)}, [], [])
    with tempfile.TemporaryDirectory(dir=data) as folder:
        runner = replace(runner, output=Path(folder, "output"))
        for job, kind in cases:
            if options.growth:
                run.targets += table_growth.check(runner, job, kind, with_workers=not options.no_workers)
            else:
                run.figures += compare(runner, job, kind, options.peers, options.rounds, options.baseline)
    run.targets += targets(run.figures)
    if options.json:
        print(run.json())
    else:
        if run.figures:
            print(markdown(run.figures))
        if run.targets:
            print(tables.text(tables.of_targets(run)))
    if options.growth and not all(target.is_met for target in run.targets):
        raise Failure("some jobs exceed their limits")


if __name__ == "__main__":
    run_main(main)
