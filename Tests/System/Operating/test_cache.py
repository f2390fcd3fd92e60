"""Three nodes as a cache, and their resident memory."""

import json
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis
from harness import wait_for
from nodes import NodeTest
from redis.crc import key_slot

MIB = 1 << 20
SESSIONS = [f"session:{number}" for number in range(200)]
CREATE = "return redis.call('SETRANGE', KEYS[1], ARGV[1], 'v')"


def memory(node, field="RssAnon"):
    return int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10


def faults(node):
    return int(Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()[7])


def store(client, keys, size, **options):
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.set(key, bytes(size), **options)
    pipeline.execute()


def overwrite(client, size):
    for first in range(0, 1200, 10):
        store(client, [f"{{{first}}}{number}" for number in range(10)], size // 1200)


def used(node):
    with redis.Redis("127.0.0.1", node.cluster) as client:
        return client.info("memory")["used_memory"]


class CacheTest(NodeTest):
    shape = ("--shards=1",)

    def cache(self, policy, mebibytes=8):
        self.limit = mebibytes * MIB
        return self.nodes(3, *self.shape, f"--max-memory={self.limit}", f"--max-memory-policy={policy}")

    def assert_full(self, nodes):
        for node in nodes:
            wait_for(lambda node=node: used(node) < self.limit)
            self.assertGreater(used(node), 0.9 * self.limit)

    def test_writers_wait(self):
        nodes = self.cache("allkeys-lru")
        store(nodes[0].client(), range(50_000), 100)
        with ThreadPoolExecutor(30) as pool:
            keys = [[f"{writer}:{number}" for number in range(30)] for writer in range(30)]
            list(pool.map(store, [node.client() for node in nodes * 10], keys, [100_000] * 30))
        self.assert_full(nodes)
        self.assertLess(nodes[0].client().info("memory")["used_memory_peak"], 2 * self.limit)

    def test_short_commands_that_add_much(self):
        nodes = self.cache("volatile-lru")
        pipeline = nodes[0].client().pipeline(transaction=False)
        for number in range(300):
            pipeline.setrange(number, 200_000, "x").expire(number, 1000)
        pipeline.execute()
        self.assert_full(nodes)

    def test_copies_and_scripts(self):
        nodes = self.cache("allkeys-lru", mebibytes=16)
        script = "redis.call('SET', KEYS[1], string.rep('v', 20000))"

        def create(number):
            pipeline = nodes[number % 3].client().pipeline(transaction=False)
            pipeline.set(f"{{{number}}}", bytes(100_000))
            for copy in range(100):
                pipeline.copy(f"{{{number}}}", f"{{{number}}}{copy}")
            for made in range(500):
                pipeline.eval(script, 1, f"{{{number}}}:{made}")
            pipeline.execute()

        with ThreadPoolExecutor(6) as pool:
            list(pool.map(create, range(6)))
        self.assert_full(nodes)

    def test_scripts_start_slowly(self):
        nodes = self.cache("allkeys-lru", mebibytes=16)
        pipeline = nodes[0].client().pipeline(transaction=False)
        for number in range(100):
            pipeline.eval(CREATE, 1, number, MIB)
        self.assertEqual(pipeline.execute(), [MIB + 1] * 100)
        self.assertLess(nodes[0].client().info("memory")["used_memory_peak"], 3 * self.limit)

    def test_scripts_that_suddenly_add_much(self):
        nodes = self.cache("allkeys-lru")
        sizes = [1] * 200 + [MIB // 2] * 40

        def create(writer):
            pipeline = nodes[writer].client().pipeline(transaction=False)
            for number, size in enumerate(sizes):
                pipeline.eval(CREATE, 1, f"{{tag}}{writer}:{number}", size - 1)
            return pipeline.execute()

        with ThreadPoolExecutor(3) as pool:
            self.assertEqual(list(pool.map(create, range(3))), [sizes] * 3)
        self.assert_full(nodes)

    def test_transactions_that_add_much(self):
        nodes = self.cache("volatile-lru")
        client = nodes[0].client()
        client.set("{source}", bytes(MIB // 2))
        pipeline = client.pipeline(transaction=False)
        for number in range(80):
            key = f"{{source}}{number}"
            pipeline.execute_command("MULTI").execute_command("copy", "{source}", key)
            pipeline.expire(key, 1000).execute_command("EXEC")
        self.assertEqual(pipeline.execute()[3::4], [[1, 1]] * 80)
        self.assert_full(nodes)

    def test_a_large_value_displaces_only_its_size(self):
        nodes = self.cache("allkeys-lru", mebibytes=32)
        client = nodes[0].client()
        store(client, range(4000), 10_000)
        client.set("large", bytes(24 * MIB))
        self.assert_full(nodes)
        self.assertEqual(client.strlen("large"), 24 * MIB)

    def test_lower_limit(self):
        nodes = self.cache("allkeys-lfu")
        store(nodes[0].client(), range(8000), 1000)
        self.limit //= 4
        nodes[1].client().config_set("maxmemory", self.limit)
        self.assert_full(nodes)

    def test_refusals_evict_nothing(self):
        client = self.cache("volatile-lru")[0].client()
        store(client, SESSIONS, 100, ex=1000)
        self.assertRaises(redis.OutOfMemoryError, client.set, "huge", bytes(self.limit), ex=1000)
        self.assertRaises(redis.OutOfMemoryError, client.setrange, "huge", self.limit + 1, "x")
        self.assertRaises(redis.OutOfMemoryError, client.eval, CREATE, 1, "huge", self.limit + 1)
        transaction = client.pipeline()
        for _ in range(9):
            transaction.rpush("huge", bytes(MIB))
        self.assertRaises(redis.OutOfMemoryError, transaction.execute)
        self.assertEqual(client.dbsize(), len(SESSIONS))
        with self.assertRaises(redis.OutOfMemoryError):
            for number in range(200):
                client.set(number, bytes(100_000))
        self.assertEqual(client.exists(*range(number)), number)
        self.assertEqual(client.exists(*SESSIONS), 0)

    def test_an_oversized_append_evicts_nothing(self):
        nodes = self.cache("allkeys-lru")
        client = nodes[0].client()
        store(client, SESSIONS, 100)
        client.set("log", bytes(5 * MIB))
        for other in [node.client() for node in nodes * 2]:
            self.assertRaises(redis.OutOfMemoryError, other.append, "log", bytes(4 * MIB))
        self.assertEqual(client.append("log", bytes(MIB)), 6 * MIB)
        self.assertEqual(client.exists(*SESSIONS), len(SESSIONS))

    def test_sessions_outlive_the_pages_of_one_shard_and_a_leader(self):
        nodes = self.cache("volatile-lru")
        client = nodes[1].client()
        store(client, range(20_000), 1)
        store(client, SESSIONS, 200, ex=1000)
        for step in range(60):
            if step == 40:
                nodes[0].process.terminate()
                nodes[0].process.wait()
            store(client, [f"{{pages}}:{step}:{number}" for number in range(40)], 10_000, ex=1000)
            self.assertEqual(client.mget(SESSIONS).count(None), 0, f"in step {step}")
            time.sleep(0.02)

    def test_memory_follows_the_data(self):
        nodes = self.nodes(3, *self.shape)
        client, size = nodes[0].client(), 120 * MIB
        empty = memory(nodes[2])
        overwrite(client, size)
        wait_for(lambda: used(nodes[2]) > size)
        before = memory(nodes[2], "VmHWM")
        nodes[2].process.send_signal(signal.SIGSTOP)
        for _ in range(4):
            overwrite(client, size)
        client.set("last", bytes(MIB))
        nodes[2].process.send_signal(signal.SIGCONT)
        wait_for(lambda: used(nodes[2]) == used(nodes[0]) > size + MIB)
        self.assertLess(memory(nodes[2], "VmHWM") - before, size / 3)
        client.flushall()
        wait_for(lambda: all(memory(node) - empty < size / 4 for node in nodes))

    def test_a_snapshot_replaces_the_state_without_a_second_copy(self):
        nodes = self.nodes(3, *self.shape)
        client, size = nodes[0].client(), 120 * MIB
        overwrite(client, size)
        wait_for(lambda: used(nodes[2]) > size)
        before = memory(nodes[2], "VmHWM")
        nodes[2].process.kill()
        nodes[2].process.wait()
        for _ in range(4):
            overwrite(client, size)
        client.set("last", bytes(MIB))
        nodes[2].start()
        nodes[2].text("/readyz")
        wait_for(lambda: used(nodes[2]) == used(nodes[0]) > size + MIB)
        self.assertLess(memory(nodes[2], "VmHWM") - before, size / 3)

    def test_gaps_between_keys_are_returned_once(self):
        (node,) = self.nodes(1, *self.shape)
        client, count, size = node.client(), 5000, 40_000
        fill = "redis.call('SETRANGE', KEYS[1], 0, string.rep('x', ARGV[1])) redis.call('SET', KEYS[2], string.rep('y', 600))"
        for number in range(count):
            client.eval(fill, 2, f"{{{number}}}page", f"{{{number}}}user", size)
        full = memory(node)
        client.delete(*(f"{{{number}}}page" for number in range(count)))
        wait_for(lambda: full - memory(node) > 0.7 * count * size)
        self.assertTrue(client.memory_purge())

        def is_at_rest():
            # A pass maps a block of each size, whose first page faults.
            before = faults(node)
            time.sleep(5)
            return faults(node) - before < 50

        wait_for(is_at_rest, "the passes to stop")


class ShardedCacheTest(CacheTest):
    shape = ("--shards=16", "--reactors=2")

    def test_a_dead_shard_holds_up_no_other(self):
        one, *others = self.nodes(5, "--shards=16", "--max-memory=4MB", "--max-memory-policy=allkeys-lru")
        client = one.client()
        shards = json.loads(client.execute_command("CYCLADES", "STATUS"))["shards"]

        def holders(tag):
            slot = key_slot(tag.encode())
            return next(set(shard["planned"]) for shard in shards if shard["firstSlot"] <= slot <= shard["lastSlot"])

        tags = [f"{{{number}}}" for number in range(200)]
        lost = holders(dead := next(tag for tag in tags if 1 in holders(tag))) - {1}
        alive = next(tag for tag in tags if 1 in holders(tag) and not lost <= holders(tag))
        for node in others:
            if node.id in lost:
                node.kill()
        stuck = [one.client().connection_pool.make_connection() for _ in range(10)]
        for connection in stuck:
            connection.send_command("SET", dead, bytes(300_000))
        store(client, [f"{alive}{number}" for number in range(100)], 100_000)
        self.assertFalse(any(connection.can_read() for connection in stuck))
