"""Everything that reads a cluster of 16 shards sees each transaction whole or not at all."""

import random
import signal
import time
import unittest

import redis
from bank import ACCOUNTS, connect, load, total
from harness import wait_for
from nodes import Node, NodeTest
from support import CYCLADES


class WholeTest(NodeTest):
    def sharded(self, count, *flags):
        nodes = self.nodes(count, "--shards=16", *flags)
        wait_for(lambda: all(node.status()["clusterVersion"] >= 5 for node in nodes))
        return nodes

    def expect_whole(self, *commands):
        """Loads each copy into an empty cluster, and adds it up."""
        node = Node(self, 9)
        node.start(f"--peers=9=127.0.0.1:{node.peer}")
        node.text("/readyz")
        for command in commands:
            connect(node).flushall()
            self.run_program(CYCLADES, *command.split(), f"--connect=127.0.0.1:{node.plain}")
            self.assertEqual(total(connect(node).mget(ACCOUNTS)), 0, command)

    def test_backups_and_jobs(self):
        nodes, copies = self.sharded(3), []
        with load(nodes * 2):
            for node in nodes:
                self.run_program(CYCLADES, "backup", f"--connect=127.0.0.1:{node.plain}", f"--output=copy-{node.id}")
                connect(node).save()
                copies += [f"restore --input=copy-{node.id}", f"import --from={node.data}/dump.rdb"]
                lines = self.job(f"sort --input redis://127.0.0.1:{node.cluster}/account: --output -")
                self.assertEqual(total([line.split()[-1] for line in lines.splitlines()]), 0)
        self.expect_whole(*copies)

    def test_recovery_from_one_node(self):
        nodes = self.sharded(3)
        with load(nodes * 4, ignored=[redis.RedisError]):
            # The survivor misses what these two exchange last.
            nodes[1].process.send_signal(signal.SIGSTOP)
            for node in nodes:
                node.kill()
        recover = [CYCLADES, "recover", *nodes[0].process.args[2:]]
        self.run_program(*recover, "--export=export")
        self.expect_whole("restore --input=export")
        self.run_program(*recover, "--lost=2,3", "--accept-loss=cyclades")
        nodes[0].start()
        wait_for(lambda: all(shard.get("leader") for shard in nodes[0].status()["shards"]))
        self.assertEqual(total(connect(nodes[0]).mget(ACCOUNTS)), 0)

    def test_eviction(self):
        """A key may be evicted, but none may keep an older value than its partner."""
        nodes = self.sharded(1, "--max-memory=8MB", "--max-memory-policy=allkeys-random")

        def step(client):
            pair, value = random.randrange(300), random.randbytes(30_000)
            keys = [f"left:{pair}", f"right:{pair}"]
            self.assertLessEqual(len(set(client.mget(keys)) - {None}), 1)
            client.mset(dict.fromkeys(keys, value))

        with load(nodes * 4, step, ignored=[redis.OutOfMemoryError]):
            wait_for(lambda: nodes[0].metrics()["store_evicted_keys_total"] > 500)

    def test_expiry(self):
        """Keys that get the same deadline disappear together."""
        client = connect(self.sharded(3)[0])
        for _ in range(20):
            transaction, deadline = client.pipeline(), int(time.time() * 1000) + 50
            for key in "abcd":
                transaction.set(key, 1, pxat=deadline)
            transaction.execute()
            while (values := set(client.mget(*"abcd"))) != {None}:
                self.assertEqual(values, {b"1"})

    def test_large_values_and_many_keys(self):
        client = connect(self.sharded(1)[0])
        for _ in range(34):
            client.rpush("a", bytes(1 << 20))
        client.rename("a", "b")
        self.assertEqual(client.pipeline().copy("b", "a").delete("b").execute(), [True, 1])
        self.assertEqual(client.keys(), [b"a"])
        client.lmove("a", "b")
        self.assertEqual((client.llen("a"), client.llen("b")), (33, 1))
        many = {f"key:{number}": 1 for number in range(50_000)}
        self.assertTrue(client.msetnx(many))
        self.assertEqual(client.delete(*many), len(many))


if __name__ == "__main__":
    unittest.main()
