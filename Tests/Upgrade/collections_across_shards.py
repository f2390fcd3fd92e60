"""Upgrades three nodes of release 0.2.0 or later one at a time, under checked transactions on large collections.

Usage: collections_across_shards.py OLD_BINARY NEW_BINARY
"""

import contextlib
import random
import sys
import tempfile
import threading
import time
from pathlib import Path

import redis
from rolling import Cluster
from servers import wait_for

SIZE = 2000
# Scripts get whole values from the other shard. Each moves one element, and counts that in KEYS[3].
MOVES = {
    "set": "local m = redis.call('SPOP', KEYS[1]) if m then redis.call('SADD', KEYS[2], m) end",
    "list": "local m = redis.call('LPOP', KEYS[1]) if m then redis.call('RPUSH', KEYS[2], m) end",
    "zset": "local m = redis.call('ZPOPMIN', KEYS[1]) if m[1] then redis.call('ZADD', KEYS[2], m[2], m[1]) end",
    "hash": "local m = redis.call('HRANDFIELD', KEYS[1]) "
    "if m then redis.call('HDEL', KEYS[1], m) redis.call('HSET', KEYS[2], m, 1) end",
}
READS = {"set": ["SMEMBERS"], "list": ["LRANGE", 0, -1], "zset": ["ZRANGE", 0, -1], "hash": ["HKEYS"]}


class Mover(threading.Thread):
    """Moves elements between two collections in different shards. Together they must always have each once."""

    def __init__(self, nodes, kind):
        super().__init__(daemon=True)
        self.clients = [node.client() for node in nodes]
        self.kind = kind
        # Slots 15495 and 3300.
        self.keys = [f"{{a}}{kind}", f"{{b}}{kind}"]
        self.elements = [b"element-%05d" % number for number in range(SIZE)]
        self.count = self.unknown = self.acknowledged = 0
        self.faults = []
        self.stopping = threading.Event()

    def fill(self):
        client, elements = self.clients[0], random.sample(self.elements, SIZE)
        for key, half in zip(self.keys, (elements[::2], elements[1::2]), strict=True):
            if self.kind == "hash":
                client.hset(key, mapping=dict.fromkeys(half, 1))
            elif self.kind == "zset":
                client.zadd(key, {element: random.random() for element in half})
            else:
                client.execute_command("SADD" if self.kind == "set" else "RPUSH", key, *half)

    def run(self):
        while not self.stopping.is_set():
            try:
                self.move()
                random.choice([self.swap, self.check, self.pipeline])()
                # Enough for the cluster's wait for writes, without many more transactions.
                self.acknowledged += 10
            except redis.RedisError:
                time.sleep(0.02)

    def move(self):
        script = MOVES[self.kind] + " return redis.call('INCR', KEYS[3])"
        self.unknown += 1
        count = random.choice(self.clients).eval(script, 3, *random.sample(self.keys, 2), f"moves:{self.kind}")
        if not self.count < count <= self.count + self.unknown:
            self.faults.append(f"{self.kind}: move {count} follows {self.count}, with {self.unknown} outstanding")
        self.unknown -= count - self.count
        self.count = count

    def pipeline(self):
        """An upgraded node runs these scripts and blocks in one batch, whose steps the older nodes apply."""
        first, second = (f"{key}:count" for key in self.keys)
        script = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}"
        pipeline = random.choice(self.clients).pipeline(transaction=False)
        for _ in range(3):
            pipeline.eval(script, 2, first, second)
            pipeline.execute_command("MULTI").execute_command("INCR", first).execute_command("INCR", second)
            pipeline.execute_command("EXEC")
        pairs = [reply for reply in pipeline.execute() if isinstance(reply, list)]
        if len(pairs) != 6 or any(a != b for a, b in pairs) or pairs != sorted(pairs):
            self.faults.append(f"{self.kind}: a pipeline counted {pairs}")

    def swap(self):
        first, second = self.keys
        transaction = random.choice(self.clients).pipeline()
        transaction.rename(first, "aside").rename(second, first).rename("aside", second).execute()

    def check(self):
        transaction = random.choice(self.clients).pipeline()
        name, *arguments = READS[self.kind]
        for key in self.keys:
            transaction.execute_command(name, key, *arguments)
        first, second = transaction.execute()
        if sorted([*first, *second]) != self.elements:
            self.faults.append(f"{self.kind}: {len(first)} and {len(second)} elements are not the {SIZE} given")


def split_often(node, stopping):
    """Automatic shards merge again when they are cold, so the layout keeps changing."""
    while not stopping.is_set():
        with contextlib.suppress(redis.RedisError):
            if len(node.status()["shards"]) < 3:
                node.client().execute_command("CYCLADES", "NODES", "SPLIT", 0)
        stopping.wait(1)


def write_snapshots(cluster):
    """A replica that restarts from a snapshot has other leaves in its trees than the rest."""

    def snapshots():
        return [set(node.data.glob("snapshot-*[0-9]")) for node in cluster.nodes]

    def fill():
        for key in ("{a}filler", "{b}filler"):
            cluster.nodes[0].client().set(key, bytes(1 << 20))
        return all(len(now - then) >= 2 for now, then in zip(snapshots(), before, strict=True))

    before = snapshots()
    wait_for(fill, "snapshots", seconds=300)


def upgrade(old, new, folder, shards):
    with contextlib.ExitStack() as stack:
        cluster = Cluster(folder, new, ["--shards", shards], stack)
        first = cluster.nodes[0]
        cluster.writers = [Mover(cluster.nodes, kind) for kind in MOVES]
        for node in cluster.nodes:
            node.start(old)
        first.ready()
        cluster.await_health()
        version = first.status()["nodes"][0]["supportedVersion"]
        wait_for(lambda: cluster.versions() == [version] * 3, f"cluster version {version}")
        for mover in cluster.writers:
            mover.fill()
            mover.start()
            stack.callback(mover.stopping.set)
        if shards == "auto":
            threading.Thread(target=split_often, args=(first, cluster.writers[0].stopping), daemon=True).start()
            wait_for(lambda: len(first.status()["shards"]) > 1, "a split")
        write_snapshots(cluster)

        for node in cluster.nodes:
            assert cluster.versions() == [version] * 3
            cluster.replace(node, new)
        latest = first.status()["nodes"][0]["supportedVersion"]
        wait_for(lambda: cluster.versions() == [latest] * 3, f"cluster version {latest}")
        # The audits have resumed, and must find nothing after further restarts.
        write_snapshots(cluster)
        for node in cluster.nodes:
            cluster.replace(node, new)

        for mover in cluster.writers:
            assert mover.is_alive()
            mover.stopping.set()
            mover.join()
            mover.move()
            mover.check()
            assert not mover.faults, mover.faults
        for node in cluster.nodes:
            cluster.stop(node)
        return sum(mover.count for mover in cluster.writers)


def main(old, new):
    for shards in ("16", "auto"):
        with tempfile.TemporaryDirectory() as scratch:
            count = upgrade(old, new, Path(scratch), shards)
        print(f"--shards {shards}: upgraded under {count} moves between collections; none lost, no replica diverged.")


if __name__ == "__main__":
    main(*sys.argv[1:])
