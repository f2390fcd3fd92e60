"""Short real runs of the ladder. LADDER names its program. No test depends on a speed."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import ladder_part
from figures import RATE
from ladder_nodes import Nodes
from rungs import MILLION, RUNGS
from servers import Failure

LADDER = Path(os.environ.get("LADDER", ".build/release/ladder")).resolve()


def descendants(pid):
    with contextlib.suppress(OSError):
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            yield child
            yield from descendants(child)


class LadderTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bench = [sys.executable, "Benchmarks/suite/bench.py", "--ladder", LADDER, "--output", self.folder]
        self.bench += ["--keys", "500", "--seconds", "0.05"]

    def test_the_rungs_are_measured_once_under_any_name_of_the_part(self):
        names = [name for name, rung in RUNGS.items() if rung != MILLION and rung.layer != "fastCodable"]
        flags = ["--only", "ladder", "--pairs", "1", "--json", "--rungs", *names]
        done = subprocess.run([*self.bench, *flags], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        run = json.loads(done.stdout)
        self.assertEqual([f["workload"] for f in run["figures"] if f["metric"] == RATE and f["value"] > 0], names)
        self.assertEqual(len(run["targets"]), len(ladder_part.BOUNDS) - 1)
        self.assertEqual(len((self.folder / "ladder.md").read_text().splitlines()), 2 + len(names))

    def test_updates_without_a_reply_fail_the_check(self):
        for name in ("core-3", "hot-write", "actor-message"):
            with self.subTest(name), contextlib.ExitStack() as cleanup:
                rung = replace(RUNGS[name], keys=1)
                nodes = Nodes(cleanup, LADDER, self.folder, rung)
                nodes.prepare(rung)
                nodes.check(rung)
                nodes._ask("write", rung, [1])
                self.assertRaisesRegex(Failure, "wrong results", nodes.check, rung)

    def test_rungs_with_slow_methods_have_nodes_of_their_own(self):
        names = ("actor-write", "actor-write-48", "cart-100b", "cart-500kb", "cart-500kb-plain")
        with contextlib.ExitStack() as cleanup:
            setup = SimpleNamespace(ladder=LADDER, scratch=self.folder)
            systems = list(ladder_part._start(cleanup, setup, {name: RUNGS[name] for name in names}).values())
        self.assertEqual([systems.index(system) for system in systems], [0, 0, 2, 2, 4])

    def test_an_interrupt_leaves_nothing_behind(self):
        # A shell starts background jobs with SIGINT ignored.
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        flags = ["--only", "ladder", "--pairs", "1000", "--rungs", "core-1", "postgresql", "valkey"]
        with subprocess.Popen([*self.bench, *flags], stderr=subprocess.PIPE, text=True) as bench:
            self.assertTrue(any("turn 1 of" in line for line in bench.stderr))
            processes = [Path("/proc", pid) for pid in descendants(bench.pid)]
            folders = {os.path.realpath(process / "cwd") for process in processes}
            bench.send_signal(signal.SIGINT)
            self.assertNotIn("Traceback", bench.stderr.read())
        self.assertEqual(bench.returncode, 130)
        self.assertEqual({process.exists() for process in processes}, {False})
        self.assertEqual({Path(folder).exists() for folder in folders if "postgresql" in folder}, {False})
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_make_builds_only_the_ladder(self):
        profiles = [["profile", f"ARGS={name}"] for name, rung in RUNGS.items() if not rung.is_peer]
        for goal in [["bench-ladder"], *profiles]:
            plan = subprocess.check_output(["make", "--dry-run", *goal], text=True, env=os.environ | {"MAKEFLAGS": ""})
            with self.subTest(goal):
                # The rung of the macro also needs its plugin.
                builds = 2 if goal[-1] == "ARGS=replicated-macro" else 1
                self.assertEqual((plan.count("swift build"), plan.count("for product in ladder;")), (builds, 1))
