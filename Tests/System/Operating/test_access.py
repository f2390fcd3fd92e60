"""Users across edits and restarts, the TLS of MIGRATE, and the host names of the HTTP port."""

import contextlib
import os
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor

import harness
import redis
from harness import free_port, wait_for
from nodes import Node, NodeTest, get
from redis.backoff import NoBackoff
from redis.retry import Retry
from support import CYCLADES

ADMIN = "user default off\nuser admin on >admin-password ~* &* +@all\n"


def ask(node, login, *command, **options):
    """The reply, or the text of the error."""
    user, password = login.split(":") if login else (None, None)
    options |= {"username": user, "password": password, "socket_timeout": 60, "retry": Retry(NoBackoff(), 0)}
    with redis.Redis("127.0.0.1", node.plain, **options) as client:
        try:
            return client.execute_command(*command)
        except redis.RedisError as error:
            return str(error)


def accepts(node, login):
    """Whether a login works, once the node knows its users."""

    def attempt():
        node.check_running()
        reply = ask(node, login, "ACL", "WHOAMI")
        if reply == login.split(":")[0].encode():
            return "yes"
        return "no" if "invalid username-password" in reply else None

    return wait_for(attempt, f"an answer to {login}") == "yes"


class UsersTest(NodeTest):
    shape = ("--shards=1",)

    def replace(self, name, text):
        os.replace(self.write(f"{name}.new", text), self.folder / name)

    def cluster(self, count, setting, text):
        """Each node has a file of its own."""
        nodes = [Node(self, number) for number in range(1, count + 1)]
        for node in nodes:
            self.replace(f"file-{node.id}", text)
            node.start(harness.peers(nodes), "--request-timeout=60", f"--{setting}=file-{node.id}", *self.shape)
        for node in nodes:
            node.text("/readyz")
        return nodes

    def edit(self, nodes, lines):
        for node in nodes:
            self.replace(f"file-{node.id}", ADMIN + lines)

    def change(self, node, *command, login="admin:admin-password"):
        """Repeats an idempotent command through elections."""
        wait_for(lambda: ask(node, login, *command) in (True, b"OK", 0, 1), command)

    def expect(self, nodes, works=(), fails=()):
        for node in nodes:
            wait_for(lambda n=node: all(accepts(n, each) for each in works) and not any(accepts(n, f) for f in fails))

    def restart(self, node):
        node.stop()
        node.start()

    def test_an_edit_beats_earlier_commands_on_all_nodes(self):
        lines = "user {} on >{} +acl\n".format
        nodes = self.cluster(3, "users-file", ADMIN + "".join(lines(name, "old") for name in "abcd"))
        for name in "abde":
            self.change(nodes[1], "ACL", "SETUSER", name, "on", "resetpass", ">command", "+acl")
        self.change(nodes[1], "ACL", "DELUSER", "c")
        held = nodes[2].client(username="a", password="command", retry=Retry(NoBackoff(), 0))
        held.acl_whoami()

        # Only one node gets the edit. The old lines of the others must not come back.
        self.edit(nodes[:1], lines("b", "new") + lines("c", "new") + "# a comment\n" + lines("d", "old"))
        works = ["b:new", "c:new", "d:command", "e:command"]
        fails = ["a:old", "a:command", "b:old", "b:command", "c:old", "d:old"]
        self.expect(nodes, works, fails)
        self.assertRaises(redis.ConnectionError, held.acl_whoami)
        for node in nodes:
            self.restart(node)
            self.assertEqual([login for login in works + fails if accepts(node, login)], works)

        # The same edit reaches the other nodes after a command.
        self.change(nodes[0], "ACL", "DELUSER", "b")
        self.edit(nodes[1:], lines("b", "new") + lines("c", "new") + lines("d", "old") + lines("f", "new"))
        self.expect(nodes[1:], ["f:new"])
        self.assertFalse(any(accepts(node, "b:new") for node in nodes))

    def test_edits_while_a_node_is_down(self):
        nodes = self.cluster(3, "users-file", ADMIN + "user a on >old +acl\nuser b on >old +acl\nuser c on >old +acl\n")
        nodes[2].kill()
        self.edit(nodes[2:], "user a on >new +acl\nuser b on >old +acl\nuser c on >old +acl\n")
        time.sleep(0.05)
        self.change(nodes[0], "ACL", "DELUSER", "a")
        nodes[2].start()
        self.assertFalse(accepts(nodes[2], "a:new"))

        self.change(nodes[0], "ACL", "SETUSER", "b", ">command")
        self.change(nodes[0], "ACL", "SETUSER", "c", ">command")
        for node in nodes:
            node.kill()
        self.edit(nodes, "user c on >old +acl\n")
        for node in nodes:
            node.start()
        for node in nodes:
            logins = ["a:old", "a:new", "b:old", "b:command", "c:command"]
            self.assertEqual([login for login in logins if accepts(node, login)], ["c:command"])

    def test_a_command_right_after_an_edit(self):
        (node,) = self.cluster(1, "users-file", ADMIN + "user a on >old +acl\n")
        self.edit([node], "user a on >new +acl\n")
        self.change(node, "ACL", "SETUSER", "a", ">command")
        self.restart(node)
        self.assertEqual([accepts(node, f"a:{word}") for word in ("old", "new", "command")], [False, True, True])

    def test_a_file_behind_a_link(self):
        target = self.write("target", ADMIN + "user a on >old +acl\n")
        (self.folder / "link").symlink_to(target)
        nodes = self.nodes(1, "--users-file=link", *self.shape)
        self.expect(nodes, ["a:old"])
        self.replace("target", ADMIN)
        self.expect(nodes, fails=["a:old"])

    def test_the_password_file(self):
        nodes = self.cluster(3, "password-file", "first-password\n")
        self.change(nodes[0], "CONFIG", "SET", "requirepass", "second-password", login="default:first-password")
        self.restart(nodes[0])
        self.assertFalse(accepts(nodes[0], "default:first-password"))
        self.replace("file-1", "third-password\n")
        self.restart(nodes[0])
        self.assertFalse(accepts(nodes[0], "default:second-password"))
        self.expect(nodes, ["default:third-password"], ["default:first-password", "default:second-password"])

        # An edit that no restart has read yet is still earlier than a command.
        self.replace("file-1", "fourth-password\n")
        self.change(nodes[0], "CONFIG", "SET", "requirepass", "fifth-password", login="default:third-password")
        self.restart(nodes[0])
        self.assertFalse(accepts(nodes[0], "default:fourth-password"))

        nodes[1].stop()
        nodes[1].start(*(flag for flag in nodes[1].flags if not flag.startswith("--password-file")))
        self.assertFalse(accepts(nodes[1], "default:anything"))
        self.expect(nodes, ["default:fifth-password"])
        for path in [*self.folder.glob("*.log"), *self.folder.glob("node-*/user-edits")]:
            self.assertNotRegex(path.read_text(), "(first|second|third|fourth|fifth)-password")

    def test_a_damaged_record(self):
        (node,) = self.cluster(1, "users-file", ADMIN + "user a on >old +acl\n")
        self.change(node, "ACL", "SETUSER", "a", ">command")
        wait_for((node.data / "user-edits-copy").exists)
        node.stop()
        (node.data / "user-edits").write_text("{")
        self.edit([node], "")
        node.start()
        self.assertFalse(accepts(node, "a:command"))
        node.stop()
        for name in ("user-edits", "user-edits-copy"):
            (node.data / name).write_text("{")
        self.assertIn("it is damaged", self.run_program(*node.command(CYCLADES, *node.flags), code=1))
        (node.data / "user-edits-copy").unlink()
        (node.data / "user-edits-copy").mkdir()
        self.assertIn("user-edits-copy: Is a directory. ", self.run_program(*node.command(CYCLADES, *node.flags), code=1))


class ShardedUsersTest(UsersTest):
    shape = ("--shards=16", "--reactors=2")


class MigrateTest(NodeTest):
    def setUp(self):
        super().setUp()
        self.make_certificates()

    def source(self, *flags):
        files = ["--tls-certificate=node.pem", "--tls-key=node.key", "--tls-roots=roots.pem"]
        (self.node,) = self.nodes(1, *files, *flags, tls=self.tls())
        self.options = {"ssl": True, "ssl_ca_certs": str(self.folder / "roots.pem")}

    def migrate(self, host, identity):
        """The reply, and what a target with this certificate, or without TLS, has received."""
        self.assertIs(ask(self.node, None, "SET", "key", "value", **self.options), True)
        with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
            listener.settimeout(60)
            command = ("MIGRATE", host, listener.getsockname()[1], "key", 0, 60_000, "AUTH", "secret")
            reply = threads.submit(ask, self.node, None, *command, **self.options)
            received = b""
            with contextlib.ExitStack() as stack, contextlib.suppress(ssl.SSLError, ConnectionError):
                connection = stack.enter_context(listener.accept()[0])
                if identity:
                    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                    context.load_cert_chain(self.folder / f"{identity}.pem", self.folder / f"{identity}.key")
                    connection = stack.enter_context(context.wrap_socket(connection, server_side=True))
                received = connection.recv(65536)
                connection.sendall(b"+OK\r\n" * 3)
                reply.result()
            return reply.result(), received

    def check(self, works, fails):
        for host, identity in works:
            reply, received = self.migrate(host, identity)
            self.assertEqual((reply, b"secret" in received), (b"OK", True), identity)
        for host, identity in fails:
            reply, received = self.migrate(host, identity)
            self.assertIn("with TLS", reply)
            self.assertNotRegex(received, b"secret|value")
            self.assertEqual(ask(self.node, None, "GET", "key", **self.options), b"value")

    def test_the_target_is_verified(self):
        self.source()
        self.check(
            works=[("127.0.0.1", "address"), ("localhost", "name")],
            fails=[("127.0.0.1", "name"), ("localhost", "misnamed"), ("127.0.0.1", "other"), ("127.0.0.1", None)],
        )

    def test_other_roots(self):
        self.source("--migrate-roots=other-roots.pem")
        self.check(works=[("127.0.0.1", "other")], fails=[("127.0.0.1", "node")])

    def test_clear_text_on_request(self):
        self.source("--migrate-tls=no")
        self.check(works=[("127.0.0.1", None)], fails=[])


class HostTest(NodeTest):
    def statuses(self, port, names, path="/status.json", login=None):
        return {get("127.0.0.1", port, path, login, name=name)[0] for name in names}

    def check(self, port, *own):
        wait_for(lambda: get("127.0.0.1", port, "/status.json")[0] == 200)
        allowed = ["127.0.0.1", "10.1.2.3:80", "[::1]:7301", "[::1]", "LocalHost.:1", socket.gethostname(), *own]
        self.assertEqual(self.statuses(port, allowed), {200})
        foreign = ["other.example", "localhost.other.example", "127.0.0.1.other.example:1", "x.proxy.example", ":"]
        for path in ("/", "/metrics", "/status.json"):
            self.assertEqual(self.statuses(port, foreign, path), {403})
        self.assertEqual(self.statuses(port, foreign, login="default:anything"), {403})
        self.assertIn("--http-hosts", get("127.0.0.1", port, "/", name="other.example")[1])
        for path in ("/livez", "/readyz", "/restartz"):
            wait_for(lambda path=path: self.statuses(port, foreign, path) == {200})

    def test_server(self):
        (node,) = self.nodes(1, "--announce-host=db.example", "--http-hosts=a.example,Proxy.example")
        self.check(node.http, "db.example:7301", "proxy.example")
        node.client().config_set("requirepass", "pw")
        wait_for(lambda: self.statuses(node.http, ["other.example"], login="default:pw") == {200})
        serve = [CYCLADES, "serve", "--plain=127.0.0.1:0", "--http=127.0.0.1:0"]
        self.assertIn("not a host name", self.run_program(*serve, "--http-hosts=*.example", code=1))

    def test_job_node(self):
        port = free_port()
        self.start_job(f"node --ledger a --listen 127.0.0.1:0 --http 127.0.0.1:{port} --http-hosts proxy.example")
        self.check(port, "proxy.example")

    def test_password_of_a_job_node(self):
        port = free_port()
        node = f"node --ledger a --listen 127.0.0.1:0 --http 127.0.0.1:{port} --http-password-file"
        self.assertIn("is empty", self.run_program(CYCLADES, "mapreduce", *node.split(), self.write("e", "\n"), code=1))
        self.start_job(node + " " + self.write("password", "pä:ss\r\n").name)
        wait_for(lambda: self.statuses(port, ["other.example"], login="anyone:pä:ss") == {200})
        for login in (None, "a:", "a:pä", "a:pä:sspä:ss"):
            self.assertEqual(self.statuses(port, ["localhost"], login=login), {401})
