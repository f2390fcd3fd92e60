"""How a run of `make bench` proceeds, resumes and is published."""

import contextlib
import io
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

import bench
import headline
import plan
import publish
import report
from figures import CPU_SECONDS, RATE, RATIO, read_run, speedup, summary
from plan import Step
from servers import Failure


class ProgressTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.calls = []

    def step(self, name, error=None, **needs):
        def measure(_):
            self.calls.append(name)
            if error:
                raise error
            return [summary(name, "load", "Cyclades", RATE, [1, 2, 3])]

        return {name: Step(measure, 1, **needs)}

    def bench(self, chosen, *flags):
        """Returns what was printed."""
        self.calls.clear()
        arguments = ["bench", "--output", str(self.folder), "--prepare", *flags, "--only", *chosen]
        with (
            mock.patch.dict(plan.STEPS, chosen),
            mock.patch.object(sys, "argv", arguments),
            contextlib.redirect_stdout(io.StringIO()) as screen,
            contextlib.redirect_stderr(io.StringIO()),
        ):
            bench.main()
        return screen.getvalue()

    def saved(self):
        return read_run(self.folder / "results.json")

    def test_an_interrupted_run_keeps_its_report_and_resumes(self):
        with self.assertRaises(KeyboardInterrupt):
            self.bench(self.step("ring") | self.step("paxos", KeyboardInterrupt()))
        self.assertIn("id=ring", (self.folder / "report.html").read_text())
        whole = self.step("ring") | self.step("paxos")
        self.bench(whole)
        self.assertEqual(self.calls, ["paxos"])
        self.assertEqual([figure.part for figure in self.saved().figures], ["ring", "paxos"])
        self.bench(whole)
        self.assertEqual(self.calls, ["ring", "paxos"])

    def test_other_settings_are_not_mixed_into_a_run(self):
        with self.assertRaises(KeyboardInterrupt):
            self.bench(self.step("ring") | self.step("paxos", KeyboardInterrupt()))
        whole = self.step("ring") | self.step("paxos")
        self.assertRaisesRegex(Failure, "cannot resume.*turns", self.bench, whole, "--pairs", "2", "--resume")
        self.bench(whole, "--pairs", "2")
        self.assertEqual(self.calls, ["ring", "paxos"])

    def test_other_loads_are_not_mixed_into_a_run(self):
        with self.assertRaises(KeyboardInterrupt):
            self.bench(self.step("ring") | self.step("paxos", KeyboardInterrupt()), "--loads", "set")
        self.assertIn("<td>paxos</td><td>not measured yet", (self.folder / "report.html").read_text())
        self.bench(self.step("ring") | self.step("paxos"), "--loads", "zadd")
        self.assertEqual(self.calls, ["ring", "paxos"])

    def test_a_new_run_keeps_the_earlier_results(self):
        for name in ("ring", "paxos", "store"):
            self.bench(self.step(name))
        kept = [read_run(path).measured for path in sorted(self.folder.glob("results-*.json"))]
        self.assertEqual(kept, [["ring"], ["paxos"]])

    def test_resuming_a_whole_run_names_it_and_writes_its_report(self):
        self.bench(self.step("ring"))
        (self.folder / "report.html").unlink()
        self.bench(self.step("ring"), "--resume", "--machine", "box")
        self.bench(self.step("ring"), "--resume")
        self.assertEqual(self.calls, [])
        self.assertIn("machine: box", (self.folder / "report.html").read_text())

    def test_a_resumed_run_is_compared_with_the_one_before_it(self):
        compare = ("--compare", str(self.folder / "results.json"))
        slow = {"ring": Step(lambda _: [summary("ring", "load", "Cyclades", RATE, [0.1])], 1)}
        self.bench(slow | self.step("paxos"))
        for steps in (
            self.step("ring", KeyboardInterrupt()) | self.step("paxos"),
            self.step("ring") | self.step("paxos", KeyboardInterrupt()),
        ):
            self.assertRaises(KeyboardInterrupt, self.bench, steps, *compare)
        self.assertIn("1 of 2 common figures changed", self.bench(self.step("ring") | self.step("paxos"), *compare))

    def test_a_comparison_says_which_run_was_busy(self):
        self.bench(self.step("ring"))
        (old := self.folder / "old.json").write_text(replace(self.saved(), remarks={"ring": "busy before"}).json())
        self.assertRegex(self.bench(self.step("ring"), "--compare", str(old)), "ring +busy before")

    def test_a_file_is_no_output_folder(self):
        (file := self.folder / "file").touch()
        self.assertRaisesRegex(Failure, "takes a folder", self.bench, self.step("ring"), "--output", str(file))

    def test_a_hangup_cleans_up(self):
        script = "import os, signal, servers\ntry: os.kill(os.getpid(), signal.SIGHUP)\nfinally: print('cleaned')"
        command = ["env", "--default-signal=HUP", sys.executable, "-c", script]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual((run.returncode, run.stdout), (129, "cleaned\n"))

    def test_a_missing_peer_is_named_and_fails_nothing(self):
        screen = self.bench(self.step("ring", peers="no-such-peer") | self.step("paxos"))
        self.assertRegex(screen, "ring: not measured: .*no-such-peer")
        self.assertEqual(self.saved().measured, ["paxos"])

    def test_a_wrong_result_fails_the_run_after_the_other_parts(self):
        with self.assertRaisesRegex(Failure, "failed: ring"):
            self.bench(self.step("ring", Failure("wrong results")) | self.step("paxos"))
        self.assertEqual(self.saved().measured, ["paxos"])
        self.assertIn("FAILED: wrong results", (self.folder / "report.html").read_text())

    def test_a_busy_machine_is_named(self):
        for _ in os.sched_getaffinity(0):
            spinner = self.enterContext(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
            self.addCleanup(spinner.kill)
        self.assertIn("ring: busy machine", self.bench(self.step("ring")))

    def test_the_report_plots_any_number_of_systems(self):
        systems = [f"{name} {index}" for name in ("Cyclades", "peer") for index in range(9)]
        svg = report.plot([summary("ring", "load", system, RATE, [1]) for system in systems], RATE)
        self.assertEqual([system for system in systems if system not in svg], [])

    def test_a_plotted_ratio_says_when_its_system_is_the_divisor(self):
        self.assertIn(">over DuckDB<", report.plot([summary("tables", "sum", "DuckDB", RATIO, [2])], RATIO))
        self.assertIn(">one node<", report.plot([summary("store", "SET", "one node", RATIO, [2])], RATIO))

    def test_the_headline_pairs_turns_and_says_what_is_doubtful_in_the_row(self):
        def figure(system, *turns):
            return summary("typed", "sum", system, CPU_SECONDS, turns)

        ours = figure("Swift", 1, 4, 2)
        self.assertEqual(speedup(ours, figure("a", 2, 2, 2)).turns, [2, 0.5, 1])
        figures = headline._row("Jobs: sum", ours, headline._mean("peer", [figure("a", 1, 1, 1), figure("b", 4, 4, 4)]))
        remarks = {"headline: jobs": "busy machine", "headline: ring": "not measured: no peer", "ring": "other"}
        self.assertEqual(
            headline.table(figures, remarks)[1:],
            [
                ["Jobs: sum", "2.00 CPU s", "peer: 2.00 CPU s", "1.00 (0.50 to 2.00); busy machine"],
                ["ring", "", "", "not measured: no peer"],
            ],
        )


class ManualTests(unittest.TestCase):
    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in (publish.RESULTS, *publish.PAGES):
            (folder / path).parent.mkdir(exist_ok=True)
            shutil.copy(path, folder / path)
        self.enterContext(contextlib.chdir(folder))

    def figures(self, *arguments):
        with mock.patch.object(sys, "argv", ["figures", *arguments]), contextlib.redirect_stdout(io.StringIO()):
            publish.main()

    def test_an_edited_figure_fails_the_check(self):
        self.figures("--check")
        page = publish.PAGES[0]
        text = page.read_text()
        page.write_text(text.replace(" ns |", "1 ns |", 1))
        self.assertRaisesRegex(Failure, "README.md differ", self.figures, "--check")
        self.figures()
        self.assertEqual(page.read_text(), text)

    def test_the_pages_say_that_the_machine_was_busy(self):
        Path("new.json").write_text(replace(read_run(publish.RESULTS), remarks={"ring": "busy machine"}).json())
        self.figures("new.json")
        self.assertIn("In `ring`: busy machine.", publish.PAGES[0].read_text())

    def test_only_a_whole_run_of_a_named_machine_is_published(self):
        run = read_run(publish.RESULTS)
        short = [replace(figure, turns=[1, 1]) if figure.metric == RATIO else figure for figure in run.figures]
        before = json.loads(publish.RESULTS.read_text())
        for changed, message in (
            (replace(run, context=run.context | {"machine": "unnamed"}), "names no machine"),
            (replace(run, measured=run.measured[1:]), f"lacks {run.measured[0]}"),
            (replace(run, figures=short), "has 2 pairs"),
            (replace(run, context=run.context | {"selection": "loads set"}), "default options: loads set"),
            (replace(run, figures=[f for f in run.figures if f.part != "cold"]), "lack figures for the block 'cold'"),
        ):
            Path("new.json").write_text(changed.json())
            self.assertRaisesRegex(Failure, message, self.figures, "new.json")
        self.assertEqual(json.loads(publish.RESULTS.read_text()), before)
