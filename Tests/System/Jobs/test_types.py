"""The types of columns: what is inferred, checked and compared."""

from decimal import Decimal

from support import JobTest, parse

# More rows than the driver looks at before a job.
MANY = 40_000


class TypeTest(JobTest):
    def check(self, *cases):
        for content, command, rows in cases:
            with self.subTest(command=command, content=content[:60]):
                self.assertEqual(
                    " | ".join(self.on(content, command).splitlines()[1:]), rows
                )

    def test_conditions(self):
        bills = "id,net,paid,sent,due,state\n007,9,10,02/01/2024,2024-01-03,paid\n7,10,,13/01/2024,2024-01-02,open\n"
        kept = {
            "net<paid": "007",
            "paid=null": "7",
            "paid!=NULL": "007",
            "sent>due": "7",
            "id=007": "007",
            "id=7": "7",
            "sent<2024-01-05": "007",
            "sent>=05/01/2024": "7",
            "sent='2024-01-13'": "7",
            "state=paid": "007",
        }
        self.check(
            *(
                (bills, f'groupby --by id --where "{text}"', f"{key},1")
                for text, key in kept.items()
            )
        )
        refused = {
            "net<payd": "neither",
            "net<due": "dates",
            "due>2024-02-30": "impossible",
            "net>null": "null",
        }
        for text, word in refused.items():
            self.refuses(bills, f"groupby --where {text}", word)
        self.refuses(
            "price\n$9\n$20\n", "groupby --where price>$10", "line 2", "--type"
        )
        self.check(
            ("month\n01\n12\n", "groupby --where month=1", "1"),
            ("id\n" + "420\n" * MANY + "0420\n", "groupby --where id=420", str(MANY)),
        )

    def test_codes_and_text_that_look_like_values(self):
        parts = "part\n12E3\n12000\n12000\n"
        self.check(
            (parts, "groupby --where part=12E3", "1"),
            ("part\n" + "12000\n" * MANY + "12e3\n", "groupby --where part=12e3", "1"),
            ("v\n1000\n", "groupby --where v=1e3", "1"),
            ("code\n003.1\n3.10\n", "groupby --where code=003.1", "1"),
            ("k\n7.0\n10\n7\n", "groupby --by k --type k=number", "7,2 | 10,1"),
        )
        self.refuses(parts, "groupby --where part=12000", "line 2", "--type")
        self.refuses("ends\n12/2023\n", "groupby --where ends>=01/2024", "--type")
        self.refuses("opens\n13:00:00\n", "groupby --where opens<=13:00", "--type")
        self.check(("v\n10\n9\n", "sort --by v", "9 | 10"), ("v\n10\n9\n", "sort --by v --type v=text", "10 | 9"))

    def test_amounts_after_the_first_and_a_dated_footnote(self):
        footed = "k,v\na,1\nb,2\nTotal,3\nExported Jan 5, 2024\n"
        self.check(
            ('v\n$1.00\n"$1,250.50"\n($45.00)\n-$0.25\n"12,34,567.00"\n', "groupby --sum v", "1235773.25"),
            (footed, "groupby --sum v --totals skip", "3"),
        )
        self.refuses(footed, "groupby --sum v", "--totals")
        self.refuses('v\n$1.00\n"$1234,567.00"\n', "groupby --sum v", "line 3")

    def test_dates(self):
        times = "at\n2024-03-31T23:30:00-02:00\n2024-04-01 01:00:00.50Z\nNA\n"
        self.check(
            (
                times,
                "groupby --min at --max at",
                "2024-04-01 01:00:00.50Z,2024-03-31T23:30:00-02:00",
            ),
            (
                times,
                "groupby --by year(at),month(at),day(at),hour(at)",
                ",,,,1 | 2024,2024-04,2024-04-01,2024-04-01T01:00,2",
            ),
            ("d\n1 Feb 2024\n3-Jan-2024\n", "sort --by d", "3-Jan-2024 | 1 Feb 2024"),
            (
                "d\n2024-02-01\nnever\n2024-01-03\n",
                "sort --by d",
                "2024-01-03 | 2024-02-01 | never",
            ),
            (
                "d\n1/13/2024 1:00 PM\n1/13/2024 12:10 AM\n",
                "groupby --min d",
                "2024-01-13 00:10",
            ),
            ("d\n86400\n", "groupby --max d --type d=date:%s", "1970-01-02T00:00:00Z"),
            (
                "a,n\nx,9\ny,1\nx,10\n",
                "sort --by a:desc,n:number:desc",
                "y,1 | x,10 | x,9",
            ),
        )
        self.refuses(
            "d\n2024-02-29\n2023-02-29\n",
            "sort --by d",
            "in line 3",
            '"d"',
            "impossible",
        )
        self.refuses(
            "d\n13/01/2024\n01/13/2024\n", "sort --by d", "line 3", "day first"
        )
        self.refuses("d\n1\n", "sort --by d --type e=text", 'no column "e"')

    def test_the_flag_of_a_refusal_works(self):
        for content, command, flag, rows in (
            ("d\n01/02/2024\n", "groupby --min d", "--type 'd=date:mdy'", "2024-01-02"),
            (
                "d\n1/31/24\n",
                "groupby --min d",
                "--type 'd=date:%m/%d/%y'",
                "2024-01-31",
            ),
            ("list\tv\n3,4\t1.500\n", "groupby --sum v", "--decimal point", "1.500"),
            (
                "v,k\n" + "1.000,a\n" * MANY + '"0,5",b\n',
                "groupby --max v",
                "--decimal comma",
                "1000",
            ),
            ('k\tv\n"\t1\n"\t2\n', "groupby --sum v", "--quoting off", "3"),
            (
                "k,v,p\na,1,50%\nb,1,50%\nSum,2,100%\n",
                "groupby --sum v",
                "--totals skip",
                "2",
            ),
            (
                "a,b\nc,d\ne,f,g\nh,i,j\nk,l,m\n",
                "groupby --count --header",
                "--title-lines 0 --short-rows fill",
                "4",
            ),
            ("k,v\na,1\nb\n", "groupby --count --sum v", "--short-rows fill", "2,1"),
        ):
            with self.subTest(flag):
                self.refuses(content, command, flag)
                self.check((content, f"{command} {flag}", rows))

    def test_ordinary_input(self):
        late = '{"a":1}\n' * MANY + '{"a":2,"b":{"c":3}}\n'
        self.check(
            ("k,v,w\na,1\nb,2,3\n", "sort --by k --short-rows fill", "a,1, | b,2,3"),
            ('\ufeffkey,v\na,1\n\ufeff"Key","V"\nb,2\n', "groupby --sum v", "3"),
            ("# t x\n1 2\n3 4\n", "groupby --sum t", "4"),
            ("v\na|b\na\n", "groupby --by v", "a,1 | a|b,1"),
            (
                "v\n1\n-inf\n3\n",
                "groupby --min v --max v --sum v --median v",
                "-inf,3,-inf,1",
            ),
            (
                "k,v,\n" + "a,1,\n" * MANY + "b,2,x\n",
                "topk --order v --count 1",
                "b,2,x",
            ),
            ('{"a.b":1}\n{"a":{"b":2}}\n', "groupby --sum a.b", "3"),
            (late, "groupby --sum a*b.c", "6"),
            (late, "topk --order a --count 1", '2,"{""c"":3}"'),
            ("c\nNA\nZA\nnull\n", "groupby --distinct c", "2"),
            (
                "net-price,n\n0.1,3\n1e40,1\n5,\n",
                "groupby --sum (net-price+1)*n-1",
                "1" + "0" * 39 + "2.3",
            ),
        )
        self.refuses(late, "groupby --sum b.d", 'no column "b.d"')
        self.refuses(
            "key,v\na,1\nv,key\n2,b\n", "groupby --by key", "line 3", "another order"
        )
        self.assertEqual(
            self.on('{"k":1}\n{}\n', "groupby --by k --format jsonl"),
            '{"k":null,"count":1}\n{"k":1,"count":1}\n',
        )

    def test_folders_are_columns(self):
        self.write("d/city=K%C3%B6ln/a", "v\n1\n")
        self.write("d/city=__HIVE_DEFAULT_PARTITION__/a", "v\n2\n")
        self.assertEqual(
            self.job("sort --by v --input d --output -"), "v,city\n1,Köln\n2,\n"
        )
        self.assertEqual(
            self.job("sort --by v --input d/city=K%C3%B6ln --output -"), "v\n1\n"
        )

    def test_a_doubt_is_passed_on(self):
        self.refuses(
            self.on("k;v\na;1.200\n", "sort --by k"), "groupby --sum v", "--decimal"
        )

    def test_a_late_row_decides_on_a_cluster_too(self):
        content = "d;v\n" + "01/02/2024;1.000\n" * 3 * MANY + "02/13/2024;0,5\n"
        for place in ("--workers 2", self.cluster()):
            self.check(
                (
                    content,
                    f"groupby --min d --sum v --split 1 {place}",
                    f"2024-01-02,{3000 * MANY}.5",
                )
            )

    def test_keys_of_a_join(self):
        self.write("a", "id,x\n1,a\n2,b\nNULL,c\n")
        self.write("b", "id,y\n1,d\n2.0,e\nNULL,f\n")
        command = "join --left a --right b --on id --output -"
        self.assertEqual(self.job(command), "id,x,y\n1,a,d\n2,b,e\n")
        self.assertEqual(self.job(command + " --type id=text"), "id,x,y\n1,a,d\n")
        self.assertIn('warning: the left key "2" and the right key "2.0"', self.errors)
        self.assertEqual(
            self.job(command + " --type id=number"), "id,x,y\n1,a,d\n2,b,e\n"
        )
        self.assertNotIn("warning", self.errors)

    def test_a_hot_key_and_a_median_beyond_memory(self):
        count = 3_000_000
        self.write(
            "hot", "k,v\n" + "".join(f"a,{n * 7 % count}\n" for n in range(count))
        )
        self.write("two", "k,w\na,x\na,y\n")
        for sides in ("--left two --right hot", "--left hot --right two"):
            self.assertEqual(
                self.within_budget(f"join {sides} --on k").count(b"\na,"), 2 * count
            )
        result = parse(
            self.within_budget(
                "groupby --median v --percentile 99.9:v --input hot"
            ).decode()
        )
        self.assertEqual(
            result,
            [
                ["median_v", "p99.9_v"],
                [str((count - 1) * Decimal(p)) for p in ("0.5", "0.999")],
            ],
        )
