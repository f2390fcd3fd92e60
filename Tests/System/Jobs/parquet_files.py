"""Parquet to and from pyarrow, DuckDB and Spark. It needs the Parquet module."""

import datetime
import gzip
import os
import random
import re
import unittest
from decimal import Decimal

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
from pyspark.sql import SparkSession
from support import JobTest, parse, table

JOBS = (
    "groupby --by city,month(day) --count --sum price*id --median ratio --max at --where price!=null",
    "groupby --by city --sum id --min id",
    "groupby --by day --mean price --max id",
    "sort --by at:desc,id:number --columns id,city,price,ratio,day,at",
    "topk --by city --order price,id --count 2 --columns id",
)


def sales(count):
    noise = random.Random(1)
    days = [
        datetime.date(1965, 1, 1) + datetime.timedelta(noise.randrange(30_000))
        for _ in range(count)
    ]
    return pa.table(
        {
            "id": range(count),
            "city": noise.choices(["Oslo", "São Paulo", 'a,"b"', None], k=count),
            "price": [
                Decimal(noise.randint(-(10**6), 10**6)).scaleb(-2) if n % 7 else None
                for n in range(count)
            ],
            "ratio": [noise.random() for _ in range(count)],
            "day": days,
            "at": [
                datetime.datetime.combine(
                    day, datetime.time(1, 2, 3, noise.randrange(10**6))
                )
                for day in days
            ],
        }
    )


class ParquetTest(JobTest):
    def save(self, name, content, **options):
        pq.write_table(pa.table(content), self.write(name, ""), **options)
        return (self.folder / name).read_bytes()

    def test_other_tools_in_both_directions(self):
        data, folder = sales(3000), self.folder
        rows = [tuple(row.values()) for row in data.to_pylist()]
        self.write("csv", table([data.column_names, *rows]))
        self.save(
            "arrow", data, row_group_size=700, data_page_size=1000, write_batch_size=50
        )
        self.save(
            "arrow2",
            data,
            data_page_version="2.0",
            compression="zstd",
            use_dictionary=False,
        )
        self.write("packed", gzip.compress((folder / "arrow").read_bytes()))
        pq.write_to_dataset(data, folder / "hive", partition_cols=["city"])
        duckdb.from_arrow(data).write_parquet(str(folder / "duck"))
        os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
        settings = {
            "spark.ui.enabled": "false",
            "spark.sql.session.timeZone": "UTC",
        }
        spark = (
            SparkSession.builder.master("local[1]").config(map=settings).getOrCreate()
        )
        self.addCleanup(spark.stop)
        frame = spark.read.parquet(str(folder / "arrow"))
        frame.withColumn("at", frame["at"].cast("timestamp")).write.parquet(
            str(folder / "spark")
        )
        for job in JOBS:
            expected = self.job(f"{job} --input csv --output -")
            for name in ("arrow", "arrow2", "packed", "hive", "duck", "spark"):
                found = self.job(f"{job} --input {name} --output -")
                if name == "spark":
                    # Its timestamps are instants, which are printed with their zone.
                    found = re.sub(r"(?<=\d)Z", "", found)
                self.assertTrue(found == expected, f"{job} on {name}")
        for name in ("csv", "arrow"):
            self.job(
                f"sort --by id:number --format parquet --partitions 3 --input {name} --output out-{name}"
            )
            out = str(folder / f"out-{name}")
            for found in (
                [tuple(row.values()) for row in pq.read_table(out).to_pylist()],
                duckdb.read_parquet(f"{out}/*.parquet").fetchall(),
                spark.read.parquet(out).orderBy("id").collect(),
            ):
                self.assertTrue(
                    [(*row[:3], float(row[3]), *row[4:]) for row in found] == rows, name
                )

    def test_types_survive(self):
        values = {
            pa.int8(): [-128, 127],
            pa.uint32(): [0, 2**32 - 1],
            pa.int64(): [-(2**63), 2**63 - 1],
            pa.uint64(): [0, 2**64 - 1],
            pa.float32(): [0.1, float("-inf")],
            pa.float64(): [5e-324, 1e300],
            pa.bool_(): [True, False],
            pa.string(): ["", "NA"],
            pa.decimal128(5, 5): [Decimal("-0.00001"), 0],
            pa.decimal128(38, 20): [Decimal("-1e-20"), 10**17],
            pa.decimal256(60, 2): [-(10**50), 1],
            pa.date32(): [-719162, 2932896],
            pa.timestamp("ns", "UTC"): [-1, 2**62],
            pa.timestamp("ms"): [-1, 1],
            pa.time64("us"): [0, 86_399_999_999],
        }
        data = pa.table(
            {"n": [1, 2, 3]}
            | {
                str(kind): pa.array([*pair, None], kind)
                for kind, pair in values.items()
            }
        )
        self.save("in", data)
        result = self.attempt(
            "sort --by n --format parquet --compress zstd --input in --output -"
        )
        self.assertEqual(result.returncode, 0, self.errors)
        self.assertEqual(pq.read_table(pa.BufferReader(result.stdout)), data)

    def test_the_other_jobs_write_it(self):
        self.write("text", "a b\nb c\n")
        self.save("points", {"x": [1, 2], "y": [2, 4]})
        on_text = [
            "wordcount",
            "index",
            "sort",
            "grep a",
            "grep nothing",
            "stream --mapper 'tr \\  \\\\t'",
        ]
        for job in [
            *(f"{job} --input text" for job in on_text),
            "kmeans --k 1 --input points",
            "pagerank --input points",
        ]:
            results = []
            for name in ("csv", "tsv", "parquet"):
                self.job(f"{job} --format {name} --overwrite --output out")
                results.append(self.job("sort --by 1 --input out --output -"))
            self.assertEqual(results, results[:1] * 3, job)

    def test_row_groups_are_splits(self):
        self.save(
            "in", {"n": range(600_000)}, row_group_size=50_000, compression="none"
        )
        for place in ("", "--workers 2", self.cluster()):
            output = self.job(
                f"groupby --count --sum n --split 1 --input in --output - {place}"
            )
            self.assertEqual(parse(output)[1], ["600000", str(sum(range(600_000)))])

    def test_bad_input(self):
        nested = self.save("in", {"n": [1], "user": [{"id": 7}], "tags": [[1]]})
        self.assertEqual(self.on(nested, "groupby --sum user.id"), "sum_user.id\n7\n")
        self.refuses(nested, "groupby --by tags", "'in'", 'nested column "tags"')
        self.refuses(nested[:-3], "groupby --count", "'in'", "truncated")
        self.refuses(
            self.save("in", {"d": pa.array([2**30], pa.date32())}),
            "groupby --min d",
            "in row 1",
            '"d"',
            "9999",
        )
        self.save("two/a", {"v": range(100_000)})
        self.save("two/b", {"v": [0.5]})
        self.job("sort --by v --format parquet --input two --output widened")
        self.assertEqual(
            pq.read_table(self.folder / "widened").schema.types, [pa.float64()]
        )
        self.save("two/b", {"v": ["1"]})
        self.fails(
            "groupby --max v --input two --output -", "two/a", "two/b", '"v"', "--type"
        )
        self.assertEqual(
            self.job("groupby --max v --type v=number --input two --output -"),
            "max_v\n99999\n",
        )
        self.env["CYCLADES_PARQUET"] = str(self.folder)
        self.refuses(nested, "groupby --count", "make parquet")

    def test_damage_never_crashes(self):
        noise = random.Random(2)
        whole = self.save("in", sales(40), store_schema=False)
        refusals = 0
        for _ in range(300):
            damaged = bytearray(whole)
            damaged[noise.randrange(len(whole))] = noise.choice(
                [0, 255, noise.randrange(256)]
            )
            self.write("in", damaged)
            result = self.attempt("sort --by 1 --memory 64 --input in --output -")
            self.assertIn(
                (result.returncode, bool(result.stdout)),
                [(0, True), (1, False)],
                self.errors,
            )
            refusals += result.returncode
        self.assertGreater(refusals, 30)


if __name__ == "__main__":
    unittest.main()
