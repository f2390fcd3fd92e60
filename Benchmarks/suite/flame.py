"""Profiles the store under a load, a rung of the ladder, a Swift job, or any command, with perf, and draws a flame graph.

Swift frames are green, C frames yellow and kernel frames orange.
"""

import argparse
import collections
import contextlib
import dataclasses
import json
import os
import shlex
import subprocess
from pathlib import Path

import swift_jobs
from command import positive, run_main
from ladder_nodes import Nodes
from loads import LOADS, warm_up
from rounds import output_of, settle
from rungs import RUNGS
from servers import Failure, note
from stores import ONE_NODE, SHARDED, THREE_NODES, Cluster, running

# Debian packages Brendan Gregg's renderer with Perl's profiler.
RENDERER = os.environ.get("FLAMEGRAPH", "/usr/share/perl5/Devel/NYTProf/flamegraph.pl")
TIMED_OUT = 124  # The exit status of timeout(1).
CLUSTERS = {"one": ONE_NODE, "three": THREE_NODES, "sharded": SHARDED}
COLOURS = {
    "swift": "rgb(120,210,120)",
    "c": "rgb(225,215,90)",
    "kernel": "rgb(240,160,70)",
    "process": "rgb(200,200,200)",
}



JOB_LOADS = {f"job-{name}": name for name in swift_jobs.JOBS}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make profile ARGS=...", description=__doc__)
    parser.add_argument(
        "load",
        nargs="?",
        choices=[*LOADS, *(name for name, rung in RUNGS.items() if not rung.is_peer), *JOB_LOADS],
        default="set-pipelined",
        metavar="LOAD",
        help="a load of the store, or a rung or a job as the first argument: %(choices)s (%(default)s)",
    )
    parser.add_argument("--cluster", choices=CLUSTERS, default="one", help="one node, three, or three with 16 shards")
    parser.add_argument(
        "--send", type=shlex.split, metavar="COMMAND", help="in place of the load's: 'SADD s __rand_int__'"
    )
    parser.add_argument(
        "--run", type=shlex.split, metavar="PROGRAM", help="profile this command line instead of the store"
    )
    parser.add_argument("--format", choices=swift_jobs.FORMATS, default="parquet", help="of a job (%(default)s)")
    parser.add_argument("--seconds", type=positive(float), default=10, help="(%(default)s)")
    parser.add_argument(
        "--output", type=Path, default=".build/profile", help="the folder for the results (%(default)s)"
    )
    parser.add_argument("--json", action="store_true", help="print the hottest functions as JSON")
    parser.add_argument("--cyclades", type=Path, default=".build/release/cyclades", help="(%(default)s)")
    parser.add_argument("--ladder", type=Path, default=".build/release/ladder", help="(%(default)s)")
    return parser.parse_args()


def record_rung(options: argparse.Namespace, perf: list[object]) -> dict[int, str]:
    rung = RUNGS[options.load]
    with contextlib.ExitStack() as cleanup:
        note(f"preparing {options.load}")
        nodes = Nodes(cleanup, options.ladder.resolve(), options.output, rung)
        nodes.prepare(rung)
        settle(nodes.pids(), 0.5)
        note(f"profiling it for {options.seconds} s")
        # This command prints a line once perf has attached, and ends with its input.
        command = [*map(str, perf), "--pid", ",".join(map(str, nodes.pids())), "--", "sh", "-c", "echo; exec cat"]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as recorder:
            if recorder.stdout and recorder.stdout.readline():
                nodes.turn(rung, options.seconds)
            errors = recorder.communicate()[1]
        if recorder.returncode != 0:
            raise Failure(f"perf failed: {errors.strip()}")
        nodes.check(rung)
        return {pid: f"node {index}" for index, pid in enumerate(nodes.pids(), 1)}


def record(options: argparse.Namespace, data: Path) -> dict[int, str]:
    """Returns the roles of the profiled processes."""
    perf = ["perf", "record", "--freq", 997, "-g", "--no-buildid-cache", "--output", data]
    if options.load in JOB_LOADS:
        tables, python = Path(".build/bench/tables"), Path(".build/tools/bench/bin/python3")
        space = swift_jobs.Workspace(options.cyclades.resolve().parent, python, tables, options.output / "job", 10**7)
        commands = space.commands(JOB_LOADS[options.load], options.format)
        options.run = ["sh", "-c", " && ".join(map(shlex.join, commands))]
    if options.run:
        output_of(*perf, "--", *options.run, timeout=86_400)
        return {}
    if options.load in RUNGS:
        return record_rung(options, perf)
    load = dataclasses.replace(LOADS[options.load], command=options.send or LOADS[options.load].command)
    with running(options.output, Cluster(options.cyclades.resolve(), CLUSTERS[options.cluster])) as (store,):
        note(f"profiling {load.command[0] if options.send else load.title} on {store.name} for {options.seconds} s")
        warm_up(store)
        load.prepare(store)
        # perf fails if a thread ends while it attaches, so it attaches to idle nodes and starts the load itself.
        settle(store.pids().values(), 0.5)
        pids = ",".join(map(str, store.pids().values()))
        generator = ["timeout", "--foreground", options.seconds, *load.generator(store.port, 2_000_000_000)]
        command = [str(word) for word in (*perf, "--pid", pids, "--", *generator)]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        if run.returncode != TIMED_OUT:
            raise Failure(f"perf or the load stopped early: {run.stderr.strip()}")
        return {pid: role for role, pid in store.pids().items()}


def fold(script: str, roles: dict[int, str]) -> tuple[collections.Counter[tuple[str, ...]], dict[str, str]]:
    """Counts the demangled stacks of `perf script`, root first. Also returns the kind of each frame."""
    mangled: collections.Counter[tuple[str, ...]] = collections.Counter()
    kinds = {}
    for sample in filter(str.strip, script.split("\n\n")):
        pid, *lines = sample.strip().splitlines()
        stack = [roles.get(int(pid), f"process {int(pid)}")]
        kinds[stack[0]] = "process"
        for line in reversed(lines):
            address, _, rest = line.strip().partition(" ")
            symbol, _, file = rest.rpartition(" (")
            # Distributions strip their libraries, so some frames have only a file.
            stack.append(f"[{Path(file.strip('[])')).name}]" if symbol == "[unknown]" else symbol)
            is_kernel = int(address, 16) >> 63 and symbol != "[unknown]"
            kinds[stack[-1]] = "kernel" if is_kernel else "swift" if symbol.startswith("$s") else "c"
        mangled[tuple(stack)] += 1
    if not mangled:
        raise Failure("perf recorded no samples")
    text = subprocess.check_output(["swift", "demangle", "--simplified"], input="\n".join(kinds) + "\n", text=True)
    names = dict(
        zip(kinds, text.replace(";", ",").replace("->", "to").replace("specialized ", "").splitlines(), strict=True)
    )
    stacks: collections.Counter[tuple[str, ...]] = collections.Counter()
    for symbols, count in mangled.items():
        stacks[tuple(names[symbol] for symbol in symbols)] += count
    return stacks, {names[symbol]: kind for symbol, kind in kinds.items()}


def main() -> None:
    options = parse_arguments()
    folder: Path = options.output
    folder.mkdir(parents=True, exist_ok=True)
    roles = record(options, folder / "perf.data")
    stacks, kinds = fold(
        output_of("perf", "script", "-i", folder / "perf.data", "-F", "pid,ip,sym,dso", "--no-inline"), roles
    )
    if "kernel" not in kinds.values():
        note("warning: no kernel frames; run as root, or set kernel.perf_event_paranoid=1 and kernel.kptr_restrict=0")
    (folder / "stacks.folded").write_text("".join(f"{';'.join(stack)} {count}\n" for stack, count in stacks.items()))
    # The renderer takes fixed colours from this file.
    (folder / "palette.map").write_text("".join(f"{name}->{COLOURS[kind]}\n" for name, kind in kinds.items()))
    render = [
        "perl",
        RENDERER,
        "--cp",
        "--width",
        "1600",
        "--title",
        "Green: Swift, yellow: C, orange: kernel",
        "stacks.folded",
    ]
    (folder / "flame.svg").write_bytes(subprocess.check_output(render, cwd=folder))
    (folder / "palette.map").unlink()
    leaves: collections.Counter[str] = collections.Counter()
    for stack, count in stacks.items():
        leaves[stack[-1]] += count
    shares = {name: count / leaves.total() for name, count in leaves.most_common(20)}
    if options.json:
        print(json.dumps([{"function": name, "kind": kinds[name], "share": share} for name, share in shares.items()]))
    else:
        print(*(f"{share:6.1%}  {kinds[name]:6}  {name:.110}" for name, share in shares.items()), sep="\n")
    note(f"wrote {folder / 'flame.svg'}, and perf.data for `perf report`")


if __name__ == "__main__":
    run_main(main)
