"""Tables of Spark, pandas and DuckDB, tables in several formats, and jobs that read less than all."""

import json
import random
import threading
import uuid
from datetime import UTC, datetime, time
from decimal import Decimal, localcontext
from http.server import HTTPServer

import pyarrow as pa
import pyarrow.parquet as pq
from support import JobTest
from test_object_stores import Bucket

JOIN = "--left left --right right"


class TableTest(JobTest):
    def save(self, path, metadata=None, **columns):
        pq.write_table(pa.table(columns, metadata=metadata), self.write(path, ""))

    def rows(self, command, source="--input in"):
        return self.job(f"{command} {source} --output -").splitlines()[1:]


class MixedFormats(TableTest):
    def test_padded_folders_join_integers(self):
        for day in (1, 9, 10):
            self.write(f"left/hour=7/day={day:02}/a.csv", "v\n5\n")
        self.save("right", hour=[7, 7, 8], day=[9, 10, 1])
        self.assertEqual(self.rows("join --on hour --on day", JOIN), ["5,7,09", "5,7,10"])

    def test_a_composite_key_warns_of_forms(self):
        self.write("left", "n,city\n1,OSLO\n2,Bern\n")
        self.save("right", n=[1, 2], city=["Oslo", "Bern"])
        self.assertEqual(self.rows("join --on n --on city", JOIN), ["2,Bern"])
        self.assertIn('"OSLO" and the right key "Oslo" differ only in form', self.errors)

    def test_stored_strings_are_composed_beside_text(self):
        self.save("in/a.parquet", k=["Ko\u0308ln"])
        self.write("in/b.csv", "k,w\nKo\u0308ln,1\n")
        self.assertEqual(self.rows("groupby --by k"), ["Köln,2"])
        self.assertEqual(len(self.rows("join --on k", "--left in/b.csv --right in/a.parquet")), 1)

    def test_a_late_code_asks_for_the_type(self):
        self.write("left", "k\n" + "".join(f"{n}\n" for n in range(100, 90_000)) + "042\n")
        self.save("right", k=[42, 100])
        self.fails(f"join --on k --header {JOIN} --output -", '"042"', "--type")
        self.assertEqual(self.rows("join --on k --header --type k=text", JOIN), ["100"])

    def test_stored_values_join_their_text(self):
        token = uuid.UUID(int=0xFACE << 90)
        for stored, text, flags in (
            (pa.array([token.bytes], pa.uuid()), str(token).upper(), ""),
            (pa.array([time(7, 5, 30)]), "7:05:30", ""),
            (pa.array(["2024-02-13"]), "13.02.2024", "--type t=date"),
        ):
            self.write("left", f"t,v\n{text},1\n")
            self.save("right", s=stored)
            self.assertEqual(self.rows(f"join --on t=s {flags}", JOIN), [f"{text},1"])

    def test_stored_strings_compare_as_the_numbers_that_they_spell(self):
        self.save("in", a=["2.0", "10", "-3", None], b=["2", "9", "-20", "1"], code=["007", "7", "70", "7"])
        for condition, count in (("a=2", 1), ("a>2", 1), ("a<0", 1), ("a>b", 2), ("code=7", 2), ("\"a='2'\"", 0)):
            self.assertEqual(self.rows(f"groupby --where {condition}"), [str(count)], condition)

    def test_stored_strings_that_are_dates_warn_of_their_order(self):
        self.save("in", d=["9 Mar 2024", "10 Mar 2024"])
        self.rows("sort --by d")
        self.assertIn("has dates, but is ordered as text", self.errors)

    def test_the_ends_of_time_print_in_any_zone(self):
        for zone, instant in (("Asia/Tokyo", 253_402_300_799), ("America/Lima", -62_167_219_200)):
            self.save("in", at=pa.array([instant * 1000]).cast(pa.timestamp("ms", zone)))
            self.assertRegex(self.rows("groupby --min at")[0], r"^(9999-12-31 23:59:59|0000-01-01 00:00:00)Z$")

    def test_null_and_empty_text_are_two_keys_in_csv(self):
        self.save("in", k=["", None, "a"], v=[1, 2, 4])
        self.assertEqual(self.rows("groupby --by k --sum v"), [",2", '"",1', "a,4"])

    def test_a_missing_number_has_any_decimal_places(self):
        self.save("in", f=[-1.0, 4.0], d=[Decimal("-1.00"), Decimal("2.50")])
        self.assertEqual(self.rows("groupby --mean f --mean d --missing=-1"), ["4.0,2.50"])

    def test_pages_are_equal_by_value(self):
        self.save("in", src=[Decimal("1.00"), Decimal("20.00")], dst=[20, 1])
        self.assertEqual(self.rows("pagerank"), ["1,0.5", "20,0.5"])

    def test_addresses_stay_text(self):
        self.write("in", "n,ip\n1,100.100.100.100\n")
        self.job("sort --by n --input in --output out --format parquet")
        self.assertEqual(pq.read_table(self.folder / "out")["ip"].to_pylist(), ["100.100.100.100"])

    def test_sums_and_products_of_doubles_are_exact(self):
        noise = random.Random(1)
        columns = {name: [noise.gauss(0, 1) * 10.0 ** noise.randint(-30, 30) for _ in range(9000)] for name in "xyz"}
        self.save("in", **columns)
        with localcontext(prec=1000):
            x, y, z = ([Decimal(repr(value)) for value in column] for column in columns.values())
            terms = [a * b - c for a, b, c in zip(x, y, z, strict=True)]
            found = self.rows("groupby --sum x --sum x*y-z --min x*y-z --max x*y-z")[0].split(",")
            self.assertEqual(list(map(Decimal, found)), [sum(x), sum(terms), min(terms), max(terms)])

    def test_the_parts_of_a_join_follow_its_output(self):
        for side in ("left", "right"):
            self.write(side, f"k,{side}\n" + "".join(f"{n % 40},{n:050}\n" for n in range(9000)))
        self.job(f"join --on k {JOIN} --output out --no-sync")
        self.assertEqual(len(self.parts("out")), 3)


class OtherWriters(TableTest):
    def test_the_int96_of_spark_is_an_instant(self):
        table = pa.table({"at": [datetime(2024, 6, 30, 22, 30, tzinfo=UTC)]})
        for key, day in (("org.apache.spark.sql.parquet.row.metadata", "2024-07-01"), ("other", "2024-06-30")):
            options = {"use_deprecated_int96_timestamps": True, "store_schema": False}
            with pq.ParquetWriter(self.folder / "in", table.schema, **options) as writer:
                writer.write_table(table)
                writer.add_key_value_metadata({key: "{}"})
            self.assertEqual(self.rows("groupby --by day(at) --time-zone Europe/Oslo"), [f"{day},1"])

    def test_a_stream_of_spark_has_the_files_of_its_log(self):
        for name, value in (("a", 1), ("b", 2), ("failed", 4), ("c", 8)):
            self.save(f"in/d=1/{name}.parquet", v=[value])
        for batch, names in (("8", "a"), ("9.compact", "ab"), ("10", "c")):
            lines = [json.dumps({"path": f"file:///moved/d=1/{name}.parquet", "action": "add"}) for name in names]
            self.write(f"in/_spark_metadata/{batch}", "\n".join(["v1", *lines]))
        self.save("in/_tmp.d=2/x.parquet", v=[16])
        self.assertEqual(self.rows("groupby --sum v"), ["11"])

    def test_what_only_pandas_restores_gets_a_warning(self):
        pandas = {
            "index_columns": [{"kind": "range", "name": "row", "start": 5, "stop": 6, "step": 1}],
            "columns": [{"field_name": "q", "numpy_type": "period[Q-DEC]"}, {"field_name": "v", "numpy_type": "int64"}],
        }
        self.save("in", {"pandas": json.dumps(pandas)}, q=[216], v=[1])
        self.rows("groupby --sum v")
        self.assertNotIn("warning", self.errors)
        self.fails("sort --by v --input in --output -", "pandas periods", "q=number")
        self.rows("sort --by v --type q=number")
        self.assertIn('pandas index "row"', self.errors)

    def test_a_file_without_rows_has_no_say_in_types(self):
        for name in "ac":
            self.save(f"in/{name}.parquet", k=pa.array([], pa.float64()))
        self.save("in/b.parquet", k=["x"])
        self.job("sort --by k --input in --output out --format parquet")
        self.assertEqual(pq.read_table(self.folder / "out").to_pylist(), [{"k": "x"}])

    def test_large_pages_are_read_with_any_number_of_threads(self):
        table = pa.table({"s": [f"{n:01000}" for n in range(100_000)]})
        pq.write_table(table, self.folder / "in", use_dictionary=False, data_page_size=1 << 30, write_batch_size=1 << 20, max_rows_per_page=1 << 20)
        self.assertEqual(self.rows("groupby --count --where s=x --threads 32"), ["0"])


class CountingBucket(Bucket):
    def parse_request(self):
        self.server.requests += 1
        return super().parse_request()


class LessWork(TableTest):
    def test_folders_that_fail_a_condition_are_not_read(self):
        for month, day in (("09", "2024-09-30"), ("10", "2024-10-01")):
            self.write(f"in/month={month}/day={day}/a.csv", f"v,w\n{int(month)},0\n")
        self.write("in/month=11/day=2024-11-05/a.csv", 'v,w\n"')
        for condition, total in (
            ("month=9", "9"), ("month<11", "19"), ("day<=2024-10-01", "19"), ("day=2024-10-01", "10"), ("month=3", '""'),
        ):
            self.assertEqual(self.rows(f"groupby --sum v --where {condition}"), [total], condition)

    def test_a_column_of_the_files_decides_over_a_folder(self):
        self.write("in/k=a/x.csv", "k,other,v\nb,a,1\n")
        self.write("in/k=b/x.csv", "k,other,v\nb,c,2\n")
        self.assertEqual(self.rows("groupby --sum v --where k=b"), ["3"])
        self.write("more/k=a/x.csv", "other,v\na,1\n")
        self.write("more/k=b/x.csv", "other,v\nb,2\n")
        self.assertEqual(self.rows("groupby --sum v --where k=other", "--input more"), ["3"])

    def requests(self, objects, command):
        server = self.enterContext(HTTPServer(("127.0.0.1", 0), CountingBucket))
        server.objects, server.requests = objects, 0
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        self.env["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{server.server_port}"
        self.env["AWS_ACCESS_KEY_ID"] = self.env["AWS_SECRET_ACCESS_KEY"] = "test"
        return self.rows(command, ""), server.requests

    def test_one_day_of_a_hundred_on_s3(self):
        self.save("one", v=range(20_000))
        objects = {f"t/day={day}/a.parquet": (self.folder / "one").read_bytes() for day in range(100)}
        named, least = self.requests(objects, "groupby --sum v --input s3://bucket/t/day=7")
        filtered, count = self.requests(objects, "groupby --sum v --where day=7 --input s3://bucket/t")
        self.assertEqual(filtered, named)
        self.assertLessEqual(count, 2 * least)

    def test_a_row_group_on_s3_takes_one_request(self):
        noise = random.Random(2)
        table = pa.table({f"c{n}": [noise.random() for _ in range(20_000)] for n in range(31)})
        pq.write_table(table, self.folder / "wide", row_group_size=2000)
        objects = {"wide.parquet": (self.folder / "wide").read_bytes()}
        rows, count = self.requests(objects, "topk --order c0 --count 1 --input s3://bucket/wide.parquet")
        self.assertEqual(float(rows[0].split(",")[0]), max(table["c0"].to_pylist()))
        self.assertLessEqual(count, 10 + 5)
