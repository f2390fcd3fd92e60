#!/usr/bin/env python3
"""Moves a real Redis into a cluster, by its dump file and as a replica, and back, and compares all there is.

usage: import.py CYCLADES

Redis gets a key of every type in every form that it has for it, which its settings choose. The cluster must
then answer what Redis answers, also after changes that were followed while a client went on writing. Redis is
the program that REDIS_SERVER names, by default redis-server; valkey-server works too.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

import redis

sys.path.insert(0, str(pathlib.Path(__file__).parents[3] / "Benchmarks"))
from fixtures import REDIS_SERVER
from servers import free_ports


def fail(text):
    sys.exit(f"error: {text}")


def value(server, name):
    """What a key holds, in an order that does not depend on how it is kept."""
    kind = server.type(name)
    if kind == b"string":
        return server.get(name)
    if kind == b"list":
        return server.lrange(name, 0, -1)
    if kind == b"set":
        return sorted(server.smembers(name))
    if kind == b"hash":
        return sorted(server.hgetall(name).items())
    if kind == b"zset":
        return server.zrange(name, 0, -1, withscores=True)
    groups = server.xinfo_groups(name)
    state = server.xinfo_stream(name)
    return (
        server.xrange(name), groups, state["last-generated-id"], state["entries-added"],
        state["max-deleted-entry-id"],
        # Not how long ago, which is as of this moment.
        [(entry["message_id"], entry["consumer"], entry["times_delivered"])
         for group in groups for entry in server.xpending_range(name, group["name"], "-", "+", 100)])


LIBRARY = """#!lua name=shop
redis.register_function('look', function(keys) return redis.call('GET', keys[1]) end)"""


def compare(source, target, what):
    """All keys of both databases that the source has, and its functions."""
    if target.fcall("look", 1, "packed:string:1") != source.get("packed:string:1"):
        fail(f"{what}: a function answers something else")
    compare_one(source, target, what)
    ports = [server.connection_pool.connection_kwargs["port"] for server in (source, target)]
    compare_one(*(redis.Redis(port=port, db=5) for port in ports), f"{what}, database 5")


def compare_one(source, target, what):
    names = sorted(source.keys())
    if names != sorted(target.keys()):
        fail(f"{what}: {len(names)} keys, of which the cluster has {target.dbsize()}")
    for name in names:
        ours, theirs = value(target, name), value(source, name)
        if ours != theirs:
            fail(f"{what}: {name} is {str(ours)[:500]}, not {str(theirs)[:500]}")
        if source.pexpiretime(name) != target.pexpiretime(name):
            fail(f"{what}: {name} ends at another time")
    print(f"{what}: {len(names)} keys are the same")


def fill(server, prefix):
    """Small and large collections of texts and numbers, whose forms differ."""
    numbers = [0, 12, 13, 127, 128, -1, -4096, 4095, 4096, 32767, -32768, 8388607, -8388608,
               2**31 - 1, -2**31, 2**31, 2**63 - 1, -2**63]
    texts = [b"", b"a", b"x" * 63, b"y" * 64, b"\x00\xff\r\n", b"z" * 4095, b"w" * 4096,
             b"repeated " * 500, bytes(range(256)) * 80]
    for index, element in enumerate(numbers + texts):
        server.set(f"{prefix}:string:{index}", element)
    for name, elements in (
            ("numbers", numbers), ("texts", texts), ("both", numbers + texts),
            ("many", [f"element-{index}" for index in range(3000)]), ("one", ["x"])):
        server.rpush(f"{prefix}:list:{name}", *elements)
        server.sadd(f"{prefix}:set:{name}", *elements)
        server.hset(f"{prefix}:hash:{name}", mapping={
            element: index for index, element in enumerate(elements)})
        server.zadd(f"{prefix}:sorted:{name}", {
            element: index / 3 - 5 for index, element in enumerate(elements)})
    server.zadd(f"{prefix}:sorted:ends", {"last": float("inf"), "first": float("-inf"), "e": 1e300})
    server.pfadd(f"{prefix}:sketch", *range(5000))
    server.set(f"{prefix}:short", "x", px=3_600_000)
    server.hset(f"{prefix}:short:hash", "f", "v")
    server.pexpireat(f"{prefix}:short:hash", 4_000_000_000_123)
    stream = f"{prefix}:stream"
    for index in range(300):
        fields = {"a": index, "b": "x" * index} if index % 7 else {"other": "-" * 20, "c": -index}
        server.xadd(stream, fields, id=f"{1000 + index // 3}-{index}")
    server.xdel(stream, "1005-15", "1005-16")
    server.xgroup_create(stream, "readers", "0")
    server.xgroup_create(stream, "idle", "$")
    for reader in ("ann", "bob"):
        server.xreadgroup("readers", reader, {stream: ">"}, count=20)
    server.xack(stream, "readers", "1000-1", "1001-3")
    server.xadd(f"{prefix}:stream:empty", {"a": 1}, id="5-5")
    server.xdel(f"{prefix}:stream:empty", "5-5")


class Process:
    """A server that ends with this test."""

    started = []

    def __init__(self, *words):
        self.process = subprocess.Popen(
            [str(word) for word in words], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        Process.started.append(self)

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        self.process.wait(20)

    @staticmethod
    def stop_all():
        for server in Process.started:
            if server.process.poll() is None:
                server.stop()


def connect(port):
    server = redis.Redis(port=port, socket_timeout=20)
    for _ in range(200):
        try:
            if server.set("ready", 1) and server.delete("ready"):
                return server
        except redis.RedisError:
            time.sleep(0.05)
    fail(f"nothing serves on port {port}")


def main():
    cyclades, folder = os.path.abspath(sys.argv[1]), tempfile.mkdtemp(prefix="import-")
    ports = free_ports(440)

    def new_cluster(index):
        first = ports + 10 + 3 * index
        Process(cyclades, "cluster", "--nodes", 2, "--shards", 16, "--port", first, "--data", f"{folder}/{index}")
        return connect(first + 101)

    def run_import(target, *words):
        port = target.connection_pool.connection_kwargs["port"]
        return subprocess.Popen(
            [cyclades, "import", "--connect", f"127.0.0.1:{port}", *words],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def finish(run, code=0):
        text = run.communicate(timeout=60)[0]
        if run.returncode != code:
            fail(f"'cyclades import' ended with {run.returncode}: {text}")
        return text

    try:
        Process(REDIS_SERVER, "--port", ports, "--dir", folder, "--save", "",
                "--repl-diskless-sync", "yes", "--requirepass", "")
        source = connect(ports)
        dump, empty = f"{folder}/dump.rdb", f"{folder}/empty.rdb"
        source.save()
        shutil.copy(dump, empty)
        fill(source, "packed")
        for setting in ("hash-max-listpack-entries", "zset-max-listpack-entries",
                        "set-max-intset-entries"):
            source.config_set(setting, 0)
        source.config_set("list-max-listpack-size", 1)
        source.config_set("stream-node-max-entries", 7)
        source.config_set("rdbcompression", "no")
        fill(source, "plain")
        fill(redis.Redis(port=ports, db=5), "fifth")
        source.function_load(LIBRARY)
        source.save()

        target = new_cluster(0)
        for _ in range(10):
            # A replica may still have what was deleted a moment ago.
            target.set("deleted", 1)
            target.delete("deleted")
            finish(run_import(target, "--from", empty))
        finish(run_import(target, "--from", dump))
        compare(source, target, "from a file")
        if "the target cluster is not empty" not in finish(run_import(target, "--from", dump), 1):
            fail("a cluster with keys is not refused")
        finish(run_import(target, "--from", dump, "--add"))
        compare(source, target, "once more")

        back = ports + 1
        Process(REDIS_SERVER, "--port", back, "--dir", folder, "--dbfilename", "none.rdb", "--save", "")
        returned = connect(back)
        port = target.connection_pool.connection_kwargs["port"]
        subprocess.run(
            f"'{cyclades}' backup --connect 127.0.0.1:{port} --output '{folder}/copy' >&2 && "
            f"'{cyclades}' restore --commands --input '{folder}/copy' | redis-cli -p {back} --pipe",
            shell=True, check=True, timeout=60, stdout=subprocess.DEVNULL)
        compare(target, returned, "back into a Redis")

        damaged = bytearray(pathlib.Path(dump).read_bytes())
        damaged[len(damaged) // 2] ^= 1
        pathlib.Path(f"{folder}/damaged.rdb").write_bytes(damaged)
        if "damaged.rdb: " not in finish(
                run_import(target, "--from", f"{folder}/damaged.rdb", "--add"), 1):
            fail("damage is not said")

        target = new_cluster(1)
        source.set("session", "x", px=2000)
        follower = run_import(target, "--from", f"redis://127.0.0.1:{ports}", "--follow")
        is_over = threading.Event()

        def write():
            own, fifth, index = redis.Redis(port=ports), redis.Redis(port=ports, db=5), 0
            while not is_over.is_set():
                with own.pipeline() as commands:
                    commands.incr("count").rpush("log", index).set(f"new:{index % 100}", index, ex=900)
                    commands.spop("packed:set:many").hincrbyfloat("sum", "x", 0.1)
                    commands.pexpire("session", 2000).set(f"gone:{index}", 1, px=1)
                    commands.execute()
                fifth.incr("count")
                fifth.delete(f"fifth:string:{index % 20}")
                own.delete(f"new:{index % 30}", "nothing", f"packed:string:{index % 5}")
                index += 1

        writer = threading.Thread(target=write)
        writer.start()
        limit = time.monotonic() + 30
        while "level, " not in follower.stdout.readline():
            if time.monotonic() > limit:
                fail("a follower does not say that it is level while clients write")
        # What is renewed in time is not gone because the news are late.
        follower.send_signal(signal.SIGSTOP)
        time.sleep(3)
        follower.send_signal(signal.SIGCONT)
        time.sleep(1)
        is_over.set()
        writer.join()
        source.pexpire("session", 900_000)
        follower.send_signal(signal.SIGINT)
        finish(follower)
        if not target.exists("session"):
            fail("a key is gone that was renewed in time")
        compare(source, target, "followed")
    finally:
        Process.stop_all()
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
