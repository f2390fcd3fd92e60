"""What a call to an actor costs with default options, by the number of its callers and nodes."""

import contextlib
import random
import re
import signal
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from figures import CPU, RATE, RATIO, SECONDS, Figure, Target, speedup, summary
from ladder_nodes import Nodes
from ladder_peers import Database, PostgreSQL, PostgreSQLWithStandbys
from rounds import Setup, cpu_seconds, output_of, settle
from rungs import FEW_CALLERS, Rung, Turn
from servers import note

PART = "actors"
OURS, BASELINE = "Cyclades", "baseline"
COUNT, CPU_RATIO, SHARE = "count", "CPU ratio", "percent of a core"
# For leaders to settle, and for background work after a fill.
CALM_SECONDS = 8

WRITES = {callers: Rung(f"write, {callers} calling", "actors", callers=callers) for callers in (1, 8, FEW_CALLERS, 510)}
FROM_CLIENT = [replace(rung, title=f"{rung.title} from a client", from_client=True) for rung in WRITES.values()]
LOOKUPS = [Rung(f"{kind} index lookup", "indexes", 0, kind, "read", callers=FEW_CALLERS) for kind in ("ordered", "unique")]
BUSY = Rung("until three nodes share methods of 1 ms", "actors", load="busy", keys=1000, callers=FEW_CALLERS)
IDLE, GROWTH = "the busiest idle node", "write on the busiest of 12 nodes, over that of 3"

# By workload and metric.
UPPER_BOUNDS = {
    **{(WRITES[callers].title, CPU_RATIO): bound for callers, bound in zip(WRITES, (1.1, 0.7, 0.5, 1.1), strict=True)},
    **{(rung.title, CPU_RATIO): 1 / 3 for rung in LOOKUPS},
    ("entries of a write", COUNT): 0.1,
    ("syncs of a write", COUNT): 0.18,
    ("sends of a write", COUNT): 0.4,
    (IDLE, SHARE): 1,
    (BUSY.title, SECONDS): 60,
    (GROWTH, CPU_RATIO): 0.5,
}


def _start(cleanup: contextlib.ExitStack, setup: Setup, rung: Rung) -> dict[str, Nodes]:
    programs = {OURS: setup.ladder, BASELINE: setup.baseline_ladder}
    return {name: Nodes(cleanup, path.resolve(), setup.scratch, rung) for name, path in programs.items() if path}


def _compare(setup: Setup, rung: Rung, systems: dict[str, Nodes | Database]) -> list[Figure]:
    """Rates and CPU times from alternating turns, after one that warms up."""
    note(f"  {rung.title}")
    turns: dict[str, list[Turn]] = {name: [] for name in systems}
    for index in range(setup.rounds + 1):
        for name in systems if index % 2 == 0 else reversed(systems):
            turns[name].append(systems[name].turn(rung, 2.5 * setup.turn_seconds))
            # PostgreSQL's processes exit with their connections.
            with contextlib.suppress(OSError):
                settle(systems[name].pids())
    costs = {name: [1e6 * turn.cpu_seconds / turn.operations for turn in own[1:]] for name, own in turns.items()}
    rates = [
        summary(PART, rung.title, name, RATE, [turn.operations / turn.seconds for turn in own[1:]])
        for name, own in turns.items()
    ]
    figures = rates + [summary(PART, rung.title, name, CPU, own) for name, own in costs.items()]
    if BASELINE in costs:
        ratios = [ours / theirs for ours, theirs in zip(costs[OURS], costs[BASELINE], strict=True)]
        figures.append(summary(PART, rung.title, OURS, CPU_RATIO, ratios))
    return figures + [speedup(rates[0], rate) for rate in rates[1:] if rate.system != BASELINE]


def _counters(nodes: Nodes) -> tuple[int, int, int]:
    """Log entries, durable writes to logs, and TCP segments with data."""
    reports = nodes.reports()
    commits = {shard.get("group", shard["id"]): shard["commit"] for shard in reports[0]["status"]["shards"]}
    sockets = output_of("ss", "--tcp", "--info", "--processes", "--oneline").splitlines()
    own = [line for line in sockets if any(f"pid={pid}," in line for pid in nodes.pids())]
    sends = sum(map(int, re.findall(r"data_segs_out:(\d+)", " ".join(own))))
    return sum(commits.values()), sum(report["groups"]["log"]["syncs"] for report in reports), sends


def _counts(setup: Setup, name: str, nodes: Nodes) -> list[Figure]:
    turns = []
    for _ in range(setup.rounds):
        before = _counters(nodes)
        writes = nodes.turn(WRITES[FEW_CALLERS], 2.5 * setup.turn_seconds).operations
        turns.append([(after - earlier) / writes for after, earlier in zip(_counters(nodes), before, strict=True)])
    kinds = zip(("entries", "syncs", "sends"), zip(*turns, strict=True), strict=True)
    return [summary(PART, f"{kind} of a write", name, COUNT, counts) for kind, counts in kinds]


def _cpu_of_each(nodes: Nodes, work: Callable[[], float]) -> list[float]:
    """The CPU seconds of each process, over what `work` returns."""
    before = [cpu_seconds(pid) for pid in nodes.pids()]
    amount = work()
    return [(cpu_seconds(pid) - earlier) / amount for pid, earlier in zip(nodes.pids(), before, strict=True)]


def _operations(nodes: Nodes, rung: Rung) -> float:
    return nodes.turn(rung, 2).operations


def _idle(setup: Setup, name: str, nodes: Nodes) -> Figure:
    def wait() -> float:
        time.sleep(1)
        return 1

    return summary(PART, IDLE, name, SHARE, [100 * max(_cpu_of_each(nodes, wait)) for _ in range(setup.rounds)])


def writes(setup: Setup) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        clusters = _start(cleanup, setup, WRITES[1])
        peers = [kind(cleanup, setup.scratch) for kind in (PostgreSQLWithStandbys, PostgreSQL)]
        systems: dict[str, Nodes | Database] = {**clusters, **{peer.name: peer for peer in peers}}
        time.sleep(CALM_SECONDS)
        for system in systems.values():
            system.prepare(WRITES[1])
        time.sleep(CALM_SECONDS)
        figures = [_idle(setup, name, nodes) for name, nodes in clusters.items()]
        for callers, rung in WRITES.items():
            figures += _compare(setup, rung, systems if callers == FEW_CALLERS else {**clusters})
        figures += [figure for name, nodes in clusters.items() for figure in _counts(setup, name, nodes)]
        for rung in FROM_CLIENT:
            for nodes in clusters.values():
                nodes.prepare(rung)
            figures += _compare(setup, rung, {**clusters})
        for system in systems.values():
            system.check(WRITES[FEW_CALLERS])
    return figures


def lookups(setup: Setup) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        clusters = _start(cleanup, setup, LOOKUPS[0])
        for nodes in clusters.values():
            for rung in LOOKUPS:
                nodes.prepare(rung)
        time.sleep(CALM_SECONDS)
        return [figure for rung in LOOKUPS for figure in _compare(setup, rung, {**clusters})]


def spread(setup: Setup) -> list[Figure]:
    """Until each node takes a fifth of the CPU time, for at most two minutes."""
    note(f"  {BUSY.title}")
    with contextlib.ExitStack() as cleanup:
        nodes = Nodes(cleanup, setup.ladder, setup.scratch, BUSY)
        nodes.prepare(BUSY)
        started = time.monotonic()
        while time.monotonic() - started < 120:
            costs = _cpu_of_each(nodes, partial(_operations, nodes, BUSY))
            if min(costs) >= sum(costs) / 5:
                break
        seconds = time.monotonic() - started
        nodes.check(BUSY)
    return [Figure(PART, BUSY.title, OURS, SECONDS, seconds)]


def growth(setup: Setup) -> list[Figure]:
    note(f"  {GROWTH}")
    titles = {count: f"write on the busiest of {count} nodes, 16 callers on each" for count in (3, 12)}
    rungs = [Rung(title, "actors", callers=16 * count, nodes=count) for count, title in titles.items()]
    costs: dict[Rung, list[float]] = {rung: [] for rung in rungs}
    with contextlib.ExitStack() as cleanup:
        clusters = {rung: Nodes(cleanup, setup.ladder, setup.scratch, rung) for rung in rungs}
        time.sleep(CALM_SECONDS)
        for rung, nodes in clusters.items():
            nodes.prepare(rung)
        for _ in range(setup.rounds):
            for rung, nodes in clusters.items():
                settle([pid for each in clusters.values() for pid in each.pids()], interval=0.2)
                costs[rung].append(1e6 * max(_cpu_of_each(nodes, partial(_operations, nodes, rung))))
        for rung, nodes in clusters.items():
            nodes.check(rung)
    ratios = [many / few for few, many in zip(*costs.values(), strict=True)]
    figures = [summary(PART, rung.title, OURS, CPU, own) for rung, own in costs.items()]
    return [*figures, summary(PART, GROWTH, OURS, CPU_RATIO, ratios)]


def failover(setup: Setup) -> list[Figure]:
    """From the loss of the first shard's leader until another node has written to all shards."""
    figures = []
    rung = replace(WRITES[FEW_CALLERS], keys=200)
    for title, fault in (("failover from a killed leader", signal.SIGKILL), ("failover from a silent leader", signal.SIGSTOP)):
        note(f"  {title}")
        seconds: dict[str, list[float]] = {}
        for index in range(setup.rounds):
            with contextlib.ExitStack() as cleanup:
                clusters = _start(cleanup, setup, rung)
                for nodes in clusters.values():
                    nodes.prepare(rung)
                time.sleep(CALM_SECONDS / 2)
                leaders = {name: nodes.reports()[0]["status"]["shards"][0]["leader"] for name, nodes in clusters.items()}
                for name in clusters if index % 2 == 0 else reversed(clusters):
                    # At any phase of the heartbeats, and not just after the traffic of a report.
                    time.sleep(random.uniform(1, 1.2))
                    seconds.setdefault(name, []).append(clusters[name].fill_without(leaders[name], fault, rung))
        figures += [summary(PART, title, name, SECONDS, own) for name, own in seconds.items()]
    return figures


def measure(setup: Setup) -> list[Figure]:
    return writes(setup) + lookups(setup) + spread(setup) + growth(setup) + failover(setup)


def targets(figures: list[Figure]) -> list[Target]:
    found = []
    for figure in (figure for figure in figures if figure.part == PART):
        if figure.system == OURS and (bound := UPPER_BOUNDS.get((figure.workload, figure.metric))):
            found.append(Target(f"actors, {figure.workload}: {figure.metric}", figure.value, bound, False))
        elif figure.metric == RATIO:
            found.append(Target(f"actors, over {figure.system}", figure.value, 2 if "standbys" in figure.system else 1.25))
    return found
