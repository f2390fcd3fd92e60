"""Runs a query of swift_jobs.py with DuckDB or Polars on two threads, and prints its CPU seconds as JSON.

    swift_job_peers.py duckdb|polars QUERY OUTPUT INPUT...
    swift_job_peers.py digest QUERY FOLDER      figures of a result, to compare systems
    swift_job_peers.py write SQL OUTPUT
"""

import importlib
import json
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from swift_jobs import RANK_ROUNDS

os.environ["POLARS_MAX_THREADS"] = "2"

# With it, Polars reads times about four times as fast as when it infers their form.
TIME_FORMAT = "%Y-%m-%d %H:%M:%S"

SQL = {
    "sum": "select city, sum(amount)::bigint from {0} group by all",
    "sessions": """select user_id, min("at") "start", max("at") "end", count(*) events from (
        select *, sum(is_first) over (partition by user_id order by "at") visit from (
            select user_id, "at", coalesce("at" - lag("at") over (partition by user_id order by "at")
                > interval 30 minutes, true)::int is_first from {0}))
        group by user_id, visit""",
    "join": "select user_id, country, amount from {0} join {1} using (user_id)",
    "revenue": """select channel, year(sold_at), month(sold_at), sum(unit_price::decimal(10, 2) * quantity)
        from {0} group by all""",
    "bestsellers": """select store_id, product, count(*) sales from {0} group by store_id, product
        qualify row_number() over (partition by store_id order by count(*) desc, product) <= 3""",
    "customers": "select sold_at::date, count(distinct customer_id) from {0} group by all",
    "labels": "select b.id sale, city, quantity from {0} a join {1} b on a.id = b.store_id",
    "deliveries": "select id sale, carrier, quantity from {0} join {1} on sale_id = id",
    "large": """select id, sold_at::date "day", unit_price::decimal(10, 2) * quantity total from {0}
        where total >= 1000""",
    "spending": "select customer_id, count(*), max(unit_price::decimal(10, 2)), max(sold_at) from {0} group by all",
}

# Each is an expression of a row's columns, by their position.
DIGESTS = {
    "sum": "hash(#1) % 1000 * #2",
    "sessions": "#1 % 97 * #4 + epoch(#3::timestamp) - epoch(#2::timestamp)",
    "join": "hash(country) % 1000 * amount",
    "revenue": "(hash(#1) % 1000 + #2 % 7 + #3) * #4::double",
    "bestsellers": "(#1 % 97 + hash(#2) % 1000) * #3",
    # A day is a date, or its number since 1970.
    "customers": "coalesce(try_cast(#1::text as date) - date '1970-01-01', try_cast(#1::text as int)) % 97 * #2",
    "labels": "(sale % 97 + hash(city) % 1000) * quantity",
    "deliveries": "(coalesce(*columns('^(sale|key)$')) % 97 + hash(carrier) % 1000) * quantity",
    "large": "(#1 % 97 + dayofyear(#2::date)) * #3::double",
    "spending": "(#1 % 97 + #2) * #3::double + epoch(#4::timestamp) % 1000",
}


def _connect() -> Any:
    duckdb = importlib.import_module("duckdb")

    return duckdb.connect(config={"threads": 2})


def duckdb_query(query: str, output: str, inputs: list[str]) -> Callable[[], object]:
    connection, tables = _connect(), [f"'{path}'" for path in inputs]
    if query != "rank":
        return lambda: connection.execute(f"copy ({SQL[query].format(*tables)}) to '{output}'")
    steps = [
        f"create table links as select *, count(*) over (partition by src) n from (select distinct * from {tables[0]})",
        "create table ranks as select distinct src page, 1.0::double rank from links",
        *[
            """create or replace table ranks as select page, sum(rank) rank from (
                select dst page, 0.85 * rank / n rank from links join ranks on page = src
                union all select page, 0.15 from ranks) group by page"""
        ]
        * RANK_ROUNDS,
        f"copy ranks to '{output}'",
    ]
    return lambda: connection.execute(";".join(steps))


SALES_QUERIES = ("revenue", "bestsellers", "customers", "labels", "deliveries", "large", "spending")


def sales_query(pl: Any, query: str, first: Any, others: list[Any], path: str) -> Any:
    sold_at = pl.col("sold_at")
    if not path.endswith("parquet"):
        sold_at = sold_at.str.to_datetime(TIME_FORMAT, cache=False)
    price = pl.col("unit_price").cast(pl.Decimal(10, 2))
    total = price * pl.col("quantity")
    if query == "revenue":
        return first.group_by("channel", year=sold_at.dt.year(), month=sold_at.dt.month()).agg(total.sum())
    if query == "bestsellers":
        counts = first.group_by("store_id", "product").agg(sales=pl.len())
        return counts.sort("sales", "product", descending=[True, False]).group_by("store_id").head(3)
    if query == "customers":
        return first.group_by(sold_at.dt.date()).agg(pl.col("customer_id").n_unique())
    if query == "labels":
        return others[0].join(first, left_on="store_id", right_on="id").select(pl.col("id").alias("sale"), "city", "quantity")
    if query == "deliveries":
        return others[0].join(first, left_on="id", right_on="sale_id").select(pl.col("id").alias("sale"), "carrier", "quantity")
    if query == "large":
        return first.select("id", day=sold_at.dt.date(), total=total).filter(pl.col("total") >= 1000)
    return first.group_by("customer_id").agg(pl.len(), price.max(), sold_at.max())


def polars_query(query: str, output: str, inputs: list[str]) -> Callable[[], object]:
    pl = importlib.import_module("polars")

    def scan(path: str) -> Any:
        if path.endswith("csv"):
            return pl.scan_csv(path)
        return pl.scan_parquet(path) if path.endswith("parquet") else pl.scan_ndjson(path)

    def result() -> Any:
        first, *others = map(scan, inputs)
        if query in SALES_QUERIES:
            return sales_query(pl, query, first, others, inputs[0])
        if query == "sum":
            return first.group_by("city").agg(pl.sum("amount"))
        if query == "join":
            return first.join(others[0], on="user_id").select("user_id", "country", "amount")
        if query == "sessions":
            at = pl.col("at")
            events = first.select("user_id", at if inputs[0].endswith("parquet") else at.str.to_datetime(TIME_FORMAT, cache=False))
            is_first = (at.diff() > pl.duration(minutes=30)) | (pl.col("user_id").diff() != 0)
            visits = events.sort("user_id", "at").group_by(is_first.fill_null(True).cum_sum().alias("visit"))
            return visits.agg(pl.first("user_id"), start=at.min(), end=at.max(), events=pl.len()).drop("visit")
        links = first.unique().with_columns(n=pl.len().over("src")).collect()
        ranks = links.select(page=pl.col("src").unique(), rank=1.0)
        for _ in range(RANK_ROUNDS):
            shares = links.join(ranks, left_on="src", right_on="page")
            parts = [shares.select(page="dst", rank=0.85 * pl.col("rank") / pl.col("n")), ranks.with_columns(rank=0.15)]
            ranks = pl.concat(parts).group_by("page").agg(pl.sum("rank"))
        return ranks.lazy()

    sinks = {".parquet": "sink_parquet", ".csv": "sink_csv", ".jsonl": "sink_ndjson"}
    return lambda: getattr(result(), sinks[Path(output).suffix])(output)


def digest(query: str, folder: str) -> list[float]:
    connection, parts = _connect(), [str(path) for path in Path(folder).glob("part-*")]
    rows = f"read_{Path(parts[0]).suffix.strip('.').replace('jsonl', 'json')}({parts})"
    if query == "rank":
        # The built-in job scales the ranks to a sum of 1.
        names = [row[0] for row in connection.execute(f"describe from {rows}").fetchall()]
        rank = "value.rank" if "value" in names else "rank"
        figure = f"sum(#1::bigint % 97 * {rank}) / sum({rank})"
    else:
        figure = f"sum(({DIGESTS[query]})::double)"
    return [float(value) for value in connection.execute(f"select count(*), {figure} from {rows}").fetchone()]


def main() -> None:
    mode, query, output, *inputs = sys.argv[1:]
    if mode == "digest":
        print(json.dumps(digest(query, output)))
    elif mode == "write":
        print(json.dumps(_connect().execute(f"copy ({query}) to '{output}'").fetchone()))
    else:
        run = {"duckdb": duckdb_query, "polars": polars_query}[mode](query, output, inputs)
        started = time.process_time()
        run()
        print(time.process_time() - started)


if __name__ == "__main__":
    main()
