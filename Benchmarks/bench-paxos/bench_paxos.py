#!/usr/bin/env python3
"""bench-paxos: one Paxos group of three replicas beside etcd and Redis, all in one run.

usage: bench_paxos.py PROGRAMS [--json] [--rounds N] [--requests N] [--no-etcd]
       bench_paxos.py PROGRAMS --idle [--json]

Three replicas run as processes on loopback, each with a log on the disk of the clone. A command is a
value of 64 bytes. The client is redis-benchmark for the replicas and for Redis alike: a replica
speaks as much of the protocol as that needs (SET is a command, GET a read). Redis is a single node
with appendfsync always. etcd, three nodes, gets the same number of clients from h2load, which
is as lean: with its own load generator on the same processors etcd did half as much. paxos-raw is the
floor: some 200 lines of C that have two of three copies on the disk before they answer, and nothing else
of a protocol. All take turns within a round; figures are medians over the rounds. PROGRAMS is the folder with
paxos-replica and paxos-raw.

The latency of one client is taken inside the process of the leader, as an app sees it that embeds a
replica, and is compared with what it cannot do without: one write and sync of a command, through the
same reactor and on the same disk, and one round trip, which redis-benchmark takes of a read that a
replica answers by itself. The three replicas of this benchmark share a disk, which takes their syncs
one after the other: how long one takes among three is measured, too.

--idle measures instead what groups cost that have nothing to do: as they are, and kept awake.
"""

import argparse
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parent.parent))
from command import run_main
from servers import (
    EtcdThree, Failure, RedisAlways, Several, ask, etcd_benchmark, free_ports, note, redis_benchmark)

CLIENTS, DEPTH = 64, 64
SMALL, LARGE = 64, 65_536
SET = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"


class Replicas:
    """Three replicas; `ports` are those of the leader, for linearizable and for stale reads."""

    def __init__(self, program, folder, latencies=0, groups=None):
        base = free_ports(9)
        peers = ",".join(str(base + index) for index in range(3))
        self.outputs = [open(os.path.join(folder, f"output-{index}"), "w+") for index in range(3)]
        extra = ["latency", str(latencies)] if latencies else []
        if groups:
            extra = ["groups", *map(str, groups)]
        self.processes = [
            subprocess.Popen(
                [program, "serve", str(index + 1), os.path.join(folder, f"data-{index}"), peers,
                 str(base + 3 + index), str(base + 6 + index)] + extra,
                stdin=subprocess.PIPE, stdout=self.outputs[index])
            for index in range(3)]
        # The first member leads when it can.
        self.port, self.stale_port = base + 3, base + 6
        deadline = time.monotonic() + 30
        while True:
            try:
                if ask(self.port, SET).startswith(b"+OK"):
                    break
            except OSError:
                pass
            if time.monotonic() > deadline:
                raise Failure("the replicas elect no leader")
            time.sleep(0.1)
        time.sleep(1)

    def latency(self):
        """What the leader measured, once it has."""
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            for output in self.outputs:
                output.seek(0)
                for line in output:
                    found = json.loads(line)
                    if found["name"] == "latency":
                        return found
            time.sleep(0.2)
        raise Failure("no replica measured its latency")

    def stop(self):
        for process in self.processes:
            process.stdin.close()
        for process in self.processes:
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


class Floor(Several):
    """paxos-raw: a leader, a follower that it waits for, and one that may take its time."""

    def start(self, program, latencies):
        self.port = base = free_ports(3)

        def arguments(index, folder):
            log = os.path.join(folder, "blocks")
            if index == 0:
                return [program, "lead", base, log, base + 1, base + 2, latencies]
            return [program, "follow", base + index, log, 0 if index == 1 else 2000]

        self.spawn_each(3, arguments)
        self.wait(lambda: ask(self.port, SET).startswith(b"+OK"))

    def latency(self):
        with open(self.members[0].log.name) as output:
            return json.loads(output.readline())


def measure_idle(program, folder):
    """The CPU that three idle replicas of many groups take, in percent of one core."""
    def seconds(replicas):
        ticks = 0
        for process in replicas.processes:
            with open(f"/proc/{process.pid}/stat") as file:
                ticks += sum(map(int, file.read().rsplit(")", 1)[1].split()[11:13]))
        return ticks / os.sysconf("SC_CLK_TCK")

    results = {}
    for count in (16, 256, 4096):
        for name, quiescence in (("quiet", 500), ("awake", 0)):
            turn = tempfile.mkdtemp(dir=folder)
            replicas = Replicas(program, turn, groups=(count, quiescence))
            try:
                # Until the preferred nodes lead, and nobody has anything to say any more.
                time.sleep(9)
                start = seconds(replicas)
                time.sleep(5)
                results.setdefault(count, {})[name] = 20 * (seconds(replicas) - start)
            finally:
                replicas.stop()
                shutil.rmtree(turn)
    return results


def latencies(name, found):
    """The figures of a load: a rate, and times in microseconds."""
    return {name: found["rate"], f"{name} p50": 1000 * found["p50"], f"{name} p99": 1000 * found["p99"]}


def lines(program, *arguments):
    run = subprocess.run([program, *arguments], capture_output=True, text=True, timeout=120)
    if run.returncode != 0:
        raise Failure(f"{program} {' '.join(arguments)}: {run.stderr[-300:]}")
    return json.loads(run.stdout.splitlines()[-1])


def copies(replicas, size, requests):
    """Bytes that the leader copies for a command of a size: of the command, gathering what it
    received, of what it sends, and of what it writes past the page cache."""
    def count():
        answer = ask(replicas.stale_port, b"*1\r\n$6\r\nCOPIES\r\n")
        return [int(number) for number in answer[1:].split()]

    before = count()
    redis_benchmark(replicas.port, "set", CLIENTS, 1, requests, size)
    return [(after - start) / requests for start, after in zip(before, count())]


def crowded_sync(program, folder):
    """How long a sync takes while two others are under way, as the replicas' are on one disk."""
    runs = [subprocess.Popen([program, "sync", os.path.join(folder, f"sync-{index}"), "2000"],
                             stdout=subprocess.PIPE, text=True) for index in range(3)]
    means = [json.loads(run.communicate(timeout=60)[0].splitlines()[-1])["mean"] for run in runs]
    return statistics.mean(means)


def measure_reads(replicas, requests):
    """Linearizable and stale reads in turns: they differ by less than two moments of a busy machine."""
    rates = {}
    for turn in range(5):
        kinds = [("reads", replicas.port), ("stale", replicas.stale_port)]
        for name, port in kinds if turn % 2 == 0 else reversed(kinds):
            for label, depth, count in ((name, 1, requests), (f"deep {name}", DEPTH, 20 * requests)):
                rates.setdefault(label, []).append(
                    redis_benchmark(port, "get", CLIENTS, depth, count)["rate"])
    return {label: statistics.median(found) for label, found in rates.items()}


def measure_replicas(program, folder, requests):
    figures = {}
    sync = lines(program, "sync", os.path.join(folder, "sync"), "1000")
    figures["sync"] = sync["mean"]
    figures["crowded sync"] = crowded_sync(program, folder)
    replicas = Replicas(program, folder, latencies=1000)
    try:
        figures["inside"] = replicas.latency()["mean"]
        alone = redis_benchmark(replicas.stale_port, "get", 1, 1, 10_000)
        figures["trip"] = 1e6 / alone["rate"]
        figures |= measure_writes(replicas.port, requests)
        figures |= measure_reads(replicas, requests)
        for name, size, count in (("small", SMALL, requests), ("large", LARGE, requests // 3)):
            command, received, sent, joined = copies(replicas, size, count)
            # To hundredths: now and then a frame lies across two blocks of what was received, and the
            # first large command of a connection is gathered.
            figures[f"{name} copies"] = round((command + received) / size, 2)
            figures[f"{name} gathered"], figures[f"{name} sent"] = received, sent
            figures[f"{name} joined"] = joined
    finally:
        replicas.stop()
    return figures


def measure_writes(port, requests):
    figures = {"one": 1e6 / redis_benchmark(port, "set", 1, 1, 5000)["rate"]}
    figures |= latencies("many", redis_benchmark(port, "set", CLIENTS, 1, requests))
    return figures | {"deep": redis_benchmark(port, "set", CLIENTS, DEPTH, 20 * requests)["rate"]}


def measure_floor(program, folder, requests):
    server = Floor(folder)
    server.start(program, latencies=1000)
    try:
        return {"inside": server.latency()["mean"]} | measure_writes(server.port, requests)
    finally:
        server.stop()


def measure_redis(folder, requests):
    server = RedisAlways(folder)
    try:
        server.start()
        return measure_writes(server.port, requests)
    finally:
        server.stop()


def measure_etcd(folder, requests):
    server = EtcdThree(folder)
    try:
        server.start()
        figures = {"one": 1e6 / etcd_benchmark(server, "set", 1, 1000)["rate"]}
        figures |= latencies("many", etcd_benchmark(server, "set", CLIENTS, requests))
        return figures | {"reads": etcd_benchmark(server, "get", CLIENTS, requests)["rate"]}
    finally:
        server.stop()


def show(results):
    replicas, redis = results["three replicas"], results["redis, AOF always"]
    floor = results["no protocol, in C"]
    etcd = results.get("etcd, three nodes", {})
    rows = [
        ("one client inside the leader, us", "inside"), ("  of which: one sync", "sync"),
        ("  one sync while two others sync", "crowded sync"),
        ("  of which: one round trip", "trip"), ("one client over the network, us", "one"),
        (f"{CLIENTS} clients, commands/s", "many"), ("  p50, us", "many p50"),
        ("  p99, us", "many p99"), (f"{CLIENTS} clients, {DEPTH} deep, commands/s", "deep"),
        ("linearizable reads/s", "reads"), ("stale reads/s", "stale"),
        (f"linearizable reads/s, {DEPTH} deep", "deep reads"),
        (f"stale reads/s, {DEPTH} deep", "deep stale"),
        ("core: heap allocations per command", "allocations")]
    for name, title in (("small", "64 B"), ("large", "64 KiB")):
        rows += [(f"user-space copies per command of {title}", f"{name} copies"),
                 ("  of which to gather what was received, B", f"{name} gathered"),
                 ("  besides, of replies and message heads, B", f"{name} sent"),
                 ("  besides, to write past the page cache, B", f"{name} joined")]
    print("".ljust(40) + "".join(f"{name:>20}" for name in results))
    for title, key in rows:
        cells = [f"{f[key]:,.2f}" if f.get(key, 1000) < 1000 else f"{f[key]:,.0f}"
                 if key in f else "-" for f in results.values()]
        print(title.ljust(40) + "".join(f"{cell:>20}" for cell in cells))
    print()
    bars = [
        ("one client / (sync + round trip)", replicas["inside"] / (replicas["sync"] + replicas["trip"]),
         1.3, False),
        ("  with the sync as three on one disk take it",
         replicas["inside"] / (replicas["crowded sync"] + replicas["trip"]), 1.3, False),
        ("  without a protocol, in C", floor["inside"] / (replicas["sync"] + replicas["trip"]), 1.3, False),
        (f"{CLIENTS} clients / Redis AOF always", replicas["many"] / redis["many"], 1.0, True),
        (f"{DEPTH} deep / Redis AOF always", replicas["deep"] / redis["deep"], 0.8, True),
        (f"{DEPTH} deep, commands/s", replicas["deep"], 400_000, True),
        ("heap allocations per command in the core", replicas["allocations"], 0, False),
        ("user-space copies per command of 64 B", replicas["small copies"], 1, False),
        ("user-space copies per command of 64 KiB", replicas["large copies"], 0, False),
        ("linearizable / stale reads", replicas["reads"] / replicas["stale"], 0.9, True),
        (f"linearizable / stale reads, {DEPTH} deep",
         replicas["deep reads"] / replicas["deep stale"], 0.9, True)]
    if etcd:
        bars.insert(3, (f"{CLIENTS} clients / etcd", replicas["many"] / etcd["many"], 10, True))
    print("bar".ljust(44) + f"{'measured':>12}{'asked':>12}")
    for text, value, asked, is_least in bars:
        holds = value >= asked if is_least else value <= asked
        print(f"{text.ljust(44)}{value:12,.2f}{('>= ' if is_least else '<= ') + f'{asked:,}':>12}"
              f"  {'holds' if holds else 'MISSED'}")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("programs")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--requests", type=int, default=50_000)
    parser.add_argument("--no-etcd", action="store_true")
    parser.add_argument("--idle", action="store_true")
    options = parser.parse_args()
    program, raw = (os.path.join(os.path.abspath(options.programs), name)
                    for name in ("paxos-replica", "paxos-raw"))
    # On the disk of the clone: /tmp may be memory, where a sync costs nothing.
    folder = tempfile.mkdtemp(prefix="bench-paxos-", dir=os.getcwd())
    columns = {
        "three replicas": lambda *turn: measure_replicas(program, *turn),
        "no protocol, in C": lambda *turn: measure_floor(raw, *turn),
        "redis, AOF always": measure_redis, "etcd, three nodes": measure_etcd}
    if options.no_etcd or not shutil.which("etcd") or not shutil.which("h2load"):
        note("etcd is left out: it or h2load is not installed, or it was not asked for")
        del columns["etcd, three nodes"]
    seen = {name: [] for name in columns}
    try:
        if options.idle:
            idle = measure_idle(program, folder)
            if options.json:
                print(json.dumps(idle, indent=2))
                return
            print("idle groups on three nodes, CPU in % of a core: quiet, kept awake")
            for count, found in idle.items():
                print(f"{count:8,}{found['quiet']:8.1f}{found['awake']:8.1f}")
            return
        core = lines(program, "core", "10000")
        for number in range(options.rounds):
            note(f"round {number + 1} ...")
            for name, measure in columns.items():
                turn = tempfile.mkdtemp(dir=folder)
                # What a build or the last server wrote would go to the disk during this turn.
                os.sync()
                seen[name].append(measure(turn, options.requests))
                shutil.rmtree(turn)
    except Failure as failure:
        note(f"error: {failure}")
        raise SystemExit(1)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    results = {name: {key: statistics.median(turn[key] for turn in turns) for key in turns[0]}
               for name, turns in seen.items()}
    results["three replicas"]["allocations"] = core["allocations"] / core["decided"]
    if options.json:
        print(json.dumps(results, indent=2))
    else:
        show(results)


if __name__ == "__main__":
    run_main(main)
