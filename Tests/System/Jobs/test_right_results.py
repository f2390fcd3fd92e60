"""Inputs with a tempting wrong result. Each gives the right one, or stops and names the flag."""

import os

from support import JobTest

LATE = "".join(f"{number % 3},1\n" for number in range(60_000))


class RightResultTest(JobTest):
    def rows(self, content, command):
        return self.on(content, command).splitlines()[1:]

    def join(self, left, right, flags=""):
        self.write("a", left)
        self.write("b", right)
        return f"join --left a --right b --on id --output - {flags}"

    def test_groups_of_numbers_are_equal_by_value(self):
        self.assertEqual(self.rows("k\n10\n1\n1.0\n9\n", "groupby --by k --count"), ["1,2", "9,1", "10,1"])
        self.assertEqual(self.rows("k\n1\n1.0\n2\n", "groupby --distinct k"), ["2"])
        self.assertEqual(self.rows("k,v\n1,5\n1.0,6\n", "topk --by k --order v --count 1"), ["1.0,6"])
        self.refuses("k\n1.1\n1.10\n", "groupby --by k", "--type 'k=text'")
        self.assertEqual(self.rows("k\n007\n7\n", "groupby --by k --count"), ["007,1", "7,1"])

    def test_a_late_key_may_change_the_type(self):
        for last, row in (("1.0", "1,20001"), ("01", "01,1"), ("x", "x,1"), ("1.5", "1.5,1"), ("9" * 30, "9" * 30 + ",1")):
            with self.subTest(last):
                self.assertIn(row, self.rows(f"k,v\n{LATE}{last},1\n", "groupby --by k --count"))

    def test_keys_of_a_join(self):
        late = self.join(f"id,v\n{LATE}x,1\n1.0,2\n", "id,w\nx,3\n1,4\n")
        self.fails(late, "1.0", "--type")
        floats = self.join("id,v\n" + "".join(f"{n}.0,1\n" for n in range(30_000)) + ",1\n", "id,w\n29999,2\n,3\n")
        self.assertEqual(self.job(floats), "id,v,w\n29999.0,1,2\n")
        self.fails(self.join("id,v\n007,1\n", "id,w\n7,2\n"), "007", "--type")
        self.fails(self.join("id,v\n2024-01-31,1\n", "id,w\n2024-01-31 00:00:00,2\n"), "--type 'id=date'")
        self.assertEqual(self.job(self.join("id,v\n1.1,a\n1.10,b\n", "id,w\n1.10,c\n1.1,d\n")), "id,v,w\n1.1,a,d\n1.10,b,c\n")

    def test_order(self):
        self.assertEqual(self.rows("k,v\na,100\nb,\nc,-9\nd,25.5\n", "sort --by v"), ["c,-9", "d,25.5", "a,100", "b,"])
        self.assertEqual(self.rows("v\n$10\n$9\n", "sort --by v"), ["$9", "$10"])
        self.refuses("v\n100\n9\nopen\n", "sort --by v", '"v"', "--type")
        self.refuses("v\n31/01/2024 a\n01/02/2024 b\n", "sort --by v", '"v"', "--type")

    def test_totals_between_rows(self):
        for content in ("k,v\na,10\nb,20\nTotal,30\nc,30\n", "k,v\nTotal,30\na,10\nb,20\n", f"k,v\n{LATE}Total,5\n1,1\n"):
            self.refuses(content, "groupby --sum v", "Total", "--totals")
        self.assertEqual(self.rows("word,n\nthe,90\ntotal,7\nsum,5\ntea,3\n", "groupby --sum n"), ["105"])

    def test_rows_with_two_readings(self):
        self.refuses("k,n,v\na,2,100\na,250\na,1,50\n", "groupby --sum n", "line 3", "--short-rows")
        self.refuses('k,t,v\na,x,1\na,",2\na,y,4\na,",8\n', "groupby --sum v", "line 3", "--quoting")
        for between in ("", "a,y,4\n", "a,y,\n" * 8):
            self.refuses(f'k,t,v\na,x,1\na,"Bob,2\n{between}a,Di",8\n', "groupby --sum v", "line 3", "--quoting")
        self.assertEqual(self.rows('k,t,v\na,x,1\n2,"12 Main St,Oslo\n0150,Norway",8\n', "groupby --sum v"), ["9"])

    def test_a_word_that_may_be_missing(self):
        self.refuses("c\nDE\nNA\nFR\n", "groupby --distinct c", "line 3", "--missing")
        self.assertEqual(self.rows("c\nDE\nNA\nFR\n", "groupby --distinct c --missing ''"), ["3"])
        self.assertEqual(self.rows('"c"\n"DE"\nNA\n"FR"\n', "groupby --distinct c"), ["2"])
        self.assertEqual(self.rows("c,v\nDE,1\nNA,1\n,1\n", "groupby --distinct c"), ["2"])

    def test_a_word_in_quotes_is_text(self):
        r = '"k","v"\n"NA",1\nNA,10\n"DE",100\n'
        self.assertEqual(self.rows(r, "groupby --by k --sum v"), [",10", "DE,100", '"NA",1'])
        self.assertEqual(self.rows(r, "sort --by v"), ['"NA",1', ",10", "DE,100"])
        late = '"k","v"\nNA,10\n' + '"DE",1\n' * 60_000 + '"NA",1\n'
        self.assertEqual(self.rows(late, "groupby --by k --sum v"), [",10", "DE,60000", '"NA",1'])
        json = '{"k":"null"}\n{"k":"N/A"}\n{"k":"bob"}\n{"k":null}\n'
        self.assertEqual(self.rows(json, "groupby --distinct k"), ["3"])
        self.assertEqual(self.rows(self.on(json, "groupby --by k --count"), "groupby --distinct k"), ["3"])
        self.assertEqual(self.rows('"v"\n"1"\n"NA"\n', "groupby --where v=null --count"), ["1"])

    def test_durations_and_percentages(self):
        for cells in (
            ["2 days 00:00:00", "10 days 00:00:00"],
            ["9:05:00", "26:00:00", "100:00:00"],
            ["12:30 AM", "9:05 AM", "10:00 AM", "12:30 PM", "1:00 PM"],
            ["PT90S", "PT10M"],
            ["-1%", "9.5%", "10%"],
        ):
            self.assertEqual(self.rows("k\n" + "\n".join(reversed(cells)), "sort --by k"), cells)
        self.refuses("k\n10:00\n9:00\nopen\n", "sort --by k", "times", "--type")
        self.assertEqual(self.rows("k\n10:00\n09:00\nopen\n", "sort --by k"), ["09:00", "10:00", "open"])
        self.assertEqual(self.rows("k\n" + "10:00\n" * 60_000 + "open\n", "sort --by k")[-1], "open")
        self.assertEqual(
            self.rows("k,w\na,00:01:30\na,\na,100:00:00\n", "groupby --sum w --min w --mean w"),
            ["100:01:30,00:01:30,50:00:45"],
        )

    def test_an_empty_line_is_the_null_of_one_column(self):
        for content, count in (
            ("k\n1\n\n2\n", 3),
            ("k\n\n1\n\n", 3),
            ("k\n1\n2\n\n", 2),
            ("k\r\r\n1\r\r\n2\r\r\n", 2),
            ("k\n\n1\n\n2\n\n3\n\n", 3),
            ("k\n" + "1\n" * 500_000 + "\n" * 100_000 + "2\n", 600_001),
        ):
            self.assertEqual(self.rows(content, "groupby --count --sum k --split 1")[0].split(",")[0], str(count))

    def test_forms_of_other_programs(self):
        self.refuses('{"k":{"0":"a","1":"b"},"v":{"0":1,"1":2}}', "groupby --count", "orient='records'")
        self.refuses("k,v\na,3\nb,3\nAll,6\n", "groupby --sum v", "--totals")
        self.assertEqual(self.rows("k,v\na,3\nb,3\nall,5\n", "groupby --sum v"), ["11"])
        self.assertEqual(self.rows("k,v\nt,1\nf,2\nTRUE,4\nx,8\n", "groupby --where k=true --sum v"), ["5"])
        self.assertEqual(self.rows('"k" "v"\n"1" "a" 1.5\n"2" "a" 2\n', "groupby --by k --sum v"), ["a,3.5"])
        self.assertEqual(self.rows("v\n$1.50\n $- \n", "groupby --sum v"), ["1.50"])

    def test_empty_text_is_not_null(self):
        content = 'k,v\n1,""\n2,\n3,x\n'
        self.assertEqual(self.on(content, "sort --by k"), content)
        self.assertEqual(self.rows(content, "groupby --by v --count"), [",1", '"",1', "x,1"])
        self.assertEqual(self.rows(content, "groupby --where v=null --count"), ["1"])
        self.assertEqual(self.rows('{"k":1,"v":""}\n{"k":2,"v":null}\n', "sort --by k"), ['1,""', "2,"])
        self.assertEqual(self.rows('"k","v"\n"1",""\n', "groupby --where v=null --count"), ["1"])

    def test_no_encoding_is_guessed(self):
        self.refuses("k,v\nŁódź,5\n".encode("cp1250"), "groupby --by k", "line 2", "--encoding")
        self.refuses("Größe\n1\n".encode("cp1252"), "groupby --sum Größe", "line 1", "--encoding")
        self.refuses(f"k,v\n{LATE}é,1\n".encode("cp1252"), "groupby --by k --bad-records 5", "line 60002", "--encoding")
        self.assertEqual(self.rows("k,v\nŁódź,5\n".encode("cp1250"), "groupby --by k --encoding cp1250"), ["Łódź,1"])

    def test_times_as_numbers(self):
        self.refuses('{"t":1706702400000}\n', "groupby --by month(t)", "--type 't=date:ms'")
        for unit, number in (("s", "1706702400"), ("ms", "1706702400000"), ("ns", "1706702400" + "0" * 9), ("2001", "728395200.0")):
            self.assertEqual(self.rows(f"t\n{number}\n", f"groupby --by hour(t) --type t=date:{unit}"), ["2024-01-31T12:00,1"])
        self.assertEqual(self.rows("t\n-1\n", "groupby --by day(t) --type t=date:ms"), ["1969-12-31,1"])

    def test_dates_of_an_export(self):
        export = '{"type":"A","key":"1","state":{"at":728395200.0,"unix":1706702400}}\n'
        self.assertEqual(self.rows(export, "groupby --by month(state.at)"), ["2024-01,1"])
        self.refuses(export, "groupby --by month(state.at) --type state.at=date:%s", "date:2001")
        self.assertEqual(self.rows(export, "groupby --by month(state.unix) --type state.unix=date:%s"), ["2024-01,1"])

    def test_a_file_is_read_once(self):
        path = self.write("t/a.csv", "v\n10\n")
        os.symlink("a.csv", self.folder / "t/latest.csv")
        os.link(path, self.folder / "t/same.csv")
        for inputs, total in (("t", 10), ("t/a.csv t/latest.csv t", 10), ("t/a.csv t/a.csv", 20)):
            self.assertEqual(self.job(f"groupby --sum v --input {inputs} --output -"), f"sum_v\n{total}\n")
        self.assertEqual(self.job("join --left t --right t --on v --output -"), "v\n10\n")

    def test_folders(self):
        self.write("t/year=2023/paid=true/a.csv", "v\n1\n")
        self.write("t/year=2024/paid=false/a.csv", "year,v\n2024,2\n")
        self.assertEqual(self.job("groupby --by year --sum v --input t --output -"), "year,sum_v\n2023,1\n2024,2\n")
        self.assertEqual(self.job("groupby --where paid=True --sum v --input t --output -"), "sum_v\n1\n")
        self.write("t/year=2024/paid=false/a.csv", "year,v\n2023,2\n")
        self.fails("groupby --by year --input t --output out", "year=2024", '"year"')
        self.assertFalse((self.folder / "out").exists())

    def test_edges_of_words(self):
        self.refuses("green tea\n", r"grep -E '\<tea\>'", r"\b")
        self.assertEqual(self.on("a\\<b\n", r"grep -E 'a\\<b'"), "a\\<b\t1\n")
