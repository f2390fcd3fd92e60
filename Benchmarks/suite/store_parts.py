"""The store beside Valkey: throughput, latency, memory and restart time."""

import os
import re
import statistics
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from figures import BYTES, PERCENTILES, RATIO, SECONDS, Figure, Target, speedup, summary
from loads import GET, KEY, LOADS, MEMBER, SET, Load, warm_up
from rounds import Contender, Setup, compare, output_of, settle
from stores import (
    ONE_NODE,
    SHAPES,
    SHARDED,
    THREE_NODES,
    Cluster,
    Peer,
    Store,
    encode,
    running,
)

OFFERED_RATES = (2_000, 10_000, 20_000)
JUDGED_TAILS = ("SET at 2,000/s", "SET at 10,000/s")
MEMORY_ITEMS = 1_000_000
# The memory target is for collections.
STRINGS = "strings of 64 bytes"
# The command that adds an item, and the one that counts them.
MEMORY_FILLERS = {
    STRINGS: (SET, ("DBSIZE",)),
    "hashes of 3 fields": (("HSET", KEY, "name", "Ada Lovelace", "city", "London", "visits", "17"), ("DBSIZE",)),
    "sorted sets of 3 members": (("ZADD", KEY, "10", "alice", "25", "bob", "7.5", "carol"), ("DBSIZE",)),
    "members of one sorted set": (("ZADD", "zset", "1", MEMBER), ("ZCARD", "zset")),
    "entries of one list": (("RPUSH", "list", MEMBER), ("LLEN", "list")),
}


def compare_load(setup: Setup, part: str, load: Load, stores: Mapping[str, Store]) -> list[Figure]:
    """Runs a load on each store in alternating turns, and then checks their data."""
    sent: Counter[Store] = Counter()

    def run(store: Store, count: int) -> float:
        sent[store] += count
        return load.run(store.port, count)

    for store in stores.values():
        load.prepare(store)
    contenders = [Contender(name, store.pids(), partial(run, store)) for name, store in stores.items()]
    figures = compare(setup, part, load.title, contenders, load.clients * load.pipeline)
    for store in stores.values():
        load.check(store, sent[store])
    return figures


def throughput(setup: Setup, shapes: Sequence[str] = tuple(SHAPES)) -> list[Figure]:
    figures = []
    with running(setup.scratch, Peer(setup.peer), *(Cluster(setup.cyclades, shape) for shape in shapes)) as stores:
        for store in stores:
            warm_up(store)
        os.sync()
        for load in (LOADS[name] for name in setup.loads):
            chosen = {store.name: store for store in stores if load.is_sharded or store.name != SHARDED}
            figures += compare_load(setup, "store", load, chosen)
    return figures


def _percentiles(setup: Setup, stores: Sequence[Store], command: Sequence[str], rate: int) -> list[Figure]:
    """Medians of alternating turns, because one pause of the machine decides the p99 of a turn."""
    load = (rate, max(1, int(rate * 3 * setup.turn_seconds)), encode(command).decode())
    turns: dict[str, list[list[float]]] = {store.name: [] for store in stores}
    for _ in range(setup.rounds):
        for store in stores:
            times = output_of(setup.programs / "store-latency", store.port, *load)
            turns[store.name].append([float(value) for value in times.split()])
            settle(store.pids().values())
    return [
        summary("latency", f"{command[0]} at {rate:,}/s", name, metric, values)
        for name, own in turns.items()
        for metric, values in zip(PERCENTILES, zip(*own, strict=True), strict=True)
    ]


def latency(setup: Setup) -> list[Figure]:
    figures = []
    clusters = [Cluster(setup.cyclades, shape) for shape in (ONE_NODE, THREE_NODES)]
    with running(setup.scratch, Peer(setup.peer), *clusters) as stores:
        for store in stores:
            LOADS["get"].prepare(store)
        for command in (SET, GET):
            for rate in OFFERED_RATES:
                figures += _percentiles(setup, stores, command, rate)
        for store in stores:
            LOADS["get"].check(store, 0)
    return figures


def _fill(stores: Sequence[Store], words: Sequence[str], count: int, pipeline: int) -> None:
    """Fills all stores at once, because that is not timed."""
    pool = ThreadPoolExecutor()
    fills = [pool.submit(store.fill, words, count, pipeline) for store in stores]
    # So that Ctrl-C does not wait for them.
    pool.shutdown(wait=False)
    for fill in fills:
        fill.result()


def memory(setup: Setup) -> list[Figure]:
    figures = []
    for workload, (command, count_command) in MEMORY_FILLERS.items():
        with running(setup.scratch, Peer(setup.peer), Cluster(setup.cyclades, ONE_NODE)) as stores:
            sizes = [store.resident_bytes() for store in stores]
            _fill(stores, command, MEMORY_ITEMS, 1000)
            for store, before in zip(stores, sizes, strict=True):
                settle(store.pids().values(), 0.2)
                growth = store.resident_bytes() - before
                store.expect(MEMORY_ITEMS, *count_command)
                figures.append(Figure("memory", workload, store.name, BYTES, growth / MEMORY_ITEMS))
    return figures


def restart(setup: Setup) -> list[Figure]:
    figures = []
    value, count = "x" * 100, setup.restart_keys
    with running(setup.scratch, peer := Peer(setup.peer), Cluster(setup.cyclades, ONE_NODE)) as stores:
        # The peer gets its best case: an AOF that was just rewritten, with no commands to replay.
        peer.ask("CONFIG", "SET", "appendonly", "no")
        _fill(stores, ("SET", KEY, value), count, 10_000)
        peer.ask("CONFIG", "SET", "appendonly", "yes")
        while re.search("aof_rewrite_(in_progress|scheduled):1", peer.ask("INFO", "persistence")):
            time.sleep(0.1)
        for store in stores:
            settle(store.pids().values(), 1)
            store.kill()
        for store in stores:
            store.cache_files()
            started = time.monotonic()
            store.start()
            seconds = time.monotonic() - started
            store.expect(count, "DBSIZE")
            store.expect(value, "GET", f"key:{count - 1:012}")
            store.kill()
            figures.append(Figure("restart", f"{count:,} keys of 100 bytes", store.name, SECONDS, seconds))
    return figures


def targets(figures: list[Figure]) -> list[Target]:
    """The project's targets, as far as their figures were measured."""

    def ratios(system: str) -> dict[str, float]:
        return {f.workload: f.value for f in figures if (f.part, f.system, f.metric) == ("store", system, RATIO)}

    def pairs(part: str) -> list[tuple[Figure, Figure]]:
        found = [figure for figure in figures if figure.part == part]
        return list(zip(found[::2], found[1::2], strict=True))

    found = []
    generator_bound = {f.workload for f in figures if (f.part, f.system, f.metric) == ("store", ONE_NODE, RATIO) and f.is_generator_bound}
    for system, mean, least, exempt in ((ONE_NODE, 1.25, 1, generator_bound), (THREE_NODES, 0.85, 0.55, {LOADS["get-single"].title})):
        if len(own := ratios(system)) == len(LOADS):
            found.append(Target(f"{system}: geometric mean", statistics.geometric_mean(own.values()), mean))
            value, title = min((value, title) for title, value in own.items() if title not in exempt)
            found.append(Target(f"{system}: lowest ({title})", value, least))
    tails = [f for f in figures if (f.part, f.metric) == ("latency", PERCENTILES[1]) and f.workload in JUDGED_TAILS]
    found += [
        Target(f"{ONE_NODE}: p99 of {our.workload}", 1 / speedup(our, peer).value, 1.5, False)
        for peer, our in zip(tails[::3], tails[1::3], strict=True)
    ]
    if len(own := ratios(SHARDED)) == sum(load.is_sharded for load in LOADS.values()):
        found.append(Target(f"{SHARDED}: geometric mean", statistics.geometric_mean(own.values()), 0.55))
        found.append(Target(f"{SHARDED}: lowest ({min(own, key=own.__getitem__)})", min(own.values()), 0.4))
    if (title := LOADS["get-pipelined"].title) in ratios(SHARDED):
        found.append(Target(f"{SHARDED}: {title}", ratios(SHARDED)[title], 0.7))
    found += [
        Target(f"memory: {our.workload}", our.value / peer.value, 1.1, False)
        for peer, our in pairs("memory")
        if our.workload != STRINGS
    ]
    return found + [Target("restart: times as fast", peer.value / our.value, 1.5) for peer, our in pairs("restart")]
