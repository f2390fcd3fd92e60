#!/usr/bin/env python3
"""Checks that a real Redis loads the RDB files of BGSAVE, SAVE and redis-cli, and the keys of MIGRATE.

usage: [REDIS_SERVER=PATH] rdb_files.py CYCLADES [unittest's arguments, such as -k bgsave]
"""

import json
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

import redis
from fixtures import Client, Servers, contents, wait_for

CYCLADES = sys.argv.pop(1)
LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"


def fill(server):
    """Every type, with values that span several parts of a download."""
    server.mset({f"key:{index}": index for index in range(3000)})
    server.set("long", b"0123456789" * 300_000, pxat=4_000_000_000_123)
    server.rpush("list", *(f"{index:0100}" for index in range(10_000)))
    server.hset("hash", mapping={"a": 1, b"\xff": b"\0"})
    server.sadd("set", 1, 2, "three")
    server.zadd("zset", {"a": 1.5, "b": float("-inf")})
    pipeline = server.pipeline(transaction=False)
    for index in range(1, 400):
        fields = {"a": "x" * (index * 17 % 5000)} if index % 7 else {"b": -index, "c": ""}
        pipeline.xadd("stream", fields, id=f"{index ** 6}-{index % 3 * 2 ** 62}")
    pipeline.execute()
    server.xgroup_create("stream", "group", id=0)
    for consumer in ("one", "two"):
        server.xreadgroup("group", consumer, {"stream": ">"}, count=5)
    server.xgroup_createconsumer("stream", "group", "idle")
    server.xdel("stream", "64-9223372036854775808")
    server.xgroup_create("no entries", "group", mkstream=True)
    server.function_load(LIBRARY)


def stream_state(server):
    info = server.xinfo_stream("stream")
    group = server.xinfo_groups("stream")[0]
    return (
        [info[name] for name in ("length", "last-generated-id", "max-deleted-entry-id", "entries-added")],
        [group[name] for name in ("name", "consumers", "pending", "last-delivered-id", "entries-read")],
        [(entry["message_id"], entry["consumer"], entry["times_delivered"])
         for entry in server.xpending_range("stream", "group", "-", "+", 100)],
        server.xrevrange("stream"))


class RDBTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # With four nodes, none has a replica of every shard.
        cls.cluster = cls.enterClassContext(Servers(CYCLADES)).target("--shards", 8, nodes=4)
        fill(cls.cluster)
        cls.other = cls.enterClassContext(Client(cls.cluster.port, db=9))
        cls.other.set("key:1", "of another database")

    def setUp(self):
        self.servers = self.enterContext(Servers(CYCLADES))

    def load(self, path):
        folder = tempfile.mkdtemp(dir=self.servers.folder)
        shutil.copy(path, f"{folder}/dump.rdb")
        return self.servers.source("--dir", folder, "--sanitize-dump-payload", "yes")

    def assert_whole(self, path):
        loaded = self.load(path)
        self.assertTrue(list(contents(loaded)) == list(contents(self.cluster)), "the keys differ")
        self.assertTrue(stream_state(loaded) == stream_state(self.cluster), "the streams differ")
        self.assertEqual(loaded.fcall("one", 0), 1)
        with Client(loaded.port, db=9) as other:
            self.assertEqual(list(contents(other)), list(contents(self.other)))

    def saved_file(self):
        settings = self.cluster.config_get("dir", "dbfilename")
        return pathlib.Path(settings["dir"], settings["dbfilename"])

    def redis_cli(self, *words):
        subprocess.run(["redis-cli", *map(str, words)], check=True, capture_output=True, timeout=120)

    def test_bgsave(self):
        before = self.cluster.info("persistence")["rdb_saves"]
        # The file has the writes that precede BGSAVE in a pipeline.
        self.cluster.pipeline(transaction=False).incr("key:7").bgsave().execute()
        wait_for(lambda: self.cluster.info("persistence")["rdb_saves"] > before, "the save")
        info = self.cluster.info("persistence")
        self.assertEqual((info["rdb_bgsave_in_progress"], info["rdb_last_bgsave_status"]), (0, "ok"))
        self.assertEqual(self.cluster.lastsave().timestamp(), info["rdb_last_save_time"])
        self.assert_whole(self.saved_file())

    def test_save_and_its_failure(self):
        path = self.saved_file()
        path.unlink(missing_ok=True)
        path.mkdir()
        with self.assertRaisesRegex(redis.ResponseError, "dump.rdb was not written"):
            self.cluster.save()
        self.assertEqual(self.cluster.info("persistence")["rdb_last_bgsave_status"], "err")
        path.rmdir()
        self.cluster.save()
        self.assertEqual(self.load(path).dbsize(), self.cluster.dbsize())
        wait_for(lambda: not list(path.parent.glob("temp-*")), "the temporary files to go")

    def test_redis_cli(self):
        path = self.servers.folder / "copy.rdb"
        self.redis_cli("-p", self.cluster.port, "--rdb", path)
        self.assert_whole(path)
        self.redis_cli("-p", self.cluster.port, "--functions-rdb", path)
        loaded = self.load(path)
        self.assertEqual((loaded.dbsize(), loaded.fcall("one", 0)), (0, 1))

    def test_cluster_backup(self):
        def has_each_key_once():
            folder = pathlib.Path(tempfile.mkdtemp(dir=self.servers.folder))
            self.redis_cli("--cluster", "backup", f"127.0.0.1:{self.cluster.port - 100}", folder)
            self.assertTrue(json.loads((folder / "nodes.json").read_text()))
            keys = [key for path in folder.glob("*.rdb") for key in self.load(path).keys("*")]
            return sorted(keys) == sorted(self.cluster.keys())

        # Leaders may move between the nodes' files.
        wait_for(has_each_key_once, "a backup with each key once")

    def test_import_refuses_the_file_of_one_node(self):
        path, target = self.servers.folder / "node.rdb", self.servers.target()
        self.redis_cli("-p", self.cluster.port - 100, "--rdb", path)
        code, output = self.servers.run_import(path, target)
        self.assertEqual((code, "--single-node" in output, target.dbsize()), (1, True, 0), output)
        code, output = self.servers.run_import(path, target, "--single-node")
        self.assertEqual((code, target.dbsize()), (0, self.load(path).dbsize()), output)

    def test_import_reads_the_file(self):
        target = self.servers.target()
        code, output = self.servers.run_import(self.cluster.url, target)
        self.assertEqual(code, 0, output)
        self.assertTrue(list(contents(target)) == list(contents(self.cluster)), "the keys differ")

    def test_migrate(self):
        target = self.servers.source("--requirepass", "secret", password="secret")
        keys = ["{m}string", "{m}stream", "{m}missing"]
        self.cluster.set(keys[0], "value", ex=1000)
        entry = self.cluster.xadd(keys[1], {"a": 1})

        def migrate(port=target.port, **options):
            return self.cluster.migrate("127.0.0.1", port, keys, 0, 60_000, **options)

        with self.assertRaisesRegex(redis.ResponseError, "Target instance replied with error: WRONGPASS"):
            migrate(auth="wrong")
        with self.assertRaisesRegex(redis.ResponseError, "IOERR"):
            migrate(port=0)
        self.assertEqual((migrate(auth="secret", copy=True), self.cluster.exists(*keys)), (b"OK", 2))
        self.assertEqual((target.xrange(keys[1])[0][0], 0 < target.ttl(keys[0]) <= 1000), (entry, True))
        # Only the keys that the target has taken are deleted.
        target.delete(keys[0])
        with self.assertRaisesRegex(redis.ResponseError, "BUSYKEY"):
            migrate(auth="secret")
        self.assertEqual([self.cluster.exists(key) for key in keys], [0, 1, 0])
        self.assertEqual([migrate(auth="secret", replace=True) for _ in range(2)], [b"OK", b"NOKEY"])

    def test_migrate_keeps_a_key_that_changes(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.cluster.set("moving", 1)
        self.addCleanup(self.cluster.delete, "moving")
        with ThreadPoolExecutor() as threads:
            reply = threads.submit(self.cluster.migrate, *listener.getsockname(), "moving", 0, 60_000)
            with listener.accept()[0] as target:
                self.cluster.incr("moving")
                target.sendall(b"+OK\r\n+OK\r\n")
                self.assertRaisesRegex(redis.ResponseError, "changed during MIGRATE", reply.result)
        self.assertEqual(self.cluster.get("moving"), b"2")

    def test_replicas_are_refused(self):
        with Client(self.cluster.port, single_connection_client=True) as client:
            client.execute_command("REPLCONF", "listening-port", 1)
            for command in ("PSYNC ? -1", "SYNC"):
                with self.assertRaisesRegex(redis.ResponseError, "replica"):
                    client.execute_command(*command.split())


unittest.main()
