"""Crowds on one key of 16 shards get honest replies, leave no lock, and hold up no other keys."""

import collections
import random
import re
import resource
import signal
import socket
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bank import ACCOUNTS, connect, load, transfer
from harness import wait_for
from nodes import NodeTest

TAKE = b"EVAL \"local id = redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2]) return redis.call('INCR', 'job' .. id)\" 2 a b\r\n"
UNDECLARED = TAKE.replace(b"KEYS", b"ARGV").replace(b'" 2', b'" 0')
# Each client puts its number in place of the #.
OWN_KEY = UNDECLARED.replace(b'" 0', b'" 1 worker#')
OWN_SOURCE = UNDECLARED.replace(b'" 0', b' --#" 0')
NOT_DONE = {b"-TRYAGAIN", b"-CLUSTERDOWN"}


class ContentionTest(NodeTest):
    def setUp(self):
        super().setUp()
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.cluster = self.nodes(3, "--shards=16", "--request-timeout=4")
        wait_for(lambda: all(node.status()["clusterVersion"] >= 7 for node in self.cluster))

    def crowd(self, count, request):
        ports = [self.cluster[number % 3].plain for number in range(count)]
        clients = [self.enterContext(socket.create_connection(("127.0.0.1", port), 60)) for port in ports]
        for number, client in enumerate(clients):
            client.sendall(request.replace(b"#", b"%d" % number))
        return clients

    def settle(self, clients, lost=0):
        """Compares the data with the replies, and returns the number of calls that were done."""
        replies = collections.Counter(client.recv(1000).split()[0] for client in clients)
        self.assertLessEqual(set(replies), {b":1", b"-UNKNOWNOUTCOME", *NOT_DONE})
        client = connect(self.cluster[0])
        first, second = client.pipeline().incrby("a", 0).incrby("b", 0).execute()
        self.assertEqual((second, len(client.keys("job*"))), (first, first))
        self.assertIn(first - replies[b":1"], range(lost + replies[b"-UNKNOWNOUTCOME"] + 1))
        # It needs every lock.
        self.assertTrue(client.flushall())
        return replies[b":1"]

    def test_workers(self):
        for request in TAKE, UNDECLARED, OWN_KEY, OWN_SOURCE:
            self.assertEqual(self.settle(self.crowd(200, request)), 200)

    def test_ten_thousand_waiters(self):
        other = connect(self.cluster[0])
        for request in TAKE, UNDECLARED, OWN_KEY, OWN_SOURCE:
            clients = self.crowd(10_000, request)
            for number in range(20):
                self.assertTrue(other.mset({"{a}other": number, "{b}other": number}))
            self.assertGreater(self.settle(clients), 20)
            for client in clients:
                client.close()
        for node in self.cluster:
            peak = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())
            self.assertLess(int(peak[1]), 400_000)

    def test_dead_node(self):
        clients = self.crowd(150, TAKE)
        # It has just had its turn.
        clients[2].recv(1)
        self.cluster[2].kill()
        del clients[2::3]
        self.assertEqual(self.settle(clients, lost=50), 100)

    def test_paused_node(self):
        clients = self.crowd(600, TAKE)
        clients[2].recv(1, socket.MSG_PEEK)
        self.cluster[2].process.send_signal(signal.SIGSTOP)
        time.sleep(1.5)
        self.cluster[2].process.send_signal(signal.SIGCONT)
        self.assertEqual(self.settle(clients), 600)

    def test_crossing_pipelines(self):
        """The batches of three nodes share a few keys in some shards, and so wait for each other."""
        keys = [f"counter{number}" for number in range(300)]

        def work(number):
            client, chance, replies = connect(self.cluster[number % 3]), random.Random(number), []
            for _ in range(100):
                pipeline, chosen = client.pipeline(transaction=False), chance.sample(keys, 12)
                for key in chosen:
                    pipeline.incr(key)
                replies += zip(chosen, pipeline.execute(), strict=True)
            return replies

        with ThreadPoolExecutor(24) as pool:
            replies = [reply for own in pool.map(work, range(24)) for reply in own]
        totals = zip(keys, map(int, connect(self.cluster[0]).mget(keys)), strict=True)
        self.assertEqual(sorted(replies), sorted((key, count + 1) for key, total in totals for count in range(total)))

    def test_read_only_scripts(self):
        """They see whole transfers, both when their keys are validated and when they have to take locks."""
        source = "local sum = 0 for _, key in ipairs(ARGV) do sum = sum + (redis.call('GET', key) or 0) end return sum"
        client = connect(self.cluster[0])
        for pause in 0, 0.02:
            with load(self.cluster, lambda own, pause=pause: (transfer(own), time.sleep(pause))):
                self.assertEqual({client.eval_ro(source, 0, *ACCOUNTS) for _ in range(100)}, {0})
        self.assertTrue(any(client.mget(ACCOUNTS)))

    def logged(self):
        # The counters are sampled.
        time.sleep(2)
        return float(re.search(r"^cyclades_disk_wal_write_bytes_total (\S+)", self.cluster[0].text("/metrics"), re.MULTILINE)[1])

    def test_logged_bytes(self):
        client = connect(self.cluster[0])
        client.rpush("list", *range(40))
        client.mset({f"value{number}": bytes(20_000) for number in range(40)})
        before = self.logged()
        replies = client.pipeline().incr("a").execute_command("SORT_RO", "list", "GET", "value*").execute()
        self.assertEqual([len(value) for value in replies[1]], [20_000] * 40)
        client.eval("redis.call('INCR', 'a') redis.call('SET', 'b', ARGV[1])", 0, bytes(900_000))
        self.assertLess(self.logged() - before, 1_500_000)

    def test_argument_is_logged_once(self):
        """Also in the first call of a script that leaves its shard, and after a call that happens to stay."""
        client, value = connect(self.cluster[0]), bytes(900_000)
        source = "if redis.call('INCR', KEYS[1]) > 0 then return redis.call('SET', ARGV[1], ARGV[2]) end"
        before = self.logged()
        for count, target in enumerate(["b", "{a}b", "b", "{a}b", "{a}c", "{a}d"], 1):
            self.assertEqual(client.register_script(source)(["a"], [target, value]), b"OK")
            self.assertEqual((client.get(target), int(client.get("a"))), (value, count))
            logged = self.logged()
            self.assertLess(logged - before, 1_500_000, target)
            before = logged

    def test_long_script_with_large_argument(self):
        """It would time out at its coordinator, so even its first call must end up in its shard."""
        client, fields = connect(self.cluster[0]), [f"field{number}" for number in range(200_000)]
        writes = "for field in ARGV[1]:gmatch('%S+') do redis.call('HSET', KEYS[1], field, redis.call('HLEN', KEYS[1])) end"
        computes = "for i = 1, 20000000 do end"
        for key, source in ("a", writes), ("b", f"{computes} {writes}"):
            client.eval(source, 1, key, " ".join(fields))
            self.assertEqual(client.hget(key, fields[-1]), b"199999")

    def test_no_majority(self):
        clients = self.crowd(300, TAKE)
        for node in self.cluster[1:]:
            node.process.send_signal(signal.SIGSTOP)
        for client in clients[::3]:
            client.recv(1, socket.MSG_PEEK)
        for node in self.cluster[1:]:
            node.process.send_signal(signal.SIGCONT)
        self.assertLess(self.settle(clients), 300)


if __name__ == "__main__":
    unittest.main()
