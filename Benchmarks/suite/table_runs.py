"""Generates the tables of table_jobs.py, and runs one job with Cyclades or a peer."""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rounds import cpu_seconds, output_of
from servers import Failure, note
from table_jobs import JOBS, generator

# Each name has an input format and an output format.
FORMATS = {"parquet": ("parquet", "parquet"), "csv": ("csv", "csv"), "csv-parquet": ("csv", "parquet")}


@dataclass(frozen=True)
class Usage:
    """CPU seconds, and the peak resident memory of the largest process."""

    total: float
    driver: float
    busiest_worker: float
    peak_mib: float


@dataclass(frozen=True)
class Runner:
    cyclades: Path
    # An interpreter with DuckDB and Polars, and tpchgen-cli beside it.
    python: Path
    data: Path
    output: Path
    rows: int

    def peer(self, *arguments: object) -> Any:
        return json.loads(output_of(self.python, Path(__file__).with_name("table_peers.py"), *arguments, timeout=3600))

    def table(self, name: str, kind: str) -> Path:
        path = self.data / str(self.rows) / f"{name}.{kind}"
        if path.exists():
            return path
        note(f"generating {path}")
        path.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=path.parent) as folder:
            partial = Path(folder, path.name)
            if name == "lineitem":
                flags = ("--tables", name, "--scale-factor", self.rows / 6e6, "--output-dir", folder)
                output_of(self.python.with_name("tpchgen-cli"), kind, *flags)
            else:
                query = generator(name, self.rows) if kind == "parquet" else f"from '{self.table(name, 'parquet')}'"
                self.peer("execute", f"copy ({query}) to '{partial}'")
            return partial.rename(path)

    def sources(self, job: str, formats: str) -> list[Path]:
        return [self.table(name, FORMATS[formats][0]) for name in JOBS[job].tables]

    def command(self, job: str, formats: str, flags: Sequence[object] = ()) -> list[str]:
        first, *others = self.sources(job, formats)
        inputs = ["--left", first, "--right", *others] if others else ["--input", first]
        # The peers do not fsync either.
        output = ["--format", FORMATS[formats][1], "--output", self.output, "--overwrite", "--no-sync"]
        words = [self.cyclades, "mapreduce", *JOBS[job].flags.split(), *inputs, *output, "--threads", 2, *flags]
        return [str(word) for word in words]

    def clear_output(self) -> None:
        shutil.rmtree(self.output, ignore_errors=True)
        self.output.mkdir(parents=True)

    def run(self, job: str, formats: str, *flags: object) -> Usage:
        command = self.command(job, formats, flags)
        self.clear_output()
        with tempfile.TemporaryFile("w+") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
            busiest = _watch_workers(process.pid) if "--workers" in flags else 0
            # Until the driver is reaped, its own time can be told from that of its children.
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
            driver = cpu_seconds(process.pid)
            _, status, usage = os.wait4(process.pid, 0)
            if status != 0:
                log.seek(0)
                raise Failure(
                    f"{shlex.join(command)} ended with {os.waitstatus_to_exitcode(status)}: {log.read()[-500:]}"
                )
        return Usage(usage.ru_utime + usage.ru_stime, driver, busiest, usage.ru_maxrss / 1024)


def _watch_workers(driver: int) -> float:
    """The CPU time of the driver's busiest child, sampled until the driver exits."""
    busiest = 0.0
    while not os.waitid(os.P_PID, driver, os.WEXITED | os.WNOWAIT | os.WNOHANG):
        # Threads and children may exit at any moment.
        with contextlib.suppress(OSError):
            for children in Path(f"/proc/{driver}/task").glob("*/children"):
                for child in children.read_text().split():
                    busiest = max(busiest, cpu_seconds(int(child)))
        time.sleep(0.02)
    return busiest
