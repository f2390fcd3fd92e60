"""Backups, RDB files and jobs have every key once, while shards split, merge and move."""

import contextlib
import itertools
import json
import random
import socket
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import redis
from bank import connect
from harness import wait_for
from nodes import Node, NodeTest
from support import CYCLADES

KEYS = {f"in:{number}": f"w{number % 10} " + "x" * 2000 for number in range(1000)}


def layout(node):
    return {(shard["id"], shard["firstSlot"], shard["lastSlot"]) for shard in node.status()["shards"]}


def sync(client):
    """The file that `redis-cli --rdb` would write."""
    with client, client.makefile("rb") as stream:
        client.sendall(b"SYNC\r\n")
        while (line := stream.readline()) == b"\n":
            pass
        assert line.startswith(b"$"), line
        return stream.read(int(line[1:]))


class ChangesTest(NodeTest):
    def filled(self, count, *flags):
        nodes = self.nodes(count, *flags)
        wait_for(lambda: all(node.status()["clusterVersion"] >= 5 for node in nodes))
        connect(nodes[0]).mset(KEYS)
        return nodes

    def expect_all(self, content):
        """A backup's commands and an RDB file both have each name after its length."""
        self.assertEqual(content.count(b"in:"), len(KEYS))
        for key in KEYS:
            self.assertTrue(any(mark % key.encode() in content for mark in (b"\n%b\r", b"%c%%b" % len(key))), key)

    def back_up(self, node, name, *flags):
        report = self.run_program(CYCLADES, "backup", f"--connect=127.0.0.1:{node.plain}", f"--output={name}", *flags)
        self.assertIn("Backed up 1,000 keys", report)
        self.assertIn("1,000 keys", self.run_program(CYCLADES, "restore", "--check", f"--input={name}"))
        self.expect_all(self.run_program(CYCLADES, "restore", "--commands", f"--input={name}", text=False))

    def copy_in_every_way(self, nodes, number):
        node, client = random.choice(nodes), connect(nodes[0])
        self.back_up(node, f"cut-{number}")
        self.back_up(node, f"each-{number}", "--shard-by-shard")
        connect(node).save()
        self.expect_all((node.data / "dump.rdb").read_bytes())
        self.expect_all(sync(socket.create_connection(("127.0.0.1", node.plain))))
        store = f"redis://127.0.0.1:{node.plain}"
        self.job(f"wordcount --input {store}/in: --output {store}/out:")
        counts = {str(number): b"1" for number in range(len(KEYS))} | {f"w{digit}": b"100" for digit in range(10)}
        self.assertEqual(client.mget(f"out:{word}" for word in counts), list(counts.values()))
        client.delete(*client.keys("out:*"))

    @contextlib.contextmanager
    def repeating(self, change, pause):
        done = threading.Event()

        def run():
            while not done.wait(pause):
                with contextlib.suppress(redis.ResponseError):
                    change()

        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(run)
            try:
                yield
            finally:
                done.set()
                running.result()

    def test_splits_and_merges(self):
        nodes = self.filled(3, "--shards=8")
        admin = connect(nodes[0])
        admin.execute_command("CYCLADES NODES AUTO ON")
        counts = [8]

        def split():
            shards = sorted(layout(nodes[0]))
            counts.append(len(shards))
            if len(shards) < 8:
                admin.execute_command("CYCLADES NODES SPLIT", random.choice(shards)[0])

        with self.repeating(split, 0.3):
            for number in itertools.count():
                self.copy_in_every_way(nodes, number)
                if sum(later < earlier for earlier, later in itertools.pairwise(counts)) >= 6:
                    break

    def test_moves(self):
        nodes = self.filled(3, "--shards=4")
        newcomer = Node(self, 4)
        newcomer.start(f"--join=127.0.0.1:{nodes[0].plain}")
        newcomer.text("/readyz")
        admin, members = connect(nodes[0]), set()
        changes = itertools.cycle([f"{verb} {node}" for node in range(1, 5) for verb in ("DRAIN", "UP")])

        def move():
            members.update((shard["id"], frozenset(shard["members"])) for shard in nodes[0].status()["shards"])
            admin.execute_command(f"CYCLADES NODES {next(changes)}")

        with self.repeating(move, 3):
            for number in itertools.count():
                self.copy_in_every_way(nodes, number)
                if len(members) >= 14:
                    break

    def test_files_of_all_masters(self):
        """`redis-cli --cluster backup` connects to every master, and then asks one after another."""
        nodes = self.filled(3, "--shards=4", "--spare-shards=1")
        clients = {node.id: socket.create_connection(("127.0.0.1", node.cluster)) for node in nodes}

        def leaders():
            return {shard["id"]: shard.get("leader") for shard in nodes[0].status()["shards"]}

        def next_leader_of_spare():
            status = connect(nodes[0]).execute_command("CYCLADES STATUS")
            return json.loads(status)["spares"][0].get("leader")

        target = wait_for(next_leader_of_spare)
        source = wait_for(lambda: [shard for shard, leader in leaders().items() if leader not in (None, target)])[0]
        files = [sync(clients.pop(target))]
        connect(nodes[0]).execute_command("CYCLADES NODES SPLIT", source)
        wait_for(lambda: all(len(layout(node)) == 5 for node in nodes))
        content = b"".join(files + [sync(client) for client in clients.values()])
        self.assertEqual([key for key in KEYS if b"%c%b" % (len(key), key.encode()) not in content], [])


if __name__ == "__main__":
    unittest.main()
