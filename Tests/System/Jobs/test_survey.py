"""Surveys of all rows, which run as tasks before the job."""

import json
import signal

from harness import wait_for
from support import JobTest

PADDING = "x" * 500
ROWS = 5000
# Only a later row can tell whether 1.200 has decimals.
DOUBTFUL = "k;v;note\n" + f"a;1.200;{PADDING}\n" * ROWS
SUM = "groupby --sum v --split 1"


class SurveyTest(JobTest):
    def assert_surveyed(self):
        self.assertIn("reading all rows", self.errors)
        self.assertEqual(list(self.folder.rglob("*survey*")) + list(self.folder.rglob("*.stage-*")), [])

    def test_the_last_split_decides_on_every_runner(self):
        cluster = self.cluster()
        for place in ("--threads 1", "--threads 3", "--workers 2", "--workers 2 --ledger log", cluster):
            with self.subTest(place):
                self.assertEqual(self.on(DOUBTFUL + "a;0,5;\n", f"{SUM} {place}"), f"sum_v\n{1200 * ROWS}.5\n")
                self.assert_surveyed()
        self.assertIn("-survey", self.job(f"list {cluster}"))

    def test_late_keys_keep_the_order_of_the_input(self):
        rows = [{"n": n, "note": PADDING} for n in range(ROWS)]
        rows[3500]["z"] = 1
        rows[-1].update(a=2, z=3)
        text = "".join(json.dumps(row) + "\n" for row in rows)
        output = self.job("sort --by n --numeric --split 1 --workers 3 --input - --output -", text.encode())
        self.assertEqual(output.splitlines()[0], "n,note,z,a")
        self.assert_surveyed()

    def test_bad_rows_are_left_to_the_job(self):
        self.write("in", DOUBTFUL + "a;1;2;3\na;0,5;\n")
        self.job(f"{SUM} --bad-records 1 --input in --output out")
        self.assertEqual(len((self.folder / "out/_BAD").read_text().splitlines()), 1)
        self.assert_surveyed()

    def test_a_failed_survey_names_the_line(self):
        self.refuses(DOUBTFUL + 'a;0,5;"open\n', SUM, f"in line {ROWS + 2}", "not closed")
        self.assert_surveyed()

    def test_an_invalid_job_keeps_the_earlier_output(self):
        self.write("in", f'{{"v":1,"note":"{PADDING}"}}\n' * ROWS)
        self.job(f"{SUM} --input in --output out")
        self.fails(f"{SUM} --by absent --input in --output out --overwrite", '"absent"')
        self.assertEqual(self.parts("out"), [b"sum_v\n%d\n" % ROWS])
        self.assert_surveyed()

    def test_without_a_temporary_folder(self):
        self.env["TMPDIR"] = str(self.folder / "absent")
        self.write("in", DOUBTFUL + "a;0,5;\n")
        for _ in ("a new output", "an existing output"):
            self.job(f"{SUM} --input in --output out --overwrite")
            self.assert_surveyed()

    def test_interruption(self):
        self.write("in", f'{{"v":1,"note":"{PADDING}"}}\n' * ROWS)
        job = self.start_job(f"{SUM} --by late --input in --output out {self.cluster(workers=0)}")
        wait_for(lambda: list(self.folder.glob("*survey*/_JOB")))
        job.send_signal(signal.SIGINT)
        self.assertNotEqual(job.wait(60), 0)
        self.errors = job.log.read_text()
        self.assert_surveyed()
        self.assertFalse((self.folder / "out").exists())
