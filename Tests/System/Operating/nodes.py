"""Nodes with an HTTP port, as processes on loopback."""

import base64
import contextlib
import http.client
import json
import ssl
import subprocess
from pathlib import Path

import harness
import redis
from harness import wait_for
from support import CYCLADES, JobTest

ROOT = Path(__file__).resolve().parents[3]


def get(host, port, path, login=None, tls=None, name=None):
    """The status and body of a response; status 0 if there is none. `name` replaces the Host header."""
    if tls:
        connection = http.client.HTTPSConnection(host, port, timeout=20, context=tls)
    else:
        connection = http.client.HTTPConnection(host, port, timeout=20)
    headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}
    headers |= {"Host": name} if name else {}
    with contextlib.closing(connection):
        try:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


class Node(harness.Node):
    def __init__(self, test, number):
        super().__init__(test.processes, number)
        self.test, self.tls, self.http = test, None, harness.free_port()

    def start(self, *flags):
        self.flags = flags or self.flags
        self.serve(CYCLADES, f"--http=127.0.0.1:{self.http}", *self.flags)

    def get(self, path, login=None):
        self.check_running()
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
    def nodes(self, count, *flags, tls=None):
        nodes = [Node(self, number) for number in range(1, count + 1)]
        for node in nodes:
            node.tls = tls
            node.start(harness.peers(nodes), "--request-timeout=60", *flags)
        for node in nodes:
            node.text("/readyz")
        return nodes

    def run_program(self, *command, code=0, **options):
        settings = {"cwd": self.folder, "env": self.env, "text": True, "timeout": 600} | options
        result = subprocess.run([str(word) for word in command], capture_output=True, check=False, **settings)
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        return result.stdout + result.stderr

    def make_certificates(self):
        self.run_program(ROOT / "Tests/System/certificates.sh", self.folder)

    def tls(self, identity=None):
        context = ssl.create_default_context(cafile=self.folder / "roots.pem")
        if identity:
            context.load_cert_chain(self.folder / f"{identity}.pem", self.folder / f"{identity}.key")
        return context
