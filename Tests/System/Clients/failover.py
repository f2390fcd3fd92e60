#!/usr/bin/env python3
"""Checks that Jedis and redis-py go on within 3 s when their node is killed, stopped or paused.

Each runs twice: with the plain ports as its sentinels, and with the sentinel ports. Prints two rows of the table of
clients.

usage: failover.py CYCLADES JARS

JARS is a folder with Jedis and its dependencies.
"""

import contextlib
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import redis
from harness import Node, Processes, free_port, peers, wait_for
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel

LIMIT_SECONDS = 3
NODES = range(3)
FAULTS = {"killed": signal.SIGKILL, "stopped": signal.SIGTERM, "paused": signal.SIGSTOP}


def end(process: subprocess.Popen[str]) -> None:
    process.kill()
    process.wait()


class Cluster:
    def __init__(self, cyclades: str, processes: Processes) -> None:
        self.cyclades = cyclades
        self.nodes = [Node(processes, node + 1) for node in NODES]
        self.plain, self.sentinel = [node.plain for node in self.nodes], [free_port() for _ in NODES]
        self.processes = [self.start(node) for node in NODES]
        wait_for(self.is_whole, "the cluster serves")

    def start(self, node: int) -> subprocess.Popen[str]:
        sentinel = f"--sentinel=127.0.0.1:{self.sentinel[node]}"
        return self.nodes[node].serve(self.cyclades, peers(self.nodes), sentinel).process

    def is_whole(self) -> bool:
        """Whether every node serves, and knows the two others as sentinels."""
        try:
            for port in self.plain + self.sentinel:
                with redis.Redis(port=port, host="127.0.0.1", retry=Retry(NoBackoff(), 0)) as client:
                    master = client.sentinel_masters()["mymaster"]
                    if master["is_sdown"] or master["num-other-sentinels"] < 2:
                        return False
        except redis.RedisError:
            return False
        return True

    def mend(self, node: int, fault: signal.Signals) -> None:
        if fault == signal.SIGSTOP:
            self.processes[node].send_signal(signal.SIGCONT)
        else:
            self.processes[node].wait()
            self.processes[node] = self.start(node)
        wait_for(self.is_whole, f"node {node + 1} is back")


class Writer:
    """A client in a process of its own, which prints the port of its node after each write."""

    def __init__(self, name: str, command: list[str], cleanup: contextlib.ExitStack) -> None:
        self.name = name
        self.writes: list[tuple[float, int]] = []
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        cleanup.callback(end, self.process)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        for line in self.process.stdout or []:
            self.writes.append((time.monotonic(), int(line)))

    def node(self, cluster: Cluster) -> int:
        """The node in use, once the client has made some more writes there."""
        count = len(self.writes) + 10
        wait_for(
            lambda: len(self.writes) > count and len({port for _, port in self.writes[-10:]}) == 1,
            f"{self.name} writes",
        )
        return cluster.plain.index(self.writes[-1][1])

    def delay(self, start: float, lost_port: int) -> float:
        """Seconds from `start` to the first write at another node."""

        def times() -> list[float]:
            return [at for at, port in self.writes if at > start and port != lost_port]

        wait_for(lambda: bool(times()), f"{self.name} leaves its node")
        return times()[0] - start


def write_with_redis_py(ports: list[str]) -> None:
    # Without timeouts a client waits for a paused node for ever. Retries would multiply them.
    sentinel = Sentinel([("127.0.0.1", int(port)) for port in ports], socket_timeout=0.5, retry=Retry(NoBackoff(), 0))
    client = sentinel.master_for("mymaster", socket_timeout=1)
    while True:
        with contextlib.suppress(redis.RedisError):
            print(client.pipeline(transaction=False).incr("counter").info("server").execute()[1]["tcp_port"], flush=True)
        time.sleep(0.02)


def check(cyclades: str, jars: str, cleanup: Processes) -> None:
    cluster = Cluster(cyclades, cleanup)
    (jedis,) = Path(jars).glob("jedis-*.jar")
    clients = [
        ("Jedis", jedis.stem.removeprefix("jedis-"), ["java", "-cp", f"{jars}/*", f"{Path(__file__).parent}/Languages/Failover.java"]),
        ("redis-py", redis.__version__, [sys.executable, __file__, "write"]),
    ]  # fmt: skip
    for client, version, command in clients:
        longest = 0.0
        for kind, ports in ("plain", cluster.plain), ("sentinel", cluster.sentinel):
            writer = Writer(f"{client} with {kind} ports", command + [str(port) for port in ports], cleanup)
            for name, fault in FAULTS.items():
                node = writer.node(cluster)
                start = time.monotonic()
                cluster.processes[node].send_signal(fault)
                delay = writer.delay(start, cluster.plain[node])
                print(f"  {writer.name}, node {name}: {delay:.1f} s", file=sys.stderr)
                if delay > LIMIT_SECONDS:
                    raise SystemExit(f"{writer.name} took more than {LIMIT_SECONDS} s")
                longest = max(longest, delay)
                cluster.mend(node, fault)
            end(writer.process)
        modes = "Sentinel, on plain and sentinel ports; its node is killed, stopped and paused"
        print(f"{client}|{version}|{modes}|goes on within {longest:.1f} s")


if __name__ == "__main__":
    if sys.argv[1] == "write":
        write_with_redis_py(sys.argv[2:])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with Processes() as stack:
        check(sys.argv[1], sys.argv[2], stack)
