"""Actors that outgrow their memory budget, on disks that are full or slow and with a paused node."""

import json
import signal
import subprocess
import time
import unittest

import test_apps
import test_full_disk
import test_sick_disk
from harness import wait_for
from nodes import NodeTest

BUDGET = 16 << 20


def answers(node):
    node.check_running()
    lines = node.log.read_text().split("\n")[:-1]
    return [json.loads(line.removeprefix("answer ")) for line in lines if line.startswith("answer ")]


def ask(node, verb, start, end, meanwhile=lambda: None):
    """The number of keys with each outcome; see Examples/ActorWorker/Documents.swift."""
    count = len(answers(node))
    node.process.stdin.write(f"{verb} {start} {end}\n".encode())
    node.process.stdin.flush()
    return wait_for(lambda: meanwhile() or answers(node)[count:], f"{verb} {start} {end}", seconds=300)[0]


class ActorStorageTest(NodeTest):
    def plan(self):
        return test_apps.AppTest.plan(self, 3, "documents")

    def running(self, nodes):
        return test_apps.AppTest.running(self, nodes)

    @unittest.skipIf(subprocess.call(["unshare", "--mount", "true"]), "mounting a file system needs CAP_SYS_ADMIN")
    def test_a_full_disk_refuses_growth_until_deletions_free_it(self):
        disk = self.folder / "disk"
        disk.mkdir()
        self.run_program("mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", disk)
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
        one, two, _ = nodes = self.plan()
        one.data = disk / "node"
        self.running(nodes)
        self.assertEqual(ask(two, "write", 0, 12_000), {"done": 12_000})
        test_full_disk.fill(disk)
        # The log gives up some space first.
        growth = ask(two, "write", 20_000, 35_000)
        refused = growth.pop("memoryLimit notDone")
        self.assertLessEqual(set(growth), {"done"})
        one.kill()
        self.running([one])
        self.assertEqual(ask(one, "check", 0, 12_000), {"done": 12_000})

        self.assertEqual(ask(one, "delete", 1000, 12_000), {"done": 11_000})
        left = 8000 * (1000 + growth.get("done", 0))
        wait_for(lambda: one.metrics()["actor_run_bytes"] < left + (30 << 20), "the runs to shrink")
        (disk / "filler").unlink()
        wait_for(lambda: ask(two, "write", 40_000, 40_001) == {"done": 1})
        self.assertEqual(ask(one, "check", 0, 12_000), {"done": 1000, "absent": 11_000})
        self.assertEqual(ask(one, "check", 20_000, 35_000), growth | {"absent": refused})

    def test_a_slow_disk_slows_the_writers_within_the_budget(self):
        test_sick_disk.preload_delay(self)
        one, _, three = self.running(self.plan())
        (self.folder / f"delay-{three.process.pid}").write_text("200")
        buffered = []

        def sample():
            buffered.append(three.metrics()["actor_buffer_bytes"])
            time.sleep(0.1)

        self.assertEqual(ask(one, "write", 0, 6000, sample), {"done": 6000})
        self.assertLess(max(buffered), BUDGET)
        (self.folder / f"delay-{three.process.pid}").unlink()
        one.kill()
        self.assertEqual(ask(three, "check", 0, 6000), {"done": 6000})

    def test_a_paused_node_fetches_the_runs_that_replaced_its_own(self):
        one, two, three = self.running(self.plan())
        self.assertEqual(ask(one, "write", 0, 3000), {"done": 3000})
        three.process.send_signal(signal.SIGSTOP)
        self.assertEqual(ask(one, "delete", 0, 2000), {"done": 2000})
        self.assertEqual(ask(one, "write", 3000, 15_000), {"done": 12_000})
        three.process.send_signal(signal.SIGCONT)
        wait_for(lambda: three.metrics()["actor_run_bytes"] > 90 << 20, "the runs to arrive")
        # Only the third node is left to send the runs to one that has lost them.
        one.kill()
        two.kill()
        for run in two.data.glob("run-*"):
            run.unlink()
        self.running([two])
        self.assertEqual(ask(three, "check", 0, 15_000), {"absent": 2000, "done": 13_000})
