"""A slow or stalled disk, as the operator of an idle server or app sees it."""

import time

import test_apps
from harness import wait_for
from nodes import ROOT, NodeTest
from support import CYCLADES


def preload_delay(test):
    """Makes the nodes of `test` obey the files that slow_disk.c reads."""
    library = test.folder / "slow_disk.so"
    source = ROOT / "Tests/System/Operating/slow_disk.c"
    test.run_program("clang", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", library, source)
    test.env |= {"LD_PRELOAD": str(library), "DELAY_FOLDER": str(test.folder), "CYCLADES_IO": "epoll"}


def leaders(node):
    return [shard.get("leader") for shard in node.status()["shards"]]


def do_leaders_stay(node, seconds):
    before, deadline = leaders(node), time.monotonic() + seconds
    while None not in before and leaders(node) == before:
        if time.monotonic() > deadline:
            return True
        time.sleep(0.05)
    return False


def wait_for_settled_leaders(node):
    # A shard returns to its preferred node after three seconds.
    wait_for(lambda: do_leaders_stay(node, 5))


class SickDiskTest(NodeTest):
    def setUp(self):
        super().setUp()
        preload_delay(self)

    def check_faults(self, healthy, sick, *connect):
        # A transfer to a node that is not yet known to be slow would leave a shard without a leader.
        wait_for_settled_leaders(healthy)
        check = [CYCLADES, "status", "--check", *connect]
        delay = self.folder / f"delay-{sick.process.pid}"

        def problems():
            return " ".join(problem["text"] for problem in healthy.status()["problems"])

        for fault, milliseconds, readiness in [("slow", 800, 200), ("stalled", 10**7, 503)]:
            delay.write_text(str(milliseconds))
            wait_for(lambda fault=fault: f"Node {sick.id} has a {fault} disk" in problems())
            wait_for(lambda fault=fault: sick.metrics()[f"disk_{fault}"] == 1)
            wait_for(lambda readiness=readiness: sick.get("/readyz")[0] == readiness)
            line = f"the disk is {fault} on node {sick.id}"
            self.assertIn(line, self.run_program(*check, "--all-nodes", code=1))
            self.assertIn(line, self.run_program(*check))
            self.assertIn(f"the disk is {fault}", sick.log.read_text())
            self.assertEqual(healthy.metrics()[f"disk_{fault}"], 0)
        self.assertIn("the disk is stalled", sick.get("/readyz")[1])
        self.assertEqual(sick.get("/livez")[0], 200)
        delay.unlink()
        sick.text("/readyz")
        wait_for(lambda: not problems())
        self.run_program(*check, "--all-nodes")

    def test_a_slow_node_gets_no_leadership(self):
        one, _, three = test_apps.AppTest.running(self, test_apps.AppTest.plan(self, 3))
        wait_for_settled_leaders(one)
        preferred = leaders(one)
        three.kill()
        wait_for(lambda: not {None, three.id} & set(leaders(one)))
        three.start()
        three.text("/readyz")
        delay = self.folder / f"delay-{three.process.pid}"
        delay.write_text("800")
        wait_for(lambda: "has a slow disk" in str(one.status()["problems"]))
        wait_for_settled_leaders(one)
        self.assertTrue(do_leaders_stay(one, 20), "a leader changed")
        delay.unlink()
        wait_for(lambda: leaders(one) == preferred)

    def test_server(self):
        one, _, three = self.nodes(3, "--shards=4", "--reactors=2")
        self.check_faults(one, three, f"--connect=127.0.0.1:{one.plain}")

    def test_app(self):
        one, _, three = test_apps.AppTest.running(self, test_apps.AppTest.plan(self, 3))
        self.check_faults(one, three, "--app=shop", f"--connect=127.0.0.1:{one.peer}")
