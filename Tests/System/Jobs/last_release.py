"""Runs random jobs with the last release and with this build. Each difference must be a listed correction."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import duckdb
import pyarrow.parquet as pq
from support import CYCLADES, JobTest, parse
from typed_columns import read
from typed_tables import Case

RELEASE = Path(os.environ["RELEASE"]).resolve()


def rows(case, program):
    """The rows of all parts in order, or None if the job fails."""
    env = {name: value for name, value in os.environ.items() if program == CYCLADES or name != "CYCLADES_PARQUET"}
    command = [program, "mapreduce", *case.flags]
    if subprocess.run(command, cwd=case.folder.parent, env=env, capture_output=True, timeout=600, check=False).returncode:
        return None
    parts = sorted((case.folder / "out").glob("part-*"))
    if case.output == "parquet":
        tables = [read(part, "parquet").values() for part in parts]
        return [str(pq.read_table(parts[0]).schema), *(row for table in tables for row in zip(*table, strict=True))]
    header = case.output == "csv"
    return [line for index, part in enumerate(parts) for line in part.read_bytes().splitlines()[header and index > 0 :]]


def only_quotes_differ(case, old, new):
    """CSV has empty text, and text such as NA, in quotes."""
    cells = [parse(b"\n".join(lines).decode(errors="surrogateescape")) for lines in (old, new) if case.output == "csv"]
    return bool(cells) and cells[0] == cells[1]


# Functions of a case and both results, one for each correction since the last release that CHANGELOG.md lists.
# A job that the release refused may also succeed now.
CORRECTIONS = [only_quotes_differ]


class LastRelease(JobTest):
    def test_random_jobs(self):
        database = self.enterContext(duckdb.connect())
        first, count = int(os.environ.get("TABLE_FIRST_SEED", "0")), int(os.environ.get("TABLE_SEEDS", "200"))
        compared = 0
        for seed in range(first, first + count):
            case = Case(seed, self.folder / str(seed), database)
            case.folder.mkdir(exist_ok=True)
            case.prepare()
            old, new = rows(case, RELEASE), rows(case, CYCLADES)
            with self.subTest(seed=seed, command=shlex.join(case.flags)):
                self.assertIsNotNone(new)
                if old is not None and not any(correction(case, old, new) for correction in CORRECTIONS if old != new):
                    compared += 1
                    self.assertEqual(new, old)
            shutil.rmtree(case.folder)
        self.assertGreater(compared, count * 0.8)
