"""Measures the CPU time of writes to three replicas with the cluster's secret, beside that without it."""

import argparse
import contextlib
import os
import secrets
import statistics
import tempfile
import time
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from command import positive, run_main
from ladder_nodes import Nodes
from loads import LOADS, warm_up
from rounds import cpu_seconds, settle
from rungs import RUNGS, Rung, Turn
from servers import note
from stores import THREE_NODES, Cluster, running

PLAIN, SECRET, BASELINE = "without a secret", "with the secret", "baseline"
SETS = 400_000


def actor_turn(nodes: Nodes, rung: Rung) -> Turn:
    turn = nodes.turn(rung, 1)
    settle(nodes.pids())
    return turn


def store_turn(cluster: Cluster) -> Turn:
    pids = cluster.pids().values()
    before, began = sum(map(cpu_seconds, pids)), time.monotonic()
    LOADS["set-pipelined"].run(cluster.port, SETS)
    seconds = time.monotonic() - began
    settle(pids)
    return Turn(SETS, seconds, sum(map(cpu_seconds, pids)) - before)


def compare(title: str, systems: Mapping[str, Callable[[], Turn]], rounds: int) -> None:
    """Prints the median costs, and the quartiles of their ratios to the cost without a secret in the same round."""
    note(title)
    costs: dict[str, list[float]] = {name: [] for name in systems}
    rates: dict[str, list[float]] = {name: [] for name in systems}
    for system in systems.values():
        system()
    for index in range(rounds):
        for name in list(systems)[:: 1 if index % 2 else -1]:
            turn = systems[name]()
            costs[name].append(1e6 * turn.cpu_seconds / turn.operations)
            rates[name].append(turn.operations / turn.seconds)
    for name, own in costs.items():
        line = f"{title}, {name}: {statistics.median(rates[name]):,.0f}/s, {statistics.median(own):.2f} CPU µs"
        low, middle, high = statistics.quantiles([a / b for a, b in zip(own, costs[PLAIN], strict=True)])
        print(line if name == PLAIN else f"{line}, {middle:.2f} times ({low:.2f} to {high:.2f})", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-secret ARGS=...", description=__doc__)
    parser.add_argument("--rounds", type=positive(int), default=15, help="of about a second each (%(default)s)")
    parser.add_argument("--baseline", type=Path, help="a folder with the `cyclades` and `ladder` of another build")
    options = parser.parse_args()
    rounds = max(2, options.rounds)
    builds = {PLAIN: Path(".build/release"), SECRET: Path(".build/release")}
    if options.baseline:
        builds[BASELINE] = options.baseline
    os.environ.pop("CYCLADES_SECRET_FILE", None)
    with tempfile.TemporaryDirectory(dir=".build") as folder:
        scratch = Path(folder).resolve()
        secret = scratch / "secret"
        secret.write_text(secrets.token_hex(32))
        with contextlib.ExitStack() as cleanup:
            rung, actors = RUNGS["actor-write"], {}
            for name, build in builds.items():
                variables = {"CYCLADES_SECRET_FILE": str(secret)} if name == SECRET else {}
                actors[name] = Nodes(cleanup, build / "ladder", scratch, rung, os.environ | variables)
                actors[name].prepare(rung)
            compare(rung.title, {name: partial(actor_turn, nodes, rung) for name, nodes in actors.items()}, rounds)
            for nodes in actors.values():
                nodes.check(rung)
        with contextlib.ExitStack() as cleanup:
            stores = {}
            for name, build in builds.items():
                flags = [f"--secret-file={secret}"] if name == SECRET else []
                cluster = Cluster(build / "cyclades", THREE_NODES, *flags)
                cleanup.enter_context(running(scratch, cluster))
                warm_up(cluster)
                stores[name] = partial(store_turn, cluster)
            compare(LOADS["set-pipelined"].title, stores, rounds)


if __name__ == "__main__":
    run_main(main)
