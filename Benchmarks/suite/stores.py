"""Durable servers of the Redis protocol: Cyclades and its peer."""

import contextlib
import json
import re
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO

from servers import Failure, deferred_interrupts, free_ports


def encode(words: Sequence[str]) -> bytes:
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


class Store:
    """One or more server processes. Clients connect to `port`; the other processes have the next ports."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.port = 0
        self.folder = Path()
        self.processes: list[subprocess.Popen[bytes]] = []

    def commands(self) -> list[list[object]]:
        """Chooses ports, and returns the command line of each process."""
        raise NotImplementedError

    def pids(self) -> dict[str, int]:
        """The processes by role."""
        return {"server": self.processes[0].pid}

    def is_ready(self) -> bool:
        return self.ask("EXISTS", "ready") == "0"

    def start(self) -> None:
        log = self.folder / "log"
        with log.open("w") as output, deferred_interrupts():
            for command in self.commands():
                words = [str(word) for word in command]
                self.processes.append(subprocess.Popen(words, stdout=output, stderr=output, start_new_session=True))
        deadline = time.monotonic() + 300
        while time.monotonic() < deadline and all(process.poll() is None for process in self.processes):
            with contextlib.suppress(OSError, Failure):
                if self.is_ready():
                    return
            time.sleep(0.02)
        status = next((process.returncode for process in self.processes if process.poll() is not None), None)
        cause = "it was not ready in time" if status is None else f"exit status {status}"
        raise Failure(f"{self.name} did not start ({cause}): {log.read_text()[-500:]}")

    @deferred_interrupts()
    def kill(self) -> None:
        for process in self.processes:
            process.kill()
        while self.processes:
            self.processes.pop().wait()

    def ask(self, *words: str, process: int = 0) -> str:
        """Sends a command whose reply is a string, an integer, or an array of those, which is joined by blanks."""
        with socket.create_connection(("127.0.0.1", self.port + process), timeout=120) as connection:
            connection.sendall(encode(words))
            return self._reply(connection.makefile("rb"), words[0])

    def _reply(self, replies: BinaryIO, command: str) -> str:
        line = replies.readline().decode().rstrip()
        if line[:1] not in ("+", ":", "$", "*"):
            raise Failure(f"{self.name} answered {command} with '{line}'")
        if line[0] == "*":
            return " ".join(self._reply(replies, command) for _ in range(int(line[1:])))
        if line[0] == "$":
            return "" if line == "$-1" else replies.read(int(line[1:]) + 2)[:-2].decode()
        return line[1:]

    def expect(self, expected: object, *words: str) -> None:
        if (reply := self.ask(*words)) != str(expected):
            raise Failure(f"wrong result: {self.name} answered {words[0]} with '{reply[:80]}', not '{str(expected)[:80]}'")

    def fill(self, words: Sequence[str], count: int, pipeline: int = 1000, port: int | None = None) -> None:
        """Sends a command `count` times, with __rand_int__ counting up in redis-benchmark's format."""
        template = encode(words).replace(b"__rand_int__", b"%012d")
        with socket.create_connection(("127.0.0.1", port or self.port), timeout=120) as connection:
            replied = 0
            # Each batch is built while the server works on the one before. The last is empty.
            for first in [*range(0, count, pipeline), count]:
                batch = b"".join([template % index for index in range(first, min(count, first + pipeline))])
                while replied < first:
                    replies = connection.recv(1 << 20)
                    if not replies or b"-" in replies:
                        raise Failure(f"{self.name} did not take {count} {words[0]} commands: {replies[-200:]!r}")
                    replied += replies.count(b"\n")
                connection.sendall(batch)

    def cache_files(self) -> None:
        """Reads the data folder into the page cache."""
        subprocess.run(["cat", *filter(Path.is_file, self.folder.rglob("*"))], stdout=subprocess.DEVNULL, check=True)

    def resident_bytes(self) -> int:
        status = Path(f"/proc/{self.processes[0].pid}/status").read_text()
        return 1024 * int(re.findall(r"VmRSS:\s*(\d+)", status)[0])


class Peer(Store):
    """Valkey or Redis with `appendfsync always`. It is spared rewriting its AOF."""

    def __init__(self, program: str) -> None:
        if not shutil.which(program):
            raise Failure(f"the peer {program} is not installed; --peer takes a valkey-server or redis-server")
        version = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
        if not (match := re.match(r"(.+) server v=(\d+\.\d+)", version)):
            raise Failure(f"the peer {program} is not valkey-server or redis-server")
        super().__init__(" ".join(match.groups()))
        self._program = program

    def commands(self) -> list[list[object]]:
        self.port = free_ports(1)
        return [self._command(self.port, self.folder)]

    def _command(self, port: int, folder: Path) -> list[object]:
        durable = ["--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"]
        return [self._program, "--bind", "127.0.0.1", "--port", port, "--dir", folder, *durable]


ONE_NODE, THREE_NODES, SHARDED = "one node", "three replicas", "16 shards"
# Nodes and shards.
SHAPES = {ONE_NODE: (1, 1), THREE_NODES: (3, 1), SHARDED: (3, 16)}


class Cluster(Store):
    """Cyclades with default settings. Clients use the plain port of node 1, which leads a sole shard."""

    def __init__(self, program: Path, shape: str, *flags: str, size: tuple[int, int] | None = None) -> None:
        super().__init__(shape)
        self._program, self._flags = program, flags
        self._nodes, self._shards = size or SHAPES[shape]

    def commands(self) -> list[list[object]]:
        self.port = self.port or free_ports(3 * self._nodes)

        def address(node: int, kind: int) -> str:
            return f"127.0.0.1:{self.port + self._nodes * kind + node - 1}"

        nodes = range(1, self._nodes + 1)
        common = ["--peers", ",".join(f"{node}={address(node, 2)}" for node in nodes), "--shards", self._shards]
        return [
            [
                self._program,
                "serve",
                "--id",
                node,
                "--data",
                self.folder / str(node),
                "--plain",
                address(node, 0),
                "--listen",
                address(node, 1),
                "--peer-listen",
                address(node, 2),
                *common,
                *self._flags,
            ]
            for node in nodes
        ]

    def pids(self) -> dict[str, int]:
        roles = ["leader", "follower 1", "follower 2"] if self._shards == 1 else ["node 1", "node 2", "node 3"]
        if self._nodes == 1:
            return super().pids()
        return {role: process.pid for role, process in zip(roles, self.processes, strict=True)}

    def is_ready(self) -> bool:
        leaders = {shard.get("leader") for shard in json.loads(self.ask("CYCLADES", "STATUS"))["shards"]}
        return leaders == ({1} if self._shards == 1 else {1, 2, 3}) and super().is_ready()


@contextlib.contextmanager
def running(scratch: Path, *stores: Store) -> Iterator[Sequence[Store]]:
    """Runs servers on empty folders, and leaves nothing of them behind."""
    with contextlib.ExitStack() as cleanup:
        for store in stores:
            store.folder = Path(tempfile.mkdtemp(dir=scratch))
            cleanup.callback(shutil.rmtree, store.folder, ignore_errors=True)
            cleanup.callback(store.kill)
            store.start()
        yield stores
