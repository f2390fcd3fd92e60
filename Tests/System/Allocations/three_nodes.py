"""Limits the allocations of a log entry and of an actor's write, over three nodes under the ladder's load, and the
memory of an idle actor."""

import argparse
import contextlib
import os
import statistics
import tempfile
from dataclasses import replace
from pathlib import Path

from command import positive, run_main
from counting import AllocationCounter
from ladder_nodes import Nodes
from rungs import KEYS, MILLION, RUNGS
from servers import Failure, note

TURNS, TURN_SECONDS = 5, 1


def allocations(cleanup, options, scratch, name, is_per_entry=False):
    """The median of the turns, which leaves out growing buffers and an occasional snapshot."""
    rung, counter = replace(RUNGS[name], keys=options.keys), AllocationCounter(scratch)
    nodes = Nodes(cleanup, options.ladder.resolve(), scratch, rung, os.environ | counter.environment)
    if counter.read() == 0:
        raise Failure(f"cannot count in {options.ladder}, which has its own malloc; link it without CCycladesTesting")
    nodes.prepare(rung)
    counts = []
    for _ in range(TURNS):
        entries = nodes.log_entries(rung) if is_per_entry else 0
        before = counter.read()
        operations = nodes.turn(rung, TURN_SECONDS).operations
        allocated = counter.read() - before
        units = nodes.log_entries(rung) - entries if is_per_entry else operations
        note(f"{name}: {allocated} allocations, {operations} writes" + (f", {units} entries" if is_per_entry else ""))
        counts.append(allocated / units)
    nodes.check(rung)
    return statistics.median(counts)


def entry(*context):
    # Entries are charged with everything, also with what their commands and the heartbeats allocate.
    return allocations(*context, "core-32", is_per_entry=True)


def write(*context):
    return allocations(*context, "actor-write")


def idle(cleanup, options, scratch):
    note(f"creating {MILLION.keys:,} actors")
    return Nodes(cleanup, options.ladder.resolve(), scratch, MILLION).idle_actor_bytes(MILLION)


CHECKS = {
    "entry": (entry, 12, "allocations per log entry"),
    "write": (write, 12, "allocations per write of an actor"),
    "idle": (idle, 200, "bytes per idle actor and replica"),
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ladder", type=Path, help="an optimised build of Benchmarks/ladder")
    parser.add_argument("--only", nargs="+", choices=CHECKS, default=list(CHECKS))
    parser.add_argument("--keys", type=positive(int), default=KEYS, help="for the allocations (%(default)s)")
    options, wrong = parser.parse_args(), []
    for measure, limit, title in map(CHECKS.get, options.only):
        with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as cleanup:
            value = measure(cleanup, options, Path(scratch))
        print(f"{value:6.2f} {title}", flush=True)
        if value > limit:
            wrong.append(f"{value:.2f} {title}, expected at most {limit}")
    if wrong:
        raise Failure("; ".join(wrong))


run_main(main)
