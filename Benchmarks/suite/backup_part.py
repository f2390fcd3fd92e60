"""What a backup of actors costs the cluster."""

import contextlib
import tempfile
import time
from pathlib import Path

from dialogue import Dialogue
from figures import SECONDS, Figure, Target, summary
from rounds import Setup, cpu_seconds, settle
from servers import free_ports

SMALL, LARGE = 100_000, 1_000_000
WAIT, BEFORE = "longest call during a backup, ms", "longest call without one, ms"
PEAK, CPU = "peak memory over that before", "CPU seconds per backup"


def _backups(setup: Setup, count: int) -> dict[str, list[float]]:
    base = free_ports(3)
    ports = ",".join(str(base + index) for index in range(3))
    figures: dict[str, list[float]] = {metric: [] for metric in (SECONDS, CPU, WAIT, BEFORE, PEAK)}
    with contextlib.ExitStack() as cleanup:
        folder = cleanup.enter_context(tempfile.TemporaryDirectory(dir=setup.scratch))
        nodes = [Dialogue(cleanup, setup.programs / "actor-backup", node, f"{folder}/{node}", ports) for node in "123"]
        caller, taker, pids = nodes[0], nodes[1], [node.pid for node in nodes]
        caller.ask("fill", count)
        settle(pids, interval=1)
        caller.ask("write", count)
        time.sleep(1)
        figures[BEFORE].append(1000 * caller.ask("end"))
        # Once, because the allocator keeps what the first backup has freed.
        sizes = [node.memory("VmRSS") for node in nodes]
        for pid in pids:
            # Resets VmHWM.
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        caller.ask("write", count)
        for turn in range(setup.rounds):
            started = time.monotonic()
            taker.ask("backup", f"{folder}/loaded-{turn}")
            figures[SECONDS].append(time.monotonic() - started)
        figures[WAIT].append(1000 * caller.ask("end"))
        figures[PEAK].append(max(node.memory("VmHWM") / size for node, size in zip(nodes, sizes, strict=True)))
        for turn in range(setup.rounds):
            settle(pids, interval=0.3)
            before = sum(map(cpu_seconds, pids))
            taker.ask("backup", f"{folder}/idle-{turn}")
            figures[CPU].append(sum(map(cpu_seconds, pids)) - before)
    return figures


def measure(setup: Setup) -> list[Figure]:
    return [
        summary("backup", f"{count:,} actors", "Cyclades", metric, values)
        for count in (SMALL, LARGE)
        for metric, values in _backups(setup, count).items()
    ]


def targets(figures: list[Figure]) -> list[Target]:
    values = {(figure.workload, figure.metric): figure.value for figure in figures if figure.part == "backup"}
    if not values:
        return []
    small, large = f"{SMALL:,} actors", f"{LARGE:,} actors"
    return [
        Target(f"backup: {WAIT}", values[large, WAIT], 100, False),
        Target(f"backup: {PEAK}", values[large, PEAK], 1.25, False),
        Target("backup: CPU for ten times the actors", values[large, CPU] / values[small, CPU], 12, False),
    ]
