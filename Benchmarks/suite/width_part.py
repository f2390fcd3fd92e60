"""Every feature through each interface that users call, beside a peer or a plain operation of its kind."""

import json
import tempfile
from pathlib import Path

import tables
import width_commands
from figures import CPU, Figure, distinct, number, summary
from rounds import Setup, output_of
from servers import free_ports, note
from stores import ONE_NODE, Cluster, running
from width_commands import Row

PART = "width"
GAP = "times the plain operation's CPU"


def _library(setup: Setup, folder: Path) -> list[Row]:
    with running(setup.scratch, Cluster(setup.cyclades, ONE_NODE)) as (store,):
        words = (folder, free_ports(9), f"127.0.0.1:{store.port}", setup.rounds, setup.turn_seconds / 4)
        lines = output_of(setup.programs / "width", *words, timeout=3600).splitlines()
    rows = (json.loads(line) for line in lines)
    return [Row(r["area"], r["interface"], r["feature"], r["plain"], r["turns"], r["plainTurns"]) for r in rows]


def measure(setup: Setup) -> list[Figure]:
    with tempfile.TemporaryDirectory(dir=setup.scratch) as folder:
        note("  the Swift API")
        rows = _library(setup, Path(folder))
        note("  the command")
        rows += width_commands.measure(setup, Path(folder))
    return [
        summary(PART, f"{row.area}: {row.feature}", row.interface, metric, values, row.plain)
        for row in rows
        for metric, values in ((CPU, row.turns), (GAP, [a / b for a, b in zip(row.turns, row.plain_turns, strict=True)]))
    ]


def by_area(figures: list[Figure]) -> list[tables.Table]:
    """A table for each area, with a column for each interface."""
    own = [figure for figure in figures if figure.part == PART]
    cells = {
        (cost.workload, cost.system): f"{number(cost.value)} ({number(gap.value)}×)"
        for cost, gap in zip(own[::2], own[1::2], strict=True)
    }
    plains = {figure.workload: figure.process for figure in own}
    blocks = []
    for area in distinct(workload.split(": ")[0] for workload in plains):
        workloads = [workload for workload in plains if workload.startswith(f"{area}: ")]
        interfaces = distinct(figure.system for figure in own if figure.workload in workloads)
        rows = [[w.removeprefix(f"{area}: "), plains[w], *(cells.get((w, name), "") for name in interfaces)] for w in workloads]
        blocks.append([[f"{area[0].upper()}{area[1:]}: CPU µs", "Beside", *interfaces], *rows])
    return blocks


def markdown(figures: list[Figure]) -> str:
    return "\n".join(map(tables.markdown, by_area(figures)))
