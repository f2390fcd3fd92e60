"""Measures Cyclades beside its peers, and writes results.json and report.html."""

import argparse
import fnmatch
import os
import platform
import re
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import backup_part
import cold_part
import ladder_part
import library_parts
import queries_part
import report
import scaling_part
import store_parts
import swift_jobs_part
import swift_parts
import tables
import tables_part
from command import positive, run_main
from figures import RATIO, Figure, Run, distinct, read_run
from loads import LOADS
from rounds import Setup
from rungs import CALLERS, KEYS, RUNGS
from servers import note
from stores import Peer

PARTS: dict[str, tuple[Callable[[Setup], list[Figure]], str]] = {
    "store": (
        store_parts.throughput,
        "Durable servers in alternating turns; 50 clients and 64-byte values unless said.",
    ),
    "scaling": (
        scaling_part.measure,
        "A projection: with a machine for each node, the busiest node's CPU time limits a cluster.",
    ),
    "latency": (store_parts.latency, "A fixed offered load on 50 connections, timed from when each command was due."),
    "memory": (store_parts.memory, "Growth of a new process' resident memory, for a million items."),
    "restart": (store_parts.restart, "From starting a killed server to its first read, with a warm page cache."),
    "ring": (library_parts.ring, "Lookups of hashed keys, with 256 virtual nodes each."),
    "transport": (library_parts.transport, "Echo servers, with one message in flight on each connection."),
    "paxos": (library_parts.paxos, "Three durable replicas without the store; 64 clients, 64-byte values."),
    "ladder": (ladder_part.measure, "One update at each layer, on three durable nodes; CPU time includes the callers."),
    "state": (swift_parts.large_states, "Three replicas of 200-byte Codable records take a snapshot each, under writes."),
    "backup": (backup_part.measure, "Three nodes with 32 shards of actors are backed up, under writes from 16 tasks."),
    "cold": (cold_part.measure, "Actors of 1 KB on three nodes with a `memoryBytesMax` of 256 MiB; Zipf writes by 48 callers."),
    "queries": (queries_part.measure, "Indexes, the archive and watches on three nodes with 32 shards; CPU time includes the callers."),
    "client": (library_parts.client, "800 commands in flight to one node: 800 tasks, or 50 pipelines of 16."),
    "mapreduce": (
        library_parts.mapreduce,
        "Two threads each, on 370 MB of English and TPC-H's lineitem; equal outputs.",
    ),
    "tables": (tables_part.measure, "Sixteen jobs on 3 million rows, from file to file with two threads; equal results."),
    "typed": (swift_jobs_part.measure, "Jobs in Swift beside the built-in ones, DuckDB and Polars, with two threads."),
}
JUDGED = (store_parts, scaling_part, swift_parts, swift_jobs_part, ladder_part, tables_part, backup_part, cold_part, queries_part)
# Earlier names of parts.
ALIASES = {"propose": "ladder", "actors": "ladder", "parquet": "tables"}
# The parts that print a table for the manual.
MARKDOWN = {part.PART: part.markdown for part in (ladder_part, tables_part, swift_jobs_part)}


def matching_rungs(pattern: str) -> list[str]:
    if names := fnmatch.filter(RUNGS, pattern):
        return names
    raise argparse.ArgumentTypeError(f"no rung matches '{pattern}'; choose from {', '.join(RUNGS)}")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench ARGS=...", description=__doc__)
    parser.add_argument(
        "--only",
        nargs="+",
        type=lambda name: ALIASES.get(name, name),
        choices=PARTS,
        default=list(PARTS),
        metavar="PART",
        help="some of: %(choices)s",
    )
    parser.add_argument(
        "--loads", nargs="+", choices=LOADS, default=list(LOADS), metavar="LOAD", help="of the store: %(choices)s"
    )
    parser.add_argument(
        "--scenarios", nargs="+", choices=scaling_part.RUNS, default=[], metavar="NAME", help="of scaling: %(choices)s"
    )
    parser.add_argument(
        "--rungs",
        nargs="+",
        type=matching_rungs,
        default=[list(RUNGS)],
        metavar="RUNG",
        help=f"of the ladder, also as in 'hot-*': {', '.join(RUNGS)}",
    )
    parser.add_argument("--keys", type=positive(int), default=KEYS, help="of the ladder (%(default)s)")
    parser.add_argument("--callers", type=positive(int), default=CALLERS, help="of the ladder (%(default)s)")
    parser.add_argument("--pairs", "--rounds", type=positive(int), default=5, help="turns of each server (%(default)s)")
    parser.add_argument("--seconds", type=positive(float), default=0.4, help="average length of a turn (%(default)s)")
    parser.add_argument("--restart-keys", type=positive(int), default=10_000_000, metavar="COUNT", help="(%(default)s)")
    parser.add_argument(
        "--cold-actors", type=positive(int), nargs="+", default=cold_part.SIZES, metavar="COUNT", help="%(default)s"
    )
    parser.add_argument("--commands", type=positive(int), help="about how many commands a turn of the ladder has")
    parser.add_argument("--baseline", type=Path, metavar="PATH", help="another cyclades, for the part tables")
    parser.add_argument("--baseline-client", type=Path, metavar="PATH", help="a store-client of another build")
    parser.add_argument("--compare", type=Path, metavar="OLD.json", help="show what changed since an earlier run")
    parser.add_argument(
        "--output",
        type=Path,
        default=".build/bench",
        help="the folder for the results; the servers use its disk (%(default)s)",
    )
    parser.add_argument("--machine", default="unnamed", metavar="NAME", help="names this machine in the results")
    parser.add_argument("--json", action="store_true", help="print JSON instead of tables")
    parser.add_argument("--cyclades", type=Path, default=".build/release/cyclades", help="(%(default)s)")
    parser.add_argument("--ladder", type=Path, default=".build/release/ladder", help="(%(default)s)")
    parser.add_argument("--peer", default="redis-server", help="a valkey-server or redis-server")
    return parser.parse_args()


def context(setup: Setup, machine: str) -> dict[str, str]:
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    commit = subprocess.getoutput("git describe --always --dirty 2>/dev/null")
    return {
        "date": time.strftime("%Y-%m-%d %H:%M"),
        "commit": commit or "unknown",
        "machine": machine,
        "processor": f"{len(os.sched_getaffinity(0))} × {models[0]}",
        "peer": Peer(setup.peer).name,
        "turns": f"{setup.rounds} × {setup.turn_seconds} s",
    }


def measure(options: argparse.Namespace) -> Run:
    # Not in /tmp, which may be memory, where a sync costs nothing.
    with tempfile.TemporaryDirectory(prefix="data-", dir=options.output.resolve()) as scratch:
        setup = Setup(
            options.cyclades.resolve(),
            Path(".build/release").resolve(),
            Path(".build/tools"),
            options.peer,
            Path(scratch),
            options.pairs,
            options.seconds,
            distinct(options.loads),
            options.restart_keys,
            options.commands,
            options.baseline_client,
            options.baseline,
            options.ladder.resolve(),
            {name: RUNGS[name].resized(options.keys, options.callers) for names in options.rungs for name in names},
            distinct(options.scenarios),
            sorted(options.cold_actors),
        )
        run, started, parts = Run(context(setup, options.machine), [], []), time.monotonic(), distinct(options.only)
        if ladder_part.PART in parts:
            run.context["ladder"] = f"{options.callers} callers, {options.keys} keys"
        for index, part in enumerate(parts, 1):
            note(f"[{index}/{len(parts)}] {part}, at {time.monotonic() - started:.0f} s")
            # What the build or the last part wrote would go to the disk during this one.
            os.sync()
            run.figures += PARTS[part][0](setup)
            run.targets = [one for part in JUDGED for one in part.targets(run.figures)]
            # After each part, so that an interrupted run keeps what it measured.
            (options.output / "results.json").write_text(run.json())
        note(f"measured in {time.monotonic() - started:.0f} s")
        return run


def main() -> None:
    options = parse_arguments()
    old = read_run(options.compare.expanduser()) if options.compare else None
    options.output.mkdir(parents=True, exist_ok=True)
    run = measure(options)
    methods = {part: method for part, (_, method) in PARTS.items()}
    (options.output / "report.html").write_text(report.page(run, old, methods), encoding="utf-8")
    if ratios := tables.by_metric(run, "store").get(RATIO):
        title = f"Throughput relative to one durable {run.context['peer']}"
        (options.output / "store.svg").write_text(report.plot(ratios, title), encoding="utf-8")
    for part in MARKDOWN.keys() & options.only:
        (options.output / f"{part}.md").write_text(MARKDOWN[part](run.figures), encoding="utf-8")
    if options.json:
        print(run.json())
    else:
        for part in distinct(options.only):
            print(f"== {part}: {methods[part]}\n")
            if part in MARKDOWN:
                print(MARKDOWN[part](run.figures))
                continue
            for figures in tables.by_metric(run, part).values():
                print(tables.text(tables.of_figures(figures)))
        if run.targets:
            print(tables.text(tables.of_targets(run)))
    if old:
        (note if options.json else print)(tables.text(tables.of_changes(old, run)))
    note(f"wrote {options.output / 'results.json'} and {options.output / 'report.html'}")


if __name__ == "__main__":
    run_main(main)
