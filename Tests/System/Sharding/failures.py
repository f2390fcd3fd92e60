"""The procedures for lost disks and nodes work as documented, and nothing waits in silence."""

import json
import shutil
import signal
import time
import unittest

from bank import connect
from harness import wait_for
from nodes import Node, NodeTest
from support import CYCLADES

KEYS = {f"key:{number}": str(number).encode() for number in range(200)}


class FailuresTest(NodeTest):
    def filled(self, count, *flags):
        nodes = self.nodes(count, *flags)
        connect(nodes[0]).mset(KEYS)
        return nodes

    def expect_keys(self, node):
        self.assertEqual(connect(node).mget(list(KEYS)), list(KEYS.values()))

    def tool(self, node, *words, code=0):
        return self.run_program(CYCLADES, *words, f"--connect=127.0.0.1:{node.plain}", code=code)

    def recover(self, node, lost, *flags, code=0):
        return self.run_program(CYCLADES, "recover", *node.process.args[2:], f"--lost={lost}", *flags, code=code)

    def join(self, number, other):
        node = Node(self, number)
        node.start(f"--join=127.0.0.1:{other.plain}")
        return node

    def expect_replicas(self, node, allowed):
        for shard in node.status()["shards"]:
            self.assertEqual(len(set(shard["members"]) & allowed), 3, shard)

    def test_empty_folder_with_automatic_shards(self):
        nodes = self.filled(3, "--shards=4", "--spare-shards=2")
        automatic = [*nodes[2].flags[:1], "--shards=auto"]
        for are_others_up in True, False:
            for node in nodes[2:] if are_others_up else nodes:
                node.kill()
            shutil.rmtree(nodes[2].data)
            nodes[2].start(*automatic)
            if not are_others_up:
                nodes[2].text("/status.json")
                for node in nodes[:2]:
                    node.start(*automatic)
            nodes[2].text("/readyz")
            self.expect_keys(nodes[2])
        nodes[2].kill()
        shutil.rmtree(nodes[2].data)
        nodes[2].start(*automatic[:2], "--shards=8")
        wait_for(lambda: "--shards 4, but node 3 with --shards 8" in nodes[2].process.log.read_text())

    def test_drain_beside_a_dead_node(self):
        nodes = self.filled(5, "--shards=8")
        nodes[2].kill()
        self.tool(nodes[0], "nodes", "drain", 2)
        self.expect_replicas(nodes[0], {1, 3, 4, 5})
        # Now no node can stand in.
        text = "waiting for node 3, which is unreachable"
        self.assertIn(text, self.tool(nodes[0], "nodes", "drain", 4, code=1))
        self.assertIn(text, self.tool(nodes[1], "status"))
        self.assertIn([3], [wait["nodes"] for wait in json.loads(self.tool(nodes[1], "status", "--json"))["waits"]])
        self.assertIn(text, json.dumps(nodes[0].status()["problems"]))
        self.assertIn(text, "".join(node.process.log.read_text() for node in nodes))
        nodes[2].start()
        nodes[2].text("/readyz")
        self.tool(nodes[0], "nodes", "drain", 4)
        self.expect_keys(nodes[0])

    def test_join_without_a_quorum(self):
        nodes = self.filled(3)
        for node in nodes[1:]:
            node.kill()
        newcomer = self.join(4, nodes[0])
        wait_for(lambda: "waiting to be added" in newcomer.process.log.read_text())
        self.assertIn("join of node 4: waiting for the cluster map", self.tool(newcomer, "status"))

    def test_join_through_a_paused_node(self):
        nodes = self.filled(3)
        nodes[0].process.send_signal(signal.SIGSTOP)
        newcomer = self.join(4, nodes[0])
        time.sleep(4)
        nodes[0].process.send_signal(signal.SIGCONT)
        newcomer.text("/readyz")
        self.expect_keys(newcomer)

    def test_one_survivor(self):
        nodes = self.filled(3)
        # The next write needs the survivor's disk, which then has all earlier ones too.
        nodes[2].kill()
        connect(nodes[0]).set("last", 1)
        for node in nodes:
            node.kill()
        self.assertEqual(self.recover(nodes[0], "2,3", code=1).count(": spare;"), 7)
        self.recover(nodes[0], "2,3", "--accept-loss=cyclades")
        nodes[0].start()
        nodes[0].text("/readyz")
        wait_for(lambda: "only 1 replica" in self.tool(nodes[0], "status"))
        self.assertNotIn("joining", self.tool(nodes[0], "status"))
        for number in 4, 5:
            self.join(number, nodes[0])
            text = self.tool(nodes[0], "nodes", "add", number)
            self.assertIn("has its share: 1 of 1", text)
            self.assertEqual("only 2 replicas" in text, number == 4)
        for number in 2, 3:
            self.tool(nodes[0], "nodes", "drain", number)
            self.tool(nodes[0], "nodes", "remove", number)
        self.expect_replicas(nodes[0], {1, 4, 5})
        self.expect_keys(nodes[0])

    def test_some_shards_lost(self):
        nodes = self.filled(5, "--shards=4")
        wait_for(lambda: all(node["figures"]["lag"] == 0 for node in nodes[0].status()["nodes"]))
        lost = nodes[0].status()["shards"][0]["members"][:2]
        survivors, listed = [node for node in nodes if node.id not in lost], ",".join(map(str, lost))
        for node in nodes:
            node.kill()
        self.assertIn("--export", self.recover(survivors[0], f"{listed},{survivors[1].id}", code=1))
        for node in survivors:
            self.assertIn("other survivors", self.recover(node, listed, "--accept-loss=cyclades"))
        for node in survivors:
            node.start()
        survivors[0].text("/readyz")
        for number in lost:
            self.tool(survivors[0], "nodes", "drain", number)
            self.tool(survivors[0], "nodes", "remove", number)
        self.expect_replicas(survivors[0], {node.id for node in survivors})
        self.expect_keys(survivors[0])


if __name__ == "__main__":
    unittest.main()
