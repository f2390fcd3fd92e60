"""Scans, jobs and pages over the states of actors, beside calls to each and beside PostgreSQL."""

import contextlib
import json
import time
from collections.abc import Callable
from pathlib import Path

from cold_part import BUDGET_MIB, PATIENCE_SECONDS, Cluster
from cold_peer import usage
from figures import CPU_SECONDS, SECONDS, Figure, Target, summary
from ladder_peers import PostgreSQL
from rounds import Setup, cpu_seconds
from servers import Failure, note

PART = "reads"
INVOICES, PAGES = 1_000_000, 2_000
CALLERS, ALONE_SECONDS = 8, 8
OURS = "Cyclades"

CALLS, SCAN = "a call to each actor", "a scan"
JOB, BACKUP_JOB = "a sum by month", "a sum by month, of a backup"
KEY_PAGES, STATE_PAGES = f"{PAGES:,} pages of 20 keys", f"{PAGES:,} pages of 20 states"
SCAN_RATIO, PAGE_RATIO = "CPU of a scan, over calls", "CPU of a page of states, over one of keys"
SCAN_P99, JOB_P99 = "p99 of calls beside a scan, over that alone", "p99 of calls beside a job, over that alone"
RESIDENT = "peak resident MiB of a node"
BOUNDS = {SCAN_RATIO: 0.2, PAGE_RATIO: 1.5, SCAN_P99: 2, JOB_P99: 2, RESIDENT: 2 * BUDGET_MIB}

# The result, the CPU time and the wall time.
Turn = tuple[float, float, float]


class _Invoices(PostgreSQL):
    """The rows of `Invoice` in Benchmarks/cold-actors. Its CPU time is that of the server alone."""

    def __init__(self, cleanup: contextlib.ExitStack, scratch: Path) -> None:
        super().__init__(cleanup, scratch, f"--shared_buffers={BUDGET_MIB}MB", "--timezone=UTC")
        self._sql.send(
            "CREATE TABLE invoices AS SELECT n::text AS key, 'tenant-' || n % 1000 AS tenant, "
            "to_timestamp(1767225600 + n::bigint * 7919 % 31536000) AS issued_at, (n % 9973)::bigint AS cents, "
            f"n % 3 = 0 AS is_paid, repeat('m', 132) AS memo FROM generate_series(0, {INVOICES - 1}) n;"
        )
        self._sql.ask("ALTER TABLE invoices ADD PRIMARY KEY (key); VACUUM ANALYZE invoices; CHECKPOINT; SELECT 1;")

    def _turn(self, work: Callable[[], float]) -> Turn:
        cpu, start = usage(self._roots)[0], time.monotonic()
        result, seconds = work(), time.monotonic() - start
        return result, usage(self._roots)[0] - cpu, seconds

    def scan(self) -> Turn:
        """It sends all rows to a client that discards them, where a scan also decodes each."""
        copy = self._turn(lambda: self._sql.ask("\\copy invoices TO '/dev/null' (FORMAT binary)\nSELECT 1;"))
        return self._sql.ask("SELECT sum(cents) FROM invoices;"), copy[1], copy[2]

    def job(self) -> Turn:
        months = "SELECT date_part('month', issued_at)::int AS month, sum(cents) FROM invoices GROUP BY 1"
        return self._turn(lambda: self._sql.ask(f"SELECT sum(month * sum) FROM ({months}) AS months;"))


def _turn(cluster: Cluster, *words: object) -> Turn:
    cpu, start = cluster.total(cpu_seconds), time.monotonic()
    result, seconds = cluster.ask(*words)["sum"], time.monotonic() - start
    return result, cluster.total(cpu_seconds) - cpu, seconds


def invoices(setup: Setup) -> list[Figure]:
    with contextlib.ExitStack() as cleanup:
        peer = _Invoices(cleanup, setup.scratch)
        cluster = Cluster(cleanup, setup)
        cluster.start(1, 2, 3)
        cluster.ask("issue", INVOICES)
        backup = cluster.folder / "snapshot"
        cluster.ask("snapshot", backup)
        cluster.settle()
        # Those of one list must agree on their result.
        groups: list[dict[tuple[str, str], Callable[[], Turn]]] = [
            {
                (CALLS, OURS): lambda: _turn(cluster, "call-each", INVOICES),
                (SCAN, OURS): lambda: _turn(cluster, "scan"),
                (SCAN, peer.name): peer.scan,
            },
            {
                (JOB, OURS): lambda: _turn(cluster, "job"),
                (JOB, peer.name): peer.job,
                (BACKUP_JOB, OURS): lambda: _turn(cluster, "job", backup),
            },
            {
                (KEY_PAGES, OURS): lambda: _turn(cluster, "key-pages", PAGES),
                (STATE_PAGES, OURS): lambda: _turn(cluster, "state-pages", PAGES),
            },
        ]
        turns: dict[tuple[str, str], list[Turn]] = {name: [] for group in groups for name in group}
        for group in groups:
            for _ in range(setup.rounds):
                for name, run in group.items():
                    turns[name].append(run())
            if len(results := {turn[0] for name in group for turn in turns[name]}) > 1:
                raise Failure(f"wrong results of {next(iter(group))[0]} and its like: {sorted(results)}")
    figures = [
        summary(PART, workload, system, metric, [turn[index] for turn in own])
        for (workload, system), own in turns.items()
        for index, metric in ((1, CPU_SECONDS), (2, SECONDS))
    ]
    for title, ours, base in ((SCAN_RATIO, SCAN, CALLS), (PAGE_RATIO, STATE_PAGES, KEY_PAGES)):
        ratios = [a[1] / b[1] for a, b in zip(turns[ours, OURS], turns[base, OURS], strict=True)]
        figures.append(summary(PART, f"{INVOICES:,} states of 200 bytes", OURS, title, ratios))
    return figures


def beside_calls(cluster: Cluster, count: int, rounds: int) -> dict[str, list[float]]:
    """The second node reads all actors while the first has callers. A turn lasts as long as the reader."""
    values: dict[str, list[float]] = {SCAN_P99: [], JOB_P99: []}
    reader = cluster.nodes[2]
    for _ in range(rounds):
        for name, request in ((SCAN_P99, "scan-customers"), (JOB_P99, "count-customers")):
            alone = cluster.zipf(CALLERS, ALONE_SECONDS).p99_microseconds
            cluster.ask("begin-zipf", CALLERS)
            reader.send(request)
            found = json.loads(reader.receive(PATIENCE_SECONDS))["sum"]
            values[name].append(cluster.ask("end-zipf")["p99"] / alone)
            if found != count:
                raise Failure(f"wrong result of {request}: {found} of {count} actors")
    return values | {RESIDENT: [max(node.memory("VmHWM") for node in cluster.nodes.values()) / 2**20]}


def customers(setup: Setup) -> list[Figure]:
    count = max(setup.cold_actors)
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(cleanup, setup)
        cluster.start(1, 2, 3)
        cluster.ask("fill", count)
        cluster.settle()
        values = beside_calls(cluster, count, min(3, setup.rounds))
    return [summary(PART, f"{count:,} states of 1 KB", OURS, metric, own) for metric, own in values.items()]


def measure(setup: Setup) -> list[Figure]:
    note("  scans, jobs and pages")
    figures = invoices(setup)
    note("  calls beside them")
    return figures + customers(setup)


def targets(figures: list[Figure]) -> list[Target]:
    own = (figure for figure in figures if figure.part == PART and figure.metric in BOUNDS)
    return [Target(f"{one.workload}: {one.metric}", one.value, BOUNDS[one.metric], False) for one in own]
