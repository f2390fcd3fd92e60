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
        pq.write_table(
            pa.table(columns), self.write(path, ""), row_group_size=rows_per_group
        )

    def rows(self, command, source="--input in"):
        return self.job(f"{command} {source} --output -").splitlines()[1:]

    def test_floats_are_their_shortest_decimals(self):
        noise = random.Random(1)
        values = [2.0**n for n in range(-1074, 1024)] + [
            0.0,
            -0.0,
            1e15,
            1e16,
            1e22,
            1e23,
        ]
        values += [
            noise.uniform(-1, 1) * 10 ** noise.randint(-17, 18) for _ in range(20_000)
        ]
        values += [
            round(noise.uniform(0, 1e4), noise.randint(0, 12)) for _ in range(20_000)
        ]
        values += filter(math.isfinite, struct.unpack("500d", noise.randbytes(4000)))
        self.save("in", n=range(len(values)), v=values)
        for found, value in zip(
            self.rows("sort --by n --columns v"), values, strict=True
        ):
            self.assertEqual(found, repr(value))
        with localcontext(prec=1000):
            self.assertEqual(
                Decimal(self.rows("groupby --sum v")[0]),
                sum(Decimal(repr(v)) for v in values),
            )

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
                summary = self.job(
                    f"groupby --count --where {condition} --input in --overwrite --output out --json"
                )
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
            self.assertEqual(
                self.rows(f"groupby --where {condition}"), [str(count)], condition
            )

    def test_the_zone_chooses_the_calendar(self):
        self.save(
            "in",
            at=pa.array(
                [datetime(2023, 12, 31, 23, tzinfo=UTC)],
                pa.timestamp("us", "Europe/Rome"),
            ),
        )
        self.assertEqual(
            self.rows("groupby --by year(at) --where at>=2024-01-01"), ["2024,1"]
        )
        self.assertEqual(
            self.rows("groupby --by hour(at) --time-zone America/New_York"),
            ["2023-12-31T18:00,1"],
        )
        self.assertEqual(self.rows("sort --by at"), ["2024-01-01 00:00:00+01:00"])

    def test_local_times_are_in_the_stored_zone(self):
        at = pa.array(
            [datetime(2023, 12, 31, 23, 30, tzinfo=UTC)],
            pa.timestamp("us", "Europe/Rome"),
        )
        self.save("in", at=at, day=[date(2024, 1, 1)])
        self.write(
            "other", "at,w\n2024-01-01 00:30:00,local\n2023-12-31 23:30:00,utc\n"
        )
        self.assertEqual(self.rows("groupby --where at>=day"), ["1"])
        self.assertEqual(
            [
                row.split(",")[-1]
                for row in self.rows("join --on at", "--left in --right other")
            ],
            ["local"],
        )
        with pq.ParquetWriter(
            self.folder / "in", pa.schema({"at": at.type}), store_schema=False
        ) as writer:
            writer.write(pa.table({"at": at}))
            columns = [{"metadata": {"timezone": "Europe/Rome"}, "name": "at"}]
            writer.add_key_value_metadata({"pandas": json.dumps({"columns": columns})})
        self.assertEqual(self.rows("groupby --by year(at)"), ["2024,1"])
        self.assertEqual(
            self.rows("groupby --by year(at) --time-zone -05:00"), ["2023,1"]
        )

    def test_a_repeated_hour_is_two_groups(self):
        hours = [datetime(2022, 11, 6, hour, tzinfo=UTC) for hour in (6, 7)]
        at = pa.array(hours, pa.timestamp("us", "America/Chicago"))
        self.save("in", at=at)
        self.assertEqual(
            self.rows("groupby --by hour(at)"),
            ["2022-11-06T01:00,1", "2022-11-06T01:00-06:00,1"],
        )
        self.job("groupby --by hour(at) --input in --format parquet --output out")
        self.assertEqual(pq.read_table(self.folder / "out")[0].combine_chunks(), at)

    def test_strings_against_dates_and_numbers(self):
        self.save(
            "in",
            at=["2024-01-01T08:00:00Z", "2024-01-01T15:00:00Z", ""],
            n=["1", "5", "N/A"],
            words=["1", "5", "many"],
        )
        self.assertEqual(self.rows("groupby --where 'at<2024-01-01 12:00'"), ["1"])
        self.assertEqual(self.rows("groupby --where n>3"), ["1"])
        self.fails("groupby --where words>3 --input in --output -", "many")

    def test_a_common_type_loses_nothing(self):
        exact = [Decimal("12345678901234567.89"), Decimal("12345678901234567.88")]
        end = datetime.fromisoformat("9999-12-31")
        last = pa.array([end, None], pa.timestamp("us"))
        self.save(
            "in/a.parquet",
            f=pa.array([0.1, 0.1], pa.float32()),
            d=exact,
            t=last,
            tags=[[], []],
        )
        self.save(
            "in/b.parquet",
            f=[0.1],
            d=[1.5],
            t=pa.array([0], pa.timestamp("ns")),
            tags=[[1]],
        )
        self.assertEqual(self.rows("groupby --by f"), ["0.1,3"])
        self.assertEqual(
            self.rows("sort --by d --columns d,tags"),
            ["1.5,[1]", f"{exact[1]},[]", f"{exact[0]},[]"],
        )
        to_parquet = "--input in --format parquet --output out"
        self.fails(f"groupby --by d {to_parquet}", "a.parquet", '"d"')
        self.fails(
            f"sort --by t --columns t {to_parquet}", "a.parquet", "--type 't=date'"
        )
        self.job(f"sort --by t --columns t --type t=date {to_parquet}")
        self.assertIn(end, pq.read_table(self.folder / "out")[0].to_pylist())

    def test_a_large_integer_equals_its_float(self):
        shortest = int(Decimal(repr(2.0**60)))
        self.save("in/a.parquet", k=[2**60, 2**60 + 1, shortest, -(2**63)])
        for kind in (pa.float32(), pa.float64()):
            self.save("in/b.parquet", k=pa.array([2.0**60, -(2.0**63)], kind))
            joined = self.rows("join --on k", "--left in/a.parquet --right in/b.parquet")
            self.assertEqual(joined, [str(-(2**63)), str(2**60)])
            self.assertEqual([row[-1] for row in self.rows("groupby --by k")], list("2211"))
            self.assertEqual(self.rows("groupby --distinct k"), ["4"])
        self.write("text", f"k\n{2.0**60}\n")
        self.assertEqual(len(self.rows("join --on k", "--left text --right in/b.parquet")), 1)
        self.save("both", n=[2**60], f=[2.0**60])
        self.assertEqual(self.rows("groupby --where n=f", "--input both"), ["1"])

    def test_parquet_output_does_not_merge_keys_of_text(self):
        command = "groupby --by n,k --distinct n --format parquet"
        self.refuses("n,k\n0.5,1.1\n0.5,1.10\n", command, '"k"', "1.1 and 1.10", "--type")

        def keys(flags=""):
            self.job(f"{command} {flags} --input in --output out --overwrite")
            return pq.read_table(self.folder / "out")["k"].to_pylist()

        self.assertEqual(keys("--type k=text"), ["1.1", "1.10"])
        self.assertEqual(keys("--type k=number"), [Decimal("1.1")])
        self.write("in", "n,k\n1,1.0\n1,1.25\n1,1.0\n1,NA\n1,\n")
        self.assertEqual(keys(), [None, 1, 1.25])

    def test_a_date_that_text_cannot_hold_names_its_file(self):
        self.save("in/a.parquet", k=[1], d=pa.array([0], pa.date32()))
        self.save("in/b.parquet", k=[2], d=pa.array([2**30], pa.date32()))
        self.assertEqual(self.rows("groupby --min d"), ["1970-01-01"])
        for command in (
            "groupby --max d --input in",
            "groupby --by day(d) --input in",
            "sort --by k --workers 2 --input in",
            "join --on k --left in --right in",
        ):
            with self.subTest(command):
                self.fails(f"{command} --output refused", "b.parquet", '"d"', "9999")
                self.assertFalse((self.folder / "refused").exists())

    def test_nested_columns_of_different_shapes(self):
        self.save("in/a.parquet", k=[1], user=[{"id": 1}])
        self.save("in/b.parquet", k=[2], user=[{"id": 2, "age": 3}])
        command = "sort --by k --input in --format parquet --output out"
        self.fails(command, "a.parquet", "b.parquet", '"user"', "--type")
        self.assertFalse((self.folder / "out").exists())
        self.job(f"{command} --type user=text")
        users = pq.read_table(self.folder / "out")["user"].to_pylist()
        self.assertEqual(list(map(json.loads, users)), [{"id": 1}, {"id": 2, "age": 3}])

    def test_the_type_of_nulls_is_copied(self):
        self.save("in", n=[1], v=[None])
        self.job("sort --by v --input in --format parquet --output out")
        self.assertEqual(
            pq.read_table(self.folder / "out"), pq.read_table(self.folder / "in")
        )

    def test_a_small_file_of_large_values_is_not_broadcast(self):
        self.save("large", k=range(100_000))
        self.save(
            "small",
            k=range(-4000, 0),
            v=pa.DictionaryArray.from_arrays([0] * 4000, ["x" * 100_000]),
        )
        self.within_budget("join --left large --right small --on k", 200)

    def test_readers_and_writers_count_against_the_budget(self):
        rows = 2_000_000
        noise = pa.py_buffer(random.Random(1).randbytes(8 * rows))
        column = pa.Array.from_buffers(pa.int64(), rows, [None, noise])
        self.save("in", 120_000, **dict.fromkeys("abcdefghijkl", column))
        self.within_budget(
            "sort --by a --input in --format parquet --threads 4", 192 + 64, budget=192
        )
        self.assertEqual(pq.read_table(self.folder / "out")["l"].combine_chunks(), column.sort())

    def test_files_that_differ(self):
        for n in range(40):
            self.save(f"in/{n:02}.parquet", v=[1])
        self.save("in/late.parquet", v=[1.0, 0.5], fee=[5, None], user=[{"id": 7}] * 2)
        self.assertEqual(
            self.rows("groupby --by v --count --sum fee --max user.id"),
            ["0.5,1,,7", "1,41,5,7"],
        )
        self.assertEqual(self.rows("sort --by v")[:2], ['0.5,,"{""id"":7}"', "1,,"])

    def test_bad_input(self):
        self.save(
            "in/a.parquet",
            v=[2**53 + 1],
            w=[1],
            tags=[[1]],
            at=pa.array([0], pa.timestamp("ms", "Mars/Gale")),
        )
        self.save("in/b.parquet", v=[0.5], w=[True])
        for command, *words in (
            (
                "sort --by v --columns v --format parquet",
                "a.parquet",
                '"v"',
                "overflows",
            ),
            ("groupby --by w", "a.parquet", "b.parquet", '"w"'),
            ("sort --by tags --columns v", "a.parquet", '"tags"', "nested"),
            ("groupby --by day(at)", "a.parquet", '"at"', "Mars/Gale"),
            ("groupby --count --time-zone Rome", "--time-zone", "Rome"),
        ):
            with self.subTest(command):
                self.fails(f"{command} --input in --output refused", *words)
                self.assertFalse((self.folder / "refused").exists())
