"""What indexes, the archive and watches of actors cost, on three nodes."""

import contextlib
import time

from cold_part import Cluster
from figures import CPU, SECONDS, Figure, Target, summary
from rounds import Setup
from servers import note

PART = "queries"
SMALL, LARGE = 100_000, 1_000_000
LOOKUPS, WRITES, WRITTEN_ACTORS = 3_000, 100_000, 20_000
# All lose their leader.
WATCHERS = 3_000

LOOKUP = f"lookup among {LARGE:,} actors, over one among {SMALL:,}"
INDEXED, ARCHIVED = "write with an ordered index, over a plain one", "write with the archive, over a plain one"
WATCHED = "from the kill of a leader until all watchers are current"
BOUNDS = {LOOKUP: 2, INDEXED: 1.3, ARCHIVED: 1.15, WATCHED: 2}


def _cluster(cleanup: contextlib.ExitStack, setup: Setup) -> Cluster:
    cluster = Cluster(cleanup, setup)
    cluster.environment["QUERIES"] = "1"
    cluster.start(1, 2, 3)
    return cluster


def _costs(name: str, seconds: list[float], count: int) -> Figure:
    return summary(PART, name, "Cyclades", CPU, [1e6 * turn / count for turn in seconds])


def _ratio(name: str, seconds: list[float], base: list[float]) -> Figure:
    return summary(PART, name, "Cyclades", "CPU ratio", [a / b for a, b in zip(seconds, base, strict=True)])


def _lookups(setup: Setup) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        clusters = {count: _cluster(cleanup, setup) for count in (SMALL, LARGE)}
        turns: dict[int, list[float]] = {count: [] for count in clusters}
        for count, cluster in clusters.items():
            cluster.ask("rank", count)
            cluster.settle()
        for _ in range(setup.rounds):
            for count, cluster in clusters.items():
                turns[count].append(cluster.cpu_of("lookup", LOOKUPS, count))
    costs = [_costs(f"lookup among {count:,} actors", own, LOOKUPS) for count, own in turns.items()]
    return [*costs, _ratio(LOOKUP, turns[LARGE], turns[SMALL])]


def _writes(setup: Setup, cluster: Cluster) -> list[Figure]:
    def cost(kind: str) -> float:
        # Activates the actors of that type again.
        cluster.ask(kind, 2 * WRITTEN_ACTORS, WRITTEN_ACTORS)
        return cluster.cpu_of(kind, WRITES, WRITTEN_ACTORS)

    plain, indexed, archived = [], [], []
    for turn in range(setup.rounds):
        indexed.append(cost("ranked"))
        plain.append(cost("plain"))
        cluster.ask("archive", cluster.folder / f"archive-{turn}")
        archived.append(cost("plain"))
        cluster.ask("unarchive")
    return [_costs("plain write", plain, WRITES), _ratio(INDEXED, indexed, plain), _ratio(ARCHIVED, archived, plain)]


def _watches(setup: Setup, cluster: Cluster) -> Figure:
    """Each watched actor is changed after the kill, and the time includes those writes."""
    cluster.ask("watch", WATCHERS)
    seconds = []
    for turn in range(setup.rounds):
        # The first node has the watchers. If it has taken over, the preferred leader soon returns.
        while (victim := int(cluster.ask("status")["leader"])) <= 1:
            time.sleep(0.5)
        started = time.monotonic()
        cluster.kill(victim)
        cluster.ask("publish", turn + 1)
        seconds.append(time.monotonic() - started)
        cluster.start(victim)
    return summary(PART, WATCHED, "Cyclades", SECONDS, seconds)


def measure(setup: Setup) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        note("  writes")
        figures = _writes(setup, _cluster(cleanup, setup))
    with contextlib.ExitStack() as cleanup:
        note("  watches")
        figures.append(_watches(setup, _cluster(cleanup, setup)))
    note("  lookups")
    return figures + _lookups(setup)


def targets(figures: list[Figure]) -> list[Target]:
    own = (figure for figure in figures if figure.part == PART and figure.workload in BOUNDS)
    return [Target(figure.workload, figure.value, BOUNDS[figure.workload], False) for figure in own]
