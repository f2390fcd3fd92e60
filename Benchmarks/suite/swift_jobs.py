"""The jobs of Benchmarks/table-jobs: their tables, their commands, and the same work for the peers."""

import json
import shutil
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from rounds import output_of
from servers import note

FORMATS = ("parquet", "csv", "jsonl")
ROWS = 2_000_000
RANK_ROUNDS = 10

# A user has 100 events, in ten bursts with minutes between their events. Every page has a link.
TABLES = {
    "events": """select (hash(i, 1) % ({rows} // 100))::bigint user_id, 'city-' || hash(i, 2) % 100 city,
        (hash(i, 3) % 1000)::bigint amount,
        timestamp '2024-01-01' + to_seconds((hash(i, 4) % 10 * 86400 + hash(i, 5) % 3600)::bigint) "at"
        from range({rows}) t(i)""",
    "users": "select i user_id, 'country-' || i % 50 country from range({rows} // 110) t(i)",
    "edges": "select i % ({rows} // 30) src, (hash(i) % ({rows} // 30))::bigint dst from range({rows} // 3) t(i)",
    # Two years of sales, in which a few of 3,000 products are common. Half of the sales have a parcel.
    "sales": """select i id, timestamp '2023-01-01' + to_seconds((hash(i, 1) % (730 * 86400))::bigint) sold_at,
        (hash(i, 2) % 2000)::bigint store_id, (hash(i, 3) % ({rows} // 20))::bigint customer_id,
        'article number ' || floor(3000 * pow(hash(i, 4) % 1000000 / 1e6, 3))::int product,
        ['shop', 'web', 'phone', 'app'][1 + (hash(i, 5) % 4)::int] channel, (1 + hash(i, 6) % 9)::bigint quantity,
        ((hash(i, 7) % 20000)::int * 0.01)::decimal(10, 2) unit_price from range({rows}) t(i)""",
    "stores": "select i id, 'city-' || hash(i) % 300 city from range(1900) t(i)",
    "parcels": """select 2 * i sale_id, 'carrier-' || hash(i) % 12 carrier from range({rows} // 2) t(i)
        order by hash(i, 1)""",
}


@dataclass(frozen=True)
class Job:
    title: str
    # The query of swift_job_peers.py with the same result.
    query: str
    tables: tuple[str, ...]
    # The flags of the built-in job that does the same, if there is one.
    built_in: str = ""


_SUM = "groupby --by city --sum amount"
# Everyday jobs, each with `PlainRecord` and, as NAME-codable, with only `Codable` and Foundation.
EVERYDAY = {
    "revenue": Job("Sum of money by channel and month", "revenue", ("sales",)),
    "bestsellers": Job("The three commonest strings of each group", "bestsellers", ("sales",)),
    "customers": Job("Distinct count by day", "customers", ("sales",)),
    "labels": Job("Join with a small table", "labels", ("stores", "sales")),
    "deliveries": Job("Join with a large table", "deliveries", ("parcels", "sales")),
}
CODABLE = {f"{name}-codable": replace(job, title="The same with `Codable`") for name, job in EVERYDAY.items()}
JOBS = {
    **{name: job for pair in zip(EVERYDAY.items(), CODABLE.items(), strict=True) for name, job in pair},
    "large": Job("Filter and compute, without a reduce", "large", ("sales",)),
    "spending": Job("Three aggregates by an integer, 20 rows a group", "spending", ("sales",)),
    "sum": Job("Sum by a string", "sum", ("events",), _SUM),
    "sum-combined": Job("The same with a combiner", "sum", ("events",), _SUM),
    "sum-batches": Job("The same on batches", "sum", ("events",), _SUM),
    "sessions": Job("Sessions of users", "sessions", ("events",)),
    "join": Job("Join of events with users, in `reduce`", "join", ("users", "events"), "join --on user_id"),
    "rank": Job(f"PageRank, {RANK_ROUNDS} rounds", "rank", ("edges",), f"pagerank --rounds {RANK_ROUNDS}"),
}


@dataclass(frozen=True)
class Workspace:
    # Has `cyclades` and `table-jobs`.
    programs: Path
    # An interpreter with DuckDB and Polars.
    python: Path
    data: Path
    output: Path
    rows: int = ROWS

    def peer(self, *arguments: object) -> Any:
        script = Path(__file__).with_name("swift_job_peers.py")
        return json.loads(output_of(self.python, script, *arguments, timeout=3600))

    def sources(self, job: str, kind: str) -> list[Path]:
        paths = [self.data / f"swift-{self.rows}" / f"{name}.{kind}" for name in JOBS[job].tables]
        for path in paths:
            if not path.exists():
                note(f"generating {path}")
                path.parent.mkdir(parents=True, exist_ok=True)
                with tempfile.TemporaryDirectory(dir=path.parent) as folder:
                    self.peer("write", TABLES[path.stem].format(rows=self.rows), Path(folder, path.name))
                    Path(folder, path.name).rename(path)
        return paths

    def clear_output(self) -> None:
        shutil.rmtree(self.output, ignore_errors=True)
        self.output.mkdir(parents=True)

    def _flags(self, kind: str, output: Path) -> list[object]:
        # The peers do not fsync either.
        return ["--format", kind, "--output", output, "--overwrite", "--no-sync", "--threads", 2]

    def commands(self, job: str, kind: str) -> list[list[str]]:
        program, (first, *others) = self.programs / "table-jobs", self.sources(job, kind)
        if job == "rank":
            links = self.output.with_name(self.output.name + "-links")
            commands = [
                [program, "links", "--input", first, *self._flags("jsonl", links)],
                [program, job, "--input", links, "--rounds", RANK_ROUNDS, *self._flags("jsonl", self.output)],
            ]
        else:
            second = ["--second-input", *others] if others else []
            commands = [[program, job, "--input", first, *second, *self._flags(kind, self.output)]]
        return [[str(word) for word in command] for command in commands]

    def built_in(self, job: str, kind: str) -> list[str]:
        first, *others = self.sources(job, kind)
        inputs = ["--left", *others, "--right", first] if others else ["--input", first]
        words = [self.programs / "cyclades", "mapreduce", *JOBS[job].built_in.split(), *inputs]
        return [str(word) for word in (*words, *self._flags(kind, self.output))]
