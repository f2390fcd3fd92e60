"""Measures whether cost follows the work asked for, and not the size of the keys."""

import argparse
import functools
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from command import positive, run_main
from servers import Failure
from stores import ONE_NODE, SHARDED, Cluster, Peer, Store, encode, running

MOVE_JOB = "redis.call('ZADD', KEYS[2], ARGV[1], redis.call('LPOP', KEYS[1])) return 1"
MILLION = 1_000_000
# The Lua arguments of the call that adds element `i`.
ADD = {
    "stream": "'XADD', KEYS[1], '*', 'field', i",
    "list": "'RPUSH', KEYS[1], 'element:' .. i",
    "sorted set": "'ZADD', KEYS[1], i, 'member:' .. i",
    "hash": "'HSET', KEYS[1], 'field:' .. i, i",
}
# The type, the number of elements, and a command that removes a million of them.
REMOVALS = [
    ("stream", MILLION, "XTRIM key MAXLEN 0"),
    ("stream", 2 * MILLION, f"XTRIM key MAXLEN {MILLION}"),
    ("list", 2 * MILLION, f"LTRIM key {MILLION} -1"),
    ("sorted set", 2 * MILLION, f"ZREMRANGEBYSCORE key 1 {MILLION}"),
    ("hash", MILLION, "DEL key"),
]


def fill(store: Store, key: str, call: str, count: int) -> None:
    store.ask("DEL", key)
    script = f"for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do redis.call({call}) end return 1"
    for first in range(1, count + 1, 10_000):
        store.ask("EVAL", script, "1", key, str(first), str(min(count, first + 9_999)))


def fill_pending(store: Store, consumers: int, then: str = "PING") -> None:
    """Makes a stream with a million pending entries, which the consumers have got in turns."""
    fill(store, "key", ADD["stream"], MILLION)
    store.ask("XGROUP", "CREATE", "key", "group", "0")
    count = 1000 if consumers == 1 else 1
    read = f"'XREADGROUP', 'GROUP', 'group', i % {consumers}, 'COUNT', {count}, 'STREAMS', KEYS[1], '>'"
    for _ in range(MILLION // 10_000):
        store.ask("EVAL", f"for i = 1, {10_000 // count} do redis.call({read}) end return 1", "1", "key")
    store.ask(*then.split())


def timed(connection: socket.socket, request: bytes) -> float:
    """The seconds until a short reply arrives."""
    began = time.perf_counter()
    connection.sendall(request)
    reply = connection.recv(4096)
    if reply[:1] not in (b"+", b":"):
        raise Failure(f"a command failed: {reply!r}")
    return time.perf_counter() - began


def connect(store: Store) -> socket.socket:
    return socket.create_connection(("127.0.0.1", store.port), timeout=120)


def compare_backlogs(cluster: Store) -> None:
    """Both queues have their list in one shard and their sorted set in another, and take turns."""
    times: dict[int, list[float]] = {100: [], 100_000: []}
    for jobs in times:
        fill(cluster, f"{{a}}{jobs}", "'RPUSH', KEYS[1], i .. string.rep('w', 1000)", jobs)
        fill(cluster, f"{{b}}{jobs}", "'ZADD', KEYS[1], i, i .. string.rep('h', 1000)", jobs)
    with connect(cluster) as connection:
        for number in map(str, range(300)):
            for jobs, found in times.items():
                waiting, held = f"{{a}}{jobs}", f"{{b}}{jobs}"
                found.append(timed(connection, encode(["EVAL", MOVE_JOB, "2", waiting, held, number])))
                timed(connection, encode(["RPUSH", waiting, number + "n" * 1000]))
                timed(connection, encode(["ZREMRANGEBYRANK", held, "0", "0"]))
    short, long = (statistics.median(found) * 1000 for found in times.values())
    print(f"A queue's script across shards: {short:.2f} ms with 100 jobs, {long:.2f} with 100,000; {long / short:.2f}")


def longest_wait(store: Store, request: bytes) -> float:
    """The longest write of another client, from the request until a moment after its reply."""
    with connect(store) as sender, connect(store) as other, ThreadPoolExecutor(1) as pool:

        def send() -> None:
            time.sleep(min(1.0, timed(sender, request) + 0.02))

        sending, waits = pool.submit(send), []
        while not sending.done():
            waits.append(timed(other, encode(["SET", "other", "1"])))
        sending.result()
    return max(waits)


def compare_waits(
    stores: Sequence[Store], rounds: int, title: str, prepare: Callable[[Store], object], request: bytes
) -> None:
    waits: list[list[float]] = [[], []]
    for _ in range(rounds):
        for store, found in zip(stores, waits, strict=True):
            prepare(store)
            found.append(longest_wait(store, request))
    ours, theirs = (statistics.median(found) * 1000 for found in waits)
    print(f"  {title:<52} {ours:7.1f} / {theirs:7.1f} ms = {ours / theirs:.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-sizes ARGS=...", description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/release/cyclades"), help="(%(default)s)")
    parser.add_argument("--peer", required=True, help="valkey-server or redis-server")
    parser.add_argument("--rounds", type=positive(int), default=3, help="of each large command (%(default)s)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=".build") as scratch:
        with running(Path(scratch), Cluster(options.program, SHARDED)) as stores:
            compare_backlogs(stores[0])
        with running(Path(scratch), Cluster(options.program, ONE_NODE), Peer(options.peer)) as stores:
            print(f"The longest wait of another client, one node / {stores[1].name}", flush=True)
            compare = functools.partial(compare_waits, stores, options.rounds)
            for kind, count, command in REMOVALS:
                prepare = functools.partial(fill, key="key", call=ADD[kind], count=count)
                compare(f"{command}, {kind} of {count:,}", prepare, encode(command.split()))
            removal = "XGROUP DELCONSUMER key group 0"
            for consumers in (1, 2):
                prepare = functools.partial(fill_pending, consumers=consumers)
                compare(f"XGROUP DELCONSUMER, 1 of {consumers}, a million pending", prepare, encode(removal.split()))
                prepare = functools.partial(prepare, then=removal)
                compare("XTRIM key MAXLEN 0 after that", prepare, encode(["XTRIM", "key", "MAXLEN", "0"]))
            compare("SET of 250 MB", lambda store: store.ask("DEL", "key"), encode(["SET", "key", "v" * 250 * MILLION]))


if __name__ == "__main__":
    run_main(main)
