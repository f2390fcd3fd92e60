"""Nodes stay up on a full disk, serve reads and deletions, and resume when there is room."""

import contextlib
import subprocess
import unittest

import redis
from harness import wait_for
from nodes import Node, NodeTest


def fill(disk):
    """Takes all free space, as another program would."""
    with contextlib.suppress(OSError), (disk / "filler").open("ab", buffering=0) as filler:
        while True:
            filler.write(bytes(1 << 20))


def accepts(client, *command):
    try:
        client.execute_command(*command)
    except redis.exceptions.OutOfMemoryError:
        return False
    return True


@unittest.skipIf(subprocess.call(["unshare", "--mount", "true"]), "mounting a file system needs CAP_SYS_ADMIN")
class FullDiskTest(NodeTest):
    def cluster(self, on_disk, megabytes, *flags):
        """Three nodes with that much data. Those in `on_disk` share a small file system."""
        self.disk = self.folder / "disk"
        self.disk.mkdir()
        self.run_program("mount", "-t", "tmpfs", "-o", "size=700m", "tmpfs", self.disk)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.disk], check=True)
        nodes = [Node(self, number) for number in (1, 2, 3)]
        peers = ",".join(f"{node.id}=127.0.0.1:{node.peer}" for node in nodes)
        for node in nodes:
            if node.id in on_disk:
                node.data = self.disk / node.data.name
            node.start("--peers", peers, "--request-timeout=60", *flags)
        for node in nodes:
            node.text("/readyz")
        client = nodes[0].client()
        for number in range(16 * megabytes):
            client.set(f"large:{number}", bytes(1 << 16))
        client.set("kept", "value")
        fill(self.disk)
        wait_for(lambda: not accepts(client, "SET", "probe", "1"))
        return nodes, client

    def test_deletions_go_on_while_snapshots_fit(self):
        nodes, client = self.cluster({1, 2, 3}, 1)
        self.assertEqual(client.delete("large:0"), 1)
        # Together, these log writes are larger than the ballast.
        if not all(accepts(client, "DEL", "probe") for _ in range(6000)):
            self.fail("a deletion was refused:\n" + "\n".join(node.process.log.read_text()[-1000:] for node in nodes))
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        for node in nodes:
            node.text("/readyz")
            self.assertEqual(node.client().mget("kept", "large:0"), [b"value", None])
        (self.disk / "filler").unlink()
        client = nodes[0].client()
        wait_for(lambda: accepts(client, "SET", "probe", "1"))

    def test_reads_and_flushall_outlast_the_reserve(self):
        nodes, client = self.cluster({1, 2, 3}, 50)
        self.assertEqual(client.delete("large:0"), 1)
        self.assertFalse(all(accepts(client, "DEL", "probe") for _ in range(20000)))
        for node in nodes:
            self.assertEqual(node.client().get("kept"), b"value")
        client.flushall()
        wait_for(lambda: accepts(client, "SET", "probe", "1"))

    def test_one_node_falls_behind_and_catches_up(self):
        nodes, client = self.cluster({1}, 50, "--shards=2")
        wait_for(lambda: accepts(client, "SET", "probe", "1"))
        for number in range(1000):
            client.set(f"later:{number}", bytes(1 << 16))
        self.assertIn("the disk is full", nodes[0].process.log.read_text())
        (self.disk / "filler").unlink()
        nodes[1].kill()
        wait_for(lambda: accepts(client, "DEL", "probe"))
        self.assertEqual(client.dbsize(), 16 * 50 + 1 + 1000)
