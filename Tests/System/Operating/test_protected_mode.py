"""What clients from beyond loopback get. Each test has a network namespace of its own, so it needs root."""

import contextlib
import ctypes
import os
import socket
import subprocess
from pathlib import Path

from harness import free_port, wait_for
from nodes import NodeTest, get
from support import CYCLADES

OUTSIDE = "10.77.0.1"
CLONE_NEWNET = 0x40000000


class ProtectedModeTest(NodeTest):
    def setUp(self):
        libc = ctypes.CDLL(None)
        original = self.enterContext(Path("/proc/thread-self/ns/net").open())
        self.assertEqual(libc.unshare(CLONE_NEWNET), 0, "a network namespace needs root")
        self.addCleanup(libc.setns, original.fileno(), CLONE_NEWNET)
        for words in ("link set lo up", f"address add {OUTSIDE}/32 dev lo"):
            subprocess.run(["ip", *words.split()], check=True)
        super().setUp()
        self.ports, self.http, self.context = [6379, 7001, 26379], 7301, None

    def serve(self, *flags, host="0.0.0.0"):
        names = zip(("plain", "listen", "sentinel", "http"), [*self.ports, self.http], strict=True)
        self.node = self.processes.start(CYCLADES, "serve", *(f"--{name}={host}:{port}" for name, port in names), *flags)
        wait_for(lambda: self.status("/readyz") == 200)

    def talk(self, *commands, host=OUTSIDE, port=6379):
        """The first line of the reply to the last command."""
        with contextlib.ExitStack() as stack:
            link = stack.enter_context(socket.create_connection((host, port), 60))
            if self.context:
                link = stack.enter_context(self.context.wrap_socket(link, server_hostname="localhost"))
            replies = stack.enter_context(link.makefile("rb"))
            link.sendall("".join(f"{command}\r\n" for command in commands).encode())
            return [replies.readline() for _ in commands][-1].decode().strip()

    def status(self, path="/status.json", login=None, host=OUTSIDE):
        return get(host, self.http, path, login, self.context)[0]

    def check_http_is_closed(self, setting):
        for path in ("/", "/metrics", "/status.json"):
            wait_for(lambda path=path: self.status(path, host="127.0.0.1") == 200)
            self.assertEqual({self.status(path), self.status(path, "default:anything")}, {403})
        self.assertRegex(get(OUTSIDE, self.http, "/", tls=self.context)[1], f"{setting}.*(insecure|INSECURE)")
        for path in ("/livez", "/readyz", "/restartz"):
            wait_for(lambda path=path: self.status(path) == 200)

    def check_is_closed(self):
        for port in self.ports:
            self.assertEqual(self.talk("PING", host="127.0.0.1", port=port), "+PONG")
            for commands in (["PING"], ["HELLO 3"], ["AUTH x"], ["AUTH default x"], ["HELLO 3 AUTH default x"]):
                self.assertRegex(self.talk(*commands, port=port), "^-DENIED .*--password-file.*--insecure")
        self.assertRegex(self.talk("RESET", "FLUSHALL"), "^-DENIED")
        self.check_http_is_closed("--password-file")

    def test_without_a_password(self):
        self.serve("--shards=16", "--reactors=2")
        self.check_is_closed()
        self.assertIn("has no password", self.run_program(CYCLADES, "status", f"--connect={OUTSIDE}:6379", code=1))

        self.assertEqual(self.talk("ACL SETUSER app on >pw ~* +@all", host="127.0.0.1"), "+OK")
        self.assertEqual(self.talk("AUTH app pw", "SET k v"), "+OK")
        self.assertRegex(self.talk("AUTH app pw", "RESET", "GET k"), "^-DENIED")
        wait_for(lambda: self.status(login="app:pw") == 200)

    def test_both_ip_versions_on_one_port(self):
        self.serve(host="[::]")
        self.check_is_closed()
        self.assertEqual((self.talk("PING", host="::1"), self.status(host="::1")), ("+PONG", 200))

    def test_a_password_that_comes_and_goes(self):
        self.serve()
        self.assertEqual(self.talk("CONFIG SET requirepass pw", host="127.0.0.1"), "+OK")
        self.assertRegex(self.talk("PING"), "^-NOAUTH")
        wait_for(lambda: self.status(login="default:pw") == 200)
        self.assertEqual(self.talk("AUTH pw", "ACL SETUSER open on nopass +@all"), "+OK")
        self.assertRegex(self.talk("AUTH open x"), "^-DENIED The user 'open'")
        self.node.kill()
        self.node.wait()
        self.serve()
        self.assertEqual(self.talk("AUTH pw", "ACL SETUSER default nopass"), "+OK")
        self.check_is_closed()

    def test_insecure(self):
        self.serve("--insecure")
        self.assertEqual({self.talk("PING", port=port) for port in self.ports}, {"+PONG"})
        self.assertEqual(self.status(), 200)
        self.assertEqual(get(OUTSIDE, self.http, "/", name="other.example")[0], 403)

    def test_tls_counts_only_with_a_client_certificate(self):
        self.make_certificates()
        files = ["--tls-certificate=node.pem", "--tls-key=node.key", "--tls-roots=roots.pem"]
        self.context = self.tls("other")
        self.context.check_hostname = False
        self.serve(*files)
        self.check_is_closed()
        self.node.kill()
        self.node.wait()
        self.serve(*files, "--tls-client-roots=other-roots.pem")
        self.assertEqual((self.talk("SET k v"), self.status()), ("+OK", 200))

    def test_the_secret_replaces_a_login(self):
        secret = f"--secret-file={self.write('secret', 's' * 40)}"
        self.serve(secret, f"--users-file={self.write('users', 'user default off')}")
        status = [CYCLADES, "status", "--check", f"--connect={OUTSIDE}:6379"]
        self.run_program(*status, secret)
        self.run_program(*status, secret, env=self.env | {"CYCLADES_PASSWORD": "outdated"})
        self.assertIn("NOAUTH", self.run_program(*status, code=1))

    def test_job_node(self):
        self.start_job(f"node --ledger ledger --listen 127.0.0.1:0 --http 0.0.0.0:{self.http}")
        self.check_http_is_closed("--http-password-file")

    def start_app(self, **settings):
        self.http += 1
        settings |= {"CLUSTER": "shop", "NODE": 1, "PEERS": f"1=127.0.0.1:{free_port()}", "DATA": f"data-{self.http}"}
        settings |= {"HTTP": f"0.0.0.0:{self.http}"}
        env = self.env | {f"CYCLADES_{name}": str(value) for name, value in settings.items()}
        worker = Path(os.environ["WORKER"]).resolve()
        self.processes.start(worker, "backlog", "-", "-", "-", env=env, stdin=subprocess.PIPE)
        wait_for(lambda: self.status("/readyz") == 200)

    def test_app(self):
        self.start_app(HTTP_HOSTS="proxy.example")
        self.check_http_is_closed("CYCLADES_HTTP_PASSWORD_FILE")
        names = ("proxy.example", "other.example")
        self.assertEqual([get("127.0.0.1", self.http, "/", name=name)[0] for name in names], [200, 403])
        self.start_app(HTTP_PASSWORD_FILE=self.write("password", "pw\n"))
        self.assertEqual([self.status(login=login) for login in (None, "a:px", "a:pw")], [401, 401, 200])
        self.start_app(INSECURE=1)
        self.assertEqual(self.status(), 200)
