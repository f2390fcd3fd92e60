#!/usr/bin/env python3
"""ports.py CYCLADES ACTOR_WORKER [TEST...]: each port of each role, from another network namespace.

Each is tried without a credential, with a wrong one and with the right one.
"""

import base64
import contextlib
import http.client
import os
import secrets
import socket
import ssl
import subprocess
import sys
import time
import unittest
from pathlib import Path

import redis
from harness import Processes, wait_for
from lab import Lab, host, isolate, on

PEER, HTTP, JOBS, WORKER, DRIVER = 7201, 7301, 7400, 7402, 7403
REDIS_PORTS = {"plain": 6379, "listen": 7001, "sentinel": 26379}
PEERS = f"1={host(1)}:{PEER},2={host(2)}:{PEER}"
ALONE = f"1={host(1)}:{PEER}"
TLS_ALERT = b"\x15\x03"


def get(path, password=None):
    """The status and body of an answer of machine 1; status 0 if there is none."""
    headers = {"Authorization": "Basic " + base64.b64encode(f"default:{password}".encode()).decode()} if password else {}
    with contextlib.closing(http.client.HTTPConnection(host(1), HTTP, timeout=20)) as connection:
        try:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except OSError:
            return 0, ""


def open_ports(machine):
    listing = subprocess.run([*on(machine), "ss", "-Hltn"], capture_output=True, text=True, check=True).stdout
    addresses = [line.split()[3] for line in listing.splitlines()]
    return {int(address.rpartition(":")[2]) for address in addresses if not address.startswith(("127.", "[::1]"))}


class PortTest(unittest.TestCase):
    def setUp(self):
        self.processes = self.enterContext(Processes(stdin=subprocess.PIPE))
        wait_for(lambda: not open_ports(1) | open_ports(2), "the ports of the last test to close")
        self.folder, self.started, self.seen = self.processes.folder, [], []
        self.texts = {name: secrets.token_hex(32) for name in ("right", "wrong", "password")}
        for name, text in self.texts.items():
            (self.folder / name).write_text(text + "\n")

    def tearDown(self):
        for process in self.started:
            self.seen.append(process.log.read_text())
            if process.poll() is None:
                self.seen += [Path(f"/proc/{process.pid}/{name}").read_text() for name in ("cmdline", "environ")]
        for name, text in self.texts.items():
            self.assertFalse([shown for shown in self.seen if text in shown], f"the file '{name}' has leaked")

    def start(self, machine, *command, **variables):
        environment = os.environ | {f"CYCLADES_{name}": str(value) for name, value in variables.items()}
        self.started.append(self.processes.start(*on(machine), *command, cwd=self.folder, env=environment))
        return self.started[-1]

    def command(self, *words):
        """The exit code and output of a command on machine 2."""
        process = self.start(2, CYCLADES, *words)
        return process.wait(60), process.log.read_text()

    def check_command(self, *words):
        """The command works only with the right secret. Returns its output."""
        for flags in ([], ["--secret-file=wrong"]):
            code, output = self.command(*words, *flags)
            self.assertNotEqual(code, 0, output)
            self.assertIn("secret", output)
        code, output = self.command(*words, "--secret-file=right")
        self.assertEqual(code, 0, output)
        return output

    def check_closed(self, port, machine=1):
        """A port between Cyclades' own processes tells a stranger only that it is refused."""
        wait_for(lambda: port in open_ports(machine), f"port {port}")
        with socket.create_connection((host(machine), port), timeout=20) as connection:
            connection.sendall((24).to_bytes(4, "little") + bytes(20))
            answer = connection.makefile("rb").read()
            self.assertEqual((answer[:2], len(answer)), (TLS_ALERT, 7))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with socket.create_connection((host(machine), port), timeout=20) as connection, self.assertRaises(OSError):
            context.wrap_socket(connection)
        for flags, cause in (([], "requires the cluster's secret"), (["--secret-file=wrong"], "another secret")):
            code, output = self.command("mapreduce", "list", f"--cluster={host(machine)}:{port}", *flags)
            self.assertEqual(code, 1, output)
            self.assertIn(cause, output)

    def check_peers(self, start):
        """Node 1 has a quorum only with a node 2 that has the secret."""

        def stop(node):
            node.kill()
            node.wait()
            wait_for(lambda: not open_ports(2), "the ports to close")

        first = start(1, "first", SECRET_FILE="right")
        second = start(2, "second", SECRET_FILE="right")
        wait_for(lambda: get("/readyz")[0] == 200, "the cluster")
        for _ in range(200):
            with socket.create_connection((host(1), PEER), timeout=20) as connection:
                connection.sendall(bytes(24))
                connection.recv(7)
        self.assertLess(first.log.read_text().count("connection refused"), 20)
        self.check_closed(PEER)
        stop(second)
        wait_for(lambda: get("/readyz")[0] == 503, "the loss of the quorum")
        for variables in ({"INSECURE": 1}, {"SECRET_FILE": "wrong"}, {"SECRET_FILE": "wrong", "INSECURE": 1}):
            stranger = start(2, "second", **variables)
            wait_for(lambda node=stranger: "secret" in node.log.read_text().partition("TLS failed")[2], "the cause")
            time.sleep(2)
            self.assertEqual(get("/readyz")[0], 503)
            stop(stranger)
        start(2, "second", SECRET_FILE="right")
        wait_for(lambda: get("/readyz")[0] == 200, "the quorum")

    def check_http(self):
        for path in ("/livez", "/readyz"):
            self.assertEqual(get(path)[0], 200, path)
        for path in ("/", "/status.json", "/metrics"):
            self.assertEqual([get(path, password)[0] for password in (None, "wrong")], [401, 401], path)
            code, body = get(path, self.texts["password"])
            self.assertEqual(code, 200, path)
            self.seen.append(body)

    def check_no_password(self, *command, check=lambda is_open: None, **variables):
        """Without a password, other machines get only the probes, unless the node is insecure."""
        for is_open in (False, True):
            node = self.start(1, *command, SECRET_FILE="right", INSECURE=int(is_open), **variables)
            wait_for(lambda: get("/readyz")[0] == 200, "the node")
            for path in ("/", "/status.json", "/metrics"):
                self.assertEqual(get(path)[0], 200 if is_open else 403, path)
            self.assertEqual("admits anyone" in node.log.read_text(), is_open)
            check(is_open)
            node.kill()
            node.wait()
            wait_for(lambda: not open_ports(1), "the ports to close")

    def check_refusal(self, *command, **variables):
        """An open address ends the start with one error, before anything is written."""
        process = self.start(1, *command, **variables)
        self.assertNotEqual(process.wait(60), 0, command)
        self.assertRegex(process.log.read_text(), "(?i)insecure", command)
        self.assertFalse((self.folder / "data").exists(), command)


class Server(PortTest):
    def serve(self, machine, data, **variables):
        return self.start(
            machine, CYCLADES, "serve", f"--id={machine}", f"--data={data}", f"--peers={PEERS}",
            "--password-file=password", f"--http={host(machine)}:{HTTP}",
            *(f"--{name}={host(machine)}:{port}" for name, port in REDIS_PORTS.items()), **variables)

    def test_ports(self):
        self.check_peers(self.serve)
        self.assertEqual(open_ports(1), {PEER, HTTP, *REDIS_PORTS.values()})
        self.check_http()
        for name, port in REDIS_PORTS.items():
            words = ["SENTINEL", "MASTERS"] if name == "sentinel" else ["DBSIZE"]
            for password in (None, "wrong"):
                with redis.Redis(host(1), port, password=password) as client, self.assertRaises(redis.AuthenticationError):
                    client.execute_command(*words)
            with redis.Redis(host(1), port, password=self.texts["password"]) as client:
                self.assertIsNotNone(client.execute_command(*words))
        for name in ("plain", "listen"):
            self.check_command("status", "--json", f"--connect={host(1)}:{REDIS_PORTS[name]}")
        with redis.Redis(host(1), REDIS_PORTS["plain"], password=self.texts["password"]) as client:
            self.seen.append(str(client.info("everything")))
            # As in Redis, CONFIG GET shows the password.
            self.assertNotIn(self.texts["right"], str(client.config_get("*")))
            client.set("in:a", "tea")
            store = f"redis://{host(1)}:{REDIS_PORTS['plain']}"
            self.check_command("mapreduce", "wordcount", f"--input={store}/in:", f"--output={store}/out:")
            self.assertEqual(client.get("out:tea"), b"1")

    def test_open_addresses(self):
        serve = [CYCLADES, "serve", "--id=1", "--data=data", "--listen=127.0.0.1:7001", "--plain=127.0.0.1:6379"]
        self.check_refusal(*serve, f"--peers={PEERS}")
        self.check_refusal(*serve, f"--peers=1=127.0.0.1:{PEER}", f"--peer-listen=0.0.0.0:{PEER}")

    def test_no_password(self):
        def check(is_open):
            for name, port in REDIS_PORTS.items():
                with socket.create_connection((host(1), port), timeout=20) as connection:
                    connection.sendall(b"SENTINEL MASTERS\r\n" if name == "sentinel" else b"DBSIZE\r\n")
                    answer = connection.recv(4096)
                self.assertRegex(answer, b"^[*:]" if is_open else b"^-DENIED.*password", name)
            self.assertEqual("are refused" in self.started[-1].log.read_text(), not is_open)

        flags = [f"--{name}={host(1)}:{port}" for name, port in (REDIS_PORTS | {"http": HTTP}).items()]
        self.check_no_password(CYCLADES, "serve", "--id=1", "--data=data", f"--peers={ALONE}", *flags, check=check)


class App(PortTest):
    def node(self, machine, data, **variables):
        return self.start(
            machine, ACTOR_WORKER, "node", "-", "-", "-", CLUSTER="bank", PEERS=PEERS, NODE=machine,
            DATA=data, HTTP=f"{host(machine)}:{HTTP}", HTTP_PASSWORD_FILE="password", **variables)

    def test_ports(self):
        self.check_peers(self.node)
        self.assertEqual(open_ports(1), {PEER, HTTP})
        self.check_http()
        self.check_command("status", "--json", "--app=bank", f"--connect={host(1)}:{PEER}")

    def test_open_addresses(self):
        for variables in ({"PEERS": PEERS}, {"LISTEN": f"0.0.0.0:{PEER}"}):
            usual = {"CLUSTER": "bank", "PEERS": f"1=127.0.0.1:{PEER}", "NODE": 1, "DATA": "data"}
            self.check_refusal(ACTOR_WORKER, "node", "-", "-", "-", **usual | variables)

    def test_no_password(self):
        self.check_no_password(
            ACTOR_WORKER, "node", "-", "-", "-", CLUSTER="bank", PEERS=ALONE, NODE=1, DATA="data", HTTP=f"0.0.0.0:{HTTP}")


class Jobs(PortTest):
    cluster = f"--cluster={host(1)}:{JOBS}"

    def node(self, machine, data, **variables):
        return self.start(
            machine, CYCLADES, "mapreduce", "node", f"--ledger={data}", f"--node={machine}",
            f"--peers={PEERS}", f"--listen={host(machine)}:{JOBS}", f"--http={host(machine)}:{HTTP}",
            "--http-password-file=password", **variables)

    def test_ports(self):
        self.check_peers(self.node)
        self.check_closed(JOBS)
        self.check_http()
        self.check_command("mapreduce", "list", self.cluster)

        (self.folder / "words").write_text("".join(f"confidential{number}\n" for number in range(100)))
        job = ["mapreduce", "wordcount", "--input=words", "--output=counts", self.cluster]
        for words in (job, ["mapreduce", "worker", self.cluster]):
            for flags in ([], ["--secret-file=wrong"]):
                code, output = self.command(*words, *flags)
                self.assertEqual(code, 1, output)
                self.assertIn("secret", output.splitlines()[-1])
        self.assertFalse((self.folder / "counts").exists())

        # The driver listens while its job waits for a worker.
        driver = self.start(2, CYCLADES, *job, f"--driver=0.0.0.0:{DRIVER}", "--secret-file=right")
        self.check_closed(DRIVER, machine=2)
        self.assertEqual(open_ports(2), {PEER, HTTP, JOBS, DRIVER})
        every_protocol = socket.htons(3)
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, every_protocol) as wire:
            wire.bind(("port1", 0))
            self.start(1, CYCLADES, "mapreduce", "worker", self.cluster, f"--listen=0.0.0.0:{WORKER}", "--secret-file=right")
            packets = []
            wait_for(lambda: packets.extend(self.drain(wire)) or driver.poll() is not None, "the job")
        self.assertEqual(driver.returncode, 0, driver.log.read_text())
        self.assertEqual(sum(part.read_text().count("confidential") for part in self.folder.glob("counts/part*")), 100)
        self.assertTrue([packet for packet in packets if DRIVER.to_bytes(2, "big") == packet[34:36] and len(packet) > 1000])
        self.assertFalse([packet for packet in packets if b"confidential" in packet])
        self.check_closed(WORKER)
        self.assertEqual(open_ports(1), {PEER, HTTP, JOBS, WORKER})

    def drain(self, wire):
        with contextlib.suppress(BlockingIOError):
            while True:
                yield wire.recv(1 << 16, socket.MSG_DONTWAIT)

    def test_open_addresses(self):
        (self.folder / "words").write_text("a\n")
        job = ["wordcount", "--input=words", "--output=data"]
        for words in (
            ["node", "--ledger=data", f"--listen={host(1)}:{JOBS}"],
            ["node", "--ledger=data", f"--peers={PEERS}"],
            ["worker", self.cluster, "--listen=0.0.0.0:0"],
            [*job, self.cluster, "--driver=0.0.0.0:0"],
            [*job, "--ledger=data", f"--peers={PEERS}"],
        ):
            self.check_refusal(CYCLADES, "mapreduce", *words)

    def test_no_password(self):
        self.check_no_password(
            CYCLADES, "mapreduce", "node", "--ledger=data", f"--listen={host(1)}:{JOBS}", f"--http=0.0.0.0:{HTTP}")


if __name__ == "__main__":
    isolate()
    CYCLADES, ACTOR_WORKER = map(os.path.abspath, sys.argv[1:3])
    Lab(2)
    unittest.main(argv=[sys.argv[0], "--verbose", *sys.argv[3:]])
