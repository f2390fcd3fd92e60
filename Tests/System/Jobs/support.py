"""What the tests of `cyclades mapreduce` share. CYCLADES names the program."""

import csv
import io
import os
import shlex
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from harness import Processes, wait_for

CYCLADES = str(Path(os.environ["CYCLADES"]).resolve())
# A file that marks a table of each format.
LAKE_LOGS = {
    "Delta": "_delta_log/00000000000000000000.json",
    "Iceberg": "metadata/00000-5f2b.metadata.json",
    "Hudi": ".hoodie/hoodie.properties",
}
csv.field_size_limit(1 << 30)


def parse(text):
    return list(csv.reader(io.StringIO(text, newline="")))


def table(rows):
    text = io.StringIO()
    csv.writer(text).writerows(rows)
    return text.getvalue()


class JobTest(unittest.TestCase):
    maxDiff = 2000

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "KUBE"))}
        self.env = dict(inherited, HOME=str(self.folder), TMPDIR=str(self.folder), no_proxy="*", NO_PROXY="*")
        self.processes = self.enterContext(Processes(self.folder, cwd=self.folder, env=self.env))

    def write(self, name, content):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def attempt(self, command, stdin=b""):
        result = subprocess.run(
            [CYCLADES, "mapreduce", *shlex.split(command)],
            input=stdin,
            capture_output=True,
            cwd=self.folder,
            env=self.env,
            timeout=300,
            check=False,
        )
        self.errors = result.stderr.decode(errors="replace")
        return result

    def job(self, command, stdin=b""):
        """The standard output of a command that must succeed."""
        result = self.attempt(command, stdin)
        self.assertEqual(result.returncode, 0, self.errors)
        return result.stdout.decode(errors="surrogateescape")

    def on(self, content, command):
        self.write("in", content)
        return self.job(f"{command} --input in --output -")

    def fails(self, command, *words):
        result = self.attempt(command)
        self.assertIn(result.returncode, (1, 64), self.errors)
        for word in words:
            self.assertIn(word, self.errors.splitlines()[-1])

    def refuses(self, content, command, *words):
        self.write("in", content)
        self.fails(f"{command} --input in --output refused", *words)
        self.assertFalse((self.folder / "refused").exists())

    def parts(self, name):
        return [path.read_bytes() for path in sorted((self.folder / name).glob("part-*"))]

    def start(self, *command, **options):
        """A process that ends with the test. Its `log` is the file with its output."""
        process = self.processes.start(*command, **options)
        # Before the clean-ups of what it is connected to.
        self.addCleanup(process.kill)
        return process

    def start_job(self, command, **options):
        return self.start(CYCLADES, "mapreduce", *shlex.split(command), **options)

    def within_budget(self, command, mebibytes=128, budget=64):
        job = self.start_job(
            f"{command} --memory {budget} --no-sync --overwrite --output out"
        )
        peak = 0
        while not os.waitid(os.P_PID, job.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            with open(f"/proc/{job.pid}/status") as status:
                peak = max(
                    [
                        peak,
                        *(
                            int(line.split()[1])
                            for line in status
                            if line.startswith("VmHWM")
                        ),
                    ]
                )
            time.sleep(0.02)
        self.assertEqual(job.wait(), 0, job.log.read_text())
        self.assertLess(peak, mebibytes << 10)
        return b"".join(self.parts("out"))

    def cluster(self, worker_flags="", workers=2):
        """Starts a node and workers that get no files from the driver but over the network. Returns the flag."""
        node = self.start_job(f"node --ledger {tempfile.mkdtemp(dir=self.folder)} --listen 127.0.0.1:0")
        wait_for(lambda: "takes jobs at " in node.log.read_text())
        flag = "--cluster " + node.log.read_text().split("takes jobs at ")[1].split()[0]
        self.workers = [
            self.start_job(f"worker {flag} --no-local-files {worker_flags}", cwd="/") for _ in range(workers)
        ]
        return flag
