#!/usr/bin/env python3
"""Compares StoreClient with redis-benchmark, for SET and GET against the same server.

Both keep 800 commands in flight at the plain port: StoreClient with 800 tasks and exactly-once writes,
redis-benchmark with 50 connections and a pipeline of 16. The two run in pairs, in alternating order, so that
both meet the same machine. The ratio is the median of the pairs' ratios.
"""

import argparse
import json
import os
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import servers

CONNECTIONS, PIPELINE, VALUE_BYTES = 50, 16, 64
TASKS = CONNECTIONS * PIPELINE
GENERATORS = ("StoreClient", "redis-benchmark")

Figures = dict[str, float]


def server_seconds(server: servers.Server) -> float:
    """The processor time that the server's processes have used."""
    fields = [pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in server.processes()]
    return sum(int(field[11]) + int(field[12]) for field in fields) / os.sysconf("SC_CLK_TCK")


def generator_seconds() -> float:
    """The processor time of the child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def store_client(options: argparse.Namespace, port: int, command: str, count: int) -> float:
    arguments = [options.client, f"127.0.0.1:{port}", command, str(TASKS), str(count), str(VALUE_BYTES)]
    arguments += ["reactor"] if options.on_reactor else []
    run = subprocess.run(arguments, capture_output=True, text=True, timeout=300, check=False)
    if run.returncode != 0:
        raise servers.Failure(f"{options.client}: {(run.stdout + run.stderr)[:400]}")
    return float(run.stdout)


def measure(server: servers.Server, count: int, generate: Callable[[], float]) -> Figures:
    """The rate of one run, and the microseconds of processor time per command."""
    client_before, server_before = generator_seconds(), server_seconds(server)
    rate = generate()
    return {
        "rate": rate,
        "client_us": (generator_seconds() - client_before) / count * 1e6,
        "server_us": (server_seconds(server) - server_before) / count * 1e6,
    }


def compare(server: servers.Cyclades, options: argparse.Namespace, command: str, count: int) -> dict[str, Figures]:
    generate: dict[str, Callable[[], float]] = {
        "StoreClient": lambda: store_client(options, server.plain, command, count),
        "redis-benchmark": lambda: servers.redis_benchmark(
            server.plain, command, CONNECTIONS, PIPELINE, count, VALUE_BYTES)["rate"],
    }
    runs: dict[str, list[Figures]] = {name: [] for name in GENERATORS}
    for pair in range(options.pairs):
        for name in GENERATORS if pair % 2 == 0 else GENERATORS[::-1]:
            runs[name].append(measure(server, count, generate[name]))
    ratios = [own["rate"] / other["rate"] for own, other in zip(*runs.values(), strict=True)]
    result = {name: {key: statistics.median(run[key] for run in each) for key in each[0]} for name, each in runs.items()}
    return result | {"ratio": {"median": statistics.median(ratios), "least": min(ratios), "most": max(ratios)}}


def report(results: dict[str, dict[str, Figures]]) -> None:
    print(f"{'':20} {'commands/s':>11} {'client µs':>10} {'server µs':>10}  ratio")
    for command, result in results.items():
        for name in GENERATORS:
            row = result[name]
            ratio = "{median:.2f} ({least:.2f} to {most:.2f})".format(**result["ratio"]) if name == "StoreClient" else ""
            line = f"{command.upper()} {name:16} {row['rate']:11,.0f} {row['client_us']:10.2f} {row['server_us']:10.2f}"
            print(f"{line}  {ratio}".rstrip())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cyclades", help="the cyclades executable")
    parser.add_argument("client", help="the store-client executable")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1, help="nodes of the cluster (default: 1)")
    parser.add_argument("--pairs", type=int, default=5, help="pairs of runs for each command (default: 5)")
    parser.add_argument("--commands", type=int, default=400_000, help="commands in a run (default: 400000)")
    parser.add_argument("--memory", action="store_true", help="keep the data in /dev/shm, where a sync costs nothing")
    parser.add_argument("--on-reactor", action="store_true", help="run the tasks on the client's executor")
    parser.add_argument("--json", action="store_true", help="print the figures as JSON")
    options = parser.parse_args()
    if options.pairs < 1 or options.commands < TASKS:
        parser.error(f"--pairs must be at least 1, and --commands at least {TASKS}")
    count = options.commands - options.commands % TASKS
    with tempfile.TemporaryDirectory(prefix="bench-client-") as folder:
        server = servers.Cyclades(folder)
        server.program = os.path.abspath(options.cyclades)
        server.copies, server.uses_memory = options.nodes, options.memory
        try:
            server.start()
            results = {name: compare(server, options, name, count) for name in ("set", "get")}
        except (servers.Failure, OSError, subprocess.TimeoutExpired) as failure:
            sys.exit(f"error: {failure}")
        finally:
            server.stop()
    if options.json:
        print(json.dumps(results, indent=2))
    else:
        report(results)


if __name__ == "__main__":
    main()
