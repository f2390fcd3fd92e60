"""Nodes as real processes on loopback, and what a client can read of their data."""

import contextlib
import functools
import json
import os
import subprocess
from pathlib import Path

import harness
import redis

wait_for = functools.partial(harness.wait_for, ignoring=redis.RedisError)


def run(*command):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, f"{command} failed: {done.stdout}{done.stderr}"
    return done.stdout


class Node(harness.Node):
    """A node that runs one release after another. It is alone unless `members` is set."""

    host, password = "127.0.0.1", None

    def __init__(self, data, *flags, number=1):
        super().__init__(harness.Processes(Path(data).parent), number, data)
        self.address = f"127.0.0.1:{self.plain}"
        self.flags, self.members = list(flags), [self]

    def start(self, binary, **environment):
        return self.serve(binary, harness.peers(self.members), *self.flags, env=os.environ | environment)

    def client(self, database=0):
        """A client that never repeats a command by itself."""
        retry = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
        return redis.Redis(self.host, self.plain, database, self.password, protocol=2, socket_timeout=20, retry=retry)

    def ready(self):
        def answers():
            self.check_running()
            return self.client().dbsize() >= 0

        wait_for(answers, f"node {self.id} to serve")
        return self.client()

    def status(self):
        return json.loads(self.client().execute_command("CYCLADES", "STATUS"))

    def refusal(self, binary):
        """Starts a node that must stop by itself, and returns its log."""
        assert self.start(binary).process.wait(30) != 0
        return self.log.read_text()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.processes.close()


@contextlib.contextmanager
def cluster(folder, *flags, kind=Node):
    """Three nodes that know each other, and are not started yet."""
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(kind(folder / f"node-{number}", *flags, number=number)) for number in (1, 2, 3)]
        for node in nodes:
            node.members = nodes
        yield nodes


def pack(folder, archive):
    """Most bytes are zeros, which the tests need not unpack."""
    run("find", folder, "-type", "f", "-size", "+0", "-exec", "fallocate", "--dig-holes", "{}", ";")
    run("tar", "--create", "--xz", "--sparse", "--owner=0", "--group=0", "--file", archive, "--directory", folder, ".")


def unpack(archive, folder):
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", folder)


def plain(reply):
    """A reply in a form that JSON keeps."""
    if isinstance(reply, list):
        return [plain(item) for item in reply]
    return reply.decode("latin-1") if isinstance(reply, bytes) else reply


def functions(node):
    client = node.client()
    client.response_callbacks.clear()
    return plain(client.execute_command("FUNCTION", "LIST", "WITHCODE"))


def contents(node):
    """Every key of every database with its type, expiry and value, and all functions."""
    found = {}
    for database in (0, 3):
        client = node.client(database)
        client.response_callbacks.clear()
        ask = client.execute_command
        for key in ask("KEYS", "*"):
            kind = ask("TYPE", key).decode()
            if kind == "string":
                value = ask("GET", key)
            elif kind == "list":
                value = ask("LRANGE", key, 0, -1)
            elif kind == "set":
                value = sorted(ask("SMEMBERS", key))
            elif kind == "hash":
                fields = ask("HGETALL", key)
                value = sorted(list(pair) for pair in zip(fields[::2], fields[1::2], strict=True))
            elif kind == "zset":
                value = ask("ZRANGE", key, 0, -1, "WITHSCORES")
                # From cluster version 3, the same number may be written with fewer digits.
                value[1::2] = [f"{float(score):.17g}" for score in value[1::2]]
            else:
                value = [ask("XRANGE", key, "-", "+"), ask("XPENDING", key, "readers")]
            found[f"{database}/{plain(key)}"] = [kind, ask("PEXPIRETIME", key), plain(value)]
    return found | {"functions": functions(node)}


def write_all_types(node, prefix):
    """Writes keys of every type, small and large, with names that begin with `prefix`."""
    year_2100 = 4102444800000
    for database in (0, 3):
        client = node.client(database)
        client.set(f"{prefix}:binary", bytes(range(256)))
        client.set(f"{prefix}:expiring", "x", pxat=year_2100)
    client = node.client()
    for size in (3, 150):
        name = f"{prefix}:{size}"
        client.rpush(f"{name}:list", *range(size))
        client.sadd(f"{name}:set", *(f"m{i}" for i in range(size)))
        client.hset(f"{name}:hash", mapping={f"f{i}": i for i in range(size)})
        client.zadd(f"{name}:zset", {f"m{i}": i / 7 for i in range(size)})
        client.pfadd(f"{name}:hyperloglog", *range(size))
        for i in range(size):
            client.xadd(f"{name}:stream", {"n": i}, id=f"{i + 1}-0")
        client.xgroup_create(f"{name}:stream", "readers", 0)
        client.xreadgroup("readers", "first", {f"{name}:stream": ">"}, count=2)
    client.pexpireat(f"{prefix}:3:list", year_2100)
    client.geoadd(f"{prefix}:places", (25.15, 37.08, "Paros", 25.43, 36.39, "Thira"))
    client.setbit(f"{prefix}:bits", 100, 1)
    client.incrbyfloat(f"{prefix}:float", 0.1)
    client.function_load(f"#!lua name={prefix}\nredis.register_function('{prefix}', function() return 1 end)")
    # The order of such keys follows from where Lua allocates them: a replay must find the same.
    client.eval(
        "local t = {} for i = 1, 40 do t[{}] = i end for _, i in pairs(t) do redis.call('RPUSH', KEYS[1], i) end",
        1,
        f"{prefix}:order",
    )
