"""Actors beyond memory: what a cold one costs, and whether all stay exact through a kill, a join and a restore."""

import contextlib
import json
import os
import signal
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from cold_peer import Cost, ReplicatedPostgreSQL, written_bytes
from dialogue import Dialogue
from figures import CPU, PERCENTILES, RATE, Figure, Target, summary
from rounds import Setup, cpu_seconds, settle
from rungs import FEW_CALLERS
from servers import Failure, free_ports, note

PART = "cold"
SIZES = (400_000, 4_000_000)
BUDGET_MIB, STATE_BYTES = 256, 1024
UPDATES, READS, KEYS, ZIPF_SECONDS = 200_000, 30_000, 60_000, 5
# One request stores all actors, which takes up to a quarter of an hour on an idle machine.
PATIENCE_SECONDS = 3600

INDEX, KEY_INDEX = ("bytes of memory for a cold actor", "bytes of memory for a cold idempotency key")
DISK_READS, COLD_CALL = ("disk reads for a cold call", "CPU of a cold call, over an activation from memory")
WRITTEN, DISK = "bytes written for a byte changed, beside the log", "disk over data"
RESTART, RESIDENT = "CPU seconds of a stop and a start", "peak resident MiB of a node"
BYTES_WRITTEN = "bytes written per operation"
BOUNDS = {INDEX: 16, KEY_INDEX: 16, DISK_READS: 1.2, COLD_CALL: 2, WRITTEN: 8, DISK: 2, RESIDENT: 512}


class Cluster:
    """Three nodes of Benchmarks/cold-actors. The first makes all calls, and knows what each actor must hold."""

    def __init__(
        self, cleanup: contextlib.ExitStack, setup: Setup, mebibytes: int = BUDGET_MIB, activations: int = 100_000
    ) -> None:
        self._cleanup, self._program = cleanup, setup.programs / "cold-actors"
        self._settings = (free_ports(4), mebibytes, activations)
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=setup.scratch)))
        self.nodes: dict[int, Dialogue] = {}
        self.peak_bytes = 0
        self.environment = dict(os.environ)

    def start(self, *ids: int, backup: Path | None = None) -> None:
        for node in ids:
            words = (node, self.folder / str(node), *self._settings, *([backup] if backup else []))
            self.nodes[node] = Dialogue(self._cleanup, self._program, *words, env=self.environment)
        for node in ids:
            self.nodes[node].receive(PATIENCE_SECONDS)
            self.nodes[node].send("ready")
        for node in ids:
            self.nodes[node].receive(PATIENCE_SECONDS)

    def kill(self, *ids: int) -> None:
        for node in map(self.nodes.pop, ids):
            self.peak_bytes = max(self.peak_bytes, node.memory("VmHWM"))
            os.kill(node.pid, signal.SIGKILL)
            os.waitid(os.P_PID, node.pid, os.WEXITED | os.WNOWAIT)

    def ask(self, *words: object) -> dict[str, float]:
        self.nodes[1].send(*words)
        answer: dict[str, float] = json.loads(self.nodes[1].receive(PATIENCE_SECONDS))
        return answer

    def total(self, measure: Callable[[int], float]) -> float:
        return sum(measure(node.pid) for node in self.nodes.values())

    def settle(self) -> None:
        while self.ask("status")["unchecked"]:
            time.sleep(1)
        settle([node.pid for node in self.nodes.values()], interval=0.5)

    def cpu_of(self, *words: object) -> float:
        before = self.total(cpu_seconds)
        self.ask(*words)
        return self.total(cpu_seconds) - before

    def restart(self) -> float:
        """Returns the CPU time of the stop, the start and what follows it in the background."""
        self.ask("save", self.folder / "orders")
        cpu = -self.total(cpu_seconds)
        for node in self.nodes.values():
            node.send("stop")
        for node in self.nodes.values():
            node.receive()
        cpu += self.total(cpu_seconds)
        self.kill(1, 2, 3)
        self.start(1, 2, 3)
        self.settle()
        cpu += self.total(cpu_seconds)
        self.ask("load", self.folder / "orders")
        return cpu

    def zipf(self, callers: int, seconds: int) -> Cost:
        """The CPU time includes the callers."""
        cpu, written = self.total(cpu_seconds), self.total(written_bytes)
        answer = self.ask("zipf", callers, seconds)
        cpu, written = (self.total(cpu_seconds) - cpu, self.total(written_bytes) - written)
        return Cost(int(answer["operations"]), cpu, int(written), answer["p99"])


def _key_bytes(setup: Setup) -> float:
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(cleanup, setup, mebibytes=16)
        cluster.start(1, 2, 3)
        cluster.ask("fill", 64)
        cluster.ask("keyed", KEYS)
        cluster.settle()
        status = cluster.ask("status")
        return status["index"] / (KEYS * (1 - status["buffer"] / status["stored"]))


def _cold_calls(setup: Setup, cluster: Cluster) -> dict[str, list[float]]:
    """Each turn reads other actors. The second cluster evicts at once, and is so small that it has no runs."""
    with contextlib.ExitStack() as cleanup:
        warm = Cluster(cleanup, setup, mebibytes=4096, activations=1)
        warm.start(1, 2, 3)
        warm.ask("fill", READS)
        before, ratios = cluster.ask("status")["reads"], []
        for turn in range(setup.rounds):
            first = UPDATES + turn * READS
            ratios.append(cluster.cpu_of("read", READS, first) / warm.cpu_of("read", READS, first))
        if warm.ask("status")["runs"]:
            raise Failure("the actors that should be in memory are in runs")
    return {COLD_CALL: ratios, DISK_READS: [(cluster.ask("status")["reads"] - before) / READS / setup.rounds]}


def _beside_postgresql(setup: Setup, cluster: Cluster, count: int, workload: str) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        peer = ReplicatedPostgreSQL(cleanup, setup.scratch, count, BUDGET_MIB)
        os.sync()
        systems = {"Cyclades": cluster.zipf, peer.name: peer.zipf}
        turns: dict[str, list[Cost]] = {name: [] for name in systems}
        for _ in range(1 + setup.rounds):
            for name, run in systems.items():
                turns[name].append(run(FEW_CALLERS, ZIPF_SECONDS))
        peer.audit()
    metrics: dict[str, Callable[[Cost], float]] = {
        CPU: lambda cost: 1e6 * cost.cpu_seconds / cost.operations,
        RATE: lambda cost: cost.operations / ZIPF_SECONDS,
        PERCENTILES[1]: lambda cost: cost.p99_microseconds,
        BYTES_WRITTEN: lambda cost: cost.written_bytes / cost.operations,
    }
    # The first turn warms the caches.
    return [
        summary(PART, workload, name, metric, [value(cost) for cost in costs[1:]])
        for metric, value in metrics.items()
        for name, costs in turns.items()
    ]


def _survive(setup: Setup, cluster: Cluster) -> int:
    """Returns the peak resident memory of any node."""
    note("    a kill")
    cluster.nodes[1].send("write", UPDATES // 4)
    time.sleep(2)
    cluster.kill(2)
    cluster.nodes[1].receive()
    cluster.start(2)
    note("    a join")
    cluster.start(4)
    cluster.ask("audit")
    note("    a backup")
    with contextlib.ExitStack() as cleanup:
        restored = Cluster(cleanup, setup)
        cluster.ask("backup", restored.folder / "backup")
        cluster.ask("save", restored.folder / "orders")
        cluster.kill(1, 2, 3, 4)
        for path in cluster.folder.glob("*/run-*"):
            path.unlink()
        note("    a restore")
        restored.start(1, 2, 3, backup=restored.folder / "backup")
        restored.ask("load", restored.folder / "orders")
        restored.ask("audit")
        restored.kill(1, 2, 3)
        return max(cluster.peak_bytes, restored.peak_bytes)


def _measure(setup: Setup, count: int) -> list[Figure]:
    workload = f"{count:,} actors"
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(cleanup, setup)
        cluster.start(1, 2, 3)
        note(f"  {workload}: filling")
        cluster.ask("fill", count)
        cluster.ask("write", UPDATES)
        cluster.settle()
        status = cluster.ask("status")
        on_disk = sum(
            path.stat().st_size for kind in ("run", "snapshot") for path in cluster.folder.glob(f"1/{kind}-*")
        )
        values = {
            INDEX: [status["index"] / count],
            WRITTEN: [status["written"] / (count + UPDATES) / STATE_BYTES],
            DISK: [on_disk / count / STATE_BYTES],
        }
        note("    cold calls")
        values |= _cold_calls(setup, cluster)
        note("    restarts")
        values[RESTART] = [cluster.restart() for _ in range(min(3, setup.rounds))]
        note("    beside PostgreSQL")
        figures = _beside_postgresql(setup, cluster, count, workload)
        values[RESIDENT] = [_survive(setup, cluster) / 2**20]
    return [summary(PART, workload, "Cyclades", metric, own) for metric, own in values.items()] + figures


def measure(setup: Setup) -> list[Figure]:
    figures = [summary(PART, f"{KEYS:,} keys", "Cyclades", KEY_INDEX, [_key_bytes(setup)])]
    return figures + [figure for count in setup.cold_actors for figure in _measure(setup, count)]


def targets(figures: list[Figure]) -> list[Target]:
    own = [figure for figure in figures if figure.part == PART]
    found = [
        Target(f"{one.workload}: {one.metric}", one.value, BOUNDS[one.metric], False)
        for one in own
        if one.metric in BOUNDS
    ]
    costs = [figure for figure in own if figure.metric == CPU]
    for ours, theirs in zip(costs[::2], costs[1::2], strict=True):
        found.append(
            Target(f"{ours.workload}: CPU of Zipf writes, over {theirs.system}", ours.value / theirs.value, 1, False)
        )
    if len(restarts := [figure for figure in own if figure.metric == RESTART]) > 1:
        name = f"{RESTART}: {restarts[-1].workload}, over {restarts[0].workload}"
        found.append(Target(name, restarts[-1].value / restarts[0].value, 3, False))
    return found
