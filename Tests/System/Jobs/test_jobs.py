"""The built-in jobs."""

import json
import random
import subprocess

from harness import Node, wait_for
from support import CYCLADES, JobTest, parse, table

SALES = "city,item,amount\nOslo,a,10.50\nBern,b,NA\nOslo,b,4.00\nOslo,a,2\nRome,=1+1,-3\n"


class JobsTest(JobTest):
    def test_groupby(self):
        self.assertEqual(
            self.on(SALES, "groupby --max amount --by city --count --mean 3 --distinct item"),
            "city,max_amount,count,mean_amount,distinct_item\nBern,,1,,1\nOslo,10.50,3,5.50,2\nRome,-3,1,-3,1\n",
        )
        self.assertEqual(
            self.on(SALES, "groupby --by city,item --sum amount --where amount>=3 --where item!=b --format jsonl"),
            '{"city":"Oslo","item":"a","sum_amount":10.50}\n',
        )
        self.assertEqual(self.on(SALES, "groupby --count --where city=Kiel"), "count\n0\n")
        self.refuses(SALES, "groupby --where 'amount>1 and amount<5'", "repeat --where")

    def test_groupby_gives_the_same_bytes_when_it_spills(self):
        text = "k,v\n" + "".join(f"{n * 7919 % 20000:01000},{n % 3}\n" for n in range(40000))
        command = "groupby --by k --sum v --distinct v --split 8"
        result = self.on(text, command)
        self.assertEqual(sum(int(row[1]) + int(row[2]) for row in parse(result)[1:]), 39999 + 40000)
        self.assertTrue(self.on(text, command + " --memory 64 --workers 2") == result)

    def test_a_folder_for_other_tools(self):
        self.write("in", SALES)
        self.job("groupby --by city --where city=Oslo --partitions 3 --format tsv --input in --output out")
        self.assertEqual(self.parts("out"), [b"city\tcount\nOslo\t3\n"])
        self.assertEqual({path.name for path in (self.folder / "out").glob("[!p]*")}, {"_MANIFEST", "_SUCCESS"})
        self.assertEqual(self.job("groupby --sum count --input out --output -"), "sum_count\n3\n")
        self.job("sort --by city --input in --output out --overwrite --compress gzip")

    def test_topk_and_sort(self):
        self.assertEqual(
            self.on(SALES, "topk --by city --order amount --count 2 --columns 3"), "amount\n10.50\n4.00\n-3\n"
        )
        least = "topk --order amount --ascending --count 1 --escape-formulas"
        self.assertEqual(self.on(SALES, least), 'city,item,amount\nRome,"\'=1+1",-3\n')
        self.assertEqual(self.on(SALES, "sort --by amount --numeric --columns 3"), "amount\n-3\n2\n4.00\n10.50\nNA\n")
        self.assertEqual(self.on("9 a\n10 b\n-1.5\n", "sort --numeric --descending"), "10 b\n9 a\n-1.5\n")
        self.assertEqual(self.on("b\r\na\r\n", "sort"), "a\r\nb\r\n")
        self.assertEqual(self.on("a,b a,b", "wordcount --format csv"), 'word,count\n"a,b",2\n')

    def test_join(self):
        self.write("orders", "who,note\nc1,book\nc2,pen\n,lost\n")
        self.write("people", '{"id":"c1","note":7}\n{"id":"c1","note":8}\n{"note":9}\n')
        command = "join --left orders --right people --on who=id --output -"
        self.assertEqual(self.job(command), "who,note,note_right\nc1,book,7\nc1,book,8\n")
        rows = [json.loads(line) for line in self.job(command + " --how left --format jsonl").splitlines()]
        self.assertEqual([row["note_right"] for row in rows], [None, 7, 8, None])
        self.assertEqual(len(parse(self.job("join --left people --right people --on id --output -"))), 5)

    def test_join_with_repeated_keys_on_both_sides(self):
        # One key has more rows than a batch, and one more than a reducer keeps in memory.
        large = [[f"k{n % 1500}", f"a,{n}"] for n in range(4000)] + [["hot", str(n)] for n in range(2500)]
        large += [["wide", f"{n:050000}"] for n in range(30)]
        keys = ["hot", "wide"] * 2 + [f"k{n}" for n in range(1600) for _ in range(n % 3)]
        tables = {"large": large, "small": [[key, str(n)] for n, key in enumerate(keys)]}
        for name, rows in tables.items():
            self.write(name, table([["k", name], *rows]))
        for left, right in (("large", "small"), ("small", "large")):
            matches = {}
            for key, value in tables[right]:
                matches.setdefault(key, []).append(value)
            ordered = sorted(tables[left], key=lambda row: row[0])
            expected = [[*row, value] for row in ordered for value in matches.get(row[0], [""])]
            found = parse(self.job(f"join --left {left} --right {right} --on k --how left --output -"))
            self.assertTrue(found[1:] == expected, left)

    def test_a_join_does_not_multiply_what_it_shuffles(self):
        self.write("left", "k,a\n" + "x,1\n" * 1000)
        self.write("right", "k,b\n" + "x,2\n" * 12)
        summary = json.loads(self.job("join --left left --right right --on k --output out --json"))
        self.assertEqual(summary["pairs"], 1012)

    def test_join_with_a_store(self):
        port = Node(self.processes).serve_alone(CYCLADES).cluster
        command = ["redis-cli", "-p", str(port), "SET", "c:1", 'a,"\nb']
        wait_for(lambda: subprocess.run(command, capture_output=True, check=False).stdout == b"OK\n")
        self.write("orders", "id;item\n1;book\n2;pen\n")
        output = self.job(f"join --left orders --right redis://127.0.0.1:{port}/c: --on id --separator ; --output -")
        self.assertEqual(parse(output), [["id", "item", "value"], ["1", "book", 'a,"\nb']])

    def test_kmeans(self):
        noise = random.Random(4)
        clusters = [[[noise.gauss(centre, 1) for _ in range(5)] for _ in range(50)] for centre in (-20, 0, 30)]
        text = table([["name", *"abcde"], *(["p", *point] for cluster in clusters for point in cluster)])
        header, *rows = parse(self.on(text, "kmeans --k 3"))
        self.assertEqual(header, ["cluster", "count", *"abcde"])
        for row, cluster in zip(rows, clusters, strict=True):
            for cell, values in zip(row[2:], zip(*cluster, strict=True), strict=True):
                self.assertAlmostEqual(float(cell), sum(values) / 50)
        self.assertEqual(parse(self.on("1 1  1\n3 3 3\n", "kmeans --k 1"))[1], ["0", "2", "2.0", "2.0", "2.0"])
        self.refuses("1 1\n1 1\n", "kmeans --k 2", "only 1 different")

    def test_pagerank(self):
        # With d = 0.85, the ranks solve a = (1 - d + d * b) / 2 and a + b = 1.
        for text in ("# a graph\n# From\tTo\n1\t2\n1\t2\n", "target,source\nb,a\n", "1 2\n"):
            ranks = [float(row[1]) for row in parse(self.on(text, "pagerank"))[1:]]
            self.assertEqual([round(rank, 7) for rank in ranks], [round(1 / 2.85, 7), round(1.85 / 2.85, 7)])
        self.refuses("a\t1\tb\nb\t1\ta\n", "pagerank", "--from")

    def test_what_is_not_a_flag_is_refused(self):
        self.refuses("a,1\n", """groupby '{"by":[0],"number":1}'""", "Unexpected argument")
        self.refuses("a\n", "wordcount --home 127.0.0.1:0", "Unknown option")
        self.refuses("a\n", "wordcuont", "unknown job", "wordcount")
        self.refuses("a\n", "wordcount --rounds 2", "no rounds")
        self.refuses("a\n", "grep -E (", "invalid regular expression")
