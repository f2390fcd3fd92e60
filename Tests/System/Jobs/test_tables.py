"""How tables are read."""

import decimal
import random

from support import JobTest, parse, table

SUM = "groupby --by city --count --sum amount"
CLEAN = "city,amount\nZürich,1234.50\nOslo,-4\nZürich,\n"


class TableTest(JobTest):
    def test_files_as_people_save_them(self):
        for content in (
            CLEAN,
            CLEAN.replace("\n", "\r"),
            CLEAN.replace("\n", ",\r\n") + ",,\r\n\r\n",
            CLEAN.replace(",", " , ").replace("city", "CITY"),
            CLEAN.replace("ü", "u\u0308", 1),
            '[{"city":"Zürich","amount":1234.50},\n {"city":"Oslo",\n"amount":-4,"x":["],"]},{"city":"Zürich"}\n]',
            CLEAN.replace(",", "\t").encode("utf-16"),
            "Report,2024\n" + CLEAN,
            "Sales, by city\nExported,today\n\n" + CLEAN,
            "# one\n# two, three\n" + CLEAN.replace("Oslo", "city,amount\nOslo"),
            "\ufeffsep=;\ncity;amount\nZürich;1.234,50\nOslo;\u22124\nZürich;N/A",
            'amount|city|note\n"1,234.50"|Zürich|"a|\nb"\n-4e0|Oslo|5" pipe\nnull|"Zürich"|\n',
            'city,amount,note\nZürich,+1\u00a0234.50,"say \\"hi\\", then"\nOslo,-4,\nZürich,NaN,\n',
            '{"city":"Z\\u00fcrich","amount":1234.50}\n{"amount":"-4","city":"Oslo","x":[{}]}\n{"city":"Zürich"}\n',
        ):
            with self.subTest(content):
                self.assertEqual(self.on(content, SUM).lower(), "city,count,sum_amount\noslo,1,-4\nzürich,2,1234.50\n")

    def test_the_run_says_what_it_found(self):
        self.on("Title\n\ncity;amount\nä;1,5\n".encode("cp1252"), SUM + " --encoding Windows-1252")
        self.assertIn('in: Windows-1252, separated by ";", 2 columns, header on line 3, decimal comma', self.errors)
        self.on("city,amount\nOslo,1\nOSLO,2\n", SUM)
        self.assertIn('has "Oslo" and "OSLO", which are different keys', self.errors)

    def test_two_readings_name_the_flag(self):
        for content, command, flag, result in (
            ("k;v\na;1.200\n", "groupby --sum v", "--decimal comma", "1200"),
            ('k,v\na,"1,200"\n', "groupby --sum v", "--decimal point", "1200"),
            ("a,b\nc,d\n", "groupby --count", "--no-header", "2"),
            ("land,2019,2020\na,1,2\n", "groupby --sum 2", "--header", "1"),
            ("a,b;1\nc,d;2\n", "groupby --sum 2", "--separator ;", "3"),
            ("k,v\na,1\nb,2\nTotal,3\n", "groupby --sum v", "--totals skip", "3"),
            ("k,v\nМосква,1\n".encode("cp1251"), "groupby --distinct k", "--encoding cp1251", "1"),
        ):
            with self.subTest(flag):
                self.refuses(content, command, flag.split()[0])
                self.assertEqual(self.on(content, f"{command} {flag}").splitlines()[1], result)

    def test_errors_have_file_line_column_and_value(self):
        start = 'city,amount\n"a\nb",1\n'
        self.refuses(start + "c,12 EUR\n", SUM, "in line 4", '"amount"', '"12 EUR"', "--bad-records")
        self.refuses(start + "c,1,200\n", SUM, "in line 4", 'column 3 has "200"')
        self.refuses(start + "c\n", SUM, "in line 4", '"amount" is absent')
        self.refuses(start + '"c,1\nd,2\n', SUM + " --bad-records 9", "in line 4", "not closed")
        self.refuses(start, "groupby --by town", '"town"', '"city", "amount"')
        self.refuses(CLEAN, "groupby --by Oslo", 'no column "Oslo"')
        self.refuses("a,a\n1,2\n", "groupby --sum a", "several columns")
        self.refuses('[{"a":1},{"a":2}', "groupby --sum a", "JSON array")
        self.refuses('{"a":1}\n{"a":1,}\n', "groupby --sum a", "line 2", "not a JSON object")
        self.refuses("\n" * 400 + CLEAN, SUM, "--title-lines")
        self.refuses("", SUM, "empty")

    def test_bad_rows_are_written_to_a_file(self):
        self.write("in", "city,amount\na,1\nb,x\na,2,3\n")
        self.job(f"{SUM} --bad-records 2 --input in --output out")
        self.assertEqual(self.parts("out"), [b"city,count,sum_amount\na,1,1\n"])
        lines = (self.folder / "out/_BAD").read_text().splitlines()
        self.assertEqual([line.split("\t")[4] for line in lines], ['"b,x"', '"a,2,3"'])

    def test_files_may_order_their_columns_differently(self):
        self.write("d/a", "k,v,w\na,1,10\n")
        self.write("d/b", "W;K;V\n100;a;2\n")
        self.assertEqual(self.job("sort --by 2 --input d --output -"), "k,v,w\na,1,10\na,2,100\n")
        self.write("d/c", "k,v,w,x\na,1,1,1\n")
        self.fails("sort --by v --input d --output -", "d/c", '"x"')

    def test_quoted_line_breaks_across_splits(self):
        noise = random.Random(2)
        pieces = ["\n", "\r\n", ",", '"', "x" * 300, "\n1,2\n"]
        rows = [["n", "text"], *([str(n), "".join(noise.choices(pieces, k=12))] for n in range(8000))]
        for place in ("", self.cluster()):
            self.assertTrue(
                parse(self.on(table(rows), f"sort --by n --quoting doubled --split 1 --partitions 3 {place}")) == rows
            )
            self.assertNotIn("again", self.errors)
        line = table(rows).count("\n") + 1
        self.refuses(table(rows) + "x,y\n", "groupby --sum n --split 1 --quoting doubled", f"line {line}:")

    def test_a_table_inside_a_cell_is_not_taken_for_rows(self):
        rows = [["n", "text"], [1, "a"], [1, "a"], [2, ("5," + "b" * 200 + "\n") * 20000], [3, "c"]]
        self.assertEqual(self.on(table(rows), "groupby --sum n --split 1 --bad-records 9"), "sum_n\n7\n")

    def test_numbers_are_exact(self):
        noise = random.Random(3)
        self.enterContext(decimal.localcontext(prec=1000))

        def number(size):
            value = decimal.Decimal(noise.randint(-(10**size), 10**size)).scaleb(noise.randint(-size, 2))
            return format(value, noise.choice("fe"))

        groups = {f"g{size:02}": [number(size) for _ in range(40)] for size in range(45)}
        groups["wide"] = ["1e300", "1e-300", "-1e300", "9" * 38, "9" * 38]
        text = table([["k", "v"], *([key, value] for key, values in groups.items() for value in values)])
        rows = parse(self.on(text, "groupby --by k --sum v --min v --max v --mean v"))[1:]
        self.assertEqual([row[0] for row in rows], list(groups))
        for key, *found in rows:
            values = [decimal.Decimal(value) for value in groups[key]]
            self.assertEqual([decimal.Decimal(cell) for cell in found[:3]], [sum(values), min(values), max(values)])
            self.assertLessEqual(abs(decimal.Decimal(found[3]) * len(values) - sum(values)) * 10**16, abs(sum(values)))
        for flag in ("", "--descending"):
            expected = sorted(parse(text)[1:], key=lambda row: decimal.Decimal(row[1]), reverse=bool(flag))
            self.assertEqual(parse(self.on(text, f"sort --by v --numeric {flag}"))[1:], expected)

    def test_limits(self):
        self.refuses("a," * 70000 + "\n", "groupby --count", "more than 65536 columns")
        self.refuses("k,v\na,1\na,1\n" + "a" * (65 << 20), "groupby --sum v --split 100", "64 MiB")
        self.refuses("v\n1e9999\n", "groupby --sum v", "more than 2000 digits")


class GuessTest(JobTest):
    def total(self, content, flags=""):
        return self.on(content, f"groupby --sum v {flags}").splitlines()[1]

    def test_a_name_among_the_values_does_not_make_the_header_data(self):
        for content in ("country,id,greeting\nIndonesia,id,halo\nItaly,it,ciao\n", "ort,art\nUlm,art\nRom,pop\n"):
            self.refuses(content, "groupby --count", "--header")
        self.assertEqual(self.on("tea,Oslo\nrum,Oslo\ngin,Rome\n", "groupby --count"), "count\n3\n")

    def test_a_later_file_repeats_a_name(self):
        self.write("a", "k,v\na,1\n")
        self.write("b", "k,v,v\na,2,30\n")
        self.fails("groupby --sum v --input a b --output -", "'b'", 'several columns "v"')
        self.assertEqual(self.job("groupby --by k --count --input a b --output -"), "k,count\na,2\n")
        self.assertEqual(self.job("groupby --sum 2 --input b b --output -"), "sum_v\n4\n")

    def test_json_keys_that_differ_in_case(self):
        start = ('{"v":1,"pad":"' + "x" * 100 + '"}\n') * 4000
        both = start + '{"v":2,"V":50}\n{"V":50,"v":3}\n{"v":null,"V":50}\n{"V":4}\n'
        self.assertEqual(self.total(both), "4009")
        for command in ("groupby --sum V", "sort --by v"):
            self.refuses(both, command, "line 4001", 'both "v" and "V"')
        self.assertEqual(self.on('{"a":{"v":1,"V":9}}\n', "groupby --sum a.v").split()[1], "1")
        self.write("a", '{"v":1,"V":10}\n')
        self.write("b", '{"v":2}\n')
        self.assertEqual(self.job("groupby --sum v,V --input a b --output -").split()[1], "3,10")

    def test_a_total_above_footnotes(self):
        for notes in ("* provisional,\n", "\nSource: census 2020,\r\nAll in euros,see above", "Source: census\n"):
            with self.subTest(notes):
                content = "k,v\na,1\nb,2\nTotal,3\n" + notes
                self.refuses(content, "groupby --sum v", "line 4", "--totals")
                self.assertEqual(self.on(content, "groupby --count --sum v --totals skip"), "count,sum_v\n2,3\n")
        self.refuses("n,k,v\n" + "x,a,1\n" * 999 + ",Total,999\nDraft,,\n", "groupby --sum v", "--totals")
        self.assertEqual(self.total("k,v\na,1\nTotal,7\nb,2\n"), "10")

    def test_a_total_above_many_footnotes(self):
        for rows, notes in ((2, 20), (50_000, 400)):
            for note in ("* see note {},\n", "Note {}: the figure is provisional\n"):
                with self.subTest(rows=rows, note=note):
                    content = "k,v\n" + "abcdefg,1\n" * rows + "Total,9\n" + "".join(map(note.format, range(notes)))
                    self.refuses(content, "groupby --sum v", f"line {rows + 2}", "--totals")
                    self.assertEqual(self.on(content, "groupby --count --sum v --totals skip").split()[1], f"{rows},{rows}")

    def test_a_split_between_total_and_footnote(self):
        rows = "k,v\n" + ("a" * 1021 + ",1\n") * 1023 + "Total,1023\n"
        self.refuses(rows + ("* note" * 100 + ",\n") * 4, "groupby --sum v --split 1", "--totals")

    def test_amounts(self):
        for content, result in (
            ('k,v\na,$1250.50\nb,(45.00)\nc,-$5\nd,$-1\ne,"($1,000)"\nf,$ (2)\ng,3\n', "200.50"),
            ("k;v\na;12,50 €\nb;-1.200\u00a0€\n", "-1187.50"),
            ("k;v\na;R$ 1,5\n", "1.5"),
            ("k,v\n" + ("a" * 100 + ",1\n") * 4000 + "b,£2\n", "4002"),
        ):
            self.assertEqual(self.total(content), result)
        for cell in ("(-5)", "-$-5", "$5€", "$5M", "(5", "1$2"):
            self.refuses(f"k,v\na,{cell}\n", "groupby --sum v", "not a number")
        self.refuses("k,v\na,€1.200\n", "groupby --sum v", "--decimal")
        self.assertEqual(self.on("k,v\na,$9\nb,$10\n", "topk --order v --count 1"), "k,v\nb,$10\n")

    def test_currencies_do_not_mix(self):
        self.write("a", "k,v\na,$1\n")
        self.write("b", "k,v\nb,2 €\nc,(3)\n")
        self.fails("groupby --sum v --input a b --output -", "b line 2", "another currency")
        self.assertEqual(self.job("sort --by k --input a b --output -"), "k,v\na,$1\nb,2 €\nc,(3)\n")
