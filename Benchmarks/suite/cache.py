"""Measures the store as a cache beside Valkey: hit rate, resident memory, and how full it stays under faults."""

import argparse
import contextlib
import dataclasses
import itertools
import json
import random
import re
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from command import positive, run_main
from servers import Failure
from stores import ONE_NODE, SHAPES, SHARDED, THREE_NODES, Cluster, Peer, Store, running

POLICIES = ["allkeys-lru", "allkeys-lfu", "volatile-lru", "volatile-lfu"]
MIB = 1 << 20
# The median size of a value in each phase. The first phase only warms the cache.
MEDIAN_SIZES = [4000, 500, 1500, 6000, 1000]
KEYS_PER_MIB, REQUESTS_PER_MIB, PIPELINE, ZIPF_EXPONENT = 2000, 700, 100, 0.9
VALUE = b"v" * (256 << 10)
FAULTS = 10

# A key, and the size of the value that is stored after a miss.
Request = tuple[bytes, int]


def make_phases(mebibytes: int) -> list[list[Request]]:
    chance = random.Random(1)
    keys = [b"%010d" % rank for rank in range(KEYS_PER_MIB * mebibytes)]
    weights = list(itertools.accumulate((rank + 1) ** -ZIPF_EXPONENT for rank in range(len(keys))))
    return [
        [
            (key, min(len(VALUE), round(median * chance.lognormvariate(0, 1))))
            for key in chance.choices(keys, cum_weights=weights, k=REQUESTS_PER_MIB * mebibytes)
        ]
        for median in MEDIAN_SIZES
    ]


def pipelines(requests: Sequence[Request]) -> Iterator[Sequence[Request]]:
    return (requests[first : first + PIPELINE] for first in range(0, len(requests), PIPELINE))


class Client:
    """Reads keys, and stores those that are missing."""

    def __init__(self, port: int) -> None:
        self.errors: list[bytes] = []
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self._replies = self._socket.makefile("rb", MIB)

    def close(self) -> None:
        self._replies.close()
        self._socket.close()

    def _is_missing(self) -> bool:
        line = self._replies.readline()
        if not line:
            raise ConnectionError("the server closed the connection")
        if line.startswith(b"-"):
            self.errors.append(line)
        elif line.startswith(b"$") and line != b"$-1\r\n":
            self._replies.read(int(line[1:]) + 2)
        return line == b"$-1\r\n"

    def serve(self, requests: Sequence[Request]) -> int:
        """Returns the number of hits."""
        self._socket.sendall(b"".join(b"*2\r\n$3\r\nGET\r\n$10\r\n%b\r\n" % key for key, _ in requests))
        missing = [request for request in requests if self._is_missing()]
        write = b"*5\r\n$3\r\nSET\r\n$10\r\n%b\r\n$%d\r\n%b\r\n$2\r\nEX\r\n$5\r\n86400\r\n"
        self._socket.sendall(b"".join(write % (key, size, VALUE[:size]) for key, size in missing))
        for _ in missing:
            self._is_missing()
        return len(requests) - len(missing)


@dataclasses.dataclass
class Result:
    hit_percent: float
    peak_resident_mib: float
    errors: int


def peak_resident_mib(store: Store) -> float:
    statuses = "".join(Path(f"/proc/{process.pid}/status").read_text() for process in store.processes)
    return max(map(int, re.findall(r"VmHWM:\s*(\d+)", statuses))) / 1024


def measure(store: Store, policy: str, mebibytes: int, phases: Sequence[Sequence[Request]]) -> Result:
    store.ask("CONFIG", "SET", "maxmemory", str(mebibytes * MIB), "maxmemory-policy", policy)
    if policy.startswith("volatile"):
        # About a quarter of the memory, and most of the keys, cannot be evicted.
        store.fill(["SET", "kept:__rand_int__", "v" * 200], 1000 * mebibytes)
    with contextlib.closing(Client(store.port)) as client:
        hits = [sum(map(client.serve, pipelines(phase))) for phase in phases]
    return Result(100 * sum(hits[1:]) / sum(map(len, phases[1:])), peak_resident_mib(store), len(client.errors))


def wait_until_ready(cluster: Store) -> None:
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, Failure):
            reports = [json.loads(cluster.ask("CYCLADES", "STATUS", process=node)) for node in range(3)]
            applied = [[shard["applied"] for shard in report["shards"]] for report in reports]
            if all(max(slots) - min(slots) < 20 for slots in zip(*applied, strict=True)):
                return
        time.sleep(0.2)
    raise Failure("a node did not catch up")


def measure_faults(cluster: Store, mebibytes: int, requests: Sequence[Request]) -> tuple[float, int]:
    """Kills or pauses each node in turn. Returns the lowest fill of the others in percent, and the OOM errors."""
    with contextlib.closing(Client(cluster.port)) as client:
        for batch in pipelines(requests):
            client.serve(batch)
    batches, is_over, fills = itertools.cycle(list(pipelines(requests))), threading.Event(), []

    def load(node: int) -> int:
        refused = 0
        while not is_over.wait(0.05):
            with contextlib.suppress(OSError), contextlib.closing(Client(cluster.port + node)) as client:
                try:
                    while not is_over.wait(0.01):
                        client.serve(next(batches))
                finally:
                    refused += sum(error.startswith(b"-OOM") for error in client.errors)
        return refused

    def watch(node: int, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            used = json.loads(cluster.ask("CYCLADES", "STATUS", process=node))["memory"]["usedBytes"]
            fills.append(100 * used / (mebibytes * MIB))
            time.sleep(0.05)

    with ThreadPoolExecutor(3) as pool:
        loads = [pool.submit(load, node) for node in range(3)]
        try:
            for fault in range(FAULTS):
                victim, witness = fault % 3, (fault + 1) % 3
                process = cluster.processes[victim]
                process.send_signal(signal.SIGSTOP if fault % 2 else signal.SIGKILL)
                try:
                    watch(witness, 3.5)
                finally:
                    process.send_signal(signal.SIGCONT)
                if process.poll() is not None:
                    cluster.processes[victim] = subprocess.Popen(
                        process.args, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
                    )
                watch(witness, 2)
                wait_until_ready(cluster)
        finally:
            is_over.set()
        return min(fills), sum(future.result() for future in loads)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-cache ARGS=...", description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/release/cyclades"), help="(%(default)s)")
    parser.add_argument("--peer", required=True, help="valkey-server or redis-server")
    parser.add_argument("--limit", type=positive(int), default=256, help="in MiB (%(default)s)")
    parser.add_argument("--policies", nargs="*", choices=POLICIES, default=POLICIES)
    parser.add_argument("--shapes", nargs="*", choices=SHAPES, default=[ONE_NODE, SHARDED])
    parser.add_argument("--faults", nargs="*", choices=[THREE_NODES, SHARDED], default=[THREE_NODES, SHARDED])
    parser.add_argument("--json", action="store_true", help="print one JSON object for each row")
    options = parser.parse_args()
    missed: list[str] = []

    def report(row: dict[str, object], text: str, holds: bool) -> None:
        print(json.dumps(row) if options.json else text, flush=True)
        if not holds:
            missed.append(text)

    with tempfile.TemporaryDirectory(dir=".build") as scratch:
        phases = make_phases(options.limit)
        for policy in options.policies:
            results: list[Result] = []
            for store in [Peer(options.peer), *(Cluster(options.program, shape) for shape in options.shapes)]:
                with running(Path(scratch), store):
                    results.append(result := measure(store, policy, options.limit, phases))
                gain = result.hit_percent - results[0].hit_percent
                ratio = result.peak_resident_mib / results[0].peak_resident_mib
                report(
                    {"policy": policy, "server": store.name, **dataclasses.asdict(result)},
                    f"{policy:<13} {store.name:<15} hits {result.hit_percent:.1f} % ({gain:+.1f}), "
                    f"peak resident {result.peak_resident_mib:.0f} MiB ({ratio:.2f}), {result.errors} errors",
                    gain >= -2 and ratio <= 1.25 and result.errors == 0,
                )
        mebibytes = max(1, options.limit // 8)
        for shape in options.faults:
            flags = [f"--max-memory={mebibytes * MIB}", "--max-memory-policy=allkeys-lru"]
            with running(Path(scratch), Cluster(options.program, shape, *flags)) as (cluster,):
                fill, refused = measure_faults(cluster, mebibytes, make_phases(mebibytes)[0])
            report(
                {"server": shape, "faults": FAULTS, "lowest_fill_percent": fill, "errors": refused},
                f"{shape}, {FAULTS} kills and pauses: at least {fill:.1f} % full, {refused} OOM errors",
                fill >= 90 and refused == 0,
            )
    if missed:
        raise Failure("out of bounds:\n" + "\n".join(missed))


if __name__ == "__main__":
    run_main(main)
