"""groupby on the same table as CSV and as Parquet, beside DuckDB."""

import csv
import time
from decimal import Decimal

from figures import RATIO, SECONDS, Figure, Target
from rounds import Setup, output_of, summary
from servers import Failure

# It prints its own time, which leaves out the start of Python.
DUCKDB = """
import duckdb, sys, time
duckdb.sql('set threads = 2; set enable_progress_bar = false')
started = time.monotonic()
duckdb.sql(sys.argv[1]).write_csv(sys.argv[2])
print(time.monotonic() - started)
"""
# Each ratio is the time of the second system over that of the first.
RATIOS = {
    "Parquet against CSV": ("Parquet", "CSV", 1.5),
    "Parquet against DuckDB": ("Parquet", "DuckDB on Parquet", 1.0),
    "CSV against the baseline": ("CSV", "baseline on CSV", 0.9),
}


def _run(setup: Setup, system: str, columns: str) -> tuple[float, str]:
    source = setup.scratch / ("lineitem.csv" if "CSV" in system else "lineitem.parquet")
    if "DuckDB" in system:
        query = f"select {columns}, count(*), sum(l_quantity), sum(l_extendedprice) from '{source}' group by all order by all"
        result = setup.scratch / "result.csv"
        return float(
            output_of(setup.tools / "bench/bin/python3", "-c", DUCKDB, query, result)
        ), result.read_text()
    started = time.monotonic()
    text = output_of(
        *(
            setup.baseline if "baseline" in system else setup.cyclades,
            "mapreduce",
            "groupby",
            "--by",
            columns,
        ),
        *(
            "--count",
            "--sum",
            "l_quantity,l_extendedprice",
            "--threads",
            2,
            "--input",
            source,
            "--output",
            "-",
        ),
    )
    return time.monotonic() - started, text


def measure(setup: Setup) -> list[Figure]:
    for kind in ("csv", "parquet"):
        output_of(
            setup.tools / "bench/bin/tpchgen-cli",
            kind,
            "--tables",
            "lineitem",
            "--output-dir",
            setup.scratch,
        )
    systems = [
        "CSV",
        "Parquet",
        "DuckDB on Parquet",
        *(["baseline on CSV"] if setup.baseline else []),
    ]
    figures = []
    for columns in ("l_returnflag,l_linestatus", "l_partkey"):
        tables = [
            csv.reader(_run(setup, system, columns)[1].splitlines()[1:])
            for system in systems
        ]
        results = [
            {tuple(row[:-3]): [Decimal(cell) for cell in row[-3:]] for row in rows}
            for rows in tables
        ]
        if not results[0] or any(result != results[0] for result in results):
            raise Failure(f"the totals by {columns} differ")
        workload = f"{len(results[0]):,} groups"
        turns = [
            {system: _run(setup, system, columns)[0] for system in systems}
            for _ in range(setup.rounds)
        ]
        figures += [
            summary("parquet", workload, name, SECONDS, [turn[name] for turn in turns])
            for name in systems
        ]
        for name, (ours, peer, _) in RATIOS.items():
            if peer in systems:
                figures.append(
                    summary(
                        "parquet",
                        workload,
                        name,
                        RATIO,
                        [turn[peer] / turn[ours] for turn in turns],
                    )
                )
    for source in setup.scratch.glob("lineitem.*"):
        source.unlink()
    return figures


def targets(figures: list[Figure]) -> list[Target]:
    return [
        Target(
            f"{figure.system}: {figure.workload}",
            figure.value,
            RATIOS[figure.system][2],
        )
        for figure in figures
        if figure.part == "parquet" and figure.metric == RATIO
    ]
