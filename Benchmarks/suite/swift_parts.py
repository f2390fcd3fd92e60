"""What the Swift API costs: large states and the client."""

import contextlib
import tempfile
import time
from collections.abc import Iterator

from dialogue import Dialogue
from figures import RATE, RATIO, Figure, Target, summary
from rounds import Setup, cpu_seconds, settle
from servers import Failure, free_ports

TABLES = {"tree": "TreeDictionary", "dictionary": "Dictionary"}
SMALL, LARGE = 100_000, 1_000_000
WAIT, WATCHED = "longest write during snapshots, ms", "longest write with a subscriber, ms"
PEAK, ELECTIONS, SNAPSHOT_CPU = "peak memory over heap", "elections", "CPU seconds per snapshot"


@contextlib.contextmanager
def group(setup: Setup, kind: str) -> Iterator[list[Dialogue]]:
    """Three replicas, with the leader first."""
    base = free_ports(3)
    ports = ",".join(str(base + index) for index in range(3))
    with contextlib.ExitStack() as cleanup:
        folder = cleanup.enter_context(tempfile.TemporaryDirectory(dir=setup.scratch))
        nodes = [Dialogue(cleanup, setup.programs / "large-state", kind, node, f"{folder}/{node}", ports) for node in "123"]
        deadline = time.monotonic() + 30
        while not (leader := int(nodes[0].ask("leader"))):
            if time.monotonic() > deadline:
                raise Failure("the replicas elect no leader")
            time.sleep(0.05)
        yield [nodes.pop(leader - 1), *nodes]


def _large_state(setup: Setup, kind: str, count: int) -> dict[str, list[float]]:
    with group(setup, kind) as nodes:
        leader, pids = nodes[0], [node.pid for node in nodes]
        first, term = leader.ask("leader"), leader.ask("term")
        leader.ask("fill", count)
        # The replicas take turns to digest the state, with pauses between them.
        settle(pids, interval=1)
        heaps = [node.memory("RssAnon") for node in nodes]
        figures: dict[str, list[float]] = {SNAPSHOT_CPU: []}
        leader.ask("write", count)
        time.sleep(0.1)
        for node in nodes:
            before = cpu_seconds(node.pid)
            node.ask("snapshot")
            figures[SNAPSHOT_CPU].append(cpu_seconds(node.pid) - before)
        figures[WAIT] = [1000 * leader.ask("end")]
        figures[PEAK] = [max(node.memory("VmHWM") / heap for node, heap in zip(nodes, heaps, strict=True))]
        is_same = len({node.ask("leader") for node in nodes} | {first}) == 1 and leader.ask("term") == term
        figures[ELECTIONS] = [0 if is_same else 1]
        leader.ask("watch")
        leader.ask("write", count)
        time.sleep(1)
        return figures | {WATCHED: [1000 * leader.ask("end")]}


def large_states(setup: Setup) -> list[Figure]:
    return [
        summary("state", f"{count:,} entries", name, metric, values)
        for kind, name in TABLES.items()
        for count in (SMALL, LARGE)
        for metric, values in _large_state(setup, kind, count).items()
    ]


def targets(figures: list[Figure]) -> list[Target]:
    """The targets of the Swift API, as far as their figures were measured."""
    values = {(f.part, f.workload, f.system, f.metric): f.value for f in figures}
    parts, found = {figure.part for figure in figures}, []

    def state(metric: str, count: int = LARGE) -> float:
        return values["state", f"{count:,} entries", TABLES["tree"], metric]

    if "state" in parts:
        found += [Target(f"TreeDictionary: {m}", state(m), most, False) for m, most in ((WAIT, 100), (PEAK, 2), (ELECTIONS, 0))]
        growth = state(SNAPSHOT_CPU) / state(SNAPSHOT_CPU, SMALL)
        found.append(Target("TreeDictionary: CPU for ten times the entries", growth, 12, False))
    for (part, workload, system, metric), value in values.items():
        if (part, metric) == ("client", RATIO) and system in ("on its reactor", "batches of 16"):
            found.append(Target(f"StoreClient, {system}: {workload}", value, 0.9))
        elif (part, system, metric) == ("client", "baseline", RATE):
            ratio = values[part, workload, "StoreClient", RATE] / value
            found.append(Target(f"StoreClient, against the baseline: {workload}", ratio, 1.3))
        elif (part, system, metric) == ("transport", "Cyclades, async", RATE) and workload.startswith("64 B"):
            found.append(Target("async echo, against handlers", value / values[part, workload, "Cyclades", RATE], 0.9))
    return found
