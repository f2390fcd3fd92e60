"""The servers of the import tests: a Redis as the source, Cyclades as the target.

The source is the program that REDIS_SERVER names, by default redis-server; valkey-server works too.
"""

import functools
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator

import harness
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

REDIS_SERVER = os.environ.get("REDIS_SERVER", "redis-server")
wait_for = functools.partial(harness.wait_for, ignoring=redis.RedisError)


class Client(redis.Redis):
    """A RESP2 client that never repeats a command."""

    def __init__(self, port: int, **options: object) -> None:
        super().__init__(host="127.0.0.1", port=port, protocol=2, socket_timeout=120,
                         retry=Retry(NoBackoff(), 0), **options)
        self.port = port
        self.address = f"127.0.0.1:{port}"
        self.url = f"redis://{self.address}"


class Servers(harness.Processes):
    """Starts servers in a temporary folder; leaving the context stops them."""

    def __init__(self, cyclades: str) -> None:
        super().__init__()
        self.cyclades = os.path.abspath(cyclades)

    def source(self, *settings: object, **login: object) -> Client:
        """Starts a Redis. `{port}` in a setting stands for its port, `{bus}` for another one."""
        port, bus = harness.free_port(), harness.free_port()
        folder = tempfile.mkdtemp(dir=self.folder)
        self.start(REDIS_SERVER, "--port", port, "--bind", "127.0.0.1", "--dir", folder, "--save", "",
                   "--repl-diskless-sync-delay", 0,
                   *(str(setting).format(port=port, bus=bus) for setting in settings))
        client = self.enter_context(Client(port, **login))
        client.folder = pathlib.Path(folder)
        wait_for(client.ping, "the source to start")
        return client

    def target(self, *settings: object, nodes: int = 1) -> Client:
        """Starts a cluster, and returns a client of its first node's plain port."""
        ports = self.start_cluster(self.cyclades, nodes, *settings)
        client = self.enter_context(Client(ports[0]))
        wait_for(lambda: client.dbsize() == 0, "the target to start")
        return client

    def start_import(self, source: object, target: Client, *flags: object) -> subprocess.Popen:
        return self.start(self.cyclades, "import", "--from", source, "--connect", target.address, *flags,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")

    def run_import(self, source: object, target: Client, *flags: object) -> tuple[int, str]:
        """Returns the exit code and all output."""
        process = self.start_import(source, target, *flags)
        output = process.communicate(timeout=600)[0]
        return process.returncode, output


READS = {
    b"string": ("GET",), b"list": ("LRANGE", 0, -1), b"set": ("SMEMBERS",), b"hash": ("HGETALL",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"), b"stream": ("XRANGE", "-", "+"),
}


def contents(server: redis.Redis) -> Iterator[tuple[bytes, object]]:
    """Each key of the selected database with its type, value and expiry, in the order of the names."""
    names = sorted(server.keys())
    for start in range(0, len(names), 200):
        batch = names[start:start + 200]
        pipeline = server.pipeline(transaction=False)
        for name in batch:
            pipeline.type(name).pexpiretime(name)
        replies = pipeline.execute()
        kinds, expiries = replies[::2], replies[1::2]
        for name, kind in zip(batch, kinds):
            pipeline.execute_command(READS[kind][0], name, *READS[kind][1:])
        yield from zip(batch, zip(kinds, pipeline.execute(), expiries))
