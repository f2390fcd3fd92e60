"""Runs the long checks that have not passed on these sources yet, and prints a table of all.

It exits with 0 only if each has passed. After a failure or Ctrl-C, the same command continues.
"""

from __future__ import annotations

import argparse
import fcntl
import fnmatch
import os
import signal
import sys
import time

from attempt import Attempt
from results import Result, Results, Verdict, as_json, as_table, clock
from steps import ROOT, Plan, Step

FOLDER = ROOT / ".build/nightly"
# The slots for steps with real timeouts, and the number of steps that use the processor time which those leave.
SLOTS = 2
IDLE_STEPS = 2


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


class Scheduler:
    def __init__(self, plan: Plan, results: Results, steps: list[Step], budget_factor: float) -> None:
        self._plan = plan
        self._results = results
        self._budget_factor = budget_factor
        self._digests = plan.digests(steps)
        self._waiting = list(steps)
        self._running: list[Attempt] = []
        self._has_passed: dict[str, bool] = {}
        self._started = time.monotonic()

    def run(self, signals: list[int]) -> None:
        try:
            while (self._waiting or self._running) and not signals:
                self._start_ready()
                time.sleep(0.2)
                is_busy = any(attempt.step.slots for attempt in self._running)
                for attempt in list(self._running):
                    if attempt.poll(is_starved=is_busy and not attempt.step.slots):
                        self._finish(attempt)
        finally:
            for attempt in self._running:
                attempt.stop()
                attempt.result.verdict = Verdict.INTERRUPTED
                self._results.record(attempt.step.name, attempt.result)
        self._report("interrupted" if signals else "done")

    def _start_ready(self) -> None:
        for step in list(self._waiting):
            if broken := [name for name in step.needs if self._has_passed.get(name) is False]:
                self._waiting.remove(step)
                self._has_passed[step.name] = False
                self._results.record(step.name, Result(seeds=self._results.last(step.name).seeds))
                self._report(f"{step.name} cannot run without {broken[0]}")
                continue
            slots = [step.slots, *(attempt.step.slots for attempt in self._running)]
            if sum(slots) <= SLOTS and slots.count(0) <= IDLE_STEPS and self._has_passed.keys() >= set(step.needs):
                self._start(step)

    def _start(self, step: Step) -> None:
        # New seeds would hide a failure, so a round repeats until it has passed.
        last = self._results.last(step.name)
        seed = last.seeds[-1] if last.seeds and last.verdict is not Verdict.PASSED else None
        log = FOLDER / f"{step.name}.log"
        attempt = Attempt(self._plan, step, self._digests[step.name], self._budget_factor, log, seed)
        self._waiting.remove(step)
        self._running.append(attempt)
        self._results.record(step.name, attempt.result)
        self._report(attempt.replay)

    def _finish(self, attempt: Attempt) -> None:
        name, result = attempt.step.name, attempt.result
        self._running.remove(attempt)
        changed = self._plan.changed_files(attempt.step, attempt.started)
        if result.verdict is Verdict.PASSED and (changed or self._plan.digests([attempt.step])[name] != result.digest):
            result.verdict = Verdict.OUTDATED
        self._has_passed[name] = result.verdict is Verdict.PASSED
        self._results.record(name, result)
        self._report(f"{name}: {result.verdict} in {clock(result.seconds)}")
        if result.verdict is Verdict.OUTDATED:
            say(f"Changed during this run: {', '.join(changed[:5]) or 'its sources or its commands'}")
        elif not self._has_passed[name]:
            say("\n".join(attempt.log.read_text(errors="replace").splitlines()[-30:]))
            say(f"The log is {attempt.log.relative_to(ROOT)}. To run this alone: {attempt.replay}")
        if result.verdict is Verdict.TIMED_OUT:
            say("If the step is only slow on this machine, raise --budget.")

    def _report(self, text: str) -> None:
        say(f"[{clock(time.monotonic() - self._started)}, {len(self._has_passed)}/{len(self._digests)}] {text}")


def parse_arguments(checks: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make nightly", usage='make nightly ARGS="[OPTION...] [STEP...]"', description=__doc__)
    parser.add_argument("steps", nargs="*", metavar="STEP", help="only these, also as in 'fuzz-*'")
    parser.add_argument("--status", action="store_true", help="print the table, and run nothing")
    parser.add_argument("--again", action="store_true", help="also run what has passed, with new seeds")
    parser.add_argument("--budget", type=float, default=1, metavar="FACTOR", help="multiply each step's budget of time")
    parser.add_argument("--json", action="store_true", help="print JSON instead of the table")
    options = parser.parse_intermixed_args()
    if not 0 < options.budget <= 10_000:
        parser.error("--budget must be above 0 and at most 10000")
    if "FIRST_SEED" in os.environ:
        parser.error("it draws its own seeds. To choose one, run the step alone, as in `make simulate-nodes FIRST_SEED=7`")
    for pattern in options.steps:
        if not fnmatch.filter(checks, pattern):
            parser.error(f"no step matches '{pattern}'. Choose from: {', '.join(sorted(checks))}")
    options.steps = [name for name in checks if any(fnmatch.fnmatch(name, each) for each in options.steps or ["*"])]
    return options


def main() -> int:
    signals: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: signals.append(received))
    if not (ROOT / ".git").exists():
        sys.exit("error: `make nightly` needs a git clone, for the list of sources and for the earlier releases")
    plan = Plan()
    options = parse_arguments([name for name, step in plan.steps.items() if not step.is_build])
    checks = [plan.steps[name] for name in options.steps]
    budgets = {name: step.budget(options.budget) for name, step in plan.steps.items()}
    FOLDER.mkdir(parents=True, exist_ok=True)
    results = Results(FOLDER / "results.json")

    def survey() -> tuple[dict[str, Result], list[Step]]:
        """The results for today's sources, and the checks that have not passed on them."""
        # Only a step that repeats checks more with a larger budget.
        table = {
            name: results.current(name, digest, options.budget if plan.steps[name].repeats else 0)
            for name, digest in plan.digests(plan.with_builds(checks)).items()
        }
        return table, [step for step in checks if table[step.name].verdict is not Verdict.PASSED]

    table, pending = survey()
    if not options.status and (pending or options.again):
        with (FOLDER / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                sys.exit("error: another `make nightly` runs in this clone. ARGS=--status shows how far it is")
            for step in checks:
                if options.again and step not in pending:
                    results.record(step.name, Result())
            Scheduler(plan, results, plan.with_builds(checks if options.again else pending), options.budget).run(signals)
        table, pending = survey()

    if options.json:
        print(as_json(table))
    else:
        print(as_table(table, budgets))
        print(f"{len(checks) - len(pending)} of {len(checks)} checks have passed on these sources.")
    return 128 + signals[0] if signals else int(bool(pending))


if __name__ == "__main__":
    sys.exit(main())
