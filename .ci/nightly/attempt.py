"""One step while it runs: its processes, its rounds of seeds, and the judgement of its output."""

from __future__ import annotations

import contextlib
import os
import random
import re
import shlex
import signal
import subprocess
import time
from pathlib import Path

from results import Result, Verdict
from steps import ROOT, Plan, Step

# A step counts as hung after so many times its budget.
TIMEOUT_FACTOR = 4
# How long a step may clean up after SIGINT.
GRACE_SECONDS = 10


def judge(step: Step, output: str) -> tuple[Verdict, int]:
    """The verdict on a round that exited with 0, and its number of cases."""
    if step.is_build:
        return Verdict.PASSED, 0
    matches = re.finditer(step.cases, output, re.MULTILINE)
    counts = [int(match[match.lastindex].replace(",", "")) if match.lastindex else 1 for match in matches]
    # unittest counts the tests that it skips as run.
    skipped = sum(map(int, re.findall(r"^OK \(skipped=(\d+)", output, re.MULTILINE)))
    cases = max(0, sum(counts) - skipped)
    if (skipped or re.search(r"^SKIPPED ", output, re.MULTILINE)) and not step.may_skip:
        return Verdict.SKIPPED, cases
    return Verdict.PASSED if cases and all(counts) else Verdict.NO_CASES, cases


class Attempt:
    def __init__(self, plan: Plan, step: Step, digest: str, factor: float, log: Path, seed: int | None) -> None:
        self.step = step
        self.log = log
        self.result = Result(Verdict.UNFINISHED, digest, budget_factor=factor)
        self._plan = plan
        self._budget = step.budget(factor)
        self._time_left = TIMEOUT_FACTOR * self._budget
        self._polled = time.monotonic()
        # In the environment of all its processes, also of those that leave its process group.
        self._mark = str(log)
        # A runner that was killed may have left some.
        self._kill_marked()
        self.started = time.time()
        log.write_text("")
        self._start_round(seed)

    def _start_round(self, seed: int | None = None) -> None:
        seed = seed or random.randrange(1, 1_000_000_000)
        command = self._plan.command(self.step)
        if self.step.seeded:
            self.result.seeds.append(seed)
            command.append(f"FIRST_SEED={seed}")
        self.replay = shlex.join(command)
        command += self._plan.without_builds(self.step)
        with self.log.open("a") as output:
            print(f"==> {self.replay}", file=output, flush=True)
            self._round_offset = output.tell()
            self._process = subprocess.Popen(
                # A nice value would not do: as root, SwiftPM's compilers do not keep it.
                command if self.step.slots else ["chrt", "--idle", "0", *command],
                cwd=ROOT,
                env=self._plan.environment | {"NIGHTLY_STEP": self._mark},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        # Where Linux schedules by session, a process' priority counts only within its session.
        for _ in range(0 if self.step.slots else 3):
            with contextlib.suppress(OSError):
                Path(f"/proc/{self._process.pid}/autogroup").write_text("19")
                break
            time.sleep(0.1)

    def poll(self, is_starved: bool) -> bool:
        """Whether the step has ended. While it is starved by steps of a higher priority, it cannot time out."""
        elapsed = time.monotonic() - self._polled
        self._polled += elapsed
        self.result.seconds += elapsed
        self._time_left -= 0 if is_starved else elapsed
        pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        if pid == 0:
            if self._time_left < 0:
                self.stop()
                self.result.verdict = Verdict.TIMED_OUT
            return self._time_left < 0

        self._process.returncode = os.waitstatus_to_exitcode(status)
        self._kill_leftovers()
        cost = usage.ru_utime + usage.ru_stime
        self.result.cpu_seconds += cost
        output = self.log.read_bytes()[self._round_offset :].decode(errors="replace")
        verdict, cases = judge(self.step, output) if status == 0 else (Verdict.FAILED, 0)
        self.result.cases += cases
        has_time = self.result.cpu_seconds + cost <= self._budget and self._time_left > TIMEOUT_FACTOR * self._budget / 2
        if verdict is Verdict.PASSED and self.step.repeats and has_time:
            self._start_round()
            return False
        self.result.verdict = verdict
        return True

    def stop(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGINT)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(GRACE_SECONDS)
        self._kill_leftovers()
        self._process.wait()

    def _kill_leftovers(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._kill_marked()

    def _kill_marked(self) -> None:
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if f"NIGHTLY_STEP={self._mark}\0".encode() in Path("/proc", pid, "environ").read_bytes():
                    os.kill(int(pid), signal.SIGKILL)
