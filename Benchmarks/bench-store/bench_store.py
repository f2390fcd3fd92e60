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

A shared machine changes its pace within seconds, and by more than durable SETs of three nodes and of Redis differ.
So in the end both run, and take 40 short turns each, one right behind the other: these pairs judge that bar, and
what the table says of it is printed beside. --pairs N measures nothing but N pairs.

Where a server is not installed, its column is left out, and a line on stderr says so.
"""

import argparse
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


def measure_pairs(folder, pairs, requests):
    """Durable SETs of 50 clients: the median rates, and the quartiles of the ratio within a pair."""
    servers = []
    try:
        for kind in (RedisAlways, CycladesThree):
            servers.append(kind(tempfile.mkdtemp(dir=folder)))
            servers[-1].start()
            redis_benchmark(servers[-1].port, "set", CONNECTIONS, 16, FIRST_REQUESTS, extra=["-r", KEYS])
        os.sync()
        rates = {server: [] for server in servers}
        before = ticks()
        for pair in range(pairs):
            note(f"pair {pair + 1} of {pairs} ...")
            for server in servers if pair % 2 == 0 else reversed(servers):
                result = redis_benchmark(server.port, "set", CONNECTIONS, 1, requests, extra=["-r", KEYS])
                rates[server].append(result["rate"])
        stolen, total = (after - first for first, after in zip(before, ticks()))
    finally:
        for server in servers:
            server.stop()
    theirs, ours = rates.values()
    low, middle, high = statistics.quantiles(own / other for own, other in zip(ours, theirs))
    return {
        "redis, AOF always": statistics.median(theirs), "3 nodes": statistics.median(ours),
        "ratio, lower quartile": low, "ratio, median": middle, "ratio, upper quartile": high,
        "share of time stolen": stolen / total}


def table(title, names, rows):
    width = max(len(title), *(len(row) for row, _ in rows))
    print(title.ljust(width) + "".join(f"  {name:>17}" for name in names))
    for row, values in rows:
        cells = ["-" if value is None else f"{value:,.0f}" if value >= 1000 else f"{value:.2f}"
                 for value in values]
        print(row.ljust(width) + "".join(f"  {cell:>17}" for cell in cells))
    print()


BARS = [
    ("3 nodes, durable, SET, pipeline 16", "set 16 rate", "3 nodes", "redis, AOF always", 0.8),
    ("3 nodes, read-index GET, 50 clients", "get 1 rate", "3 nodes", "redis, memory", 0.7),
    ("3 nodes, read-index GET, pipeline 16", "get 16 rate", "3 nodes", "redis, memory", 0.7),
    ("3 nodes, leases, GET, 50 clients", "get 1 rate", "3 nodes, leases", "redis, memory", 0.95),
    ("3 nodes, leases, GET, pipeline 16", "get 16 rate", "3 nodes, leases", "redis, memory", 0.8),
    ("1 node, memory, SET, pipeline 16", "set 16 rate", "1 node, memory", "redis, memory", 1.0),
    ("1 node, memory, GET, pipeline 16", "get 16 rate", "1 node, memory", "redis, memory", 1.0),
]


def print_pairs(figures):
    table("SET, 50 clients", ["in pairs"], [(name, [value]) for name, value in figures.items()])


def print_bar(text, ratio, asked):
    verdict = "holds" if ratio >= asked else "MISSED"
    print(f"{text.ljust(40)}{ratio:10.2f}{'>= ' + str(asked):>10}  {verdict}")


def print_bars(results, pairs):
    print("bar".ljust(40) + f"{'measured':>10}{'asked':>10}")
    if pairs:
        print_bar("3 nodes, durable, SET, 50 clients", pairs["ratio, median"], 1.0)
        ratio = results["3 nodes"]["set 1 rate"] / results["redis, AOF always"]["set 1 rate"]
        print("  by the table, not in pairs".ljust(40) + f"{ratio:10.2f}")
    for text, key, own, other, asked in BARS:
        if key in results.get(own, {}) and key in results.get(other, {}):
            print_bar(text, results[own][key] / results[other][key], asked)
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
        if options.pairs:
            figures = measure_pairs(folder, options.pairs, options.requests)
            if options.json:
                return print(json.dumps(figures, indent=2))
            return print_pairs(figures)
        for round_number in range(options.rounds):
            # To and fro: a machine that was idle is faster for whoever comes first.
            for name, kind in columns if round_number % 2 == 0 else reversed(columns):
                note(f"round {round_number + 1}: {name} ...")
                turn = os.path.join(folder, f"{round_number}-{name.replace(' ', '')}")
                os.mkdir(turn)
                # What a build or the last server wrote would go to the disk during this turn.
                os.sync()
                seen[name].append(measure(kind, turn, options.requests))
                shutil.rmtree(turn)
        has_both = {"redis, AOF always", "3 nodes"} <= seen.keys()
        pairs = measure_pairs(folder, PAIRS, options.requests) if has_both else None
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
    if pairs:
        print_pairs(pairs)
    print_bars(results, pairs)


if __name__ == "__main__":
    main()
