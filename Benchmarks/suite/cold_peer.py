"""The Zipf load of cold_part.py on PostgreSQL, with two standbys of which one must have synced each commit."""

import contextlib
import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from ladder_peers import PostgreSQL
from servers import Failure


@dataclass(frozen=True)
class Cost:
    """Of all three servers or nodes, for one turn."""

    operations: int
    cpu_seconds: float
    written_bytes: int
    p99_microseconds: float


def written_bytes(pid: int) -> int:
    """With the children that have ended."""
    return int(re.findall(r"\bwrite_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())[0])


def usage(roots: list[int]) -> tuple[float, int]:
    """The CPU seconds and the written bytes of servers and their backends."""
    ticks = written = 0
    for root in roots:
        for pid in (root, *map(int, Path(f"/proc/{root}/task/{root}/children").read_text().split())):
            # A backend may just have exited, and then counts for its parent.
            with contextlib.suppress(OSError):
                ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
                written += written_bytes(pid)
    return ticks / os.sysconf("SC_CLK_TCK"), written


class ReplicatedPostgreSQL(PostgreSQL):
    def __init__(self, cleanup: contextlib.ExitStack, scratch: Path, count: int, mebibytes: int) -> None:
        super().__init__(cleanup, scratch, f"--shared_buffers={mebibytes}MB")
        self._operations = 0
        self._sql.send(
            "CREATE TABLE counters (key integer, value bigint DEFAULT 0, profile text) WITH (fillfactor = 80);"
        )
        self._sql.send(
            f"INSERT INTO counters SELECT n, 0, repeat(lpad(n::text, 10, '0'), 100) FROM generate_series(0, {count - 1}) n;"
        )
        self._sql.ask("ALTER TABLE counters ADD PRIMARY KEY (key); VACUUM ANALYZE counters; CHECKPOINT; SELECT 1;")
        self._add_standbys(cleanup)
        (self._folder / "zipf.sql").write_text(
            f"\\set key int(exp(ln({count}) * random(0, 999999999) / 1e9) - 0.5) * 1000003 % {count}\n"
            "UPDATE counters SET value = value + 1 WHERE key = :key RETURNING value;\n"
        )

    def zipf(self, callers: int, seconds: int) -> Cost:
        """The CPU time of pgbench is left out."""
        flags = ["--no-vacuum", "--protocol=prepared", f"--client={callers}", f"--time={seconds}", "--log"]
        before = usage(self._roots)
        subprocess.run(
            [self._programs / "pgbench", *flags, "--file=zipf.sql"], check=True, capture_output=True, **self._options
        )
        (log,) = self._folder.glob("pgbench_log.*")
        latencies = sorted(int(line.split()[2]) for line in log.read_text().splitlines())
        log.unlink()
        after = usage(self._roots)
        self._operations += len(latencies)
        return Cost(len(latencies), after[0] - before[0], after[1] - before[1], latencies[len(latencies) * 99 // 100])

    def audit(self) -> None:
        if (stored := self._sum_of_counters()) != self._operations:
            raise Failure(f"wrong results of {self.name}: {self._operations} updates, but it stored {stored}")
