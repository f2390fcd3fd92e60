#!/usr/bin/env python3
"""Checks that Jedis and redis-py go on within 3 s when their node is killed, stopped or paused.

Each runs twice: with the plain ports as its sentinels, and with the sentinel ports. Prints two rows of the table of
clients.

usage: failover.py CYCLADES JARS FIRST_PORT

JARS is a folder with Jedis and its dependencies. Twelve ports from FIRST_PORT on are used.
"""

import contextlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel

LIMIT_SECONDS = 3
NODES = range(3)
FAULTS = {"killed": signal.SIGKILL, "stopped": signal.SIGTERM, "paused": signal.SIGSTOP}


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"not within 30 s: {what}")
        time.sleep(0.02)


def end(process: subprocess.Popen[str]) -> None:
    process.kill()
    process.wait()


class Cluster:
    def __init__(self, cyclades: str, first_port: int, folder: str, cleanup: contextlib.ExitStack) -> None:
        self.cyclades, self.folder, self.cleanup = cyclades, folder, cleanup
        self.listen, self.plain, self.peer, self.sentinel = (
            [first_port + 3 * kind + node for node in NODES] for kind in range(4)
        )
        self.processes = [self.start(node) for node in NODES]
        wait_for("the cluster serves", self.is_whole)

    def start(self, node: int) -> subprocess.Popen[str]:
        peers = ",".join(f"{other + 1}=127.0.0.1:{self.peer[other]}" for other in NODES)
        command = [self.cyclades, "serve", f"--id={node + 1}", f"--peers={peers}", f"--data={self.folder}/{node}"]
        ports = {"listen": self.listen, "plain": self.plain, "sentinel": self.sentinel}
        command += [f"--{name}=127.0.0.1:{numbers[node]}" for name, numbers in ports.items()]
        process = subprocess.Popen([*command, "--log-level=error"], stdout=subprocess.DEVNULL, text=True)
        self.cleanup.callback(end, process)
        return process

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
        wait_for(f"node {node + 1} is back", self.is_whole)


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
            f"{self.name} writes",
            lambda: len(self.writes) > count and len({port for _, port in self.writes[-10:]}) == 1,
        )
        return cluster.plain.index(self.writes[-1][1])

    def delay(self, start: float, lost_port: int) -> float:
        """Seconds from `start` to the first write at another node."""

        def times() -> list[float]:
            return [at for at, port in self.writes if at > start and port != lost_port]

        wait_for(f"{self.name} leaves its node", lambda: bool(times()))
        return times()[0] - start


def write_with_redis_py(ports: list[str]) -> None:
    # Without timeouts a client waits for a paused node for ever. Retries would multiply them.
    sentinel = Sentinel([("127.0.0.1", int(port)) for port in ports], socket_timeout=0.5, retry=Retry(NoBackoff(), 0))
    client = sentinel.master_for("mymaster", socket_timeout=1)
    while True:
        with contextlib.suppress(redis.RedisError):
            print(client.pipeline(transaction=False).incr("counter").info("server").execute()[1]["tcp_port"], flush=True)
        time.sleep(0.02)


def check(cyclades: str, jars: str, first_port: int, cleanup: contextlib.ExitStack) -> None:
    cluster = Cluster(cyclades, first_port, cleanup.enter_context(tempfile.TemporaryDirectory()), cleanup)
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
    with contextlib.ExitStack() as stack:
        check(sys.argv[1], sys.argv[2], int(sys.argv[3]), stack)
