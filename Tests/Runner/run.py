#!/usr/bin/env python3
"""Runs the Swift tests in parallel lanes, one process for each suite or batch of small suites.

Prints a line per process, failures in full, and "N passed, N failed" last. Options that are not listed here go to
Swift Testing, for example --repetitions 100.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from suites import DiscoveryError, Result, Suite, SuiteProcess, Test, discover

# Suites that tests start as child processes. They are entry points, not tests.
ROLES = re.compile(r"Role$")
# Suites that only compute. They fill the processor time that the others leave while they wait for timers and disks.
COMPUTING = re.compile(r"^Cyclades(Medium|Slow)?(Paxos|Ring|Simulator|Store)Tests")
# Suites that take a minute or so. They start first, so that none of them runs alone at the end.
LONG = re.compile(r"(Elasticity|Cluster|MemoryLimit|Ledger|CustomJob|Membership)Tests$")
# Suites that change or measure their whole process: its environment, limits, memory or metrics.
ALONE = re.compile(r"(Certificate|DiskFault|DurableWrite|FarWrite|Join|Limit|[./]Load|Log|Metrics|NewFolder|NodeSimulation|Refusal|"
                   r"SettingsFile|Tracing)Tests$")
# Tests that run a second time on epoll, except those that try both backends themselves or need io_uring.
ALSO_ON_EPOLL = re.compile(r"^CycladesTransportTests|ReplicationTests\.Log|ServerTests/ClusterTests/(failover|restart)")
NOT_AGAIN = re.compile(r"TransportTests/(Deadline|EndTrap|InputTrap|Load)Tests|abandonedBehindOthers")


@dataclass
class Lane:
    """A queue of suites, of which `width` run at a time."""

    width: int
    queue: deque[Suite]
    running: list[SuiteProcess] = field(default_factory=list)


class Report:
    """Prints results as they come, and the totals."""

    def __init__(self) -> None:
        self._passed = 0
        self._failures: list[str] = []
        self._skips: list[str] = []

    @property
    def is_success(self) -> bool:
        return self._passed > 0 and not self._failures

    def add(self, result: Result) -> None:
        backend = f" ({result.suite.io})" if result.suite.io else ""
        self._passed += result.passed
        self._failures += [failure + backend for failure in result.failures]
        self._skips += [skip + backend for skip in result.skips]
        count = result.passed + len(result.failures)
        verdict = "FAIL" if result.failures else "ok" if count else "skip"
        print(
            f"{verdict:4} {result.suite!s:76} {count:3} {'test ' if count == 1 else 'tests'}"
            f" {result.seconds:6.1f} s, CPU {result.cpu_seconds:5.1f} s"
        )
        if result.failures:
            print(result.output.rstrip(), *result.failures, "", sep="\n")
        sys.stdout.flush()

    def close(self) -> None:
        for skip in self._skips:
            print(f"SKIPPED {skip}")
        for failure in self._failures:
            print(f"FAILED {failure}")
        print(f"{self._passed} passed, {len(self._failures)} failed", flush=True)


def select(tests: Sequence[Test], options: argparse.Namespace) -> list[Suite]:
    io = os.environ.get("CYCLADES_IO", "")
    by_suite: dict[tuple[str, str], list[Test]] = {}
    for test in tests:
        is_wanted = not options.filter or any(pattern.search(test.id) for pattern in options.filter)
        is_skipped = any(pattern.search(test.id) for pattern in options.skip)
        is_skipped |= not options.module.search(test.module)
        if is_wanted and not is_skipped and (options.roles or not ROLES.search(test.suite)):
            by_suite.setdefault((test.suite, io), []).append(test)
            if not io and ALSO_ON_EPOLL.search(test.id) and not NOT_AGAIN.search(test.id):
                by_suite.setdefault((test.suite, "epoll"), []).append(test)
    suites = [Suite(name, tuple(members), backend) for (name, backend), members in by_suite.items()]
    return sorted(batched(suites, options.batch), key=lambda suite: not LONG.search(suite.name))


def batched(suites: Sequence[Suite], size: int) -> list[Suite]:
    """Joins suites of a module, up to `size` tests. Most take less CPU time than a process needs to find them."""
    batches: list[list[Suite]] = []
    filling: dict[tuple[str, str], list[Suite]] = {}
    for suite in suites:
        key = (suite.tests[0].module, suite.io)
        if LONG.search(suite.name) or ALONE.search(suite.name):
            batches.append([suite])
        elif key in filling and sum(len(each.tests) for each in [*filling[key], suite]) <= size:
            filling[key].append(suite)
        else:
            filling[key] = [suite]
            batches.append(filling[key])
    return [
        Suite(f"{first.name} and {len(rest)} more", sum((each.tests for each in rest), first.tests), first.io)
        if rest
        else first
        for first, *rest in batches
    ]


def make_lanes(suites: Sequence[Suite], jobs: int) -> list[Lane]:
    if jobs == 1:
        return [Lane(1, deque(suites))]
    computing = deque(suite for suite in suites if COMPUTING.search(suite.name))
    waiting = deque(suite for suite in suites if not COMPUTING.search(suite.name))
    width = max(1, jobs // 4)
    return [Lane(width, computing), Lane(jobs - width, waiting)]


def run(
    lanes: Sequence[Lane], start: Callable[[Suite], SuiteProcess], report: Report, is_interrupted: Callable[[], bool]
) -> None:
    try:
        while any(lane.queue or lane.running for lane in lanes) and not is_interrupted():
            for lane in lanes:
                for process in list(lane.running):
                    if result := process.poll():
                        lane.running.remove(process)
                        report.add(result)
                        if result.remaining:
                            lane.queue.appendleft(result.remaining)
                # A lane that has run out of suites takes those of another.
                for source in (lane, *lanes):
                    while source.queue and len(lane.running) < lane.width:
                        lane.running.append(start(source.queue.popleft()))
            time.sleep(0.1)
    finally:
        for lane in lanes:
            for process in lane.running:
                process.kill()
                print(f"INTERRUPTED {process.suite}")


def regex(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"'{text}' is not a regular expression: {error}") from error


def parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("executable", type=Path, help="the .xctest file")
    parser.add_argument("--filter", type=regex, action="append", default=[], help="run the tests whose ID matches")
    parser.add_argument("--skip", type=regex, action="append", default=[], help="omit the tests whose ID matches")
    parser.add_argument("--module", type=regex, default="", help="run only the tests whose target's name matches")
    parser.add_argument(
        "--batch", type=int, default=40, help="tests that small suites may have in one process (%(default)s)"
    )
    parser.add_argument(
        "--jobs", type=int, default=min(8, 2 * len(os.sched_getaffinity(0))), help="suites at a time (%(default)s)"
    )
    parser.add_argument(
        "--timeout", type=float, default=600, help="seconds after which a test counts as hung (%(default)s)"
    )
    parser.add_argument("--roles", action="store_true", help="also run the suites whose name ends in Role")
    options, rest = parser.parse_known_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if rest and not rest[0].startswith("-"):
        parser.error(f"unexpected argument '{rest[0]}'. To select tests, use --filter {rest[0]}")
    return options, rest


def main() -> int:
    options, passed_on = parse_arguments()
    signals: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: signals.append(received))

    report = Report()
    with tempfile.TemporaryDirectory(prefix="cyclades-", ignore_cleanup_errors=True) as folder:
        scratch = Path(folder)
        try:
            suites = select(discover(options.executable, scratch), options)
        except DiscoveryError as error:
            if not signals:
                print(f"error: {error}", file=sys.stderr)
        else:
            if not suites:
                print("error: no test matches. A test's ID has the form Module.Suite/function().", file=sys.stderr)
            run(
                make_lanes(suites, options.jobs),
                lambda suite: SuiteProcess(options.executable, suite, passed_on, scratch, options.timeout),
                report,
                lambda: bool(signals),
            )
    report.close()
    if signals:
        return 128 + signals[0]
    return 0 if report.is_success else 1


if __name__ == "__main__":
    sys.exit(main())
