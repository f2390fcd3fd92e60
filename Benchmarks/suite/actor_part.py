"""Durable actors beside `Sharded` and beside optimistic transactions on Valkey."""

import contextlib
import subprocess
import tempfile
from functools import partial

from figures import CPU, RATE, Figure, Target
from rounds import Contender, Setup, compare, settle
from servers import Server, free_ports
from swift_parts import Node

IN_FLIGHT, SMALL, LARGE = 512, 100_000, 1_000_000
ACTORS, SHARDED, WATCH, MANY = "actors", "Sharded.propose", "WATCH and MULTI", "a million actors"
BYTES = "bytes per further actor and replica"


def _start(cleanup: contextlib.ExitStack, setup: Setup, *arguments: object) -> Node:
    command = [str(word) for word in (setup.programs / "actor-calls", *arguments)]
    process = cleanup.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
    cleanup.callback(process.kill)
    return Node(process)


def _cluster(cleanup: contextlib.ExitStack, setup: Setup, kind: str, base: int) -> list[Node]:
    folder = cleanup.enter_context(tempfile.TemporaryDirectory(dir=setup.scratch))
    ports = ",".join(str(base + index) for index in range(3))
    return [_start(cleanup, setup, kind, node, f"{folder}/{node}", ports) for node in "123"]


def measure(setup: Setup) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        peer, port = Server(cleanup.enter_context(tempfile.TemporaryDirectory(dir=setup.scratch))), free_ports(1)
        cleanup.callback(peer.stop)
        peer.spawn(setup.peer, "--port", port, "--save", "", "--appendonly", "yes", "--appendfsync", "always")
        peer.wait(lambda: peer.answers_on(port))
        kinds = {ACTORS: "actors", SHARDED: "sharded", MANY: "actors"}
        base = free_ports(9)
        systems = {name: _cluster(cleanup, setup, kinds[name], base + 3 * index) for index, name in enumerate(kinds)}
        systems[WATCH] = [_start(cleanup, setup, "watch", port)]
        contenders, memory = [], {}
        for name, nodes in systems.items():
            nodes[0].ask("keys", LARGE if name == MANY else SMALL)
            pids = [node.pid for node in nodes] + (peer.processes() if name == WATCH else [])
            settle(pids, interval=0.5)
            memory[name] = sum(node.memory("RssAnon") for node in nodes) * 1024 / len(nodes)
            contenders.append(Contender(name, dict(zip("012", pids, strict=False)), partial(nodes[0].ask, "run")))
        measured = compare(setup, "actors", "deposit", contenders, IN_FLIGHT)
    figures = [figure for figure in measured if figure.metric == RATE]
    for name in systems:
        cpu = sum(f.value for f in measured if (f.system, f.metric) == (name, CPU))
        figures.append(Figure("actors", "deposit", name, CPU, cpu, "all processes"))
    return [*figures, Figure("actors", "deposit", MANY, BYTES, (memory[MANY] - memory[ACTORS]) / (LARGE - SMALL))]


def targets(figures: list[Figure]) -> list[Target]:
    values = {(f.system, f.metric): f.value for f in figures if f.part == "actors"}
    if not values:
        return []
    return [
        Target(f"actors, against {SHARDED}", values[ACTORS, RATE] / values[SHARDED, RATE], 0.5),
        Target(f"actors, against {WATCH}", values[ACTORS, RATE] / values[WATCH, RATE], 1),
        Target(f"actors: {BYTES}, with key and state", values[MANY, BYTES], 200, False),
        Target("actors: CPU per call for ten times the actors", values[MANY, CPU] / values[ACTORS, CPU], 1.5, False),
    ]
