"""Tests of the test runner, on the suite RunnerRole of the real executable: test_runner.py EXECUTABLE."""

import os
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from harness import wait_for

RUNNER = Path(__file__).with_name("run.py")
EXECUTABLE = sys.argv.pop(1)


class RunnerTests(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.hung_pid = Path(folder.name, "pid")

    def start(self, functions, *arguments):
        return subprocess.Popen(
            [sys.executable, RUNNER, EXECUTABLE, "--roles", "--filter", f"RunnerRole/({functions})", *arguments],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, "CYCLADES_TEST_RUNNER": str(self.hung_pid), "SWIFT_BACKTRACE": "enable=no"},
        )

    def finish(self, runner, status, last_line):
        output = runner.communicate(timeout=120)[0]
        self.assertEqual((runner.returncode, output.splitlines()[-1]), (status, last_line), output)
        return output

    def test_passing_suite_takes_one_line(self):
        output = self.finish(self.start("passes"), 0, "2 passed, 0 failed")
        self.assertEqual(len(output.splitlines()), 2, output)

    def test_failure_is_printed_in_full(self):
        output = self.finish(self.start("passes|fails"), 1, "2 passed, 1 failed")
        self.assertIn("a planted failure", output)
        self.assertRegex(output, r"FAILED .*RunnerRole: fails.* failed: Expectation failed")
        self.assertIn("RunnerRole.swift:", output)

    def test_crash_names_its_test_and_the_rest_still_runs(self):
        output = self.finish(self.start("passes|crashes"), 1, "2 passed, 1 failed")
        self.assertIn("a planted crash", output)
        self.assertRegex(output, r"FAILED .*RunnerRole: crashes.* crashed")

    def test_crash_spares_the_other_suites_of_its_batch(self):
        others = ["--filter", "RingTests.(PlacementTests/balance|MovementTests/mergeEqualsBuild)"]
        output = self.finish(self.start("passes|crashes", *others), 1, "4 passed, 1 failed")
        self.assertIn("and 2 more", output)
        self.assertRegex(output, r"FAILED \S*RunnerRole: crashes.* crashed")

    def test_hang_names_its_test(self):
        output = self.finish(self.start("passes|hangs", "--timeout", "5"), 1, "2 passed, 1 failed")
        self.assertRegex(output, r"FAILED .*RunnerRole: hangs.* hung for 5 s")

    def test_skip_is_named_with_its_reason(self):
        output = self.finish(self.start("passes|isSkipped"), 0, "2 passed, 0 failed")
        self.assertRegex(output, r"SKIPPED .*isSkipped.*a planted reason")

    def test_filter_that_matches_nothing_fails(self):
        self.assertIn("no test matches", self.finish(self.start("absent"), 1, "0 passed, 0 failed"))

    def test_interrupt_leaves_no_process(self):
        runner = self.start("hangs")
        wait_for(lambda: self.hung_pid.exists() and self.hung_pid.read_text().endswith("\n"))
        runner.send_signal(signal.SIGINT)
        output = self.finish(runner, 130, "0 passed, 0 failed")
        self.assertNotIn("Traceback", output)
        self.assertFalse(Path("/proc", self.hung_pid.read_text().strip()).exists())


if __name__ == "__main__":
    unittest.main()
