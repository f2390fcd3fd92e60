"""`stream`, `pipe`, and jobs that share a cluster."""

import json
import signal
from pathlib import Path

from harness import wait_for
from support import JobTest

TEXT = "".join(f"w{n * n % 97} {'x' * 100}{n % 5}\r\n" for n in range(25000))


class StreamingTest(JobTest):
    def test_word_count(self):
        self.write(
            "map",
            '{ for (i = 1; i <= NF; i++) print $i "\\t1" }\nEND { print "reporter:counter:G,lines," NR | "cat >&2" }',
        )
        self.write(
            "sum", 'NR > 1 && $1 != k { print k "\\t" n; n = 0 }\n{ k = $1; n += $2 }\nEND { if (NR) print k "\\t" n }'
        )
        expected = self.on(TEXT, "wordcount")
        for flags in ("", "--workers 2 --combiner 'awk -f sum'", self.cluster("--allow-commands")):
            command = f"stream --mapper 'awk -f map' --reducer 'awk -f sum' --split 1 --json {flags}"
            self.assertEqual(self.on(TEXT, command), expected)
            self.assertEqual(json.loads(self.errors.splitlines()[-1])["counters"], {"G.lines": 25000})

    def test_a_combiner_in_several_batches_loses_nothing(self):
        command = "stream --mapper 'seq -f %0300g 90000' --combiner cat --reducer 'uniq | wc -l' --memory 64"
        self.assertEqual(self.on("a", command), "90000\n")

    def test_a_mapper_runs_for_each_file_and_need_not_read_it(self):
        self.write("d/a", TEXT)
        self.write("d/b", "x")
        self.assertEqual(
            self.job("stream --mapper 'echo $mapreduce_map_input_file' --input d --output -"), "d/a\nd/b\n"
        )

    def test_a_failure_is_retried_and_then_shown(self):
        for workers in (0, 1):
            flaky = f"'cat; if mkdir once{workers} 2>&-; then kill -9 $$; fi'"
            self.assertEqual(self.on("a\n", f"stream --mapper {flaky} --workers {workers}"), "a\n")
            broken = "'(cat; echo bad $((6 * 7)) >&2; exit 3) | cat'"
            self.refuses("a\n", f"stream --mapper cat --reducer {broken} --workers {workers}", "code 3", "bad 42")
        self.refuses("a\n", f"stream --mapper cat {self.cluster()}", "--allow-commands")

    def test_an_interruption_ends_the_commands(self):
        self.write("in", "a\n")
        pid = self.write("pid", "")
        job = self.start_job("stream --mapper 'sleep 100 & echo $! > pid; wait' --input in --output out")
        program = Path(f"/proc/{wait_for(pid.read_text).strip()}/exe")
        job.send_signal(signal.SIGINT)
        self.assertEqual(job.wait(60), 1)
        wait_for(lambda: not program.exists(), seconds=30)
        self.assertFalse((self.folder / "out").exists())

    def test_pipe(self):
        halves = ["a 5\nb 1\n", "a 7\na 6\n"]
        for job in ("wordcount", "sort", "grep a"):
            pairs = "".join(self.job(f"pipe map {job}", half.encode()) for half in [*halves, ""])
            self.assertEqual(
                self.job(f"pipe reduce {job}", pairs.encode()), self.on("".join(halves), f"{job} --partitions 1")
            )
        self.assertEqual(self.attempt("pipe reduce wordcount", b"a\t1\n").returncode, 1)

    def test_a_job_overtakes_another_on_the_same_workers(self):
        cluster = self.cluster("--allow-commands")
        self.write("text", TEXT)
        mapper = "touch begun; until test -e go; do sleep 0.1; done; cat"
        slow = self.start_job(f"stream --mapper '{mapper}' --input text --output out --split 1 {cluster}")
        wait_for((self.folder / "begun").exists)
        self.assertEqual(self.on(TEXT, f"wordcount --split 1 {cluster}"), self.on(TEXT, "wordcount"))
        self.write("go", "")
        self.assertEqual(slow.wait(120), 0)
        self.assertEqual(b"".join(self.parts("out")).count(b"\n"), 25000)

    def test_shared_folders_spare_the_driver(self):
        self.write("d/in", TEXT)
        for shared, is_direct in ((self.folder, True), (self.write("other/a", "").parent, False)):
            cluster = self.cluster(f"--shared {shared}", workers=1)
            self.job(f"sort --input d --output out --overwrite {cluster}")
            self.assertTrue(b"".join(self.parts("out")).decode() == "".join(sorted(TEXT.splitlines(True))))
            # These count read and write, which the worker does not use for sockets.
            counts = dict(line.split(": ") for line in Path(f"/proc/{self.workers[0].pid}/io").read_text().splitlines())
            self.assertEqual([int(counts[name]) >= len(TEXT) for name in ("rchar", "wchar")], [is_direct] * 2)

    def test_missing_credentials_and_launchers_are_one_line(self):
        self.env.update(PATH=str(self.folder), AWS_ENDPOINT_URL="http://127.0.0.1:1")
        for flags, word in (
            ("--input s3://bucket/a", "AWS_ACCESS_KEY_ID"),
            ("--input in --launch slurm", "'srun'"),
            ("--input in --launch kubernetes", "'kubectl'"),
        ):
            self.fails(f"wordcount {flags} --output out", word)
            self.assertEqual(self.errors.count("\n"), 1)

    def test_a_reader_may_stop_early_and_knows_its_task(self):
        command = "stream --mapper cat --partitions 2 --reducer 'yes $mapreduce_task_partition | head -n 1'"
        self.assertEqual(self.on("a\n", command), "0\n1\n")
        self.refuses("a\n", "stream --mapper '(exit 3) | yes | head -n 1'", "code 3")
