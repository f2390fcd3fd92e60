"""What `make bench` measures, in which order, and what each step needs."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import actors_part
import backup_part
import cold_part
import headline
import ladder_part
import library_parts
import queries_part
import reads_part
import scaling_part
import store_parts
import swift_jobs_part
import swift_parts
import tables_part
import width_part
from figures import Figure, Target
from rounds import Setup


@dataclass(frozen=True)
class Step:
    measure: Callable[[Setup], list[Figure]]
    # With its first build, on two cores. Only for the estimate of the time left.
    seconds: int
    # The arguments of make that build its programs, and those of .ci/setup that install its peers.
    build: str = ""
    peers: str = ""
    method: str = ""


def _built(*programs: str, has_macro: bool = False) -> str:
    return f"{'built-benchmarks' if has_macro else 'built-programs'} PROGRAMS='{' '.join(programs)}'"


REDIS = "redis redis_server"
DUCKDB = "duckdb .build/tools/bench"

RING = _built("bench-ring") + " built-ring-peer"
TRANSPORT = _built("bench-transport") + " built-nio"

HEADLINE = {
    "headline: ring": Step(headline.ring, 40, RING, "libmemcached"),
    "headline: TCP": Step(headline.transport, 120, TRANSPORT),
    "headline: Paxos": Step(headline.paxos, 40, _built("paxos-replica"), "redis etcd"),
    "headline: actors": Step(headline.actors, 120, _built("ladder"), "postgresql"),
    "headline: jobs": Step(headline.jobs, 180, _built("table-jobs") + " parquet", DUCKDB),
    "headline: store": Step(headline.store, 100, peers=REDIS),
}

PARTS = {
    "ring": Step(library_parts.ring, 20, RING, "libmemcached", "Lookups of 24-byte keys, with hashing unless said."),
    "transport": Step(
        library_parts.transport,
        60,
        TRANSPORT,
        method="Echo servers, with one message in flight on each connection.",
    ),
    "paxos": Step(
        library_parts.paxos,
        20,
        _built("paxos-replica"),
        "redis etcd",
        "Three durable replicas without the store; 64 clients, 64-byte values.",
    ),
    "ladder": Step(
        ladder_part.measure,
        400,
        _built("ladder", has_macro=True),
        f"{REDIS} postgresql",
        "One update at each layer, on three durable nodes; CPU time includes the callers.",
    ),
    "actors": Step(
        actors_part.measure,
        400,
        _built("ladder"),
        "postgresql sockets",
        "Calls to 100,000 actors with default options, on three nodes; CPU time includes the callers.",
    ),
    "typed": Step(
        swift_jobs_part.measure,
        350,
        _built("table-jobs") + " parquet",
        DUCKDB,
        "Jobs in Swift beside the built-in ones, DuckDB and Polars, with two threads.",
    ),
    "store": Step(
        store_parts.throughput,
        200,
        peers=REDIS,
        method="Durable servers in alternating turns; 50 clients and 64-byte values unless said.",
    ),
    "latency": Step(
        store_parts.latency,
        140,
        _built("store-latency"),
        REDIS,
        "A fixed offered load on 50 connections, timed from when each command was due.",
    ),
    "memory": Step(
        store_parts.memory, 30, peers=REDIS, method="Growth of a new process' resident memory, for a million items."
    ),
    "restart": Step(
        store_parts.restart,
        70,
        peers=REDIS,
        method="From starting a killed server to its first read, with a warm page cache.",
    ),
    "failover": Step(
        library_parts.failover,
        120,
        peers=f"{REDIS} etcd",
        method="The longest time without an acknowledged write after a kill, with default settings.",
    ),
    "client": Step(
        library_parts.client,
        40,
        _built("store-client"),
        "redis",
        "800 commands in flight to one node: 800 tasks, or 50 pipelines of 16.",
    ),
    "state": Step(
        swift_parts.large_states,
        120,
        _built("large-state"),
        method="Three replicas of 200-byte Codable records take a snapshot each, under writes.",
    ),
    "backup": Step(
        backup_part.measure,
        100,
        _built("actor-backup"),
        method="Three nodes with 32 shards of actors are backed up, under writes from 16 tasks.",
    ),
    "queries": Step(
        queries_part.measure,
        300,
        _built("cold-actors"),
        method="Indexes, the archive and watches on three nodes with 32 shards; CPU time includes the callers.",
    ),
    "width": Step(
        width_part.measure,
        300,
        _built("width"),
        REDIS,
        "Each feature beside a peer or a plain operation of its kind; CPU time includes all nodes and callers.",
    ),
    "mapreduce": Step(
        library_parts.mapreduce,
        120,
        peers=DUCKDB,
        method="Two threads each, on 370 MB of English and TPC-H's lineitem; equal outputs.",
    ),
    "tables": Step(
        tables_part.measure,
        600,
        "parquet",
        DUCKDB,
        "Sixteen jobs on 3 million rows, from file to file with two threads; equal results.",
    ),
    "scaling": Step(
        scaling_part.measure,
        700,
        peers=f"{REDIS} sockets",
        method="A projection: with a machine for each node, the busiest node's CPU time limits a cluster.",
    ),
    "cold": Step(
        cold_part.measure,
        1500,
        _built("cold-actors"),
        "postgresql",
        "Actors of 1 KB on three nodes with a `memoryBytesMax` of 256 MiB; Zipf writes by 48 callers.",
    ),
    "reads": Step(
        reads_part.measure,
        900,
        _built("cold-actors"),
        "postgresql",
        "Scans, jobs and pages on three nodes with a `memoryBytesMax` of 256 MiB; equal results.",
    ),
}

STEPS = HEADLINE | PARTS
# The parts that print a table of their own.
MARKDOWN = {part.PART: part.markdown for part in (ladder_part, tables_part, swift_jobs_part, width_part)}
_JUDGED = (
    headline,
    store_parts,
    scaling_part,
    swift_parts,
    swift_jobs_part,
    ladder_part,
    actors_part,
    tables_part,
    backup_part,
    cold_part,
    queries_part,
    reads_part,
)


def chosen(parts: Sequence[str]) -> list[str]:
    """The names of the steps of some parts."""
    return list(dict.fromkeys(name for part in parts for name in (HEADLINE if part == headline.PART else [part])))


def targets(figures: list[Figure]) -> list[Target]:
    return [target for part in _JUDGED for target in part.targets(figures)]
