"""The types that Parquet stores decide what jobs compute. It needs the Parquet module."""

import json
import math
import random
import struct
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal, localcontext

import pyarrow as pa
import pyarrow.parquet as pq
from support import JobTest, parse


class StoredTypeTest(JobTest):
    def save(self, path, rows_per_group=None, **columns):
        pq.write_table(pa.table(columns), self.write(path, ""), row_group_size=rows_per_group)

    def rows(self, command, source="--input in"):
        return self.job(f"{command} {source} --output -").splitlines()[1:]

    def test_floats_are_their_shortest_decimals(self):
        noise = random.Random(1)
        values = [2.0**n for n in range(-1074, 1024)] + [0.0, -0.0, 1e15, 1e16, 1e22, 1e23]
        values += [noise.uniform(-1, 1) * 10 ** noise.randint(-17, 18) for _ in range(20_000)]
        values += [round(noise.uniform(0, 1e4), noise.randint(0, 12)) for _ in range(20_000)]
        values += filter(math.isfinite, struct.unpack("500d", noise.randbytes(4000)))
        self.save("in", n=range(len(values)), v=values)
        for found, value in zip(self.rows("sort --by n --columns v"), values, strict=True):
            self.assertEqual(found, repr(value))
        with localcontext(prec=1000):
            self.assertEqual(Decimal(self.rows("groupby --sum v")[0]), sum(Decimal(repr(v)) for v in values))

    def test_statistics_skip_row_groups(self):
        count = range(1000)
        self.save(
            "in",
            100,
            n=count,
            u=pa.array([2**63 - 550 + n for n in count], pa.uint64()),
            price=[Decimal(n - 550).scaleb(-2) for n in count],
            ratio=[n / 10 if n % 100 else math.nan for n in count],
            day=[date(2020, 1, 1) + timedelta(n) for n in count],
            name=[f"k{n:04}" if n < 900 else None for n in count],
        )
        for condition, rows, read in (
            ("n=250", 1, 100),
            ("n>=899", 101, 200),
            ("n>899", 100, 100),
            ("n<100.5", 101, 200),
            ("n<0", 0, 0),
            ("n!=5", 999, 1000),
            (f"u={2**63}", 1, 100),
            ("price<0", 550, 600),
            ("ratio<=10.1", 100, 200),
            ("ratio=null", 10, 1000),
            ("day<2020-01-11", 10, 100),
            ("name=k0300", 1, 100),
            ("name!=k0300", 999, 1000),
            ("name=null", 100, 100),
        ):
            with self.subTest(condition):
                summary = self.job(f"groupby --count --where {condition} --input in --overwrite --output out --json")
                self.assertEqual(parse(self.parts("out")[0].decode())[1], [str(rows)])
                self.assertEqual(json.loads(summary)["records"], read)

    def test_conditions(self):
        self.save(
            "in",
            paid=[True, False, None],
            release=["1.1", "1.10", "N/A"],
            opens=[time(9, 5), time(13), time(13, 0, 1)],
            took=[timedelta(hours=hours) for hours in (-1, 9, 100)],
            ends=pa.array([2**63 - 1, 0, None], pa.timestamp("us")),
        )
        for condition, count in {
            "paid=True": 1,
            "release=1.10": 1,
            "release=null": 0,
            "opens<=13:00": 2,
            "took>10:00": 1,
            "ends>2025-01-01": 1,
            "ends=infinity": 1,
        }.items():
            self.assertEqual(self.rows(f"groupby --where {condition}"), [str(count)], condition)

    def test_the_zone_chooses_the_calendar(self):
        self.save("in", at=pa.array([datetime(2023, 12, 31, 23, tzinfo=UTC)], pa.timestamp("us", "Europe/Rome")))
        self.assertEqual(self.rows("groupby --by year(at) --where at>=2024-01-01"), ["2024,1"])
        self.assertEqual(self.rows("groupby --by hour(at) --time-zone America/New_York"), ["2023-12-31T18:00,1"])
        self.assertEqual(self.rows("sort --by at"), ["2024-01-01 00:00:00+01:00"])

    def test_files_that_differ(self):
        for n in range(40):
            self.save(f"in/{n:02}.parquet", v=[1])
        self.save("in/late.parquet", v=[1.0, 0.5], fee=[5, None], user=[{"id": 7}] * 2)
        self.assertEqual(self.rows("groupby --by v --count --sum fee --max user.id"), ["0.5,1,,7", "1,41,5,7"])
        self.assertEqual(self.rows("sort --by v")[:2], ['0.5,,"{""id"":7}"', "1,,"])

    def test_bad_input(self):
        self.save("in/a.parquet", v=[2**53 + 1], w=[1], tags=[[1]], at=pa.array([0], pa.timestamp("ms", "Mars/Gale")))
        self.save("in/b.parquet", v=[0.5], w=[True])
        for command, *words in (
            ("sort --by v --columns v --format parquet", "a.parquet", '"v"', "overflows"),
            ("groupby --by w", "a.parquet", "b.parquet", '"w"'),
            ("sort --by tags --columns v", "a.parquet", '"tags"', "nested"),
            ("groupby --by day(at)", "a.parquet", '"at"', "Mars/Gale"),
            ("groupby --count --time-zone Rome", "--time-zone", "Rome"),
        ):
            with self.subTest(command):
                self.fails(f"{command} --input in --output refused", *words)
                self.assertFalse((self.folder / "refused").exists())
