"""The ladder: what one update costs at each layer of the Swift API, and on PostgreSQL and Valkey."""

import contextlib
import os

import tables
from figures import CPU, RATE, Figure, Target, number, summary
from ladder_nodes import Nodes
from ladder_peers import Database, PostgreSQL, PostgreSQLWithStandbys, Valkey
from rounds import Setup, output_of, settle
from rungs import KEYS, MILLION, POSTGRESQL, RUNGS, STANDBYS, VALKEY, Rung, Turn
from servers import Failure, note

PART = "ladder"
IDLE_BYTES = "bytes per idle actor and replica"
# A rung may take at most so many times the CPU time of another.
BOUNDS = (
    ("core-32", "core-3", 2),
    ("sharded-32", "replica-bytes", 4),
    ("actor-write", "replica-bytes", 7),
    ("actor-read", "replica-bytes", 5),
    ("hot-write", "replica-bytes", 7),
    ("hot-read", "replica-bytes", 5),
    ("actor-message", "replica-bytes", 20),
    ("cart-500kb", "cart-100b", 3),
    ("actor-write-million", "actor-write", 1.5),
    ("actor-write-48", "postgresql", 1),
    ("hot-write-48", "postgresql-hot", 1),
)

System = Nodes | Database


def _available(setup: Setup) -> dict[str, Rung]:
    layers = [*output_of(setup.ladder, "layers").split(), POSTGRESQL, STANDBYS, VALKEY]
    rungs = {name: rung for name, rung in setup.rungs.items() if rung.layer in layers}
    for name in setup.rungs.keys() - rungs.keys():
        note(f"  skipping {name}, which needs the trait Macros; `make bench ARGS=replicated-macro` builds with it")
    if not rungs:
        raise Failure(f"{setup.ladder} has none of the chosen rungs")
    return rungs


def _start(cleanup: contextlib.ExitStack, setup: Setup, rungs: dict[str, Rung]) -> dict[str, System]:
    """The system of each rung. Rungs of one layer share their nodes, so that few idle ones run beside a turn."""
    keys = max((rung.keys for rung in rungs.values() if rung.title != MILLION.title), default=KEYS)
    shared: dict[Rung, Nodes] = {}
    systems: dict[str, System] = {}
    for name, rung in rungs.items():
        if rung.layer == POSTGRESQL:
            systems[name] = PostgreSQL(cleanup, setup.scratch)
        elif rung.layer == STANDBYS:
            systems[name] = PostgreSQLWithStandbys(cleanup, setup.scratch)
        elif rung.layer == VALKEY:
            systems[name] = Valkey(cleanup, setup.peer, setup.scratch)
        else:
            layout = Rung("", rung.layer, rung.shards, keys=max(keys, rung.keys), cluster=rung.cluster)
            if layout not in shared:
                shared[layout] = Nodes(cleanup, setup.ladder, setup.scratch, layout)
            systems[name] = shared[layout]
    return systems


def _turn(system: System, rung: Rung, seconds: float) -> Turn:
    turn = system.turn(rung, seconds)
    # PostgreSQL's processes exit with their connections.
    with contextlib.suppress(OSError):
        settle(system.pids())
    return turn


def measure(setup: Setup) -> list[Figure]:
    rungs = _available(setup)
    figures, seconds = [], {}
    turns: dict[str, list[Turn]] = {name: [] for name in rungs}
    with contextlib.ExitStack() as cleanup:
        systems = _start(cleanup, setup, rungs)
        for index, (name, rung) in enumerate(rungs.items(), 1):
            note(f"  preparing {name}, {index} of {len(rungs)}")
            system = systems[name]
            if isinstance(system, Nodes) and rung.title == MILLION.title:
                figures.append(Figure(PART, name, system.name, IDLE_BYTES, system.idle_actor_bytes(rung)))
            system.prepare(rung)
            seconds[name] = setup.turn_seconds * rung.stretch
            warm_up = _turn(system, rung, seconds[name])
            if setup.commands:
                seconds[name] = setup.commands * warm_up.seconds / warm_up.operations
        os.sync()
        for index in range(setup.rounds):
            note(f"  turn {index + 1} of {setup.rounds}")
            for name in rungs if index % 2 == 0 else reversed(rungs):
                turns[name].append(_turn(systems[name], rungs[name], seconds[name]))
        for name, rung in rungs.items():
            systems[name].check(rung)
        note("  the results of all rungs are correct")
    for name, own in turns.items():
        costs = [1e6 * turn.cpu_seconds / turn.operations for turn in own]
        figures.append(summary(PART, name, systems[name].name, CPU, costs, "all processes"))
        figures.append(summary(PART, name, systems[name].name, RATE, [turn.operations / turn.seconds for turn in own]))
    return figures


def _by_rung(figures: list[Figure], metric: str) -> dict[str, Figure]:
    return {figure.workload: figure for figure in figures if (figure.part, figure.metric) == (PART, metric)}


def targets(figures: list[Figure]) -> list[Target]:
    costs = _by_rung(figures, CPU)
    return [
        Target(f"CPU of {name}, over {base}", costs[name].value / costs[base].value, bound, False)
        for name, base, bound in BOUNDS
        if name in costs and base in costs
    ] + [Target(IDLE_BYTES, figure.value, 200, False) for figure in _by_rung(figures, IDLE_BYTES).values()]


def markdown(figures: list[Figure]) -> str:
    """The figures as docs/measurements.md shows them."""
    table, rates = [["Rung", "What", "CPU µs", "Per second"]], _by_rung(figures, RATE)
    for name, cost in _by_rung(figures, CPU).items():
        title = f"{cost.system}, {RUNGS[name].title}" if RUNGS[name].is_peer else RUNGS[name].title
        table.append([f"`{name}`", title, number(cost.value), number(rates[name].value)])
    return tables.markdown(table) + "".join(
        f"\nAn idle actor costs a replica {figure.value:.0f} bytes, with its short key and its integer state.\n"
        for figure in _by_rung(figures, IDLE_BYTES).values()
    )
