"""The first screen of `make bench`: each library beside the fastest outside peer that does the same work."""

import statistics
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import ladder_part
import library_parts
import store_parts
import swift_jobs_part
from figures import CPU_SECONDS, RATE, RATIO, Figure, Target, number, speedup, summary
from library_parts import LOOKUP
from rounds import Setup
from rungs import RUNGS
from stores import ONE_NODE
from swift_jobs import EVERYDAY, FORMATS, Workspace
from tables import Table

PART = "headline"
OURS = "Cyclades"
HEADER = ["", OURS, "Peer", "Times as fast"]
METHOD = "Medians of alternating turns, with the range of the ratio. A mean is geometric. Below 1, the peer is faster."
UNITS = {LOOKUP: " ns", RATE: "/s", CPU_SECONDS: " CPU s"}

# A title starts with the name of its step.
RING, ASYNC, LIMIT = "Ring: a key's owner among 100 nodes", "TCP: echo with async/await", "TCP: handlers, beside their limit"
BOUNDS = {RING: 2, ASYNC: 1.8, LIMIT: 0.95}


def _row(title: str, ours: Figure, peer: Figure) -> list[Figure]:
    figures = (replace(ours, system=OURS), peer, speedup(ours, peer))
    return [replace(figure, part=PART, workload=title) for figure in figures]


def _by_system(figures: list[Figure], workload: str, metric: str) -> dict[str, Figure]:
    return {figure.system: figure for figure in figures if (figure.workload, figure.metric) == (workload, metric)}


def _mean(system: str, figures: Sequence[Figure]) -> Figure:
    """The geometric mean of several workloads, turn by turn."""
    turns = zip(*(figure.turns for figure in figures), strict=True)
    return summary(PART, "", system, figures[0].metric, [statistics.geometric_mean(values) for values in turns])


def ring(setup: Setup) -> list[Figure]:
    times = _by_system(library_parts.ring(setup), f"{library_parts.RING_PEER_NODES_MAX} nodes", LOOKUP)
    return _row(RING, times[library_parts.RING], times[library_parts.RING_PEER])


def transport(setup: Setup) -> list[Figure]:
    row, workload = next(iter(library_parts.ECHOES.items()))
    rates = _by_system(library_parts.transport(setup, [row]), workload, RATE)
    return [
        *_row(ASYNC, rates["Cyclades, async"], rates["SwiftNIO, async"]),
        *_row("TCP: echo with handlers", rates[OURS], rates["SwiftNIO"]),
        *_row(LIMIT, rates[OURS], rates["liburing in C"]),
    ]


def paxos(setup: Setup) -> list[Figure]:
    rates = _by_system(library_parts.paxos(setup, ["set"]), "writes", RATE)
    return _row("Paxos: writes to three replicas", rates[OURS], rates["etcd"])


def actors(setup: Setup) -> list[Figure]:
    figures = ladder_part.measure(replace(setup, rungs={name: RUNGS[name] for name in ("actor-write-48", "postgresql-standbys")}))
    ours, peer = (figure for figure in figures if figure.metric == RATE)
    return _row("Actors: writes to three replicas", ours, peer)


def jobs(setup: Setup) -> list[Figure]:
    ours, peers = [], []
    with tempfile.TemporaryDirectory(dir=setup.scratch) as folder:
        space = Workspace(setup.programs, setup.tools / "bench/bin/python3", Path(folder), Path(folder, "output"))
        for job, kind in ((job, kind) for kind in FORMATS for job in EVERYDAY):
            seconds = _by_system(swift_jobs_part.compare(space, job, kind, setup.rounds), f"{job} {kind}", CPU_SECONDS)
            ours.append(seconds[swift_jobs_part.SWIFT])
            peers.append(min((seconds[name] for name in swift_jobs_part.PEERS), key=lambda peer: peer.value))
    return _row(f"Jobs: mean of {len(ours)} in Swift", _mean(OURS, ours), _mean("the faster of DuckDB and Polars", peers))


def store(setup: Setup) -> list[Figure]:
    rates = [figure for figure in store_parts.throughput(setup, [ONE_NODE]) if figure.metric == RATE]
    peers, ours = rates[::2], rates[1::2]
    return _row(f"Store: mean of {len(ours)} loads, one node", _mean(OURS, ours), _mean(peers[0].system, peers))


def targets(figures: list[Figure]) -> list[Target]:
    ratios = [figure for figure in figures if (figure.part, figure.metric) == (PART, RATIO)]
    return [Target(ratio.workload, ratio.value, BOUNDS[ratio.workload]) for ratio in ratios if ratio.workload in BOUNDS]


def table(figures: list[Figure], remarks: Mapping[str, str]) -> Table:
    """A step's remark stands in its rows, or in their place."""
    notes = {step.removeprefix(f"{PART}: ").lower(): text for step, text in remarks.items() if step.startswith(PART)}
    own, rows = [figure for figure in figures if figure.part == PART], [HEADER]
    for ours, peer, ratio in zip(own[::3], own[1::3], own[2::3], strict=True):
        assert ratio.metric == RATIO
        unit, verdict = UNITS[ours.metric], f"{ratio.value:.2f} ({min(ratio.turns):.2f} to {max(ratio.turns):.2f})"
        note = notes.get(ours.workload.split(":")[0].lower())
        theirs = f"{peer.system}: {number(peer.value)}{unit}"
        rows.append([ours.workload, number(ours.value) + unit, theirs, f"{verdict}; {note}" if note else verdict])
    shown = {figure.workload.split(":")[0].lower() for figure in own}
    return rows + [[name, "", "", text] for name, text in notes.items() if name not in shown]


def line(row: Sequence[str]) -> str:
    """With fixed widths, because a row is printed before the next is measured."""
    return f"{row[0]:38}{row[1]:>10}  {row[2]:45}{row[3]:20} "
