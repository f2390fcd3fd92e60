"""Fails each listing, stat, open and read of a start in turn, once and for as long as the process runs.

The start must name the cause or serve all data, and the next start must have all data. Restores and jobs must name
the cause or give the whole result.
"""

import argparse
import collections
import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import redis
from harness import Processes, free_port
from servers import Node, contents, run, unpack, wait_for, write_all_types

CAUSE = "Input/output error"
LAST_RELEASE = Path(__file__).parents[2] / "Fixtures/aa508085.tar.xz"
# A start repeats these for each entry or frame.
READS = ("pread", "read", "madvise")


def has_failed(process):
    """Whether a process has ended, which it may do only with the cause."""
    if process.poll() is None:
        return False
    assert process.returncode > 0 and CAUSE in process.log.read_text(), f"exit {process.returncode} without the cause"
    return True


class Server:
    """One node. With one shard it has snapshots; with 16, a subfolder for each of two reactors."""

    def __init__(self, folder, processes, shards):
        flags = ["--shards", str(shards), "--reactors", "1" if shards == 1 else "2"]
        self.node = processes.enter_context(Node(folder, *flags))
        self.node.processes = processes
        if shards == 1:
            release = processes.folder / "release"
            release.mkdir()
            unpack(LAST_RELEASE, release)
            (release / "shards-1").rename(folder)
        self.node.start(options.cyclades).ready()
        write_all_types(self.node, "new")
        self.expected = contents(self.node)
        self.node.kill()

    def attempt(self, environment):
        def has_outcome():
            if has_failed(self.node.process):
                assert environment, "a start without a fault has failed"
                return True
            found = contents(self.node)
            assert found | {"functions": []} == self.expected | {"functions": []}, f"it serves {len(found) - 1} keys"
            # Libraries come with the cluster map, which a node may read after it has begun to serve keys.
            return found == self.expected

        self.node.start(options.cyclades, **environment)
        try:
            wait_for(has_outcome, "an error or the data", 60)
        finally:
            self.node.kill()


class App:
    """One node of actors, with states in runs and in its log."""

    COUNT = 320

    def __init__(self, folder, processes):
        self.processes = processes
        variables = {"CLUSTER": "documents", "PEERS": f"1=127.0.0.1:{free_port()}", "NODE": "1", "DATA": str(folder)}
        self.environment = os.environ | {f"CYCLADES_{name}": value for name, value in variables.items()}
        first = self.start("write 0 300", {})
        # Runs are written in the background, and a stop does not wait for them.
        wait_for(lambda: self.answer(first) and list(folder.glob("run-*")), "the writes and a run", 120)
        first.stdin.close()
        assert first.wait(120) == 0 and list(folder.glob("run-*")), first.log.read_text()
        second = self.start(f"write 300 {self.COUNT}", {})
        wait_for(lambda: self.answer(second), "the writes")
        second.kill()
        second.wait()

    def start(self, line, environment):
        command = (options.worker, "documents", "-", "-", "-")
        process = self.processes.start(*command, stdin=subprocess.PIPE, bufsize=0, env=self.environment | environment)
        process.stdin.write(f"{line}\n".encode())
        return process

    def answer(self, process):
        found = re.search(r"^answer (.*)\n", process.log.read_text(), re.MULTILINE)
        return found and json.loads(found[1])

    def attempt(self, environment):
        def has_outcome():
            has_ended = process.poll() is not None
            log = process.log.read_text()
            if answer := self.answer(process):
                assert not answer.keys() & {"absent", "wrong"}, answer
                if answer == {"done": self.COUNT}:
                    return True
            # The node serves on, and the calls that need an unreadable run fail or wait for its repair.
            if "FAULT_LASTS" in environment and "a run is damaged" in log:
                return True
            if answer or has_ended:
                assert environment and not answer and CAUSE in log, f"{answer or 'it ended'}, without the cause"
                return True
            return False

        process = self.start(f"check 0 {self.COUNT}", environment | {"SWIFT_BACKTRACE": "enable=no"} if environment else {})
        try:
            wait_for(has_outcome, "an error or the data", 60)
        finally:
            process.kill()
            process.wait()
            process.stdin.close()


class Job:
    """Counts words, in a folder of which only some files are input."""

    def __init__(self, folder, processes):
        self.folder, self.processes = folder, processes
        for name in ("words", "_day=1/words", "_ignored"):
            (folder / "in" / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / "in" / name).write_text("word\n")
        self.count(folder / "in", "out", {})

    def count(self, source, output, environment):
        flags = (f"--input={source}", f"--output={self.folder / output}", "--overwrite", "--workers=1", "--partitions=1")
        process = self.processes.start(options.cyclades, "mapreduce", "wordcount", *flags, env=os.environ | environment)
        process.wait(60)
        return process

    def result(self):
        return "".join(part.read_text() for part in (self.folder / "out").glob("part-*"))

    def attempt(self, environment):
        process = self.count(self.folder / "in", "out", environment)
        if process.returncode == 0:
            assert self.result() == "word\t2\n", self.result()
        else:
            assert environment and has_failed(process)


class JobOnItsOutput(Job):
    """Must be refused, because it would delete its input."""

    def attempt(self, environment):
        assert self.count(self.folder / "out/part-00000", "out", environment).returncode > 0
        assert self.result() == "word\t2\n", "the input is gone"


class Restore:
    """Restores the last release's backup."""

    def __init__(self, folder, processes):
        self.folder, self.processes = folder, processes
        release = processes.folder / "release"
        release.mkdir()
        unpack(LAST_RELEASE, release)
        (release / "backup").rename(folder)
        self.expected = json.loads((release / "shards-16.json").read_text())
        self.node = processes.enter_context(Node(processes.folder / "node"))
        self.node.start(options.cyclades).ready()

    def attempt(self, environment):
        self.node.client().flushall()
        self.node.client().function_flush()
        flags = ("--connect", self.node.address, "--input", self.folder)
        process = self.processes.start(options.cyclades, "restore", *flags, env=os.environ | environment)
        if process.wait(60) == 0:
            assert contents(self.node) == self.expected, "a part is missing"
        else:
            assert environment and has_failed(process)


def faults(calls):
    """Each fault as its call, the number of the occurrence, and whether it lasts."""
    kinds = set()
    for call, count in collections.Counter(calls).items():
        is_read, kind = call.split()[0] in READS, re.sub(r"\d+", "", call)
        if options.quick:
            # One file of each kind. Every listing counts, because each is made for another decision.
            if kind not in kinds and (is_read or call.startswith(("readdir ", "stat", "access", "realpath"))):
                yield from [(call, 1, True)] if is_read else ((call, number, False) for number in range(1, count + 1))
            kinds.add(kind)
            continue
        step = max(1, count // 8) if is_read else 1
        for number in range(1, count + 1, step):
            yield call, number, False
            if is_read or number == 1:
                yield call, number, True


def check(name, make, *arguments):
    with Processes() as processes:
        scratch = processes.folder.resolve()
        folder, original, log = scratch / "data", scratch / "original", scratch / "calls"
        subject = make(folder, processes, *arguments)
        run("cp", "--archive", "--sparse=always", folder, original)
        preload = {"LD_PRELOAD": str(options.library), "FAULT_FOLDER": str(folder), "FAULT_LOG": str(log)}
        subject.attempt(preload)
        count, harms = 0, []
        for call, number, lasts in faults(log.read_text().splitlines()):
            shutil.rmtree(folder)
            run("cp", "--archive", original, folder)
            for old in (log, *scratch.glob("*.log")):
                old.unlink(missing_ok=True)
            fault = {"FAULT_CALL": call, "FAULT_NUMBER": str(number)} | ({"FAULT_LASTS": "1"} if lasts else {})
            try:
                subject.attempt(preload | fault)
                subject.attempt({})
            except (AssertionError, redis.RedisError) as error:
                output = "".join(file.read_text()[-600:] for file in sorted(scratch.glob("*.log"), key=os.path.getmtime))
                harms.append(f"{call}, {'from' if lasts else 'only'} number {number}: {error}\n{output}")
                print(harms[-1], flush=True)
            count += log.exists()
        assert count >= 3, f"{name}: only {count} calls were failed, so the library does not see them"
        assert not harms, f"{name}: {len(harms)} of {count} faults did harm"
        print(f"{name}: none of {count} failed calls lost data or passed for an empty answer.", flush=True)


SUBJECTS = {
    "1-shard": (Server, 1),
    "16-shards": (Server, 16),
    "app": (App,),
    "restore": (Restore,),
    "job": (Job,),
    "job-on-its-output": (JobOnItsOutput,),
}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cyclades")
    parser.add_argument("worker", help="Examples/ActorWorker")
    parser.add_argument("--quick", action="store_true", help="only listings, stats and lasting failures of reads")
    parser.add_argument("--only", nargs="+", choices=SUBJECTS, default=SUBJECTS)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as build:
        options.library = Path(build, "failing_reads.so")
        source = Path(__file__).with_name("failing_reads.c")
        run("clang", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", options.library, source)
        for subject_name in options.only:
            check(subject_name, *SUBJECTS[subject_name])
