"""Random tables as DuckDB, pandas and Polars write them by default, against DuckDB on the original values."""

import os
import random
import re
from datetime import date, datetime, timedelta
from decimal import Decimal

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
from support import JobTest, parse

FIRST_SEED = int(os.environ.get("TABLE_FIRST_SEED", "0"))
SEEDS = int(os.environ.get("TABLE_SEEDS", "50"))
WORDS = ["Oslo", "oslo", "Köln", 'a "b"', "x,y", "two\nlines", "東京", "it's"]
KINDS = {
    "integer": (pa.int64(), lambda noise: noise.choice([-3, 0, 1, 9, 25, 100, 10**12])),
    "float": (pa.float64(), lambda noise: noise.choice([-0.5, 1.0, 2.25, 9.0, 100.125, 1e-05, 1e20])),
    "decimal": (pa.decimal128(12, 2), lambda noise: Decimal(noise.choice(["-4.50", "1.00", "1.10", "9.99", "100.00"]))),
    "text": (pa.string(), lambda noise: noise.choice(WORDS)),
    "boolean": (pa.bool_(), lambda noise: noise.random() < 0.5),
    "date": (pa.date32(), lambda noise: date(2024, 1, 1) + timedelta(noise.choice([0, 31, 60, 400]))),
    "time": (pa.timestamp("us"), lambda noise: datetime(2024, 1, 31) + timedelta(hours=noise.choice([0, 1, 13, 24]))),
}


def duck(options):
    def write(table, path):
        with duckdb.connect() as database:
            database.register("t", table)
            database.execute(f"COPY t TO '{path}' ({options})")

    return write


def frame(table):
    return pd.DataFrame(table.to_pydict())


WRITERS = {
    "duckdb.csv": duck("FORMAT csv"),
    "duckdb.json": duck("FORMAT json"),
    "duckdb.parquet": duck("FORMAT parquet"),
    "pandas.csv": lambda table, path: frame(table).to_csv(path),
    "pandas.json": lambda table, path: frame(table).to_json(path, orient="records"),
    "pandas.parquet": lambda table, path: frame(table).to_parquet(path),
    "polars.csv": lambda table, path: pl.from_arrow(table).write_csv(path),
    "polars.json": lambda table, path: pl.from_arrow(table).write_json(path),
    "polars.ndjson": lambda table, path: pl.from_arrow(table).write_ndjson(path),
    "polars.parquet": lambda table, path: pl.from_arrow(table).write_parquet(path),
}


class DefaultForms(JobTest):
    def table(self, noise, kind, name, count):
        """Writes a table. Its rows have a number, so that no result depends on how a key is spelled."""
        arrow, draw = KINDS[kind]
        gaps = noise.choice([0, 0.2])
        keys = [draw(noise) if row == 0 or noise.random() >= gaps else None for row in range(count)]
        table = pa.table({"k": pa.array(keys, arrow), name: range(count)})
        # pandas writes times to JSON as bare milliseconds, which need a flag.
        writers = [one for one in WRITERS if one != "pandas.json" or kind not in ("date", "time")]
        writer = noise.choice(writers)
        WRITERS[writer](table, self.folder / f"{name}-{writer}")
        return table, f"{name}-{writer}"

    def result(self, command, *columns):
        text = self.job(f"{command} --output -")
        header, *rows = parse(text)
        return [tuple(int(row[header.index(name)]) for name in columns) for row in rows]

    def check(self, seed):
        noise = random.Random(seed)
        kind = noise.choice(list(KINDS))
        left, left_path = self.table(noise, kind, "a", noise.choice([2, 40, 3000]))
        right, right_path = self.table(noise, kind, "b", noise.choice([2, 12]))
        database = duckdb.connect()
        database.register("l", left)
        database.register("r", right)
        with self.subTest(seed=seed, kind=kind, files=(left_path, right_path)):
            groups = self.result(f"groupby --by k --count --sum a --input {left_path}", "count", "sum_a")
            self.assertCountEqual(groups, database.sql("SELECT count(*), sum(a) FROM l GROUP BY k").fetchall())
            pairs = self.result(f"join --on k --left {left_path} --right {right_path}", "a", "b")
            self.assertEqual(sorted(pairs), database.sql("SELECT a, b FROM l JOIN r USING (k) ORDER BY a, b").fetchall())
            nulls = "LAST" if kind in ("integer", "float", "decimal") else "FIRST"
            expected = database.sql(f"SELECT a FROM l ORDER BY k NULLS {nulls}, a").fetchall()
            self.assertEqual(self.result(f"sort --by k --input {left_path}", "a"), expected)

    def test_groups_joins_and_sorts(self):
        for seed in range(FIRST_SEED, FIRST_SEED + SEEDS):
            self.check(seed)

    def test_milliseconds_of_pandas(self):
        pd.DataFrame({"t": [datetime(2024, 1, 31)]}).to_json(self.folder / "in", orient="records", date_format="epoch")
        self.fails("groupby --by day(t) --input in --output -", "--type")
        flag = re.search("--type '[^']+'", self.errors)[0]
        self.assertEqual(self.job(f"groupby --by day(t) --input in --output - {flag}").split()[1], "2024-01-31,1")

    def test_wide_integers_of_polars(self):
        numbers = [9, -(2**100), 2**127 - 1, 100]
        times = pl.Series([timedelta(minutes=5)] * 4)
        pl.DataFrame({"v": pl.Series(numbers, dtype=pl.Int128), "t": times}).write_parquet(self.folder / "in")
        found = self.job("groupby --min v --max v --max t --input in --output -").split()[1]
        self.assertEqual(found, f"{min(numbers)},{max(numbers)},00:05:00")

    def test_periods_of_pandas(self):
        pd.DataFrame({"p": pd.period_range("2024-01", periods=2, freq="M")}).to_parquet(self.folder / "in")
        self.fails("groupby --by p --input in --output -", '"p"', "--type")

    def test_the_hybrid_calendar_of_spark(self):
        days = {-719164: "0001-01-01", -141428: "1582-10-04", -141427: "1582-10-15"}
        table = pa.table({"d": pa.array(days, pa.date32()), "t": pa.array([0, -(10**17) // 2, 0], pa.timestamp("us"))})
        with pq.ParquetWriter(self.folder / "in", table.schema, store_schema=False) as writer:
            writer.write_table(table)
            writer.add_key_value_metadata({"org.apache.spark.version": "2.4.8"})
        self.assertEqual(self.job("sort --by d --columns d --input in --output -").split()[1:], list(days.values()))
        self.fails("groupby --max t --input in --output -", "row 2", "calendar")
