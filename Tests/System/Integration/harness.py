"""How the integration tests find ports, start nodes and wait. It needs only the standard library.

Each folder of tests has a symbolic link to this file, so its scripts also run without `make`.
"""

import atexit
import contextlib
import os
import random
import socket
import subprocess
import tempfile
import time
from pathlib import Path


def wait_for(condition, what="a condition", seconds=120, ignoring=()):
    """Polls until `condition` returns a true value, and returns that. The errors in `ignoring` count as false."""
    deadline = time.monotonic() + seconds
    while True:
        with contextlib.suppress(ignoring):
            if result := condition():
                return result
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {seconds} s, waiting for {what}")
        time.sleep(0.02)


def free_port():
    """A port that stays bound, so that no connection takes it while its server is down."""
    holder = socket.socket()
    atexit.register(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


def free_range(count):
    """The first of `count` free ports in a row, below the ephemeral range."""

    def attempt():
        first = random.randrange(21_000, 32_000 - count)
        for port in range(first, first + count):
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        return first

    return wait_for(attempt, f"{count} free ports", ignoring=OSError)


class Processes(contextlib.ExitStack):
    """Starts processes with their logs in `folder`, by default a temporary one. Leaving the context ends them."""

    def __init__(self, folder=None, **defaults):
        super().__init__()
        self.folder = Path(folder or self.enter_context(tempfile.TemporaryDirectory()))
        self.defaults = {"stdin": subprocess.DEVNULL} | defaults

    def start(self, *command, **options):
        """`options` are those of Popen. The result's `log` is the file with its output."""
        with tempfile.NamedTemporaryFile(dir=self.folder, suffix=".log", delete=False) as log:
            options = {"stdout": log, "stderr": log} | self.defaults | options
            process = self.enter_context(subprocess.Popen([str(word) for word in command], **options))
        process.log = Path(log.name)
        self.callback(process.kill)
        return process

    def start_cluster(self, program, nodes, *flags):
        """Starts `cyclades cluster`, and returns the plain ports of its nodes."""
        base, data = free_range(420), tempfile.mkdtemp(dir=self.folder)
        process = self.start(program, "cluster", "--nodes", nodes, "--port", base, "--data", data, *flags)
        # It has to stop its nodes.
        self.callback(process.wait)
        self.callback(process.terminate)
        return [base + 101 + node for node in range(nodes)]


class Node:
    """One `cyclades serve`, which keeps its ports and its data folder across restarts."""

    def __init__(self, processes, number=1, data=None):
        self.processes, self.id = processes, number
        self.data = Path(data or processes.folder / f"node-{number}")
        self.plain, self.cluster, self.peer = (free_port() for _ in range(3))
        self.process = None

    def command(self, program, *flags):
        ports = {"plain": self.plain, "listen": self.cluster, "peer-listen": self.peer}
        addresses = [f"--{name}=127.0.0.1:{port}" for name, port in ports.items()]
        return [os.path.abspath(program), "serve", "--id", self.id, "--data", self.data, *addresses, *flags]

    def serve(self, program, *flags, **options):
        self.process = self.processes.start(*self.command(program, *flags), **options)
        return self

    def serve_alone(self, program, *flags):
        return self.serve(program, peers([self]), *flags)

    @property
    def log(self):
        return self.process.log

    def check_running(self):
        assert self.process.poll() is None, f"node {self.id} ended: {self.log.read_text()}"

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0, self.log.read_text()


def peers(nodes):
    """The flag that makes `nodes` a cluster."""
    return "--peers=" + ",".join(f"{node.id}=127.0.0.1:{node.peer}" for node in nodes)
