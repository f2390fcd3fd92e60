"""Finds the tests of a Swift Testing executable, and runs one suite of them in a process of its own."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

# How long the Swift runtime may take to print the stacks of a hung process.
BACKTRACE_SECONDS = 30


class DiscoveryError(Exception):
    """The executable could not list its tests."""


@dataclass(frozen=True)
class Test:
    """A test function. Its ID has the form Module.Suite/Nested/function()/File.swift:line:column."""

    id: str
    title: str
    # The target with its source. A test that extends a suite of another target has that one in its ID.
    module: str

    @property
    def suite(self) -> str:
        path = self.id.rsplit("/", 2)
        return path[0] if len(path) == 3 else self.id.split(".")[0]

    @property
    def name(self) -> str:
        """The ID without the source location: what --filter takes."""
        return self.id.rsplit("/", 1)[0]

    def __str__(self) -> str:
        function = self.id[len(self.suite) + 1 :].replace("/", " at ")
        return f"{self.suite}: " + (function if function.startswith(self.title) else f'"{self.title}", {function},')


@dataclass(frozen=True)
class Suite:
    """The tests that run in one process. `io` is the value of CYCLADES_IO, empty for the default."""

    name: str
    tests: tuple[Test, ...]
    io: str = ""

    def __str__(self) -> str:
        return f"{self.name} ({self.io})" if self.io else self.name


@dataclass
class Result:
    """What came of one process. `remaining` holds the tests that a crash or hang kept from starting."""

    suite: Suite
    seconds: float
    cpu_seconds: float
    output: str
    passed: int = 0
    failures: list[str] = field(default_factory=list)
    skips: list[str] = field(default_factory=list)
    remaining: Suite | None = None


def command(executable: Path, events: Path, arguments: Sequence[str]) -> list[str]:
    return [
        str(executable),
        *("--testing-library", "swift-testing"),
        *("--event-stream-version", "0"),
        *("--event-stream-output-path", str(events)),
        *arguments,
    ]


def payloads(events: Path, kind: str) -> Iterator[dict[str, Any]]:
    """The records of one kind in an event stream. A crash may have cut off the last line."""
    for line in events.read_bytes().split(b"\n")[:-1]:
        record = json.loads(line)
        if record["kind"] == kind:
            yield record["payload"]


def discover(executable: Path, scratch: Path) -> list[Test]:
    events = scratch / "tests.jsonl"
    try:
        listing = subprocess.run(
            command(executable, events, ["--list-tests"]), capture_output=True, text=True, check=False
        )
    except OSError as error:
        raise DiscoveryError(f"cannot run {executable}: {error.strerror}. Run `make built-tests`.") from error
    if listing.returncode != 0:
        raise DiscoveryError(f"{executable} cannot list its tests:\n{listing.stdout}{listing.stderr}")
    tests = [
        Test(test["id"], test.get("displayName", test["name"]), test["sourceLocation"]["fileID"].split("/")[0])
        for test in payloads(events, "test")
        if test["kind"] == "function"
    ]
    return sorted(tests, key=lambda test: test.id)


class SuiteProcess:
    """A running suite. It has a process group of its own, so that the servers it starts end with it."""

    def __init__(
        self, executable: Path, suite: Suite, arguments: Sequence[str], scratch: Path, timeout: float
    ) -> None:
        self.suite = suite
        self._timeout = timeout
        folder = Path(tempfile.mkdtemp(dir=scratch))
        self._events = folder / "events.jsonl"
        self._output = folder / "output"
        self._events.touch()
        self._events_size = 0
        self._started = self._last_event = time.monotonic()
        self._aborted: float | None = None

        # With their suites in front, the regex rejects the tests of other suites at once.
        functions: dict[str, list[str]] = {}
        for test in suite.tests:
            functions.setdefault(test.suite, []).append(re.escape(test.name[len(test.suite) :]))
        selection = "^(?:" + "|".join(f"{re.escape(name)}(?:{'|'.join(own)})" for name, own in functions.items()) + ")/"
        with self._output.open("wb") as output:
            self._process = subprocess.Popen(
                command(executable, self._events, ["--no-parallel", "--quiet", "--filter", selection, *arguments]),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                env={**os.environ, "CYCLADES_IO": suite.io, "TMPDIR": str(scratch)},
                start_new_session=True,
            )

    def poll(self) -> Result | None:
        """The result, once the process has ended. Aborts a process that reports nothing for too long."""
        pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        if pid == 0:
            self._abort_if_hung()
            return None
        self._process.returncode = os.waitstatus_to_exitcode(status)
        self.kill()
        return self._result(usage.ru_utime + usage.ru_stime)

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()

    def _abort_if_hung(self) -> None:
        now = time.monotonic()
        size = self._events.stat().st_size
        if self._aborted is not None:
            if now - self._aborted > BACKTRACE_SECONDS:
                os.kill(self._process.pid, signal.SIGKILL)
        elif size != self._events_size:
            self._events_size, self._last_event = size, now
        elif now - self._last_event > self._timeout:
            self._aborted = now
            os.kill(self._process.pid, signal.SIGABRT)

    def _ending(self) -> str:
        code = self._process.returncode
        if self._aborted is not None:
            return f"hung for {self._timeout:g} s"
        if code < 0:
            return f"crashed ({signal.strsignal(-code)})"
        return f"exited with status {code}"

    def _result(self, cpu_seconds: float) -> Result:
        result = Result(
            self.suite, time.monotonic() - self._started, cpu_seconds, self._output.read_text(errors="replace")
        )
        state: dict[str, str] = {}
        first_issues: dict[str, str] = {}
        skip_reasons: dict[str, str] = {}
        for event in payloads(self._events, "event"):
            kind, test_id = event["kind"], event.get("testID", "")
            if kind in ("testStarted", "testEnded", "testSkipped"):
                state[test_id] = kind
            if kind == "issueRecorded" and not event["issue"]["isKnown"]:
                first_issues.setdefault(test_id, event["messages"][0]["text"].partition("\n")[0][:400])
            if kind == "testSkipped":
                skip_reasons[test_id] = event["messages"][0]["text"].rpartition(" skipped")[2].rstrip(".")

        unstarted = []
        for test in self.suite.tests:
            match state.get(test.id):
                case "testStarted":
                    result.failures.append(f"{test} {self._ending()}")
                case _ if test.id in first_issues:
                    result.failures.append(f"{test} failed: {first_issues[test.id]}")
                case "testEnded":
                    result.passed += 1
                case "testSkipped":
                    result.skips.append(f"{test} did not run{skip_reasons[test.id]}")
                case _:
                    unstarted.append(test)

        if unstarted and "testStarted" in (state.get(test.id) for test in self.suite.tests):
            result.remaining = replace(self.suite, tests=tuple(unstarted))
        elif unstarted:
            result.failures += [f"{test} did not start: the process {self._ending()}" for test in unstarted]
        elif self._process.returncode != 0 and not result.failures:
            result.failures.append(f"{self.suite.name}: the process {self._ending()} outside its tests")
        return result
