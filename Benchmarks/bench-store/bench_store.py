#!/usr/bin/env python3
"""bench-store: the store beside redis-server and etcd, all in one run on this machine.

usage: bench_store.py CYCLADES [--json] [--rounds N] [--requests N] [--only COLUMN,COLUMN...] [--pairs N]

Every column is a server that is started for its turn and stopped after it, so that none works while
another is measured. All columns take turns within one round, so that a slow moment of the machine
meets all alike; every figure is the median over the rounds. Servers are measured as they run for
long, not as they begin: all but etcd first take 1.2 million commands, by when Cyclades has written
snapshots and goes round in its log. Redis is spared what corresponds to that, to rewrite its AOF. The client
is redis-benchmark with 50 connections, 100,000 keys of 16 bytes and values of 64 bytes, with
pipelines of 1 and 16. As a client of a cluster it looks only every quarter of a second whether it is
done, so it gets more to do there.

etcd speaks another protocol: h2load sends it one request at a time on each connection, for one key.

A shared machine changes its pace within seconds, and by more than the servers differ. So in the end the two servers
of each bar run together, and take 40 short turns each, one right behind the other: these pairs judge the bar, and
what the table says of it is printed beside. --pairs N measures nothing but N pairs for each bar.

Where a server is not installed, its column is left out, and a line on stderr says so.
"""

import argparse
import collections
import json
import os
import pathlib
import re
import shutil
import socket
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parent.parent))
from servers import (
    Cyclades, CycladesSixteen, CycladesThree, Etcd, Failure, Redis, RedisAlways, ask, etcd_benchmark, note,
    redis_benchmark)

CONNECTIONS = 50
KEYS = 100_000
MEMORY_KEYS = 200_000
# More than a log of Cyclades holds before its oldest part goes.
FIRST_REQUESTS = 1_200_000
PAIRS = 40
LOADS = [("set", 1), ("get", 1), ("set", 16), ("get", 16)]


class RedisReplica(RedisAlways):
    """Refuses writes, so it is there when it answers at all."""

    def __init__(self, folder, main):
        super().__init__(folder)
        self.options = self.options + ["--replicaof", "127.0.0.1", main]

    def answers(self):
        return ask(self.port, b"PING\r\n").startswith(b"+PONG")


class RedisThree(RedisAlways):
    """Three copies, each of which syncs all it writes; but no answer waits for the other two."""

    copies = 3

    def start(self):
        self.replicas = []
        super().start()
        for number in range(2):
            folder = os.path.join(self.folder, f"replica-{number}")
            os.mkdir(folder)
            self.replicas.append(RedisReplica(folder, self.port))
            self.replicas[-1].start()
        self.wait(lambda: ask(self.port, b"INFO replication\r\n").count(b"state=online") == 2)

    def processes(self):
        return super().processes() + [replica.process.pid for replica in self.replicas]

    def stop(self):
        for replica in self.replicas:
            replica.stop()
        super().stop()


class CycladesCluster(CycladesSixteen):
    """For clients of a cluster; redis-benchmark takes none in which one node leads all."""

    is_cluster = True


class CycladesLeases(CycladesThree):
    lease = 400


class CycladesLeasesCluster(CycladesCluster):
    lease = 400


class CycladesInMemory(Cyclades):
    uses_memory = True


COLUMNS = [
    ("redis, memory", Redis), ("redis, AOF always", RedisAlways),
    ("redis, 3 copies", RedisThree), ("etcd", Etcd),
    ("1 node, memory", CycladesInMemory), ("1 node, durable", Cyclades),
    ("3 nodes", CycladesThree), ("3 nodes, leases", CycladesLeases),
    ("16 shards", CycladesSixteen), ("16 shards, cluster", CycladesCluster),
    ("same, leases", CycladesLeasesCluster),
]


def fill(port, count):
    """Sets `count` keys of 16 bytes to values of 64 bytes through one pipelined connection."""
    value = b"v" * 64
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        for first in range(0, count, 1000):
            last = min(first + 1000, count)
            connection.sendall(b"".join(
                b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$64\r\n%b\r\n" % (number, value)
                for number in range(first, last)))
            due = 5 * (last - first)
            replies = b""
            while len(replies) < due:
                received = connection.recv(65_536)
                if not received:
                    raise Failure("the connection closed while keys were set")
                replies += received
            if replies != b"+OK\r\n" * (last - first):
                raise Failure(f"a SET failed: {replies[:100]!r}")


def bytes_per_key(server):
    """Memory that a key costs one copy: of the processes, and as the server itself counts."""
    def counted():
        text = ask(server.port, b"INFO memory\r\n").decode()
        return int(re.search(r"used_memory:(\d+)", text).group(1))

    if not server.speaks_redis or server.is_cluster:
        return {}
    time.sleep(0.5)
    resident, used = server.resident_bytes(), counted()
    fill(server.port, MEMORY_KEYS)
    time.sleep(1)
    return {
        "resident_per_key": (server.resident_bytes() - resident) / MEMORY_KEYS / server.copies,
        "used_per_key": (counted() - used) / MEMORY_KEYS}


def measure(kind, folder, requests):
    server = kind(folder)
    try:
        server.start()
        figures = bytes_per_key(server)
        if server.speaks_redis:
            extra = ["-r", KEYS] + (["--cluster"] if server.is_cluster else [])
            redis_benchmark(server.port, "set", CONNECTIONS, 16, FIRST_REQUESTS, extra=extra)
        for command, depth in LOADS:
            if server.speaks_redis:
                count = requests * (4 if depth > 1 else 1) * (4 if server.is_cluster else 1)
                for share in (count // 10, count):
                    result = redis_benchmark(
                        server.port, command, CONNECTIONS, depth, share, extra=extra)
            elif depth == 1:
                result = etcd_benchmark(server, command, CONNECTIONS, requests)
            else:
                continue
            for name, value in result.items():
                figures[f"{command} {depth} {name}"] = value
        return figures
    finally:
        server.stop()


def ticks():
    """Of all processors: those that the host of a virtual machine gave to others, and all."""
    counts = [int(count) for count in pathlib.Path("/proc/stat").read_text().split()[1:9]]
    return counts[7], sum(counts)


def measure_pairs(bar, folder, pairs, requests):
    """The median rates of a bar's two servers, and the quartiles of their ratio within a pair."""
    def rate(server, command, depth, count):
        return redis_benchmark(server.port, command, CONNECTIONS, depth, count, extra=["-r", KEYS])["rate"]

    servers = []
    try:
        for name in (bar.other, bar.own):
            servers.append(dict(COLUMNS)[name](tempfile.mkdtemp(dir=folder)))
            servers[-1].start()
            rate(servers[-1], "set", 16, FIRST_REQUESTS)
        os.sync()
        rates = {server: [] for server in servers}
        before = ticks()
        for pair in range(pairs):
            if pair % 10 == 0:
                note(f"{bar.text}: pair {pair + 1} of {pairs} ...")
            for server in servers if pair % 2 == 0 else reversed(servers):
                rates[server].append(rate(server, bar.command, bar.depth, requests * (4 if bar.depth > 1 else 1)))
        stolen, total = (after - first for first, after in zip(before, ticks()))
    finally:
        for server in servers:
            server.stop()
            shutil.rmtree(server.folder)
    theirs, ours = rates.values()
    low, middle, high = statistics.quantiles(own / other for own, other in zip(ours, theirs))
    return {
        "redis": statistics.median(theirs), "cyclades": statistics.median(ours), "ratio": middle,
        "lower quartile": low, "upper quartile": high, "share of time stolen": stolen / total}


def table(title, names, rows):
    width = max(len(title), *(len(row) for row, _ in rows))
    print(title.ljust(width) + "".join(f"  {name:>17}" for name in names))
    for row, values in rows:
        cells = ["-" if value is None else f"{value:,.0f}" if value >= 1000 else f"{value:.2f}"
                 for value in values]
        print(row.ljust(width) + "".join(f"  {cell:>17}" for cell in cells))
    print()


def print_tables(results):
    names = list(results)
    for title, key in [
            ("requests per second", "rate"), ("p50, ms", "p50"), ("p99, ms", "p99"),
            ("p99.9, ms", "p999")]:
        table(title, names, [
            (f"{command.upper()}, 50 clients, pipeline {depth}",
             [results[name].get(f"{command} {depth} {key}") for name in names])
            for command, depth in LOADS])
    table("memory per key and copy, bytes", names, [
        ("of the processes", [results[name].get("resident_per_key") for name in names]),
        ("as INFO counts", [results[name].get("used_per_key") for name in names])])


Bar = collections.namedtuple("Bar", "text command depth own other asked")
BARS = [
    Bar("3 nodes, durable, SET, 50 clients", "set", 1, "3 nodes", "redis, AOF always", 1.0),
    Bar("3 nodes, durable, SET, pipeline 16", "set", 16, "3 nodes", "redis, AOF always", 0.8),
    Bar("3 nodes, read-index GET, 50 clients", "get", 1, "3 nodes", "redis, memory", 0.7),
    Bar("3 nodes, read-index GET, pipeline 16", "get", 16, "3 nodes", "redis, memory", 0.7),
    Bar("3 nodes, leases, GET, 50 clients", "get", 1, "3 nodes, leases", "redis, memory", 0.95),
    Bar("3 nodes, leases, GET, pipeline 16", "get", 16, "3 nodes, leases", "redis, memory", 0.8),
    Bar("1 node, memory, SET, pipeline 16", "set", 16, "1 node, memory", "redis, memory", 1.0),
    Bar("1 node, memory, GET, pipeline 16", "get", 16, "1 node, memory", "redis, memory", 1.0),
]


def print_bars(results, pairs):
    print(f"{'bar':40}{'measured':>10}{'asked':>10}{'':8}{'quartiles':>14}{'by the table':>14}{'stolen':>8}")
    for bar in BARS:
        if (figures := pairs.get(bar.text)) is None:
            continue
        key = f"{bar.command} {bar.depth} rate"
        by_table = f"{results[bar.own][key] / results[bar.other][key]:.2f}" if results else "-"
        verdict = "holds" if figures["ratio"] >= bar.asked else "MISSED"
        quartiles = f"{figures['lower quartile']:.2f} to {figures['upper quartile']:.2f}"
        print(f"{bar.text:40}{figures['ratio']:10.2f}{f'>= {bar.asked}':>10}  {verdict:6}{quartiles:>14}"
              f"{by_table:>14}{figures['share of time stolen']:8.0%}")
    own, other = results.get("1 node, memory", {}), results.get("redis, memory", {})
    for key in ("resident_per_key", "used_per_key"):
        if key in own and key in other:
            verdict = "holds" if own[key] <= other[key] else "MISSED"
            print(f"{key.replace('_', ' ').ljust(40)}{own[key]:10.0f}{f'<= {other[key]:.0f}':>10}"
                  f"  {verdict}")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("cyclades")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--requests", type=int, default=50_000)
    parser.add_argument("--only", default="")
    parser.add_argument("--pairs", type=int)
    options = parser.parse_args()
    if options.pairs is not None and options.pairs < 2:
        parser.error("--pairs takes 2 or more")
    Cyclades.program = os.path.abspath(options.cyclades)
    wanted = options.only.split(",")
    columns = [(name, kind) for name, kind in COLUMNS if any(part in name for part in wanted)]
    for program in ("redis-server", "etcd"):
        if shutil.which(program) is None:
            note(f"{program} is not installed: its columns are left out")
            columns = [c for c in columns if program.split("-")[0] not in c[0]]
    # On the disk of the clone: /tmp may be memory, where a sync costs nothing.
    folder = tempfile.mkdtemp(prefix="bench-store-", dir=os.getcwd())
    seen = {name: [] for name, _ in columns}
    try:
        for round_number in range(0 if options.pairs else options.rounds):
            # To and fro: a machine that was idle is faster for whoever comes first.
            for name, kind in columns if round_number % 2 == 0 else reversed(columns):
                note(f"round {round_number + 1}: {name} ...")
                turn = os.path.join(folder, f"{round_number}-{name.replace(' ', '')}")
                os.mkdir(turn)
                # What a build or the last server wrote would go to the disk during this turn.
                os.sync()
                seen[name].append(measure(kind, turn, options.requests))
                shutil.rmtree(turn)
        pairs = {
            bar.text: measure_pairs(bar, folder, options.pairs or PAIRS, options.requests)
            for bar in BARS if {bar.own, bar.other} <= seen.keys()}
    except Failure as failure:
        note(f"error: {failure}")
        raise SystemExit(1)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    results = {
        name: {key: statistics.median(turn[key] for turn in turns) for key in turns[0]}
        for name, turns in seen.items() if turns}
    if options.json:
        print(json.dumps(results | ({"in pairs": pairs} if pairs else {}), indent=2))
        return
    if results:
        print_tables(results)
    print_bars(results, pairs)


if __name__ == "__main__":
    main()
