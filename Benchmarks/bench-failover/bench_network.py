#!/usr/bin/env python3
"""How long writes pause after faults of the network, beside etcd. It needs root.

Three nodes with default settings, a secret and a password run in a network namespace each. A client of each
node writes one key, and gives an attempt 100 ms.

  silent machine          the leader is cut off; until any other node acknowledges a write
  partition ends          the same cut heals after 30 s; until the node that was cut off acknowledges one
  forgotten connections   all connections between the nodes fall silent; until every node acknowledges one
"""

import argparse
import contextlib
import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable

from command import run_main
from lab import PASSWORD, Lab, host, isolate, make_credentials, on

PORT, PEER_PORT, CLUSTER_PORT = 7101, 7201, 7001
PATIENCE = 0.1


class Cyclades:
    def __init__(self, program: str) -> None:
        self.program = os.path.abspath(program)
        self.secret, self.password = make_credentials()

    def command(self, machine: int, folder: str) -> list[str]:
        peers = ",".join(f"{each}={host(each)}:{PEER_PORT}" for each in (1, 2, 3))
        return [self.program, "serve", f"--id={machine}", f"--data={folder}", f"--peers={peers}",
                f"--secret-file={self.secret}", f"--password-file={self.password}",
                f"--plain={host(machine)}:{PORT}", f"--listen={host(machine)}:{CLUSTER_PORT}"]

    def write(self, machine: int, port: int = PORT) -> bool:
        with socket.create_connection((host(machine), port), timeout=PATIENCE) as connection:
            connection.sendall(f"AUTH {PASSWORD}\r\nSET island Paxos\r\n".encode())
            with connection.makefile("rb") as replies:
                return replies.readline() == replies.readline() == b"+OK\r\n"

    def leads(self, machine: int) -> bool:
        return self.write(machine, CLUSTER_PORT)


class Etcd:
    def command(self, machine: int, folder: str) -> list[str]:
        peers = ",".join(f"{each}=http://{host(each)}:{PEER_PORT}" for each in (1, 2, 3))
        client, peer = (f"http://{host(machine)}:{port}" for port in (PORT, PEER_PORT))
        return ["etcd", f"--name={machine}", f"--data-dir={folder}", f"--initial-cluster={peers}",
                f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]

    def post(self, machine: int, path: str, body: str) -> tuple[int, bytes]:
        with contextlib.closing(http.client.HTTPConnection(host(machine), PORT, timeout=PATIENCE)) as connection:
            connection.request("POST", path, body)
            response = connection.getresponse()
            return response.status, response.read()

    def write(self, machine: int) -> bool:
        return self.post(machine, "/v3/kv/put", '{"key": "aXNsYW5k", "value": "UGF4b3M="}')[0] == 200

    def leads(self, machine: int) -> bool:
        status = json.loads(self.post(machine, "/v3/maintenance/status", "{}")[1])
        return bool(status.get("leader") == status["header"]["member_id"])


def succeeds(attempt: Callable[[int], bool], machine: int) -> bool:
    try:
        return attempt(machine)
    except (OSError, http.client.HTTPException):
        return False


def pause(server: Cyclades | Etcd, machines: Iterable[int], until: Callable[[Iterable[bool]], bool]) -> float:
    """The milliseconds until any or all of the machines have acknowledged a write that was sent from now on."""
    start, done, stopping = time.monotonic(), dict.fromkeys(machines, False), threading.Event()

    def retry(machine: int) -> None:
        while not done[machine] and not stopping.wait(0.005):
            done[machine] = succeeds(server.write, machine)

    threads = [threading.Thread(target=retry, args=(machine,)) for machine in done]
    for thread in threads:
        thread.start()
    try:
        while not until(done.values()):
            if time.monotonic() > start + 120:
                sys.exit(f"error: {type(server).__name__} took no write for two minutes")
            time.sleep(0.002)
        return 1000 * (time.monotonic() - start)
    finally:
        stopping.set()
        for thread in threads:
            thread.join()


def measure(server: Cyclades | Etcd, lab: Lab, partition: float) -> dict[str, float]:
    def settle() -> None:
        pause(server, lab.machines, all)
        time.sleep(5)

    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-network-"))
        stack.callback(lab.heal)
        for machine in lab.machines:
            command = on(machine) + server.command(machine, f"{folder}/{machine}")
            process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            stack.callback(stack.enter_context(process).kill)
        settle()
        leader = next(machine for machine in [*lab.machines] * 20 if succeeds(server.leads, machine))
        lab.cut(leader)
        pauses = {"silent machine": pause(server, set(lab.machines) - {leader}, any)}
        time.sleep(max(0, partition - pauses["silent machine"] / 1000))
        lab.heal()
        pauses["partition ends"] = pause(server, [leader], all)
        settle()
        lab.forget_connections()
        pauses["forgotten connections"] = pause(server, lab.machines, all)
        return pauses


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cyclades")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--partition", type=float, default=30, metavar="SECONDS")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    isolate()
    lab = Lab()
    servers: dict[str, Cyclades | Etcd] = {"Cyclades": Cyclades(options.cyclades), "etcd": Etcd()}
    results: dict[str, dict[str, list[float]]] = {}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds} ...", file=sys.stderr, flush=True)
        for name, server in servers.items():
            for fault, milliseconds in measure(server, lab, options.partition).items():
                results.setdefault(fault, {}).setdefault(name, []).append(milliseconds)
    if options.json:
        print(json.dumps(results, indent=2))
        return
    print("ms: median (longest)".ljust(24) + "".join(name.rjust(20) for name in servers))
    for fault, columns in results.items():
        cells = (f"{statistics.median(times):,.0f} ({max(times):,.0f})" for times in columns.values())
        print(fault.ljust(24) + "".join(cell.rjust(20) for cell in cells))


if __name__ == "__main__":
    run_main(main)
