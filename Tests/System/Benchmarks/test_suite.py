"""The benchmark suite's own logic, and a short real run. No test depends on a speed."""

import json
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

import flame
import scaling_part
import store_parts
from figures import CPU, RATIO, Change, Figure, Run, read_run
from harness import wait_for
from loads import LOADS, Load
from servers import Failure, Redis
from stores import ONE_NODE, Cluster, Peer, running

BENCH = [sys.executable, "Benchmarks/suite/bench.py"]


class SuiteTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_run_is_reported_and_compared(self):
        old = self.folder / "old.json"
        figure = Figure("store", "LRANGE of 100", "one node", RATIO, 1000)
        old.write_text(Run({"commit": "<script>"}, [figure], []).json(), encoding="utf-16")
        flags = ["--only", "store", "restart", "--loads", "lrange", "--pairs", "1", "--restart-keys", "1000"]
        done = subprocess.run(
            [*BENCH, *flags, "--json", "--compare", old, "--output", self.folder],
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("leader", {figure["process"] for figure in json.loads(done.stdout)["figures"]})
        self.assertRegex(done.stderr, "LRANGE of 100.*WORSE")
        self.assertEqual(read_run(self.folder / "results.json").figures[-1].part, "restart")
        page = (self.folder / "report.html").read_text()
        self.assertIn("&lt;script&gt;", page)
        self.assertEqual(page.count("<img"), 4)
        self.assertEqual(list(self.folder.glob("data-*")), [])

    def test_scaling_counts_entries_and_messages(self):
        ours, peer = scaling_part.OwnCluster(Path(".build/release/cyclades"), 6), scaling_part.PeerCluster("redis-server", 6)

        def turn(cluster, name, is_plain=False):
            return scaling_part.steady_turn(cluster, LOADS[name], is_plain, 200)

        with running(self.folder, ours, peer):
            writes, reads = turn(ours, "mset", is_plain=True), turn(ours, "get")
            self.assertGreater(writes[scaling_part.ENTRIES], 2 * reads[scaling_part.ENTRIES])
            self.assertGreater(writes[scaling_part.TOTAL], 2 * writes[scaling_part.BUSIEST])
            self.assertGreater(turn(peer, "mset")[scaling_part.MESSAGES], 0)

    def test_each_load_notices_a_store_that_loses_its_data(self):
        setup = mock.Mock(rounds=1, turn_seconds=0.01)
        run = Load.run

        def losing(load, port, count):
            rate = run(load, port, count)
            peer.ask("FLUSHALL")
            peer.ask("SET", "checked", "7")
            return rate

        with running(self.folder, peer := Peer("redis-server")):
            for name, load in LOADS.items():
                with self.subTest(name):
                    self.assertTrue(store_parts.compare_load(setup, "store", load, {"peer": peer}))
                    with mock.patch.object(Load, "run", losing), self.assertRaisesRegex(Failure, "wrong result"):
                        store_parts.compare_load(setup, "store", load, {"peer": peer})

    def test_a_wrong_peer_is_named(self):
        self.assertRaisesRegex(Failure, "/missing is not installed", Peer, "/missing")
        self.assertRaisesRegex(Failure, "/bin/true is not valkey-server", Peer, "/bin/true")

    def test_a_server_that_exits_silently_has_its_status_reported(self):
        with self.assertRaisesRegex(Failure, r"one node did not start \(exit status 1\)"):
            self.enterContext(running(self.folder, Cluster(Path("/bin/false"), ONE_NODE)))

    def test_an_interrupt_leaves_nothing_behind(self):
        command = [*BENCH, "--only", "memory", "--output", self.folder]
        with subprocess.Popen(command, stderr=subprocess.PIPE) as bench:
            wait_for(lambda: bench.poll() is not None or list(self.folder.glob("data-*/*/appendonlydir")))
            servers = Path(f"/proc/{bench.pid}/task/{bench.pid}/children").read_text().split()
            bench.send_signal(signal.SIGTERM)
            self.assertNotIn(b"Traceback", bench.communicate()[1])
        # The second server may have started too.
        self.assertEqual({Path(f"/proc/{pid}").exists() for pid in servers}, {False})
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_ctrl_c_during_the_imports_prints_nothing(self):
        command = ["env", "--default-signal=INT", "--block-signal=INT", *BENCH, "--only", "memory", "--output", self.folder]
        for delay in (0.02, 0.1, 0.2, 0.4, 0.8):
            with self.subTest(delay), subprocess.Popen(command, stderr=subprocess.PIPE) as bench:
                time.sleep(delay)
                bench.send_signal(signal.SIGINT)
                self.assertNotIn(b"Traceback", bench.communicate()[1])
                self.assertEqual(bench.returncode, 130)

    def test_an_interrupt_during_a_spawn_leaves_no_server(self):
        peer, spawned, popen = Peer("redis-server"), [], subprocess.Popen

        def start_store():
            with running(self.folder, peer):
                pass

        def start_server():
            server = Redis(self.folder)
            try:
                server.start()
            finally:
                server.stop()

        # A shell starts background jobs with SIGINT ignored.
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        for number, raised in ((signal.SIGTERM, SystemExit), (signal.SIGINT, KeyboardInterrupt)):

            def interrupted(*arguments, number=number, **options):
                spawned.append(self.enterContext(popen(*arguments, **options)))
                self.addCleanup(spawned[-1].kill)
                signal.raise_signal(number)
                return spawned[-1]

            for start in (start_store, start_server):
                with self.subTest(start.__name__, signal=number), mock.patch("subprocess.Popen", interrupted):
                    self.assertRaises(raised, start)
                    self.assertIsNotNone(spawned[-1].poll())

    def test_other_files_are_refused_by_name(self):
        good = Run({}, [Figure("a", "b", "c", RATIO, 1.5)], []).json()
        for text in ("", "[]", "<html>", good[:-5], good.replace("1.5", '"1,5"'), good.replace("1.5", "NaN")):
            (self.folder / "old.json").write_text(text)
            with self.subTest(text), self.assertRaisesRegex(Failure, "old.json"):
                read_run(self.folder / "old.json")

    def test_a_change_must_exceed_the_noise(self):
        def change(high):
            return Change(Figure("", "", "", CPU, 10, low=9, high=11), Figure("", "", "", CPU, 7, low=6, high=high))

        self.assertTrue(change(8).is_significant and change(8).is_better)
        self.assertFalse(change(9.5).is_significant)

    def test_targets_need_all_loads_and_exempt_only_one(self):
        def verdicts(slow, loads=LOADS):
            figures = [
                Figure("store", LOADS[name].title, "three replicas", RATIO, 0.4 if name == slow else 1)
                for name in loads
            ]
            return [target.is_met for target in store_parts.targets(figures)]

        self.assertEqual(verdicts("get-single"), [True, True])
        self.assertEqual(verdicts("set-single"), [True, False])
        self.assertEqual(verdicts("", ["set"]), [])

    def test_stacks_are_demangled_and_classified(self):
        sample = " 7\n\tffffffff81000000 tcp_ack ([kernel.kallsyms])\n\t 1a [unknown] (/lib/liburing.so)\n\t 2b $s4main3runyyF (/bin/a b)\n\n"
        stacks, kinds = flame.fold(sample * 2, {7: "leader"})
        self.assertEqual(stacks, {("leader", "run()", "[liburing.so]", "tcp_ack"): 2})
        self.assertEqual(list(kinds.values()), ["process", "swift", "c", "kernel"])
