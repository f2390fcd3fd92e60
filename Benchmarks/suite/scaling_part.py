"""What larger clusters would serve, projected from the CPU time of their busiest node."""

import binascii
import contextlib
import itertools
import json
import re
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from figures import PROJECTED, Figure, Target, summary
from loads import KEY, LOADS, Load
from rounds import Setup, children_cpu_seconds, cpu_seconds, output_of, settle
from servers import Failure, free_ports, note
from stores import Cluster, Peer, running

# By the number of nodes, the shards that `--shards auto` aims for.
SHARD_COUNTS = {3: 1, 6: 2, 12: 4}
# The commands that each node's clients send for a second of --seconds.
WORK = {
    "set": 12_000,
    "get": 24_000,
    "set-pipelined": 64_000,
    "get-pipelined": 128_000,
    "mset": 6_000,
    "script-pipelined": 20_000,
}
SLOTS = 16384
GENERATORS = "CPU µs per command, load generators"
BUSIEST, TOTAL = "CPU µs per command, busiest node", "CPU µs per command, all nodes"
MESSAGES, ENTRIES, SYNCS = (f"{name} per 1,000 commands" for name in ("TCP segments between nodes", "log entries", "syncs"))
PLAIN, ROUTED = "Cyclades, plain ports", "Cyclades, cluster ports"

Result = TypeVar("Result")


@dataclass(frozen=True)
class Scenario:
    # Follows the name of each workload.
    suffix: str
    # By the number of nodes.
    shards: dict[int, int]
    clients_per_node: int = 16
    keys: int = 1_000_000


USUAL = Scenario("", SHARD_COUNTS)
# These run only through plain ports, where commands become transactions across shards.
MANY_SHARDS = Scenario(", up to 16 shards", {3: 1, 12: 16})
MANY_CLIENTS = Scenario(", 128 clients each", {3: 1, 12: 4}, clients_per_node=128)
HOT_KEYS = Scenario(", 100 keys", {3: 1, 12: 4}, keys=100)
# By name, the systems and scenario of each run. The peer's cluster names itself.
RUNS = {
    "plain-ports": [(PLAIN, USUAL)],
    "many-shards": [(PLAIN, MANY_SHARDS)],
    "many-clients": [(PLAIN, MANY_CLIENTS)],
    "hot-keys": [(PLAIN, HOT_KEYS)],
    "cluster-ports": [(ROUTED, USUAL), ("", USUAL)],
}


def segments(first_port: int, count: int) -> int:
    """The data segments that were sent on the open connections of some ports."""
    ends = (f"( {end} >= :{first_port} and {end} < :{first_port + count} )" for end in ("sport", "dport"))
    return sum(map(int, re.findall(r"data_segs_out:(\d+)", output_of("ss", "-Htin", " or ".join(ends)))))


class OwnCluster(Cluster):
    def __init__(self, program: Path, nodes: int, scenario: Scenario = USUAL) -> None:
        # Up to 24,576 commands are in flight and all nodes share the cores, so the last ones wait for seconds.
        super().__init__(program, f"{nodes} nodes", "--request-timeout", "60", size=(nodes, scenario.shards[nodes]))
        self.scenario = scenario

    def _statuses(self) -> list[dict[str, Any]]:
        return [json.loads(self.ask("CYCLADES", "STATUS", process=index)) for index in range(self._nodes)]

    def _led_shards(self) -> list[dict[str, Any]]:
        led = (shard for status in self._statuses() for shard in status["shards"] if shard.get("leader") == status["node"])
        return sorted(led, key=lambda shard: shard["id"])

    def is_ready(self) -> bool:
        return len(self._led_shards()) == self._shards and self.ask("DBSIZE") == "0"

    def shard_ports(self) -> list[int]:
        return [self.port + self._nodes + shard["leader"] - 1 for shard in self._led_shards()]

    def counters(self) -> dict[str, int]:
        return {
            MESSAGES: segments(self.port + 2 * self._nodes, self._nodes),
            ENTRIES: sum(shard["commit"] for shard in self._led_shards()),
            SYNCS: sum(status["log"]["syncs"] for status in self._statuses()),
        }


class PeerCluster(Peer):
    """Three copies of each key here too, but a primary does not wait for its two replicas."""

    def __init__(self, program: str, nodes: int) -> None:
        super().__init__(program)
        self.name += " Cluster"
        self.scenario = USUAL
        self._nodes, self._shards = nodes, nodes // 3

    def commands(self) -> list[list[object]]:
        self.port = free_ports(2 * self._nodes)
        commands = []
        for index in range(self._nodes):
            (folder := self.folder / str(index)).mkdir()
            flags = ["--cluster-enabled", "yes", "--cluster-port", self.port + self._nodes + index]
            commands.append([*self._command(self.port + index, folder), *flags, "--repl-diskless-sync-delay", 0])
        return commands

    def is_ready(self) -> bool:
        # Not short-circuited: every node must take its next step.
        return sum(self._join(index) for index in range(self._nodes)) == self._nodes

    def _join(self, index: int) -> bool:
        """Takes a node's next step into the cluster, and returns whether it had arrived."""

        def ask(*words: object) -> str:
            return self.ask(*map(str, words), process=index)

        info, role = ask("CLUSTER", "INFO"), ask("INFO", "replication")
        if index > 0 and "cluster_known_nodes:1\r" in info:
            ask("CLUSTER", "MEET", "127.0.0.1", self.port, self.port + self._nodes)
        # The first fails once it is done, and the second until the primary is known.
        with contextlib.suppress(Failure):
            if index < self._shards:
                ask("CLUSTER", "ADDSLOTSRANGE", index * SLOTS // self._shards, (index + 1) * SLOTS // self._shards - 1)
            elif "role:master" in role:
                ask("CLUSTER", "REPLICATE", self.ask("CLUSTER", "MYID", process=index % self._shards))
        return "cluster_state:ok" in info and (index < self._shards or "master_link_status:up" in role)

    def shard_ports(self) -> list[int]:
        return [self.port + shard for shard in range(self._shards)]

    def counters(self) -> dict[str, int]:
        return {MESSAGES: segments(self.port, 2 * self._nodes)}


def _tagged(words: tuple[str, ...], shard: int, shards: int) -> tuple[str, ...]:
    tag = next(tag for tag in itertools.count() if binascii.crc_hqx(b"%d" % tag, 0) % SLOTS * shards // SLOTS == shard)
    return tuple(f"{{{tag}}}{word}" if word == KEY else word for word in words)


def generators(cluster: OwnCluster | PeerCluster, load: Load, is_plain: bool) -> list[tuple[int, Load]]:
    """The load of each port. Cluster clients go to the leaders, with keys of their shards."""
    nodes = len(cluster.processes)
    clients = cluster.scenario.clients_per_node
    keys = cluster.scenario.keys
    if is_plain:
        return [(cluster.port + index, replace(load, clients=clients, keys=keys)) for index in range(nodes)]
    ports = cluster.shard_ports()
    count = len(ports)
    load = replace(load, clients=clients * nodes // count, keys=keys // count)
    return [
        (port, replace(load, command=_tagged(load.command, shard, count), filler=_tagged(load.filler, shard, count)))
        for shard, port in enumerate(ports)
    ]


def _turn(cluster: OwnCluster | PeerCluster, loads: list[tuple[int, Load]], work: float) -> dict[str, float]:
    pids = [process.pid for process in cluster.processes]
    in_flight = loads[0][1].clients * loads[0][1].pipeline
    each = in_flight * max(4, round(work * len(pids) / len(loads) / in_flight))
    counters, clocks = cluster.counters(), list(map(cpu_seconds, pids))
    generator_seconds = -children_cpu_seconds()
    with ThreadPoolExecutor(len(loads)) as pool:
        list(pool.map(lambda pair: pair[1].run(pair[0], each), loads))
    generator_seconds += children_cpu_seconds()
    settle(pids)
    count = each * len(loads)
    times = [(cpu_seconds(pid) - before) / count * 1e6 for pid, before in zip(pids, clocks, strict=True)]
    rates = {metric: (value - counters[metric]) / count * 1000 for metric, value in cluster.counters().items()}
    rates[GENERATORS] = generator_seconds / count * 1e6
    return {PROJECTED: 1e6 / max(times), BUSIEST: max(times), TOTAL: sum(times)} | rates


def _steadily(cluster: OwnCluster | PeerCluster, work: Callable[[], Result]) -> Result:
    """Repeats work during which a leader has changed, because the generators follow no redirect."""
    for _ in range(3):
        try:
            return work()
        except Failure as failure:
            if "MOVED" not in str(failure):
                raise
            note(f"  {cluster.name}: a leader has changed; trying again")
            time.sleep(1)
    raise Failure(f"{cluster.name}: the leaders keep changing")


def steady_turn(cluster: OwnCluster | PeerCluster, load: Load, is_plain: bool, work: float) -> dict[str, float]:
    return _steadily(cluster, lambda: _turn(cluster, generators(cluster, load, is_plain), work))


def _fill(cluster: OwnCluster | PeerCluster, is_plain: bool) -> None:
    for port, load in generators(cluster, LOADS["get"], is_plain)[: 1 if is_plain else None]:
        cluster.fill(load.filler, load.keys, port=port)


def _measure(setup: Setup, system: str, clusters: list[OwnCluster | PeerCluster], names: list[str]) -> list[Figure]:
    figures, is_filled = [], False
    # The script needs keys without a string, and reads need keys with one.
    for name in sorted(names, key=lambda name: "script" not in name):
        note(f"  {system}: {LOADS[name].title}{clusters[0].scenario.suffix}")
        if "script" not in name and not is_filled:
            is_filled = True
            for cluster in clusters:
                _steadily(cluster, partial(_fill, cluster, system == PLAIN))
        turns: list[list[dict[str, float]]] = [[] for _ in clusters]
        # The first round warms up.
        for _ in range(setup.rounds + 1):
            for cluster, own in zip(clusters, turns, strict=True):
                own.append(steady_turn(cluster, LOADS[name], system == PLAIN, WORK[name] * setup.turn_seconds))
        for cluster, own in zip(clusters, turns, strict=True):
            workload = _workload(name, len(cluster.processes), cluster.scenario)
            figures += [summary("scaling", workload, system, metric, [one[metric] for one in own[1:]]) for metric in own[0]]
    return figures


def _workload(name: str, nodes: int, scenario: Scenario) -> str:
    return f"{LOADS[name].title}; {nodes} nodes{scenario.suffix}"


def measure(setup: Setup) -> list[Figure]:
    names, figures = [name for name in WORK if name in setup.loads], []
    runs = [run for name in setup.scenarios or RUNS for run in RUNS[name]]
    for system, scenario in runs if names else ():
        clusters: list[OwnCluster | PeerCluster] = [
            OwnCluster(setup.cyclades, nodes, scenario) if system else PeerCluster(setup.peer, nodes)
            for nodes in scenario.shards
        ]
        with running(setup.scratch, *clusters):
            figures += _measure(setup, system or clusters[0].name, clusters, names)
    return figures


def targets(figures: list[Figure]) -> list[Target]:
    rates = {f.workload: f.value for f in figures if (f.part, f.system, f.metric) == ("scaling", PLAIN, PROJECTED)}
    mean = statistics.geometric_mean
    bars: list[tuple[str, Scenario, int, Callable[[list[float]], float], float]] = [
        ("over 3 nodes, at 6: geometric mean", USUAL, 6, mean, 1.2),
        ("over 3 nodes, at 12: geometric mean", USUAL, 12, mean, 1.7),
        ("over 3 nodes, at 12: lowest", USUAL, 12, min, 0.9),
        ("at 12, 16 shards: geometric mean", MANY_SHARDS, 12, mean, 1.25),
        ("at 12, 128 clients each: geometric mean", MANY_CLIENTS, 12, mean, 1.7),
        ("at 12, 128 clients each: lowest", MANY_CLIENTS, 12, min, 1.0),
    ]

    def gains(scenario: Scenario, nodes: int) -> list[float]:
        return [rates[_workload(name, nodes, scenario)] / rates[_workload(name, 3, scenario)] for name in WORK]

    return [
        Target(f"projected gain {title}", summarize(gains(scenario, nodes)), least)
        for title, scenario, nodes, summarize, least in bars
        if all(_workload(name, 3, scenario) in rates for name in WORK)
    ]
