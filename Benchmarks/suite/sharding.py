"""Measures what ordered pipelines and transactions across shards cost, and compares two builds."""

import argparse
import socket
import statistics
import tempfile
import time
from pathlib import Path

from command import positive, run_main
from figures import CPU, RATIO
from loads import LOADS, VALUE, warm_up
from rounds import Setup
from servers import Failure
from store_parts import compare_load
from stores import SHARDED, THREE_NODES, Cluster, encode, running

PROGRAM = Path(".build/release/cyclades")
SINGLE, PIPELINED = ["set", "get"], ["set-pipelined", "get-pipelined"]


def compare_loads(setup: Setup, title: str, names: list[str], reference: Cluster, subject: Cluster) -> None:
    stores = {"reference": reference, "subject": subject}
    print(title, flush=True)
    with running(setup.scratch, reference, subject):
        for store in stores.values():
            warm_up(store)
        for load in (LOADS[name] for name in names):
            figures = compare_load(setup, "", load, stores)
            ratio = next(figure.value for figure in figures if figure.metric == RATIO)
            servers = [figure for figure in figures if figure.metric == CPU and figure.process != "client"]
            theirs, ours = (sum(figure.value for figure in servers if figure.system == role) for role in stores)
            print(f"  {load.title:<18} rate {ratio:.3f}; CPU of all nodes {ours:.2f} / {theirs:.2f} µs", flush=True)


def compare_latencies(setup: Setup) -> None:
    """One client alternates between transactions whose keys have the same hash tag, and tags of different shards."""
    cluster = Cluster(PROGRAM, SHARDED)
    times: dict[int, list[float]] = {0: [], 1: []}
    with running(setup.scratch, cluster), socket.create_connection(("127.0.0.1", cluster.port)) as connection:
        warm_up(cluster)
        tags = {int(cluster.ask("CLUSTER", "KEYSLOT", str(tag))) // 1024: tag for tag in range(200)}
        replies = connection.makefile("rb")
        for index in range(100 * setup.rounds):
            for step, found in times.items():
                other = index + step * (1 + index // 16 % 15)
                keys = [f"{{{tags[index % 16]}}}a", f"{{{tags[other % 16]}}}b"]
                request = b"".join(map(encode, [["MULTI"], *(["SET", key, VALUE] for key in keys), ["EXEC"]]))
                # The commit of the last one must not delay this one.
                time.sleep(0.002)
                began = time.perf_counter()
                connection.sendall(request)
                if any(replies.readline()[:1] not in (b"+", b"*") for _ in range(6)):
                    raise Failure("a transaction failed")
                found.append(time.perf_counter() - began)
    one, two = (statistics.median(found) * 1e6 for found in times.values())
    print(f"Median latency of a transaction: {one:.0f} µs on one shard, {two:.0f} µs on two; ratio {two / one:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-shards ARGS=...", description=__doc__)
    parser.add_argument("--baseline", type=Path, help="compare with this build, which has no ordered pipelines")
    parser.add_argument("--pairs", type=positive(int), default=21, help="of turns for each load (%(default)s)")
    options = parser.parse_args()
    ordered, unordered = Cluster(PROGRAM, SHARDED), Cluster(PROGRAM, SHARDED, "--pipeline-order=shard")
    with tempfile.TemporaryDirectory(dir=".build") as scratch:
        setup = Setup(PROGRAM, Path(), Path(), "", Path(scratch), options.pairs, 0.25, [], 0)
        if options.baseline:
            for title, names, subject in (
                ("One shard", SINGLE + PIPELINED, Cluster(PROGRAM, THREE_NODES)),
                ("16 shards", SINGLE, ordered),
                ("16 shards with --pipeline-order shard", PIPELINED, unordered),
            ):
                compare_loads(setup, f"{title} / baseline", names, Cluster(options.baseline, subject.name), subject)
        else:
            compare_loads(setup, "Ordered pipelines / --pipeline-order shard", PIPELINED, unordered, ordered)
            compare_latencies(setup)


if __name__ == "__main__":
    run_main(main)
