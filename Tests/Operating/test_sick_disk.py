"""A slow or stalled disk, as the operator of an idle server or app sees it."""

import test_apps
from harness import wait_for
from nodes import ROOT, NodeTest
from support import CYCLADES


def preload_delay(test):
    """Makes the nodes of `test` obey the files that slow_disk.c reads."""
    library = test.folder / "slow_disk.so"
    source = ROOT / "Tests/Operating/slow_disk.c"
    test.run_program("clang", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", library, source)
    test.env |= {"LD_PRELOAD": str(library), "DELAY_FOLDER": str(test.folder), "CYCLADES_IO": "epoll"}


class SickDiskTest(NodeTest):
    def setUp(self):
        super().setUp()
        preload_delay(self)

    def check_faults(self, healthy, sick, *connect):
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

    def test_server(self):
        one, _, three = self.nodes(3, "--shards=4", "--reactors=2")
        self.check_faults(one, three, f"--connect=127.0.0.1:{one.plain}")

    def test_app(self):
        one, _, three = test_apps.AppTest.running(self, test_apps.AppTest.plan(self, 3))
        self.check_faults(one, three, "--app=shop", f"--connect=127.0.0.1:{one.peer}")
