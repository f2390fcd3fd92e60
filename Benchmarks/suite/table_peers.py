"""Runs DuckDB and Polars for table_runs.py, in their own environment: FUNCTION ARGUMENT... prints a result as JSON."""

import importlib
import json
import os
import sys
import time
from datetime import date
from typing import Any

from table_jobs import JOBS


def _connect(job: str = "", *sources: str) -> Any:
    database = importlib.import_module("duckdb").connect()
    database.execute("set threads = 2; set enable_progress_bar = false")
    for index, source in enumerate(sources):
        database.execute(f"create view {JOBS[job].tables[index]} as from '{source}'")
    return database


def execute(sql: str) -> None:
    _connect().execute(sql)


def duckdb(job: str, order: str, output: str, *sources: str) -> float:
    database = _connect(job, *sources)
    started = time.process_time()
    database.execute(f"copy ({JOBS[job].sql} {order and 'order by ' + order}) to '{output}'")
    return time.process_time() - started


def _q1(pl: Any, lineitem: Any) -> Any:
    # Polars rounds a product of decimals to the scale of its factors.
    price, discount, tax = (pl.col(name).cast(pl.Float64) for name in ("l_extendedprice", "l_discount", "l_tax"))
    quantity = pl.col("l_quantity")
    sums = [term.sum() for term in (quantity, price, price * (1 - discount), price * (1 - discount) * (1 + tax))]
    aggregates = [*sums, quantity.mean(), price.mean(), discount.mean(), pl.len()]
    keys = ["l_returnflag", "l_linestatus"]
    groups = lineitem.filter(pl.col("l_shipdate") <= date(1998, 9, 2)).group_by(keys)
    return groups.agg(term.alias(str(index)) for index, term in enumerate(aggregates)).sort(keys)


def polars(job: str, order: str, output: str, *sources: str) -> float:
    os.environ["POLARS_MAX_THREADS"] = "2"
    pl = importlib.import_module("polars")
    is_csv = output.endswith(".csv")
    started = time.process_time()
    first, *others = (pl.scan_csv(path, try_parse_dates=True) if is_csv else pl.scan_parquet(path) for path in sources)
    match JOBS[job].flags.split():
        case ["join", "--on", key, "--how", how]:
            result = first.join(others[0], on=key, how=how)
        case ["topk", *_]:
            result = first.group_by("id6").agg(pl.col("v3").top_k(2)).explode("v3")
        case ["sort", *_]:
            result = first.sort("v3")
        case _ if job == "q1":
            result = _q1(pl, first)
        case _:
            result = first.sql(JOBS[job].sql.replace("mean(", "avg("), table_name="facts")
    if order:
        terms = [term.split() for term in order.split(",")]
        result = result.sort([term[0] for term in terms], descending=["desc" in term for term in terms])
    if is_csv:
        result.sink_csv(output)
    else:
        result.sink_parquet(output, compression="snappy")
    return time.process_time() - started


def digest(job: str, pattern: str, *sources: str) -> tuple[list[int], list[float]]:
    """Checksums of a result: exact ones, and the sum of each column of fractions, weighted by the rest of its row."""
    database = _connect(job, *sources)
    exact = {"VARCHAR": "varchar", "INTEGER": "bigint", "BIGINT": "bigint"}
    types = {
        f"c{index}": exact.get(str(kind), "double") for index, kind in enumerate(database.sql(JOBS[job].sql).types)
    }
    is_csv = sources[0].endswith(".csv")
    scan = (
        f"read_csv('{pattern}', header=true, auto_detect=false, columns={types})"
        if is_csv
        else f"read_parquet('{pattern}')"
    )
    keys = ", ".join(f"{name}::{kind}" for name, kind in types.items() if kind != "double")
    sums = ", ".join(f"sum({name}::double * (1 + h % 1000))" for name, kind in types.items() if kind == "double")
    inverted = "lag(c8) over () > c8" if job == "sort" else "false"
    rows = f"select *, hash({keys}) h, {inverted} inverted from {scan} t({', '.join(types)})"
    counts, totals = database.sql(f"select [count(*), sum(h), count_if(inverted)], [{sums}] from ({rows})").fetchall()[
        0
    ]
    return counts, totals


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
