#!/usr/bin/env python3
"""Checks that an import from each kind of source is whole, or fails before it writes.

usage: [REDIS_SERVER=PATH] sources.py CYCLADES [unittest's arguments, such as -k cluster]

Tests of features that the source server does not have are skipped.
"""

import gzip
import os
import pathlib
import signal
import subprocess
import sys
import unittest
from unittest import mock

from fixtures import Client, Servers, contents, wait_for

CYCLADES = sys.argv.pop(1)
LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
CLUSTER = ("--cluster-enabled", "yes", "--cluster-port", "{bus}", "--cluster-require-full-coverage", "no")


def fill(server, count=300):
    """More keys than one batch of SCAN, of every type."""
    server.mset({f"key:{index}": index for index in range(count)})
    server.rpush("list", *range(100))
    server.lset("list", 3, b"x" * 16_378)
    server.hset("hash", mapping={"a": 1, "b": 2})
    server.pexpireat("hash", 4_000_000_000_123)
    server.sadd("set", 1, 2, 3)
    server.zadd("zset", {"a": 1.5})
    server.xadd("stream", {"a": "x" * 16_378})
    server.xgroup_create("no entries", "group", mkstream=True)


class ImportTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.shared_target = cls.enterClassContext(Servers(CYCLADES)).target("--shards", 4)

    def setUp(self):
        self.servers = self.enterContext(Servers(CYCLADES))
        self.target = self.shared_target
        self.target.flushall()
        self.target.function_flush()

    def imported(self, source, *flags):
        code, output = self.servers.run_import(source, self.target, *flags)
        self.assertEqual(code, 0, output)
        return output

    def refused(self, source, text, *flags):
        code, output = self.servers.run_import(source, self.target, *flags)
        self.assertNotEqual(code, 0, output)
        self.assertIn(text, output)
        self.assertEqual((self.target.dbsize(), self.target.function_list()), (0, []), output)
        return output

    def use_password(self, password):
        self.enterContext(mock.patch.dict(os.environ, REDISCLI_AUTH=password))

    def assert_same(self, *sources, db=0):
        expected = sorted(key for source in sources for key in contents(source))
        with Client(self.target.port, db=db) as target:
            self.assertTrue(expected and expected == list(contents(target)), "the keys differ")

    def require(self, source, command):
        if command not in {name.decode() for name in source.command_list()}:
            self.skipTest(f"the source has no {command}")

    def follow(self, source, *flags):
        follower = self.servers.start_import(source, self.target, "--follow", *flags)
        output = ""
        for line in follower.stdout:
            output += line
            if "level, " in line:
                return follower
        self.fail(output)

    def finish(self, follower):
        follower.send_signal(signal.SIGINT)
        output = follower.communicate(timeout=120)[0]
        self.assertEqual(follower.returncode, 0, output)

    def stops(self, follower, text):
        output = follower.communicate(timeout=120)[0]
        self.assertEqual(follower.returncode, 1, output)
        self.assertIn(text, output)
        self.target.flushall()

    def cluster(self, *settings, ranges=((0, 5000), (5001, 11_000), (11_001, 16_383)), **login):
        nodes = [self.servers.source(*CLUSTER, *settings, **login) for _ in ranges]
        for epoch, (node, slots) in enumerate(zip(nodes, ranges), 1):
            node.execute_command("CLUSTER", "SET-CONFIG-EPOCH", epoch)
            node.execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
        for node in nodes[1:]:
            bus = node.config_get("cluster-port")["cluster-port"]
            nodes[0].execute_command("CLUSTER", "MEET", "127.0.0.1", node.port, bus)
        count = sum(last - first + 1 for first, last in ranges)
        for node in nodes:
            wait_for(lambda node=node: {"cluster_state": "ok", "cluster_slots_ok": str(count)}.items()
                     <= node.cluster("INFO").items(), "the Redis Cluster to form")
        self.increment_all(nodes)
        return nodes

    def increment_all(self, nodes):
        """Each node takes the keys that it owns."""
        for node in nodes:
            pipeline = node.pipeline(transaction=False)
            for index in range(1000):
                pipeline.incr(f"key:{index}")
            pipeline.execute(raise_on_error=False)

    def certificates(self):
        """Settings of a server that speaks only TLS and asks for a certificate; its client's; the import's."""
        certificate, key = self.servers.folder / "server.pem", self.servers.folder / "server.key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-subj", "/CN=source", "-addext", "subjectAltName=DNS:localhost", "-keyout", key,
             "-out", certificate], check=True, capture_output=True)
        return (
            ("--port", 0, "--tls-port", "{port}", "--tls-cert-file", certificate, "--tls-key-file", key,
             "--tls-ca-cert-file", certificate),
            {"ssl": True, "ssl_cert_reqs": "none", "ssl_check_hostname": False,
             "ssl_certfile": certificate, "ssl_keyfile": key},
            ("--from-tls-roots", certificate, "--from-tls-certificate", certificate, "--from-tls-key", key))

    # Files

    def test_corrupt_file_writes_nothing(self):
        source = self.servers.source()
        fill(source, 5000)
        source.function_load(LIBRARY)
        source.save()
        dump, path = (source.folder / "dump.rdb").read_bytes(), self.servers.folder / "other.rdb"
        for data, text in (
                (dump[:-1] + bytes([dump[-1] ^ 1]), "checksum"), (dump[:-20], "truncated"),
                (dump + dump, "more bytes follow"), (gzip.compress(dump), "gzip"), (b"", "empty")):
            path.write_bytes(data)
            self.refused(path, text)
        self.refused(source.folder, "dump.rdb")
        # What `redis-cli --rdb -` prints ends with the mark of a diskless transfer.
        subprocess.run([CYCLADES, "import", "--from", "/dev/stdin", "--connect", self.target.address],
                       input=dump + b"0123456789" * 4, check=True, capture_output=True)
        self.assert_same(source)

    def test_missing_and_repeated_keys(self):
        path = self.servers.folder / "made.rdb"
        head, key, end = b"REDIS0010\xfe\x00\xfb\x02\x00", b"\x00\x01k\x01v", b"\xff" + bytes(8)
        path.write_bytes(head + key + end)
        self.refused(path, "1 of the 2 keys")
        path.write_bytes(head + key + key + end)
        self.refused(path, "occurs twice")

    def test_append_only_file_is_refused_by_name(self):
        for preamble in ("yes", "no"):
            source = self.servers.source("--aof-use-rdb-preamble", preamble)
            fill(source)
            source.config_set("appendonly", "yes")
            wait_for(lambda source=source: list(source.folder.glob("*/*.base.*"))
                     and not source.info()["aof_rewrite_in_progress"], "the rewrite")
            source.set("later", 1)
            folder = source.folder / "appendonlydir"
            base = next(folder.glob("*.base.*")).read_bytes()
            increment = max(folder.glob("*.incr.aof")).read_bytes()
            # Under another name, and as the single file of Redis 6.
            (source.folder / "renamed").write_bytes(base)
            (source.folder / "appendonly.aof").write_bytes(base + increment)
            for path in (folder, *folder.iterdir(), source.folder / "renamed", source.folder / "appendonly.aof"):
                self.refused(path, "append-only file")
        self.imported(source.url)
        self.assert_same(source)

    # What the target cannot take

    def test_modules(self):
        module = self.servers.folder / "probe.so"
        subprocess.run(["clang", "-shared", "-fPIC", "-o", module, pathlib.Path(__file__).with_name("module.c")],
                       check=True)
        source = self.servers.source("--loadmodule", module)
        fill(source)
        self.refused(source.url, "auxiliary data of module probe-aux")
        self.assertIn("auxiliary data of module probe-aux", self.imported(source.url, "--allow-partial"))
        self.assert_same(source)
        for flags in ((), ("--scan",)):
            self.target.flushall()
            source.execute_command("PROBE.SET", "document")
            self.refused(source.url, "'document' of database 0 has the module type probe-aux", *flags)
            self.assertIn("left out: key 'document'", self.imported(source.url, "--allow-partial", *flags))
            source.delete("document")
            self.assert_same(source)

    def hashes_with_ttls(self):
        source = self.servers.source()
        self.require(source, "hexpire")
        fill(source, 2000)
        for name, count in (("small", 3), ("large", 3000)):
            source.hset(name, mapping={f"f{number}": number for number in range(count)})
            for number in range(1, count, 2):
                source.execute_command("HEXPIRE", name, 1000 + number % 7, "FIELDS", 1, f"f{number}")
        source.expire("large", 5000)
        return source

    def assert_same_field_ttls(self, source):
        self.assert_same(source)
        for name in ("small", "large"):
            fields = source.hkeys(name)
            command = ("HPEXPIRETIME", name, "FIELDS", len(fields), *fields)
            self.assertEqual(self.target.execute_command(*command), source.execute_command(*command))

    def test_hash_fields_with_ttl(self):
        source = self.hashes_with_ttls()
        for flags in ((), ("--scan",)):
            self.target.flushall()
            self.imported(source.url, *flags)
            self.assert_same_field_ttls(source)
        for name in ("small", "large"):
            self.target.restore(name, max(source.pexpiretime(name), 0), source.dump(name), replace=True, absttl=True)
        self.assert_same_field_ttls(source)

    def test_follow_hash_fields_with_ttl(self):
        source = self.hashes_with_ttls()
        follower = self.follow(source.url)
        for command in ("HPERSIST large FIELDS 1 f1", "HPEXPIRE large 1 FIELDS 1 f2", "HINCRBYFLOAT large f3 0.5",
                        "HEXPIRE large 9000 GT FIELDS 2 f4 f5", "HEXPIRE small 2000 FIELDS 1 f0"):
            source.execute_command(*command.split())
        wait_for(lambda: source.hlen("large") == 2999, "the field to expire")
        self.finish(follower)
        self.assert_same_field_ttls(source)

    def test_limits_of_the_target(self):
        source = self.servers.source("--databases", 20)
        fill(source, 2000)
        with Client(source.port, db=17) as other:
            other.set("far", 1)
            self.refused(source.url, "databases above 15")
            other.flushdb()
        source.set(b"k" * 600_000, 1)
        self.refused(source.url, "512 KiB")
        source.delete(b"k" * 600_000)
        source.xgroup_create("stream", "g" * 2000)
        self.refused(source.url, "'stream'")
        source.xgroup_destroy("stream", "g" * 2000)
        source.function_load(LIBRARY + "\n--" + "x" * 1_100_000)
        self.refused(source.url, "function libraries")
        source.function_flush()
        self.target = self.servers.target("--max-value", "64KB")
        source.set("large", "x" * 70_000)
        self.refused(source.url, "--max-value")
        source.delete("large")
        self.target.config_set("maxmemory", 50_000)
        self.refused(source.url, "--max-memory")
        self.target.config_set("maxmemory", 0)
        self.stops(self.follow_with(source, "SET", "large", "x" * 70_000), "--max-value")

    def follow_with(self, source, *command):
        follower = self.follow(source.url)
        source.execute_command(*command)
        return follower

    # Servers

    def test_urls(self):
        source = self.servers.source("--requirepass", "p@ss/w:rd", password="p@ss/w:rd")
        fill(source)
        self.refused(source.url, "REDISCLI_AUTH")
        for url in ("redis://:p%40ss%2Fw%3Ard@{}/0", "redis://default:p@ss/w:rd@{}/", "redis://p%40ss%2Fw%3Ard@{}"):
            self.refused(url.format(source.address), "no password")
        self.use_password("p@ss/w:rd")
        for url in ("redis://{}/0", "REDIS://default@{}/", "valkey://d%65fault:@{}/3"):
            self.imported(url.format(source.address))
            self.assert_same(source)
            self.target.flushall()

    def test_no_message_has_the_password(self):
        source = self.servers.source("--requirepass", "other", password="other")
        without_auth = self.servers.source("--rename-command", "AUTH", "")
        place, target = source.address, self.target.address
        urls = [f"redis://u:hunter2@{place}", f"redis://:hunter2@{without_auth.address}",
                f"rediss://u:hunter2@{without_auth.address}x", f"redis://:hunter2@{place}/x", "redis://u:hunter2",
                f"http://u:hunter2@{place}", f"redis:/u:hunter2@{place}", f"u:hunter2@{place}",
                f"redis://{place}?password=hunter2", f"redis://{place}?password=a@hunter2"]
        lines = [["import", "--connect", target, "--from", url] for url in urls] + [
            ["import", "--connect", urls[0], "--from", source.url],
            ["import", "--connect", target, "--from", source.url, urls[0]],
            ["import", "--connect", target, "--from", source.url, f"--form={urls[0]}"],
            ["import", "--connect", target, "--from", source.url, f"--follow={urls[0]}"],
            ["imports", urls[0]]] + [
            ["import", "--connect", target, "--from", server.url] for server in (source, without_auth)]
        self.use_password("hunter2")
        for line in lines:
            with self.subTest(line):
                result = subprocess.run([CYCLADES, *line], capture_output=True, text=True, check=False)
                self.assertNotEqual(result.returncode, 0)
                self.assertNotIn("hunter2", result.stdout + result.stderr)

    def test_tls(self):
        settings, login, flags = self.certificates()
        source = self.servers.source(*settings, **login)
        fill(source)
        url = f"rediss://localhost:{source.port}"
        self.refused(url, "--from-tls-roots")
        self.refused(f"rediss://{source.address}", "host name", *flags)
        self.refused(source.url, "rediss://")
        self.imported(url, *flags)
        self.assert_same(source)

    def test_without_sync(self):
        source = self.servers.source()
        fill(source, 1000)
        fifth = self.enterContext(Client(source.port, db=5))
        fill(fifth)
        source.function_load(LIBRARY)
        url = f"redis://reader@{source.address}"
        self.use_password("secret")
        for denied, scans in ((["-sync"], False), (["-sync", "-psync"], True), (["-sync", "-psync", "-info"], True)):
            source.execute_command("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all", *denied)
            if scans:
                self.refused(url, "--scan")
            self.imported(url, *["--scan"] * scans)
            self.assert_same(source)
            self.assert_same(fifth, db=5)
            self.assertEqual(self.target.fcall("one", 0), 1)
            self.target.flushall()
            self.target.function_flush()
        self.refused(url, "cannot be followed", "--follow")
        source.execute_command("ACL", "SETUSER", "reader", "+info", "-function")
        self.refused(url, "FUNCTION DUMP", "--scan")
        self.assertIn("left out: any function", self.imported(url, "--scan", "--allow-partial"))
        self.target.flushall()
        source.function_flush()
        self.assertNotIn("left out", self.imported(url, "--scan"))
        self.target.flushall()
        source.execute_command("ACL", "SETUSER", "reader", "resetkeys", "~key:*")
        self.refused(url, "refused DUMP", "--scan")
        self.use_password("")
        managed = self.servers.source("--rename-command", "SYNC", "", "--rename-command", "PSYNC", "")
        fill(managed)
        self.refused(managed.url, "--scan")
        self.imported(managed.url, "--scan")
        self.assert_same(managed)

    # Redis Cluster

    def test_cluster(self):
        nodes = self.cluster()
        for flags in ((), ("--scan",)):
            self.imported(nodes[1].url, *flags)
            self.assertEqual(self.target.dbsize(), 1000)
            self.assert_same(*nodes)
            self.target.flushall()
        self.assertIn("only its part", self.imported(nodes[0].url, "--single-node"))
        self.assert_same(nodes[0])
        self.target.flushall()
        nodes[0].save()
        self.refused(nodes[0].folder / "dump.rdb", "--single-node")
        self.imported(nodes[0].folder / "dump.rdb", "--single-node")
        self.assert_same(nodes[0])
        self.target.flushall()

        self.refused(nodes[0].url, "--single-node", "--follow", "--add")
        follower = self.follow(nodes[2].url)
        self.increment_all(nodes)
        self.finish(follower)
        self.assert_same(*nodes)
        follower = self.target.flushall() and self.follow(nodes[2].url)
        nodes[0].flushall()
        self.stops(follower, "not from this server")

        destination = nodes[1].execute_command("CLUSTER", "MYID")
        nodes[0].execute_command("CLUSTER", "SETSLOT", 7, "MIGRATING", destination)
        self.refused(nodes[2].url, "migrating")
        nodes[0].execute_command("CLUSTER", "SETSLOT", 7, "STABLE")
        nodes[1].shutdown(nosave=True)
        self.refused(nodes[0].url, nodes[1].address)

    def test_server_that_hides_whether_it_is_a_cluster_node(self):
        source = self.servers.source("--rename-command", "INFO", "", "--rename-command", "HELLO", "")
        fill(source)
        self.refused(source.url, "--single-node")
        self.imported(source.url, "--single-node")
        self.assert_same(source)

    def test_cluster_with_uncovered_slots(self):
        nodes = self.cluster(ranges=((0, 5000), (6001, 16_383)))
        self.refused(nodes[0].url, "1,000 hash slots")

    def test_cluster_with_tls(self):
        settings, login, flags = self.certificates()
        nodes = self.cluster(*settings, "--tls-cluster", "yes", **login)
        self.imported(f"rediss://localhost:{nodes[0].port}", *flags)
        self.assert_same(*nodes)

    # Following

    def test_follow_by_psync_with_restore(self):
        source = self.servers.source("--rename-command", "SYNC", "", "--repl-timeout", 3)
        fill(source)
        follower = self.follow(source.url)
        source.restore("copy", 4_000_000_000_123, source.dump("list"), absttl=True)
        source.restore("set", 0, source.dump("stream"), replace=True)
        for _ in range(4):  # A line a second: past the replication timeout.
            follower.stdout.readline()
        self.finish(follower)
        self.assert_same(source)

    def test_follow_a_replica(self):
        master = self.servers.source()
        replica = self.servers.source("--replicaof", "127.0.0.1", master.port)
        fifth = self.enterContext(Client(master.port, db=5))
        wait_for(lambda: replica.info()["master_link_status"] == "up", "the replica")
        fifth.set("before", 1)
        fifth.wait(1, 0)
        follower = self.follow(replica.url)
        fifth.set("after", 1)
        fifth.wait(1, 0)
        self.finish(follower)
        self.assert_same(fifth, db=5)

    def test_follow_stops_at_what_it_cannot_apply(self):
        source = self.servers.source("--databases", 20)
        source.set("a", 1)
        self.stops(self.follow_with(source, "SWAPDB", 0, 1), "SWAPDB")
        with Client(source.port, db=17) as other:
            self.stops(self.follow_with(other, "SET", "far", 1), "no database 17")

    def test_follow_stream_options_of_redis_8(self):
        source = self.servers.source()
        self.require(source, "xcfgset")
        self.stops(self.follow_with(source, "XADD", "t", "IDMP", "p", 1, "*", "a", 1), "idempotency IDs")
        self.refused(source.url, "idempotency IDs")
        source.delete("t")
        follower = self.follow(source.url, "--allow-partial")
        for command in ("XADD s KEEPREF * a 1", "XADD s KEEPREF MAXLEN ~ 100 * KEEPREF 2", "XADD s IDMP p 1 * a 3",
                        "XADD s IDMP p 1 * a 3", "XADD s IDMPAUTO p * a 4", "XADD s IDMPAUTO p * a 4",
                        "XADD s ACKED * a 5", "XTRIM s MAXLEN 4 KEEPREF", "XCFGSET s IDMP-DURATION 50"):
            source.execute_command(*command.split())
        self.finish(follower)
        self.assert_same(source)
        self.target.flushall()
        source.delete("s")
        for _ in range(2):
            source.xadd("s", {"a": 1})
        source.xgroup_create("s", "group", "0")
        entry = source.xreadgroup("group", "ann", {"s": ">"})[0][1][0][0]
        self.stops(self.follow_with(source, "XACKDEL", "s", "group", "IDS", 1, entry), "XACKDEL")
        if b"xnack" in source.command_list():
            entry = source.xrange("s")[0][0]
            source.execute_command("XNACK", "s", "group", "FAIL", "IDS", 1, entry)
            self.refused(source.url, "XNACK")
            source.set("a", 1)
            self.assertIn("left out: key 's'", self.imported(source.url, "--allow-partial"))
            self.assertEqual(self.target.keys(), [b"a"])


if __name__ == "__main__":
    unittest.main()
