"""A cluster of `ActorWorker chores` with a model of its actors, and its archive on a mock of S3."""

import json
import os
import subprocess

from harness import free_port, wait_for
from s3_mock import Bucket

URL = "s3://bucket/a&b"


class Chores:
    def __init__(self, processes, worker, cyclades, *, like_google=False, environment=None):
        self.processes, self.worker, self.cyclades = processes, worker, cyclades
        self.folder, self.ports = processes.folder, [free_port() for _ in range(3)]
        self.bucket = Bucket(processes, like_google=like_google)
        self.environment = os.environ | self.bucket.environment | (environment or {})
        self.nodes, self.model, self.archiver, self.restores = {}, {}, None, 0

    def data(self, node):
        return self.folder / f"disk-{node}" / "data"

    def boot(self, node):
        self.data(node).parent.mkdir(exist_ok=True)
        words = (self.worker, "chores", node, self.data(node), ",".join(map(str, self.ports)))
        self.nodes[node] = self.processes.start(*words, stdin=subprocess.PIPE, env=self.environment, bufsize=0)

    def boot_on_disks(self, size):
        """Each node gets a file system of its own, which needs root."""
        for node in (1, 2, 3):
            disk = self.data(node).parent
            disk.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", disk], check=True)
            self.processes.callback(subprocess.run, ["umount", "--lazy", disk], check=True)
            self.boot(node)

    def kill(self, node):
        self.nodes[node].kill()
        self.nodes[node].wait()

    def ask(self, *words, node=1):
        process = self.nodes[node]

        def answers():
            text = process.log.read_text()
            assert process.poll() is None, text[-2000:]
            return [line.removeprefix("answer ") for line in text.split("\n")[:-1] if line.startswith("answer ")]

        count = len(answers())
        process.stdin.write(" ".join(map(str, words)).encode() + b"\n")
        return json.loads(wait_for(lambda: answers()[count:], str(words), seconds=300)[0])

    def save(self, keys, due, size, *, may_refuse=False):
        """Returns the number of refusals."""
        outcomes = self.ask("save", keys.start, keys.stop, due, size)
        assert set(outcomes) <= {"done", *["memoryLimit notDone"] * may_refuse}, set(outcomes)
        self.model |= {key: due for key, outcome in zip(keys, outcomes, strict=True) if outcome == "done"}
        return len(keys) - outcomes.count("done")

    def delete(self, keys):
        assert set(self.ask("delete", keys.start, keys.stop)) == {"done"}
        self.model = {key: due for key, due in self.model.items() if key not in keys}

    def check(self, keys, node=1):
        assert self.ask("read", keys.start, keys.stop, node=node) == [str(self.model.get(key, 0)) for key in keys]

    def command(self, *words):
        words = [str(word) for word in (self.cyclades, *words)]
        return subprocess.run(words, env=self.environment, capture_output=True, text=True, check=False)

    def follow(self, *flags):
        addresses = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        words = ("backup", "--app=chores", "--connect", addresses, "--follow", "--json", "--output", URL, *flags)
        self.archiver = self.processes.start(self.cyclades, *words, env=self.environment)

    def events(self, kind):
        lines = [json.loads(line) for line in self.archiver.log.read_text().split("\n")[:-1] if line.startswith("{")]
        return [line for line in lines if line["event"] == kind]

    def await_marks(self, count=2):
        """With two, the archive has all that was done before."""
        before = len(self.events("restorable"))

        def has_marked():
            assert self.archiver.poll() is None, self.archiver.log.read_text()[-2000:]
            return len(self.events("restorable")) >= before + count

        wait_for(has_marked, "marks")

    def check_archive(self):
        """The latest time must be the model."""
        self.restores += 1
        copy, backup, rows = (self.folder / f"{name}-{self.restores}" for name in ("copy", "backup", "rows"))
        result = self.command("restore", "--input", URL, "--output", copy)
        assert result.returncode == 0, result.stderr
        self.ask("make", copy, backup)
        assert self.command("export", "--input", backup, "--output", rows).returncode == 0
        with (rows / "Chore.jsonl").open() as lines:
            found = {int(row["key"]): row["state"]["due"] for row in map(json.loads, lines)}
        assert found == self.model, "the archive differs from the model"
        subprocess.run(["rm", "-r", copy, backup, rows], check=True)
