"""The servers that benchmarks start, and the load generators for them.

A server runs for one turn in a folder of its own, and nothing of it is left when it is stopped. Redis and
Cyclades are driven by redis-benchmark, etcd by h2load, which speaks gRPC as far as one request needs it.
Both are lean, and send one request after the other on each connection.
"""

import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

# Whoever ends a benchmark early, as timeout(1) does, ends its servers, too.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as under nohup
    signal.signal(signal.SIGHUP, lambda *_: sys.exit(129))


@contextlib.contextmanager
def deferred_interrupts() -> Iterator[None]:
    """Postpones Ctrl-C, SIGHUP and SIGTERM, so that no process is lost between its spawn and its recording.

    A signal mask would not do, because children inherit it.
    """
    received: list[int] = []
    # Other threads are never interrupted, and may not set handlers.
    is_main = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM) if is_main else ()
    try:
        with contextlib.ExitStack() as restore:
            for number in numbers:
                restore.callback(signal.signal, number, signal.signal(number, lambda got, _: received.append(got)))
            yield
    finally:
        if received:
            signal.raise_signal(received[0])


def note(line):
    print(line, file=sys.stderr, flush=True)


class Failure(Exception):
    pass


def free_ports(count, spread=1):
    """The first of `count` ports in a row that nobody listens on."""
    for base in range(21_000 + os.getpid() % 5000, 32_000, 7 * spread):
        try:
            for offset in range(count):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", base + offset))
            return base
        except OSError:
            continue
    raise Failure("no free ports")


def ask(port, request):
    with socket.create_connection(("127.0.0.1", port), timeout=2) as connection:
        connection.settimeout(2)
        connection.sendall(request)
        return connection.recv(65_536)


class Server:
    """A server that runs for one turn. `port` is where redis-benchmark goes."""

    speaks_redis = True
    process = None

    def __init__(self, folder):
        self.folder = folder
        self.log = open(os.path.join(folder, "log"), "w")

    @deferred_interrupts()
    def spawn(self, *arguments):
        self.process = subprocess.Popen(
            [str(argument) for argument in arguments], stdout=self.log, stderr=self.log,
            start_new_session=True, cwd=self.folder)

    def wait(self, is_ready):
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                break
            try:
                if is_ready():
                    return
            except (OSError, http.client.HTTPException, Failure):
                pass
            time.sleep(0.1)
        self.stop()
        raise Failure(f"{type(self).__name__} did not start: see {self.folder}/log")

    def stop(self):
        """Ends the server, also one that did not start, and should it not end, its whole process group."""
        if self.process:
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(15)
            except subprocess.TimeoutExpired:
                os.killpg(self.process.pid, signal.SIGKILL)
                self.process.wait()
        self.log.close()

    def processes(self):
        found = [self.process.pid]
        for pid in found:
            # Each thread lists the processes that it started.
            for children in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
                found += [int(child) for child in children.read_text().split()]
        return found

    def answers(self):
        return self.answers_on(self.port)

    def answers_on(self, port):
        return ask(port, b"SET ready yes\r\n").startswith(b"+OK")


class Several(Server):
    """Several processes, each with a folder and a log of its own."""

    members = ()

    def spawn_each(self, count, arguments):
        self.members = []
        for index in range(count):
            folder = os.path.join(self.folder, str(index))
            os.mkdir(folder)
            member = Server(folder)
            self.members.append(member)
            member.spawn(*arguments(index, folder))
        self.process = self.members[0].process

    def stop(self):
        for member in self.members:
            member.stop()
        self.log.close()


class Redis(Server):
    options = ["--save", "", "--appendonly", "no"]
    copies = 1

    def start(self):
        self.port = free_ports(1)
        self.spawn("redis-server", "--port", self.port, "--dir", self.folder, *self.options)
        self.wait(self.answers)


class RedisAlways(Redis):
    options = [
        "--save", "", "--appendonly", "yes", "--appendfsync", "always",
        "--auto-aof-rewrite-percentage", "0"]


class Cyclades(Server):
    program = None
    copies = 1
    lease = 0
    shards = 1
    flags = ()

    def start(self):
        base = free_ports(210) - 1
        data = os.path.join(self.folder, "data")
        self.spawn(
            self.program, "cluster", "--nodes", self.copies, "--port", base, "--data", data,
            "--lease", self.lease, "--shards", self.shards, *self.flags)
        self.port = base + 101
        self.plain = base + 101
        # redis-benchmark ends at the first CLUSTERDOWN: every node must know every leader.
        self.wait(lambda: all(
            b"cluster_state:ok" in ask(base + 101 + node, b"CLUSTER INFO\r\n")
            for node in range(self.copies)) and self.answers_on(self.plain))


class CycladesThree(Cyclades):
    copies = 3


def redis_benchmark(port, command, clients, depth, requests, size=64, extra=()):
    """Requests per second, and p50, p99 and p99.9 in milliseconds."""
    arguments = [
        "redis-benchmark", "-p", port, "-t", command, "-n", requests, "-c", clients, "-P", depth,
        "-d", size, "--precision", 3, *extra]
    run = subprocess.run(
        [str(argument) for argument in arguments], capture_output=True, text=True, timeout=300)
    text = run.stdout.replace("\r", "\n")
    rates = re.findall(r"throughput summary: ([\d.]+)", text)
    if run.returncode != 0 or not rates or "error" in (run.stdout + run.stderr).lower():
        raise Failure(f"redis-benchmark: {(run.stdout + run.stderr)[-400:]}")
    summary = re.findall(r"avg\s+min\s+p50\s+p95\s+p99\s+max\s*\n\s*([\d. ]+)", text)[-1].split()
    tail = [
        float(value) for share, value in re.findall(r"([\d.]+)% <= ([\d.]+) milliseconds", text)
        if float(share) >= 99.9]
    return {
        "rate": float(rates[-1]), "p50": float(summary[2]), "p99": float(summary[4]),
        "p999": tail[0] if tail else float(summary[5])}


class Etcd(Several):
    """One node, or `copies` that sync and replicate."""

    speaks_redis = False
    copies = 1

    def start(self):
        base = free_ports(2 * self.copies)
        self.ports = [base + index for index in range(self.copies)]
        address = "http://127.0.0.1:{}".format
        peer = [address(base + self.copies + index) for index in range(self.copies)]
        cluster = ",".join(f"{index}={peer[index]}" for index in range(self.copies))
        self.spawn_each(self.copies, lambda i, folder: [
            "etcd", "--name", i, "--data-dir", folder, "--log-level", "error",
            "--listen-client-urls", address(base + i), "--advertise-client-urls", address(base + i),
            "--listen-peer-urls", peer[i], "--initial-advertise-peer-urls", peer[i],
            "--initial-cluster", cluster, "--quota-backend-bytes", 2 << 30])
        self.wait(lambda: self.leading() is not None and all(
            write_etcd(http.client.HTTPConnection("127.0.0.1", port, timeout=1))
            for port in self.ports))

    def status(self, port):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=1)
        connection.request("POST", "/v3/maintenance/status", "{}")
        return json.loads(connection.getresponse().read())

    def leading(self):
        """The number of the node that leads."""
        for index, port in enumerate(self.ports):
            status = self.status(port)
            if status.get("leader") == status["header"]["member_id"]:
                return index
        raise Failure("no etcd leads")


class EtcdThree(Etcd):
    copies = 3


def write_etcd(connection):
    connection.request("POST", "/v3/kv/put", '{"key": "aXNsYW5k", "value": "UGF4b3M="}')
    response = connection.getresponse()
    response.read()
    return response.status == 200


def etcd_benchmark(server, command, clients, requests, size=64):
    """Requests per second, and p50, p99 and p99.9 in milliseconds, of one key at the leader."""
    def field(number, value):
        return bytes([number << 3 | 2, len(value)]) + value

    requests -= requests % clients
    port = server.ports[server.leading()]
    message = field(1, b"key:000000000000") + (field(2, b"v" * size) if command == "set" else b"")
    with tempfile.TemporaryDirectory(dir=server.folder) as folder:
        body, log = os.path.join(folder, "body"), os.path.join(folder, "log")
        with open(body, "wb") as file:
            file.write(struct.pack(">BI", 0, len(message)) + message)
        before = int(server.status(port)["header"]["revision"])
        run = subprocess.run(
            ["h2load", "-n", str(requests), "-c", str(clients), "-m", "1", "-d", body,
             "--log-file", log, "-H", "content-type: application/grpc", "-H", "te: trailers",
             f"http://127.0.0.1:{port}/etcdserverpb.KV/{'Put' if command == 'set' else 'Range'}"],
            capture_output=True, text=True, timeout=300)
        rate = re.search(r"finished in .*?, ([\d.]+) req/s", run.stdout)
        received = re.search(r"\((\d+)\) data", run.stdout)
        # gRPC tells of errors behind the answer, where h2load does not look: count what came of it.
        written = int(server.status(port)["header"]["revision"]) - before
        done = written if command == "set" else int(received[1]) // size if received else 0
        if not rate or done < requests:
            raise Failure(f"h2load: {done} of {requests} done: {(run.stdout + run.stderr)[-300:]}")
        with open(log) as file:
            times = sorted(int(line.split()[2]) / 1000 for line in file)
    return {
        "rate": float(rate[1]), "p50": statistics.median(times),
        "p99": times[len(times) * 99 // 100], "p999": times[len(times) * 999 // 1000]}
