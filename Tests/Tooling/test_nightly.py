"""The runner of `make nightly`, on a Makefile of small steps."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
MAKEFILE = """
PASS = echo '3 passed, 0 failed'
built:
	@echo $@ >>.build/ran; test ! -e .build/broken
plain pages: built
	@echo $@ >>.build/ran; $(PASS) # $(SIZE)
search:
	@echo $(FIRST_SEED) >>.build/ran; test ! -e .build/broken && $(PASS)
silent:
	@true
empty:
	@$(PASS); echo 'Ran 0 tests in 0.0s'
skips tolerant:
	@printf 'Ran 2 tests in 0.0s\\nOK (skipped=1)\\n'
skips-all:
	@printf 'Ran 2 tests in 0.0s\\nOK (skipped=2)\\n'
edits:
	@sleep 0.1; echo more >>source; : >source; $(PASS)
hangs:
	@$(PASS); setsid sleep 600 & echo $$! >.build/pid; trap 'exit 0' INT; wait
"""
STEPS = """
[files]
pages = 'page'
makefile = 'Makefile'
[builds]
built = { minutes = 1 }
[checks]
plain = { minutes = 1, needs = ["built"] }
pages = { minutes = 1, needs = ["built"], reads = ["pages"], slots = 0 }
search = { minutes = 0.02, seeded = true, repeats = true }
silent = { minutes = 1 }
empty = { minutes = 1 }
skips = { minutes = 1 }
tolerant = { minutes = 1, may_skip = true }
skips-all = { minutes = 1, may_skip = true }
edits = { minutes = 1 }
hangs = { minutes = 1 }
"""


class NightlyTests(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / ".ci/nightly", self.root / ".ci/nightly")
        (self.root / ".build").mkdir()
        for name, text in {"Makefile": MAKEFILE, ".ci/nightly/steps.toml": STEPS, ".gitignore": ".build"}.items():
            (self.root / name).write_text(text)
        subprocess.run(["git", "init", "--quiet", self.root], check=True)
        for name in ("page", "source"):
            (self.root / name).touch()
        subprocess.run(["git", "add", "."], cwd=self.root, check=True)

    def start(self, *arguments):
        (self.root / ".build/ran").write_text("")
        command = [sys.executable, "-B", self.root / ".ci/nightly", "--json", *arguments]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def finish(self, runner, status):
        output, errors = runner.communicate(timeout=120)
        self.assertEqual(runner.returncode, status, errors)
        return {name: result["verdict"] for name, result in json.loads(output).items()}

    def ran(self, *arguments, status=0):
        self.finish(self.start(*arguments), status)
        return (self.root / ".build/ran").read_text().split()

    def hung_process(self):
        file, deadline = self.root / ".build/pid", time.monotonic() + 60
        while not (file.exists() and file.read_text()):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
        return file.read_text().strip()

    def assert_ended(self, pid):
        self.assertIn(subprocess.getoutput(f"ps -o state= -p {pid}"), ("", "Z"))

    def test_only_what_has_changed_runs_again(self):
        everything = ["built", "plain", "pages"]
        self.assertCountEqual(self.ran("p*"), everything)
        self.assertEqual(self.ran("p*"), [])
        for file, text, expected in [
            ("page", "new", ["built", "pages"]),
            ("source", "new", everything),
            (".ci/untracked", "new", everything),
            ("nightly.log", "new", []),
            ("Makefile", MAKEFILE + "other:\n", []),
            ("Makefile", MAKEFILE + "SIZE = 2\n", everything),
        ]:
            (self.root / file).write_text(text)
            self.assertCountEqual(self.ran("p*"), expected, text)
        self.assertCountEqual(self.ran("p*", "--again"), everything)
        (self.root / "source").chmod(0o755)
        self.assertCountEqual(self.ran("p*"), everything)

    def test_overridden_sizes_are_logged(self):
        self.enterContext(mock.patch.dict(os.environ, MAKEFLAGS=r"i -- ARGS=plain SIZE=1\ 2"))
        self.ran("plain")
        self.assertIn("make plain 'SIZE=1 2'\n", (self.root / ".build/nightly/plain.log").read_text())

    def test_the_next_run_ends_what_a_killed_one_left(self):
        with self.start("hangs") as runner:
            pid = self.hung_process()
            runner.kill()
        self.finish(self.start("hangs", "--budget", "0.01"), 1)
        self.assert_ended(pid)

    def test_exit_status_zero_is_not_enough(self):
        expected = {"skips": "SKIPPED CASES", "tolerant": "passed"}
        expected |= dict.fromkeys(["silent", "empty", "skips-all"], "RAN NO CASE")
        self.assertEqual(self.finish(self.start(*expected), 1), expected)

    def test_sources_that_change_and_change_back_during_a_step(self):
        self.finish(self.start("edits"), 1)
        self.assertEqual(self.finish(self.start("edits", "--status"), 1), {"edits": "outdated"})

    def test_failed_build_stops_only_its_checks(self):
        (self.root / ".build/broken").touch()
        verdicts = self.finish(self.start("plain", "tolerant"), 1)
        self.assertEqual(verdicts, {"built": "FAILED", "plain": "not run", "tolerant": "passed"})

    def test_seeds_are_new_but_a_failed_one_repeats(self):
        (self.root / ".build/broken").touch()
        failed = self.ran("search", status=1)
        self.assertEqual(self.ran("search", status=1), failed)
        (self.root / ".build/broken").unlink()
        seeds = self.ran("search")
        self.assertEqual(seeds[:1], failed)
        self.assertGreater(len(seeds), 1)
        seeds += self.ran("search", "--again")
        self.assertEqual(len(set(seeds)), len(seeds))

    def test_a_short_search_does_not_stand_for_a_longer_one(self):
        self.ran("search", "plain", "--budget", "0.5")
        verdicts = self.finish(self.start("search", "plain", "--status"), 1)
        self.assertEqual(verdicts, {"built": "passed", "plain": "passed", "search": "outdated"})
        self.assertEqual(self.ran("search", "--budget", "0.5"), [])

    def test_interrupt(self):
        runner = self.start("hangs")
        pid = self.hung_process()
        self.assertIn("another `make nightly`", self.start("plain").communicate()[1])
        self.finish(self.start("hangs", "--status"), 1)
        runner.send_signal(signal.SIGINT)
        self.assertEqual(self.finish(runner, 130), {"hangs": "interrupted"})
        self.assert_ended(pid)

    def test_timeout(self):
        self.assertEqual(self.finish(self.start("hangs", "--budget", "0.01"), 1), {"hangs": "TIMED OUT"})
        self.assert_ended(self.hung_process())

    def test_damaged_record(self):
        self.ran("plain")
        (self.root / ".build/nightly/results.json").write_text('{"plain": {"verdict": "pas')
        self.assertEqual(self.ran("plain"), ["built", "plain"])
