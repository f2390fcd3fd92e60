"""tour.py PROGRAM: runs Examples/Tour on good and bad input. It must never leave a process or a folder."""

import contextlib
import gzip
import os
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from harness import free_range, wait_for

TOUR = os.path.abspath(sys.argv.pop(1))


class TourTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.scratch = self.folder / "scratch"
        self.scratch.mkdir()

    def start(self, *arguments, until=None):
        # A variable that the tutorial leaves in the shell must not matter.
        env = os.environ | {"TMPDIR": str(self.scratch), "CYCLADES_HTTP": "127.0.0.1:17511"}
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "process_group": 0}
        tour = self.enterContext(subprocess.Popen([TOUR, *map(str, arguments)], env=env, **options))
        self.addCleanup(tour.kill)
        self.assertTrue(not until or any(until in line for line in tour.stdout), until)
        return tour

    def processes(self):
        found = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if f"TMPDIR={self.scratch}".encode() in Path("/proc", pid, "environ").read_bytes():
                    found.append(int(pid))
        return found

    def finish(self, tour, status):
        tour.wait(180)
        self.assertEqual(self.processes(), [])
        output = tour.stdout.read()
        self.assertEqual(tour.returncode, status, output)
        self.assertEqual(list(self.scratch.iterdir()), [])
        return output

    def test_without_arguments(self):
        output = self.finish(self.start(), 0)
        self.assertEqual(output.count("✓"), 4, output)
        self.assertIn("Killed node", output)

    def test_files_as_users_have_them(self):
        files = {
            "my notes.txt": "to be\r\nor not to be".encode("utf-16"),
            "more.gz": gzip.compress("to \x1b[2J \u0301 \u0600\n".encode()),
            "latin": b"caf\xe9",
            "empty": b"",
        }
        for name, content in files.items():
            (self.folder / name).write_bytes(content)
        output = self.finish(self.start(*(self.folder / name for name in files)), 0)
        self.assertIn('3 × "to"\n   2 × "be"', output)
        self.assertIn("8 distinct words add up to the 11 words read", output)
        self.assertIn("not UTF-8", output)
        self.assertNotIn("\x1b", output)

    def test_missing_file_is_named_before_the_first_stop(self):
        self.assertRegex(self.finish(self.start("absent.txt"), 1), "^error: .*absent.txt.*no such file")

    def test_pipe_is_refused_before_the_first_stop(self):
        os.mkfifo(self.folder / "pipe")
        self.assertRegex(self.finish(self.start(self.folder / "pipe"), 1), "^error: .*it is a pipe")

    def test_taken_ports_are_named(self):
        for offset in (0, 2):
            first = free_range(4)
            with socket.create_server(("127.0.0.1", first + offset)):
                self.assertRegex(self.finish(self.start("--port", first), 1), f"error: .*:{first + offset}.*in use.*--port")

    def test_interrupts(self):
        for stage in ("1. Storage", "3. Consistency", "Three nodes listen"):
            tour = self.start(until=stage)
            os.killpg(tour.pid, signal.SIGINT)
            self.assertTrue(self.finish(tour, 130).endswith("interrupted\n"))

    def test_a_node_that_dies_is_named(self):
        tour = self.start(until="3. Consistency")
        wait_for(lambda: list(self.scratch.glob("*/node-3")))
        os.kill(min(set(self.processes()) - {tour.pid}), signal.SIGKILL)
        self.assertRegex(self.finish(tour, 1), r"error: node \d ended")

    def test_nodes_end_with_a_killed_tour(self):
        self.start(until="Three nodes listen").kill()
        wait_for(lambda: not self.processes(), "the nodes to end", 30)


if __name__ == "__main__":
    unittest.main()
