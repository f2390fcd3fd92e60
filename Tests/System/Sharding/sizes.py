"""Large keys, values and pipelines work on many shards at the default settings."""

import socket
import threading
import unittest
from contextlib import suppress

import redis
from bank import connect, load
from harness import wait_for
from nodes import NodeTest

MB = 1 << 20
# Of 16 shards, these are in four different ones.
A, B, C, D = "a", "b", "c", "d"


def count(client):
    client.incr("{b}bystander")


def fill(client, key, call, total):
    for first in range(0, total, 5000):
        client.eval(f"for i = {first}, {first + 4999} do redis.call({call}) end", 1, key)


class SizesTest(NodeTest):
    def expect_nothing_open(self, nodes):
        wait_for(lambda: all(node.metrics()["transactions_open"] == 0 for node in nodes), seconds=30)

    def test_values_move_in_pieces(self):
        nodes = self.nodes(3, "--shards=16")
        client = connect(nodes[0])
        with load(nodes[1:], count):
            for key in A, B:
                fill(client, key, "'SADD', KEYS[1], KEYS[1] .. i .. string.rep('x', 1000)", 40_000)
            self.assertEqual(client.sunionstore(C, A, B), 80_000)
            self.assertEqual(client.pipeline().spop(C).rename(C, D).scard(D).execute()[1:], [True, 79_999])
            client.mset({A: b"\x0f" * 40 * MB, B: b"\xf1" * 40 * MB})
            self.assertEqual(client.bitop("XOR", C, A, B), 40 * MB)
            self.assertTrue(client.copy(C, D, replace=True))
            self.assertEqual(client.bitcount(D), 7 * 40 * MB)
            client.rpush("{a}list", "first", b"e" * 40 * MB, "last")
            client.rename("{a}list", "{b}list")
            self.assertEqual([len(one) for one in client.lrange("{b}list", 0, -1)], [5, 40 * MB, 4])
        self.expect_nothing_open(nodes)

    def test_the_largest_value_survives_a_restart(self):
        [node] = self.nodes(1, "--shards=16")
        value = bytes(range(256)) * (2 * MB)
        connect(node).pipeline().set(A, value).set(B, 1).execute()
        with self.assertRaisesRegex(redis.ResponseError, "--max-value"):
            connect(node).set(A, value + b"!")
        node.kill()
        node.start()
        node.text("/readyz")
        self.assertTrue(connect(node).get(A) == value)

    def test_a_node_dies_in_the_middle_of_a_move(self):
        nodes = self.nodes(3, "--shards=16")
        observer = connect(nodes[1])
        fill(observer, A, "'RPUSH', KEYS[1], string.rep('x', 4000)", 100_000)
        # A follower applies a write after its reply.
        clients = [connect(node) for node in nodes]
        wait_for(lambda: len({client.info("memory")["used_memory"] for client in clients}) == 1)
        before = observer.info("memory")["used_memory"]

        def rename():
            with suppress(redis.ConnectionError):
                connect(nodes[0]).rename(A, B)

        with load(nodes[2:], count, ignored=(redis.ResponseError,)) as counts:
            threading.Thread(target=rename).start()
            wait_for(lambda: observer.info("memory")["used_memory"] > before + 100 * MB)
            served = counts[0]
            nodes[0].kill()
            self.assertEqual(sorted(observer.pipeline().llen(A).llen(B).execute()), [0, 100_000])
            wait_for(lambda: counts[0] > served)
        self.expect_nothing_open(nodes[1:])
        self.assertLess(observer.info("memory")["used_memory"], before + 20 * MB)

    def test_a_new_pattern_moves_any_amount(self):
        nodes = self.nodes(3, "--shards=16")
        client = connect(nodes[0])
        keys = [f"queues:{number}" for number in range(50_000)]
        client.mset(dict.fromkeys(keys, "v" * 1000))
        nodes[2].stop()
        with load(nodes[1:2], count):
            nodes[2].start(*nodes[2].flags, "--keep-together=queues:*")
            wait_for(lambda: nodes[0].status()["shards"][0]["keys"] >= len(keys))
        self.assertEqual((client.exists(*keys), client.dbsize()), (len(keys), len(keys) + 1))
        self.expect_nothing_open(nodes)

    def test_a_script_clears_many_keys(self):
        client = connect(self.nodes(3, "--shards=16")[0])
        by_keys = "local n = 0 for _, k in ipairs(redis.call('KEYS', 'p*')) do n = n + redis.call('DEL', k) end return n"
        by_scan = """local at, n = '0', 0 repeat local page = redis.call('SCAN', at, 'MATCH', 'p*') at = page[1]
            for _, k in ipairs(page[2]) do n = n + redis.call('DEL', k) end until at == '0' return n"""
        for script in by_keys, by_scan:
            client.mset({f"p{number}": 1 for number in range(100_000)})
            self.assertEqual((client.eval(script, 0), client.dbsize()), (100_000, 0))

    def test_an_endless_script_is_undone(self):
        nodes = self.nodes(1, "--shards=16", "--request-timeout=3")
        with self.assertRaisesRegex(redis.ResponseError, "limit|timeout"):
            connect(nodes[0]).eval("while true do redis.call('INCR', 'a') redis.call('INCR', 'b') end", 0)
        self.assertEqual(connect(nodes[0]).dbsize(), 0)

    def test_a_pipeline_past_its_limit_gets_an_error(self):
        [node] = self.nodes(1)
        key = "k" * 1000
        connect(node).set(key, "v" * 5000)
        for limit, last in ("1gb", b"+OK"), ("1mb", b"client-query-buffer-limit"):
            connect(node).config_set("client-query-buffer-limit", limit)
            with socket.create_connection(("127.0.0.1", node.plain), timeout=60) as connection:
                connection.sendall(f"GET {key}\r\n".encode() * 100_000 + b"QUIT\r\n")
                *values, end = (line[:100] for line in connection.makefile("rb"))
            self.assertIn(last, end)
            self.assertEqual(len(values) == 200_000, limit == "1gb")


if __name__ == "__main__":
    unittest.main()
