"""Runs the steps of `make bench` one after another, and shows and saves each result as it arrives."""

import contextlib
import io
import math
import os
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TextIO

import headline
import tables
from figures import Figure, Run
from plan import HEADLINE, MARKDOWN, Step, targets
from rounds import Setup
from servers import Failure, deferred_interrupts, note

# Other work makes figures doubtful from this share of all cores on.
BUSY_SHARE = 0.2


class MissingPeer(Failure):
    """The step cannot be measured here, which does not fail the run."""


def _ticks() -> tuple[int, int, int]:
    """The clock ticks of this process' cores: all, those that were used, and those that the hypervisor took."""
    names = {f"cpu{core}" for core in os.sched_getaffinity(0)}
    lines = [words[1:9] for line in Path("/proc/stat").read_text().splitlines() if (words := line.split())[0] in names]
    user, nice, system, idle, waiting, hard, soft, stolen = (sum(map(int, column)) for column in zip(*lines, strict=True))
    used = user + nice + system + hard + soft
    return used + idle + waiting + stolen, used, stolen


def _foreign_share() -> float:
    """The share of the cores that is used while the benchmark rests."""
    before = _ticks()
    time.sleep(0.3)
    after = _ticks()
    return (after[1] - before[1]) / max(1, after[0] - before[0])


class Progress:
    """Adds the figures of a run's pending steps to it."""

    def __init__(
        self, run: Run, steps: Mapping[str, Step], setup: Setup, log: Path | None, screen: TextIO, save: Callable[[], None]
    ) -> None:
        """Without a `log` for their output, nothing is built or installed."""
        self._run, self._steps, self._setup = run, steps, setup
        self._log, self._screen, self._save = log, screen, save
        self._started = time.monotonic()
        self._planned_seconds = self._seconds_pending()
        self.failed: list[str] = []

    def finish(self) -> None:
        if self._run.pending and self._run.pending[0] in HEADLINE:
            print(headline.line(headline.HEADER), file=self._screen, flush=True)
        while self._run.pending:
            name = self._run.pending[0]
            figures, remark = self._attempt(name)
            with deferred_interrupts():
                self._run.pending.pop(0)
                self._run.remarks.pop(name, None)
                self._run.remarks |= {name: remark} if remark else {}
                self._run.measured += [name] if figures else []
                self._run.figures += figures
                self._run.targets = targets(self._run.figures)
                self._save()
            self._show(name, figures, remark)

    def _attempt(self, name: str) -> tuple[list[Figure], str]:
        step = self._steps[name]
        try:
            if name not in HEADLINE:
                note(f"== {name}: {step.method} {self._time_left()}")
            self._prepare(name, step)
            self._status(f"{name}: measuring")
            # The headline stays one screen.
            with contextlib.redirect_stderr(io.StringIO() if name in HEADLINE else sys.stderr):
                return self._measure(step)
        except MissingPeer as failure:
            return [], f"not measured: {failure}"
        except (Failure, OSError, subprocess.SubprocessError) as failure:
            self.failed.append(name)
            return [], f"FAILED: {failure}"
        finally:
            self._status("")

    def _measure(self, step: Step) -> tuple[list[Figure], str]:
        # What the build or the last step wrote would go to the disk during this one.
        os.sync()
        share, before = _foreign_share(), _ticks()
        figures = step.measure(self._setup)
        after = _ticks()
        os.sync()
        share = max(share, _foreign_share(), (after[2] - before[2]) / max(1, after[0] - before[0]))
        return figures, f"busy machine: other work took {share:.0%} of the cores" if share >= BUSY_SHARE else ""

    def _prepare(self, name: str, step: Step) -> None:
        if step.peers and (error := self._execute(f"{name}: installing peers", f".ci/setup {step.peers}")):
            raise MissingPeer(error)
        if step.build and (error := self._execute(f"{name}: building", f"make --no-print-directory -o build {step.build}")):
            raise Failure(f"the build failed; see {self._log}: {error}")

    def _execute(self, status: str, command: str) -> str:
        """Returns the last line of its output if it fails."""
        if not self._log:
            return ""
        self._status(status)
        with self._log.open("a") as log, subprocess.Popen(shlex.split(command), stdout=log, stderr=log) as process:
            try:
                has_failed = process.wait() != 0
            finally:
                process.send_signal(signal.SIGTERM)
        return (self._log.read_text(errors="replace").strip().splitlines() or [command])[-1] if has_failed else ""

    def _status(self, text: str) -> None:
        """A line that the next one replaces, on a terminal."""
        if sys.stderr.isatty():
            print(f"\r\x1b[K{text}{f' {self._time_left()}' if text else ''}\r", end="", file=sys.stderr, flush=True)

    def _seconds_pending(self) -> int:
        return sum(self._steps[name].seconds for name in self._run.pending)

    def _time_left(self) -> str:
        # The pace so far, drawn towards the plan while there is little to go by.
        left, prior = self._seconds_pending(), 120
        pace = (time.monotonic() - self._started + prior) / (self._planned_seconds - left + prior)
        return f"[{math.ceil(left * pace / 60)} min left]" if left else ""

    def _show(self, name: str, figures: list[Figure], remark: str) -> None:
        lines = []
        if name in HEADLINE:
            rows = headline.table(figures, {name: remark} if remark else {})[1:]
            lines = [f"{headline.line(row)}{self._time_left()}".rstrip() for row in rows]
        elif figures and name in MARKDOWN:
            lines = [MARKDOWN[name](figures)]
        else:
            lines = [tables.text(tables.of_figures(own)) for own in tables.by_metric(self._run, name).values()]
        lines += [f"{name}: {remark}"] if remark and name not in HEADLINE else []
        if name in HEADLINE and not set(self._run.pending) & set(HEADLINE):
            lines.append(headline.METHOD + "\n")
        print("\n".join(lines), file=self._screen, flush=True)
