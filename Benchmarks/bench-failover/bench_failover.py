#!/usr/bin/env python3
"""bench-failover: how long writes stand still when the leader's process is killed.

usage: bench_failover.py CYCLADES [--json] [--rounds N]

Cyclades and etcd with three nodes, and Redis Cluster with three masters and a replica of each, all as
they come: no timeout is changed. One key is written over and over through every node at once, by a
connection that waits 100 ms for an answer and then tries anew, as a client does that wants to go on.
Two seconds later the process that leads the key gets SIGKILL. What is measured is the longest time
between two acknowledged writes around it, whichever node acknowledged them.

Each round has new servers, which take turns. Redis Cluster takes 15 s to give a node up: it has no more
than two rounds. Unlike the others it may then lose writes that it has acknowledged.
"""

import argparse
import http.client
import json
import os
import pathlib
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parent.parent))
from command import run_main
from servers import CycladesThree, EtcdThree, Failure, Several, ask, free_ports, note, write_etcd

WRITE = b"SET island Paxos\r\n"


class Cyclades(CycladesThree):
    rounds_max = 100

    def start(self):
        super().start()
        self.ports = [self.plain + node for node in range(3)]

    def leader(self):
        # Only who leads the key takes it on the port for clients of a cluster.
        for node in range(3):
            if ask(self.plain - 100 + node, WRITE).startswith(b"+OK"):
                for pid in self.processes()[1:]:
                    words = pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
                    if words[words.index(b"--id") + 1] == str(node + 1).encode():
                        return pid
        raise Failure("nobody leads the key")


class Etcd(EtcdThree):
    rounds_max = 100

    def leader(self):
        return self.members[self.leading()].process.pid


class RedisCluster(Several):
    rounds_max = 2

    def start(self):
        # Each has a second port, 10,000 above, which must not be one that connections are given.
        base = free_ports(6) - 10_000
        self.ports = [base + index for index in range(6)]
        self.spawn_each(6, lambda i, folder: [
            "redis-server", "--port", base + i, "--dir", folder, "--cluster-enabled", "yes",
            "--appendonly", "yes"])
        self.wait(lambda: all(ask(port, b"PING\r\n") for port in self.ports))
        made = subprocess.run(
            ["redis-cli", "--cluster", "create", *(f"127.0.0.1:{port}" for port in self.ports),
             "--cluster-replicas", "1", "--cluster-yes"], capture_output=True, text=True, timeout=60)
        if made.returncode != 0:
            raise Failure(f"redis-cli: {made.stdout[-300:]}")
        self.wait(lambda: all(b"cluster_state:ok" in ask(p, b"CLUSTER INFO\r\n") for p in self.ports))
        time.sleep(5)  # until the replicas have their copies

    def leader(self):
        for port, member in zip(self.ports, self.members):
            if ask(port, WRITE).startswith(b"+OK"):
                return member.process.pid
        raise Failure("no Redis has the key")


def connect_etcd(port):
    return http.client.HTTPConnection("127.0.0.1", port, timeout=0.1)


def write_redis(connection):
    connection.sendall(WRITE)
    return connection.recv(4096).startswith(b"+OK")


def connect_redis(port):
    return socket.create_connection(("127.0.0.1", port), timeout=0.1)


def keep_writing(server, port, times, stopping):
    connect, write = (
        (connect_redis, write_redis) if server.speaks_redis else (connect_etcd, write_etcd))
    connection = None
    while not stopping.is_set():
        try:
            connection = connection or connect(port)
            if write(connection):
                times.append(time.monotonic())
                continue
        except (OSError, http.client.HTTPException):
            if connection:
                connection.close()
            connection = None
        time.sleep(0.002)


def measure(server):
    """The longest time without an acknowledged write around the kill, in milliseconds."""
    try:
        server.start()
        leader = server.leader()
        stopping, times = threading.Event(), [[] for _ in server.ports]
        threads = [threading.Thread(target=keep_writing, args=(server, port, seen, stopping))
                   for port, seen in zip(server.ports, times)]
        for thread in threads:
            thread.start()
        time.sleep(2)
        killed = time.monotonic()
        os.kill(leader, signal.SIGKILL)
        try:
            # Writes that were answered already, and have only now been seen, do not count.
            while not any(seen and seen[-1] > killed + 1 for seen in times):
                if time.monotonic() > killed + 60:
                    raise Failure(f"{type(server).__name__} did not go on within a minute")
                time.sleep(0.1)
        finally:
            stopping.set()
            for thread in threads:
                thread.join()
        acknowledged = sorted(moment for seen in times for moment in seen if moment > killed - 1)
        return 1000 * max(b - a for a, b in zip(acknowledged, acknowledged[1:]))
    finally:
        server.stop()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("cyclades")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    Cyclades.program = os.path.abspath(options.cyclades)
    columns = {"Cyclades": Cyclades, "etcd": Etcd, "Redis Cluster": RedisCluster}
    silences = {name: [] for name in columns}
    try:
        for number in range(options.rounds):
            note(f"round {number + 1} of {options.rounds} ...")
            for name, server in columns.items():
                if number < server.rounds_max:
                    with tempfile.TemporaryDirectory(prefix="bench-failover-") as folder:
                        silences[name].append(measure(server(folder)))
    except Failure as failure:
        note(f"error: {failure}")
        raise SystemExit(1)
    if options.json:
        print(json.dumps(silences, indent=2))
        return
    print("without an acknowledged write, ms".ljust(36) + "kills".rjust(8) + "median".rjust(10)
          + "longest".rjust(10))
    for name, found in silences.items():
        print(name.ljust(36) + f"{len(found):8}{statistics.median(found):10,.0f}{max(found):10,.0f}")


if __name__ == "__main__":
    run_main(main)
