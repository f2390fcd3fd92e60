"""Probes, metrics, access control and limits of the HTTP port."""

import contextlib
import json
import select
import shutil
import socket
import time

import redis
from harness import wait_for
from nodes import NodeTest
from support import CYCLADES

PROTECTED = ["/", "/page.js", "/page.css", "/metrics", "/status.json", "/other", "/livez/../metrics"]


class HTTPTest(NodeTest):
    def test_probes_follow_the_quorum(self):
        one, two, three = self.nodes(3, "--shards=4", "--reactors=2")
        one.client().mset({f"key {number}": "x" * 1000 for number in range(5000)})
        three.kill()
        wait_for(lambda: "Node 3 is down" in one.text("/status.json"))
        one.text("/readyz")
        two.kill()
        wait_for(lambda: one.get("/readyz") == (503, "no quorum\n"))
        self.assertEqual(one.get("/livez")[0], 200)
        wait_for(lambda: "have no quorum" in one.status()["problems"][0]["text"])
        two.start()
        two.text("/readyz")

        # A node that lost its data is ready only when another one can be spared.
        shutil.rmtree(three.data)
        three.start()
        three.text("/readyz")
        one.kill()
        three.client().mset({f"new {number}": 1 for number in range(100)})
        self.assertEqual(three.client().dbsize(), 5100)
        wait_for(lambda: two.metrics()["server_leader_changes_seen_total"] > 0)

    def test_metrics_count_what_happened(self):
        (node,) = self.nodes(1, "--reactors=2", "--shards=2", "--max-memory=1GB")
        clients = [node.client() for _ in range(5)]
        for number in range(100):
            clients[number % 5].set(number, "text")
        for command in (["INCR", 1], ['made"up']):
            self.assertRaises(redis.ResponseError, clients[0].execute_command, *command)
        wait_for(lambda: node.metrics().get('command_errors_total{command="incr"}') == 1)
        metrics = node.metrics()
        expected = {
            'commands_total{command="set"}': 100,
            'command_duration_seconds_bucket{command="set",le="+Inf"}': 100,
            "store_keys": 100,
            "store_shards_led": 2,
            "clients_connected": 5,
            "memory_limit_bytes": 1 << 30,
            "server_has_leader": 1,
            "server_leader_changes_seen_total": 0,
        }
        self.assertEqual({name: metrics[name] for name in expected}, expected)
        for name in ("disk_wal_fsync_duration_seconds_count", "server_proposals_committed_total", "disk_free_bytes"):
            self.assertGreaterEqual(metrics[name], 100)
        self.assertGreater(metrics["disk_wal_fsync_duration_seconds_sum"], 0)
        self.assertNotIn("made", node.text("/metrics"))
        self.assertEqual(sum(shard["keys"] for shard in node.status()["shards"]), 100)

    def test_users(self):
        users = "user default off\nuser admin on >pä:ss ~* &* +@all\nuser scraper on >s +info\n"
        (node,) = self.nodes(1, "--users-file", self.write("users", users + "user viewer on >v +cyclades|status\n"))
        for login in (None, "admin:wrong", "default:", ":", "admin"):
            self.assertEqual({node.get(path, login)[0] for path in PROTECTED}, {401})
        self.assertEqual(node.get("/livez"), (200, "ok\n"))
        self.assertEqual([node.get(path, "scraper:s")[0] for path in ("/metrics", "/status.json")], [200, 403])
        self.assertEqual(node.get("/metrics", "viewer:v")[0], 403)
        self.assertEqual(set(node.status("admin:pä:ss")) - set(node.status("viewer:v")), {"slowCommands", "clients"})
        node.client(username="admin", password="pä:ss").acl_deluser("scraper")
        wait_for(lambda: node.get("/metrics", "scraper:s")[0] == 401)

    def test_tls(self):
        self.make_certificates()
        files = "--tls-certificate=node.pem --tls-key=node.key --tls-roots=roots.pem --tls-client-roots=other-roots.pem"
        (node,) = self.nodes(1, *files.split(), tls=self.tls())
        for identity in (None, "node"):
            node.tls = self.tls(identity)
            self.assertEqual({node.get(path)[0] for path in PROTECTED}, {403})
        node.tls = None
        self.assertEqual(node.get("/livez")[0], 0)
        node.tls = self.tls("other")
        expiry = node.metrics()["tls_certificate_expiry_timestamp_seconds"]
        self.assertAlmostEqual(expiry, time.time() + 86400, delta=600)
        self.assertIn("certificate that expires", node.text("/status.json"))

        time.sleep(1)
        self.make_certificates()
        node.tls = self.tls("other")
        wait_for(lambda: node.metrics()["tls_certificate_expiry_timestamp_seconds"] > expiry)

    def test_bad_requests(self):
        (node,) = self.nodes(1)

        def connect(source="127.0.0.1"):
            return self.enterContext(socket.create_connection(("127.0.0.1", node.http), 60, (source, 0)))

        # An empty status is a closed connection, which may overtake the response if input is unread.
        start = b"GET /livez HTTP/1.1\r\nHost: a\r\n"
        for request, statuses in [
            (start + b"Cookie: " + b"a" * 16_000 + b"\r\n\r\n", [b"200"]),
            (start + b"Cookie: " + b"a" * 40_000 + b"\r\n\r\n", [b"431", b""]),
            (b"GET /" + b"a" * 40_000 + b" HTTP/1.1\r\n\r\n", [b"414", b""]),
            (start + b"Content-Length: 9999999999\r\n\r\n", [b"413"]),
            (start + b"Transfer-Encoding: chunked\r\n\r\n", [b"413"]),
            (start + b"no colon\r\n\r\n", [b"400", b""]),
            (b"POST /metrics HTTP/1.1\r\nHost: a\r\n\r\n", [b"405"]),
            (b"GET /%ff\xfe/../../etc/passwd HTTP/1.0\r\n\r\n", [b"404"]),
            (b"*1\r\n$4\r\nPING\r\n", [b"400", b""]),
        ]:
            with self.subTest(request=request[:50]), connect() as connection:
                status = b""
                with contextlib.suppress(ConnectionError):
                    connection.sendall(request)
                    status = connection.recv(100)[9:12]
                self.assertIn(status, statuses)

        # More slow requests than the server takes at all lock out neither probes nor commands, and are ended.
        slow, client = [connect("127.0.0.2") for _ in range(300)], node.client()

        def are_ended():
            self.assertEqual(node.get("/livez")[0], 200)
            self.assertTrue(client.set("key", 1))
            for connection in select.select(slow, [], [], 0.5)[0]:
                slow.remove(connection)
            for connection in slow:
                with contextlib.suppress(ConnectionError):
                    connection.send(b"G")
            return not slow

        wait_for(are_ended, seconds=60)

    def test_settings_and_json_log(self):
        name = 'a"b'
        (node,) = self.nodes(1, "--log-format=JSON", "--log-level=info", "--cluster", name)
        wait_for(lambda: "its page at" in node.process.log.read_text())
        lines = [json.loads(line) for line in node.process.log.read_text().splitlines()]
        self.assertTrue(all({"time", "level", "logger"} <= set(line) for line in lines))
        self.assertTrue(any(f"cluster {name} serves" in line["message"] for line in lines))
        serve = [CYCLADES, "serve", "--plain=127.0.0.1:0"]
        self.assertIn("with --http", self.run_program(*serve, f"--http=127.0.0.1:{node.http}", code=1))
        self.assertIn("HOST:PORT", self.run_program(*serve, "--http=http://localhost:1/", code=64))
        self.assertIn("text or json", self.run_program(*serve, "--log-format=xml", code=64))
