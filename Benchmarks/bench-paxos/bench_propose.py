#!/usr/bin/env python3
"""bench-propose: what the Swift API costs, as ratios of runs that take turns.

usage: bench_propose.py PROGRAMS [--json] [--rounds N] [--commands N]

Every row is a group of three processes on loopback, with logs on the disk of the clone. The first row
is the pipelined one of bench_paxos.py. In the others, 4,096 tasks in the leader's process each propose
one command at a time. All groups stay up and take turns within a round, in alternating order. Rates and
ratios are medians over the rounds. PROGRAMS is the folder with paxos-replica and paxos-tasks.
"""

import argparse
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).parent.parent))
from bench_paxos import CLIENTS, DEPTH, Replicas
from servers import Failure, free_ports, note, redis_benchmark

TASKS = 4096
TITLES = {
    "pipelined": f"redis-benchmark, {CLIENTS} clients, {DEPTH} deep",
    "value": f"Replica.propose, {TASKS:,} tasks",
    "bytes": "  three fields in bytes",
    "typed": "Replicated.propose, three fields, Codable",
    "codec": "  with a hand-written codec",
}
# The row, the row that it is compared with, and the least ratio.
BARS = [("value", "pipelined", 0.6), ("typed", "bytes", 0.7), ("codec", "bytes", 0.7)]

# Runs a number of commands, and returns how many that is per second.
Load = Callable[[int], float]


@contextlib.contextmanager
def pipelined(programs: str, folder: str) -> Iterator[Load]:
    replicas = Replicas(os.path.join(programs, "paxos-replica"), folder)
    try:
        yield lambda count: redis_benchmark(replicas.port, "set", CLIENTS, DEPTH, count)["rate"]
    finally:
        replicas.stop()


@contextlib.contextmanager
def tasks(programs: str, folder: str, kind: str) -> Iterator[Load]:
    base = free_ports(3)
    ports = ",".join(str(base + index) for index in range(3))

    def ask(process: "subprocess.Popen[str]", count: int) -> float:
        assert process.stdin and process.stdout
        print(count, file=process.stdin, flush=True)
        line = process.stdout.readline()
        if not line:
            raise Failure(f"paxos-tasks {kind} has exited")
        return float(line)

    def run(count: int) -> float:
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            for process in processes:
                if rate := ask(process, count):
                    return rate
            time.sleep(0.1)
        raise Failure("the replicas elect no leader")

    # Leaving a process's context closes its input, which stops it.
    with contextlib.ExitStack() as stack:
        processes = [
            stack.enter_context(subprocess.Popen(
                [os.path.join(programs, "paxos-tasks"), kind, str(node),
                 os.path.join(folder, f"{kind}-{node}"), ports, str(TASKS)],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            for node in (1, 2, 3)]
        yield run


def measure(programs: str, rounds: int, commands: int) -> dict[str, list[float]]:
    """The rate of each row in each round."""
    rates: dict[str, list[float]] = {name: [] for name in TITLES}
    with contextlib.ExitStack() as stack:
        # On the disk of the clone: /tmp may be memory, where a sync costs nothing.
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-paxos-", dir="."))
        loads = {}
        for name in TITLES:
            loads[name] = stack.enter_context(
                pipelined(programs, folder) if name == "pipelined" else tasks(programs, folder, name))
            loads[name](commands // 4)
        for number in range(rounds):
            for name in list(TITLES)[::-1 if number % 2 else 1]:
                rates[name].append(loads[name](commands))
    return rates


def show(rates: dict[str, list[float]]) -> None:
    for name, title in TITLES.items():
        print(f"{title + ', commands/s':56}{statistics.median(rates[name]):12,.0f}")
    print(f"\n{'bar':44}{'measured':>12}{'asked':>12}{'range':>16}")
    for name, base, asked in BARS:
        ratios = [rate / other for rate, other in zip(rates[name], rates[base], strict=True)]
        ratio = statistics.median(ratios)
        print(f"{name + ' / ' + base:44}{ratio:12.2f}{f'>= {asked}':>12}"
              f"{f'{min(ratios):.2f} to {max(ratios):.2f}':>16}  {'holds' if ratio >= asked else 'MISSED'}")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("programs")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--commands", type=int, default=400_000)
    options = parser.parse_args()
    try:
        rates = measure(os.path.abspath(options.programs), options.rounds, options.commands)
    except Failure as failure:
        note(f"error: {failure}")
        raise SystemExit(1) from None
    if options.json:
        print(json.dumps(rates, indent=2))
    else:
        show(rates)


if __name__ == "__main__":
    main()
