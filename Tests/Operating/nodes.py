"""Nodes with an HTTP port, as processes on loopback."""

import base64
import contextlib
import http.client
import json
import socket
import ssl
import subprocess
from pathlib import Path

import redis
from support import CYCLADES, JobTest, wait_for

ROOT = Path(__file__).resolve().parents[2]


def get(host, port, path, login=None, tls=None):
    """The status and body of a response; status 0 if there is none."""
    if tls:
        connection = http.client.HTTPSConnection(host, port, timeout=20, context=tls)
    else:
        connection = http.client.HTTPConnection(host, port, timeout=20)
    headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}
    with contextlib.closing(connection):
        try:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


class Node:
    def __init__(self, test, number):
        self.test, self.id, self.tls = test, number, None
        self.plain, self.cluster, self.peer, self.http = (test.port() for _ in range(4))
        self.data = test.folder / f"node-{number}"

    def start(self, *flags):
        self.flags = flags or self.flags
        ports = {"plain": self.plain, "listen": self.cluster, "peer-listen": self.peer, "http": self.http}
        addresses = [f"--{name}=127.0.0.1:{port}" for name, port in ports.items()]
        self.process = self.test.start(CYCLADES, "serve", "--id", self.id, "--data", self.data, *addresses, *self.flags)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def get(self, path, login=None):
        assert self.process.poll() is None, self.process.log.read_text()
        return get("127.0.0.1", self.http, path, login, self.tls)

    def text(self, path, login=None):
        """The body, as soon as the node gives one."""
        return wait_for(lambda: (response := self.get(path, login))[0] == 200 and response[1])

    def status(self, login=None):
        return json.loads(self.text("/status.json", login))

    def metrics(self, login=None):
        lines = [line.rsplit(" ", 1) for line in self.text("/metrics", login).splitlines() if line[0] != "#"]
        return {name.removeprefix("cyclades_"): float(value) for name, value in lines}

    def client(self, **options):
        return self.test.enterContext(redis.Redis("127.0.0.1", self.plain, socket_timeout=60, **options))


class NodeTest(JobTest):
    def port(self):
        """A port that stays bound, so that no connection takes it while its node is down."""
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return holder.getsockname()[1]

    def nodes(self, count, *flags, tls=None):
        nodes = [Node(self, number) for number in range(1, count + 1)]
        peers = ",".join(f"{node.id}=127.0.0.1:{node.peer}" for node in nodes)
        for node in nodes:
            node.tls = tls
            node.start("--peers", peers, "--request-timeout=60", *flags)
        for node in nodes:
            node.text("/readyz")
        return nodes

    def run_program(self, *command, code=0, **options):
        settings = {"cwd": self.folder, "env": self.env, "text": True, "timeout": 600} | options
        result = subprocess.run([str(word) for word in command], capture_output=True, check=False, **settings)
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        return result.stdout + result.stderr

    def make_certificates(self):
        self.run_program(ROOT / "Tests/certificates.sh", self.folder)

    def tls(self, identity=None):
        context = ssl.create_default_context(cafile=self.folder / "roots.pem")
        if identity:
            context.load_cert_chain(self.folder / f"{identity}.pem", self.folder / f"{identity}.key")
        return context
