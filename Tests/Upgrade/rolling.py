"""Upgrades three nodes one at a time under checked load: rolling.py OLD_BINARY NEW_BINARY."""

import contextlib
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import redis
from servers import Node, contents, run, wait_for, write_all_types

# Its last bits differ between cluster versions: a replica that switches at another entry than the rest diverges.
SCRIPT = "redis.call('SET', KEYS[1], string.format('%.17g', math.sinh(ARGV[1])))"


class Writer(threading.Thread):
    """Counts in a key of its own through any node. Each reply must follow the last acknowledged one, and may
    include only those increments whose outcome was unknown."""

    def __init__(self, nodes, key):
        super().__init__(daemon=True)
        self.clients = [node.client() for node in nodes]
        self.key = key
        self.value = self.unknown = self.acknowledged = 0
        self.faults = []
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set():
            try:
                self.check(random.choice(self.clients).incr(self.key) - 1)
                self.value += 1
                self.acknowledged += 1
                self.check(int(random.choice(self.clients).get(self.key) or 0))
                random.choice(self.clients).eval(SCRIPT, 1, f"{self.key}:{random.randrange(50)}", random.random())
            except redis.RedisError as error:
                self.unknown += "refused" not in str(error)
                time.sleep(0.01)

    def check(self, value):
        if not self.value <= value <= self.value + self.unknown:
            self.faults.append(f"{self.key} is {value} after {self.value}, with {self.unknown} unknown outcomes")
        self.unknown -= value - self.value
        self.value = value


class Cluster:
    def __init__(self, folder, new, flags, stack):
        self.new = new
        self.nodes = [stack.enter_context(Node(folder / f"node-{n}", *flags, number=n)) for n in (1, 2, 3)]
        for node in self.nodes:
            node.members = self.nodes
        self.writers = [Writer(self.nodes, f"counter:{number}") for number in range(4)]

    def await_health(self):
        check = [self.new, "status", "--check", "--all-nodes", "--connect", self.nodes[0].address]
        wait_for(lambda: subprocess.run(check, capture_output=True, check=False).returncode == 0, "all nodes to vote")

    def await_writes(self):
        goal = [writer.acknowledged + 200 for writer in self.writers]
        wait_for(lambda: all(w.acknowledged >= n for w, n in zip(self.writers, goal, strict=True)), "writes")

    def stop(self, node):
        node.stop()
        log = node.log.read_text()
        assert "critical" not in log and "refused" not in log, log

    def replace(self, node, binary):
        self.stop(node)
        self.await_writes()
        node.start(binary).ready()
        self.await_health()
        self.await_writes()

    def versions(self):
        return [node.status().get("clusterVersion", 1) for node in self.nodes]


def check_no_way_back(cluster, old):
    """The old release is refused with its folder and with an empty one, and both sides log why."""
    first, _, last = cluster.nodes
    for writer in cluster.writers:
        writer.clients = writer.clients[:2]
    cluster.stop(last)
    assert "needs a Cyclades that supports cluster version" in last.refusal(old)
    shutil.move(last.data, f"{last.data}.kept")
    last.start(old)
    wait_for(lambda: "unknown version" in last.log.read_text(), "the old node to be refused")
    wait_for(lambda: "upgrade Cyclades on node 3" in first.log.read_text(), "the others to name it")
    cluster.await_writes()
    last.stop()
    shutil.rmtree(last.data)
    shutil.move(f"{last.data}.kept", last.data)
    last.start(cluster.new).ready()
    cluster.await_health()


def upgrade(old, new, folder, flags):
    with contextlib.ExitStack() as stack:
        cluster = Cluster(folder, new, flags, stack)
        first, second, third = cluster.nodes
        for node in cluster.nodes:
            node.start(old)
        first.ready()
        cluster.await_health()
        write_all_types(first, "before")
        before = contents(first)
        for writer in cluster.writers:
            writer.start()
        cluster.await_writes()

        cluster.replace(first, new)
        # Until the last node is upgraded, any node can go back.
        cluster.replace(first, old)
        cluster.replace(first, new)
        cluster.replace(second, new)
        assert cluster.versions() == [1, 1, 1]
        assert "cluster version 1, until node 3 supports" in run(new, "status", "--connect", first.address)
        cluster.replace(third, new)
        wait_for(lambda: min(cluster.versions()) > 1, "the cluster version to rise")
        cluster.await_writes()
        check_no_way_back(cluster, old)

        for writer in cluster.writers:
            assert writer.is_alive()
            writer.stopping.set()
            writer.join()
            writer.check(int(third.client().get(writer.key)))
            assert not writer.faults, writer.faults
        after = contents(third)
        assert {key: after.get(key) for key in before} == before
        # Tools of the old release still work with the new cluster.
        run(old, "backup", "--connect", first.address, "--output", folder / "backup")
        run(old, "restore", "--check", "--input", folder / "backup")
        for node in cluster.nodes:
            assert "critical" not in node.log.read_text(), node.log.read_text()
        return sum(writer.acknowledged for writer in cluster.writers)


def main(old, new):
    for flags in (["--shards", "1"], ["--shards", "16", "--reactors", "2"]):
        with tempfile.TemporaryDirectory() as scratch:
            count = upgrade(old, new, Path(scratch), flags)
        print(f"{' '.join(flags)}: upgraded under load; {count} acknowledged increments, none lost or stale.")


if __name__ == "__main__":
    main(*sys.argv[1:])
