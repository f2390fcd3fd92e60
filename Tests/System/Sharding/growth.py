"""Clusters grow under load: with --shards auto from three nodes to six, and past 32 nodes."""

import json
import random
import time
import unittest

from bank import ACCOUNTS, connect, load, total, transfer
from harness import wait_for
from nodes import Node, NodeTest

KEYS = 200_000
KEPT = KEYS // 20


def value(key):
    return b"%010d" % key * 100


def report(node):
    return json.loads(connect(node).execute_command("CYCLADES", "STATUS"))


def batches(start, end):
    return [range(first, first + 1000) for first in range(start, end, 1000)]


class GrowthTest(NodeTest):
    def step(self, client):
        transfer(client)
        keys, pipeline = random.sample(range(KEPT), 4), client.pipeline(transaction=False)
        for key in keys:
            pipeline.get(key).set(key, value(key))
        self.assertEqual(pipeline.execute()[::2], [value(key) for key in keys])
        if random.random() < 0.02:
            self.assertEqual(total(client.mget(ACCOUNTS)), 0)

    def shares(self, nodes):
        """The share of all keys on each node, once all are within bounds and nothing moves."""
        time.sleep(0.5)
        views = [report(node)["shards"] for node in nodes]
        reasons = {shard["reason"] for view in views for shard in view if shard.get("reason")}
        self.reasons |= reasons
        shares = [sum(shard["keys"] for shard in view if shard["role"] != "none") / KEYS for view in views]
        is_settled = not reasons and abs(sum(shares) - 3) < 0.01
        return is_settled and all(0.3 <= share <= 0.7 for share in shares) and shares

    def test_growth(self):
        nodes, self.reasons = self.nodes(3, "--shards=auto", "--request-timeout=4"), set()
        client = connect(nodes[0])
        for keys in batches(0, KEYS):
            client.mset({key: value(key) for key in keys})

        def shard_count():
            return len(nodes[0].status()["shards"])

        with load(nodes, self.step) as counts:
            self.assertEqual(shard_count(), 1)
            began, joined = time.monotonic(), [Node(self, number) for number in (4, 5, 6)]
            for node in joined:
                node.start(f"--join=127.0.0.1:{nodes[0].plain}")
            for node in joined:
                node.text("/readyz")
            with load(joined, self.step):
                shares = wait_for(lambda: self.shares(nodes + joined), seconds=began + 120 - time.monotonic())
                held = ", ".join(f"{share:.0%}" for share in shares)
                print(f"After {time.monotonic() - began:.0f} s: {shard_count()} shards; the nodes hold {held}.")
                self.assertTrue(any("size" in reason for reason in self.reasons), self.reasons)
                for keys in batches(KEPT, KEYS):
                    self.assertEqual(client.mget(keys), [value(key) for key in keys])
                    self.assertEqual(client.delete(*keys), len(keys))
                began, before = time.monotonic(), shard_count()
                wait_for(lambda: shard_count() == 1)
                print(f"{before} shards were merged into one {time.monotonic() - began:.0f} s after the deletion.")
        self.assertEqual(client.dbsize(), KEPT + len(ACCOUNTS))
        self.assertEqual(total(client.mget(ACCOUNTS)), 0)
        print(f"No client saw an error in {sum(counts):,} transfers and pipelines through the founders.")

    def test_past_32_nodes(self):
        nodes = self.nodes(30, "--shards=16")
        wait_for(lambda: nodes[0].status()["clusterVersion"] >= 5)
        joined = [Node(self, number) for number in range(31, 36)]
        with load(nodes[-2:]):
            for node in joined:
                node.start(f"--join=127.0.0.1:{nodes[0].plain}", "--request-timeout=60")
                node.text("/readyz")
            wait_for(lambda: all(len(report(node)["nodes"]) == 35 for node in nodes + joined))
            wait_for(lambda: not report(nodes[0]).get("mapLearners"))
        # A node without a replica of the map restarts while one of its voters is down.
        for node in (nodes[0], joined[-1]):
            node.kill()
        joined[-1].start()
        joined[-1].text("/readyz")
        with load(joined[-1:]):
            self.assertEqual(total(connect(joined[-1]).mget(ACCOUNTS)), 0)
        self.assertEqual(len(joined[-1].status()["nodes"]), 35)


if __name__ == "__main__":
    unittest.main()
