"""The libraries beside their peers: ring, transport, Paxos, failover, the Swift client and MapReduce."""

import contextlib
import json
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import bench_paxos
import servers
from figures import CPU, CPU_SECONDS, RATE, SECONDS, Figure, summary
from rounds import Contender, Setup, compare, output_of
from stores import ONE_NODE, Cluster, running

LOOKUP, STALL = "ns per lookup", "ms without an acknowledged write"
RING, RING_PEER = "Cyclades", "libmemcached"
RING_PEER_NODES_MAX = 100
# The rows of bench-transport.
ECHOES = {"64 B x 50": "64 B, 50 connections", "64 KiB x 16": "64 KiB, 16 connections"}
PAXOS_LOADS = {"set": "writes", "get": "linearizable reads"}


def ring(setup: Setup) -> list[Figure]:
    names = {
        "key": RING,
        "hash+batch": "Cyclades, keys in batches",
        "single": "Cyclades, without hashing",
        "jump": "jump hash, without hashing",
        "maglev": "Maglev, without hashing",
    }
    turns: dict[tuple[int, str], list[float]] = {}
    for _ in range(setup.rounds):
        for row in json.loads(output_of(setup.programs / "bench-ring", "--json", "--rounds", 1)):
            times = {}
            if row["nodes"] <= RING_PEER_NODES_MAX:
                times[RING_PEER] = float(output_of(setup.programs / "ring-libmemcached", row["nodes"]))
            for name, time in (times | {name: row["lookup_ns"][key] for key, name in names.items()}).items():
                turns.setdefault((row["nodes"], name), []).append(time)
    return [summary("ring", f"{nodes:,} nodes", name, LOOKUP, values) for (nodes, name), values in turns.items()]


def transport(setup: Setup, rows: Sequence[str] = tuple(ECHOES)) -> list[Figure]:
    names = {
        "raw C": "liburing in C",
        "NIO": "SwiftNIO",
        "NIO async": "SwiftNIO, async",
        "handler": "Cyclades",
        "async": "Cyclades, async",
    }
    figures = []
    # The servers start to count after 0.2 s of load.
    seconds = max(0.3, setup.turn_seconds)
    for row in rows:
        command = [setup.programs / "bench-transport", "--json", "--rounds", 1, "--seconds", seconds, "--only", row]
        rounds = [{cell["server"]: cell for cell in json.loads(output_of(*command))} for _ in range(setup.rounds)]
        for key, name in names.items():
            cells = [turn[key] for turn in rounds]
            rates = [1000 * cell["messages_per_ms"] for cell in cells]
            figures.append(summary("transport", ECHOES[row], name, RATE, rates))
            figures.append(summary("transport", ECHOES[row], name, CPU, [cell["cpu_us"] for cell in cells], "server"))
    return figures


def _redis_benchmark(port: int, command: str, clients: int, pipeline: int, count: int) -> float:
    return float(servers.redis_benchmark(port, command, clients, pipeline, count)["rate"])


def paxos(setup: Setup, commands: Sequence[str] = tuple(PAXOS_LOADS)) -> list[Figure]:
    roles, clients = ("leader", "follower 1", "follower 2"), 64
    with contextlib.ExitStack() as cleanup:
        etcd = servers.EtcdThree(tempfile.mkdtemp(dir=setup.scratch))
        cleanup.callback(etcd.stop)
        etcd.start()
        replicas = bench_paxos.Replicas(str(setup.programs / "paxos-replica"), tempfile.mkdtemp(dir=setup.scratch))
        cleanup.callback(replicas.stop)
        members = [member.process.pid for member in etcd.members]  # type: ignore[var-annotated]
        members.insert(0, members.pop(etcd.leading()))
        own = dict(zip(roles, (process.pid for process in replicas.processes), strict=True))

        def drive_etcd(command: str, count: int) -> float:
            return float(servers.etcd_benchmark(etcd, command, clients, count)["rate"])

        figures = []
        for command in commands:
            contenders = [
                Contender("etcd", dict(zip(roles, members, strict=True)), partial(drive_etcd, command)),
                Contender("Cyclades", own, partial(_redis_benchmark, replicas.port, command, clients, 1)),
            ]
            figures += compare(setup, "paxos", PAXOS_LOADS[command], contenders, clients)
        return figures


def failover(setup: Setup) -> list[Figure]:
    script = Path(__file__).parent.parent / "bench-failover" / "bench_failover.py"
    stalls = json.loads(output_of(sys.executable, script, setup.cyclades, "--json", "--rounds", setup.rounds, timeout=3600))
    return [summary("failover", "SIGKILL of the leader", name, STALL, values) for name, values in stalls.items()]


def client(setup: Setup) -> list[Figure]:
    connections, pipeline = 50, 16
    tasks, own = connections * pipeline, setup.programs / "store-client"
    clients: list[tuple[str, Path, list[str]]] = [
        ("StoreClient", own, []),
        ("on its reactor", own, ["reactor"]),
        ("batches of 16", own, ["batches"]),
    ]
    if setup.baseline_client:
        clients.append(("baseline", setup.baseline_client.resolve(), []))
    with running(setup.scratch, Cluster(setup.cyclades, ONE_NODE)) as (store,):

        def drive(program: Path, mode: list[str], command: str, count: int) -> float:
            return float(output_of(program, f"127.0.0.1:{store.port}", command, tasks, count, 64, *mode))

        figures = []
        for command in ("set", "get"):
            contenders = [
                Contender(
                    "redis-benchmark",
                    store.pids(),
                    partial(_redis_benchmark, store.port, command, connections, pipeline),
                ),
                *(Contender(name, store.pids(), partial(drive, path, mode, command)) for name, path, mode in clients),
            ]
            figures += compare(setup, "client", command.upper(), contenders, tasks)
            store.expect(64, "STRLEN", store.ask("RANDOMKEY"))
        return figures


def mapreduce(setup: Setup) -> list[Figure]:
    script = Path(__file__).parent.parent / "bench-mapreduce" / "run.py"
    options = ["--tools", setup.tools, "--cyclades", setup.cyclades, "--jobs", "", "--json", "--rounds", 1]
    command = [sys.executable, str(script), *map(str, options), "--only", "words", "groupby"]
    # It also fails when one of its own targets is missed, but prints its figures then.
    run = subprocess.run(command, capture_output=True, text=True, timeout=1200, check=False)
    if "[\n" not in run.stdout:
        raise servers.Failure(f"{script} failed: {run.stderr[-500:]}")
    return [
        Figure(
            "mapreduce", row["work"], "Cyclades" if row["row"].startswith("cyclades") else row["row"], metric, row[key]
        )
        for row in reversed(json.loads(run.stdout[run.stdout.index("[\n") :]))
        for metric, key in ((SECONDS, "seconds"), (CPU_SECONDS, "processorSeconds"))
    ]
