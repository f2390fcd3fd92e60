"""Runs rungs on the nodes of Benchmarks/ladder, and checks their replies against their final state."""

import contextlib
import json
import os
import tempfile
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from dialogue import Dialogue
from rounds import cpu_seconds, settle
from rungs import KEYS, Rung, Turn
from servers import Failure, free_ports

# Callers that fill or audit counters.
BULK_CALLERS = 512


@dataclass(frozen=True)
class Tally:
    """See Tally.swift."""

    operations: int = 0
    sampled_writes: int = 0
    sum_of_replies: int = 0

    def __add__(self, other: "Tally") -> "Tally":
        return Tally(
            self.operations + other.operations,
            self.sampled_writes + other.sampled_writes,
            self.sum_of_replies + other.sum_of_replies,
        )


class Nodes:
    """The processes of one layer."""

    name = "Cyclades"

    def __init__(
        self, cleanup: contextlib.ExitStack, program: Path, scratch: Path, rung: Rung, env: Mapping[str, str] | None = None
    ) -> None:
        folder = cleanup.enter_context(tempfile.TemporaryDirectory(dir=scratch))
        port = free_ports(rung.nodes)

        def start(node: int) -> Dialogue:
            words = (rung.layer, rung.shards, rung.keys, node, f"{folder}/{node}", port, rung.nodes)
            return Dialogue(cleanup, program, *words, env=env)

        self._start = start
        self._nodes = [start(node + 1) for node in range(1 if rung.layer == "language" else rung.nodes)]
        self._clients: list[Dialogue] = []
        # By load.
        self._filled: dict[str, int] = {}
        self._tallies: dict[str, Tally] = {}
        for node in self._nodes:
            node.receive()

    def pids(self) -> list[int]:
        return [node.pid for node in self._nodes + self._clients]

    def reports(self) -> list[Any]:
        """The status of an app, from each node."""
        for node in self._nodes:
            node.send("report")
        return [json.loads(node.receive()) for node in self._nodes]

    def prepare(self, rung: Rung) -> None:
        """Creates the counters that do not exist yet."""
        if rung.from_client and not self._clients:
            self._clients.append(self._start(0))
            self._clients[0].receive()
        if (first := self._filled.get(rung.load, 0)) < rung.keys:
            tally = self._ask("fill", rung, [BULK_CALLERS], first_key=first)
            self._tallies[rung.load] = self._tallies.get(rung.load, Tally()) + tally
            self._filled[rung.load] = rung.keys

    def turn(self, rung: Rung, seconds: float) -> Turn:
        count = 1 if rung.from_client else len(self._nodes)
        callers = [len(range(index, rung.callers, count)) for index in range(count)]
        cpu, started = sum(map(cpu_seconds, self.pids())), time.monotonic()
        tally = self._ask(rung.action, rung, callers, deadline=started + seconds)
        self._tallies[rung.load] += tally
        return Turn(tally.operations, time.monotonic() - started, sum(map(cpu_seconds, self.pids())) - cpu)

    def fill_without(self, lost: int, fault: int, rung: Rung) -> float:
        """Sends a node a signal, and returns the seconds in which another then updates each key."""
        started = time.monotonic()
        os.kill(self._nodes.pop(lost - 1).pid, fault)
        self._ask("fill", rung, [rung.keys])
        return time.monotonic() - started

    def check(self, rung: Rung) -> None:
        replied, stored = self._tallies[rung.load], self._ask("audit", rung, [BULK_CALLERS])
        if replace(replied, operations=0) != stored:
            raise Failure(
                f"wrong results in '{rung.title}': {replied.sampled_writes} replies add up to {replied.sum_of_replies},"
                f" but the state implies {stored.sampled_writes} that add up to {stored.sum_of_replies}"
            )

    def log_entries(self, rung: Rung) -> int:
        """The entries of all groups that the first node has applied. Only the layer `core` reports them."""
        return self._ask("entries", rung, [0]).operations

    def idle_actor_bytes(self, rung: Rung) -> float:
        """Prepares new nodes, and returns a replica's growth for each actor beyond the first 100,000."""
        sizes = []
        for keys in (KEYS, rung.keys):
            self.prepare(replace(rung, keys=keys))
            settle(self.pids(), interval=0.5)
            sizes.append(sum(node.memory("RssAnon") for node in self._nodes) / len(self._nodes))
        return (sizes[1] - sizes[0]) / (rung.keys - KEYS)

    def _ask(self, action: str, rung: Rung, callers: list[int], first_key: int = 0, deadline: float = 0) -> Tally:
        """Sends a request to as many nodes as `callers` has counts."""
        nodes = self._clients if rung.from_client else self._nodes[: len(callers)]
        for node, count in zip(nodes, callers, strict=True):
            node.send(action, rung.load, first_key, rung.keys, count, int(deadline * 1e9))
        return sum((Tally(*map(int, node.receive().split())) for node in nodes), Tally())
