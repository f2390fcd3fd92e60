"""The first screen of `make bench`: each library beside its fastest peer."""

import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import ladder_part
import library_parts
import store_parts
import swift_jobs_part
from figures import CPU_SECONDS, RATE, RATIO, Figure, number, speedup
from library_parts import LOOKUP
from loads import LOADS
from rounds import Setup
from rungs import RUNGS
from stores import ONE_NODE, THREE_NODES
from swift_jobs import Workspace
from tables import Table

PART = "headline"
OURS = "Cyclades"
HEADER = ["", OURS, "Peer", "Times as fast"]
METHOD = "Medians of alternating turns, with the range of the ratio. Below 1, the peer is faster."
UNITS = {LOOKUP: " ns", RATE: "/s", CPU_SECONDS: " CPU s"}


def _row(title: str, ours: Figure, peers: Sequence[Figure]) -> list[Figure]:
    """Our figure, that of the fastest peer, and their ratio."""
    peer = min(peers, key=lambda peer: speedup(ours, peer).value)
    figures = (replace(ours, system=OURS), peer, speedup(ours, peer))
    return [replace(figure, part=PART, workload=title) for figure in figures]


def _by_system(figures: list[Figure], workload: str, metric: str) -> dict[str, Figure]:
    return {figure.system: figure for figure in figures if (figure.workload, figure.metric) == (workload, metric)}


def _beside_all(title: str, systems: dict[str, Figure]) -> list[Figure]:
    return _row(title, systems[OURS], [figure for name, figure in systems.items() if not name.startswith(OURS)])


def ring(setup: Setup) -> list[Figure]:
    return _beside_all("Ring: a lookup among 1,000 nodes", _by_system(library_parts.ring(setup), "1,000 nodes", LOOKUP))


def transport(setup: Setup) -> list[Figure]:
    row, workload = next(iter(library_parts.ECHOES.items()))
    return _beside_all("TCP: echo of 64 bytes", _by_system(library_parts.transport(setup, [row]), workload, RATE))


def paxos(setup: Setup) -> list[Figure]:
    return _beside_all("Paxos: writes to three replicas", _by_system(library_parts.paxos(setup, ["set"]), "writes", RATE))


def actors(setup: Setup) -> list[Figure]:
    names = ("actor-write-48", "postgresql-standbys", "postgresql", "valkey")
    figures = ladder_part.measure(replace(setup, rungs={name: RUNGS[name] for name in names}))
    ours, replicated, *single = (figure for figure in figures if figure.metric == RATE)
    alike = _row("Actors: writes to three replicas", ours, [replicated])
    return alike + _row("Actors: beside a single server", ours, single)


def jobs(setup: Setup) -> list[Figure]:
    rows = []
    with tempfile.TemporaryDirectory(dir=setup.scratch) as folder:
        space = Workspace(setup.programs, setup.tools / "bench/bin/python3", Path(folder), Path(folder, "output"))
        for job, title in (("sum", "a sum by key"), ("sessions", "sessions of users")):
            seconds = _by_system(swift_jobs_part.compare(space, job, "csv", setup.rounds), f"{job} csv", CPU_SECONDS)
            peers = [seconds[name] for name in swift_jobs_part.PEERS]
            rows += _row(f"Swift job on CSV: {title}", seconds[swift_jobs_part.SWIFT], peers)
    return rows


def store(setup: Setup) -> list[Figure]:
    shapes, load = (ONE_NODE, THREE_NODES), "set-pipelined"
    rates = _by_system(store_parts.throughput(replace(setup, loads=[load]), shapes), LOADS[load].title, RATE)
    peers = [figure for name, figure in rates.items() if name not in shapes]
    return [figure for shape in shapes for figure in _row(f"Store: pipelined SET, {shape}", rates[shape], peers)]


def table(figures: list[Figure]) -> Table:
    own, rows = [figure for figure in figures if figure.part == PART], [HEADER]
    for ours, peer, ratio in zip(own[::3], own[1::3], own[2::3], strict=True):
        assert ratio.metric == RATIO
        unit, spread = UNITS[ours.metric], f"{min(ratio.turns):.2f} to {max(ratio.turns):.2f}"
        theirs = f"{peer.system}: {number(peer.value)}{unit}"
        rows.append([ours.workload, number(ours.value) + unit, theirs, f"{ratio.value:.2f} ({spread})"])
    return rows


def line(row: Sequence[str]) -> str:
    """With fixed widths, because a row is printed before the next is measured."""
    return f"{row[0]:37}{row[1]:>11}  {row[2]:38}{row[3]:21}"
