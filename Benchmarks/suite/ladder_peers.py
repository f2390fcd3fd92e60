"""The ladder's update on one PostgreSQL and on one Valkey. Both sync each update before they reply."""

import abc
import contextlib
import os
import pwd
import re
import secrets
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from dialogue import Dialogue
from loads import Load
from rounds import cpu_seconds, output_of
from rungs import Rung, Turn
from servers import Failure, deferred_interrupts, free_ports, note
from stores import Peer, running

# For each connection, before a turn begins.
WARM_UP_UPDATES = 20


class _Child:
    """A process that `cleanup` ends with the signal `stop`."""

    def __init__(self, cleanup: contextlib.ExitStack, command: list[object], stop: int, **options: Any) -> None:
        words = [str(word) for word in command]
        self._name = Path(words[0]).name
        self._log = cleanup.enter_context(tempfile.TemporaryFile("a+"))  # noqa: SIM115
        with deferred_interrupts():
            self.process = cleanup.enter_context(
                subprocess.Popen(words, stdout=self._log, stderr=self._log, start_new_session=True, **options)
            )
            # After Ctrl-C, Popen itself waits only a quarter of a second.
            cleanup.callback(self.process.wait)
            cleanup.callback(self.process.send_signal, stop)

    def failure(self) -> Failure:
        self._log.seek(0)
        return Failure(f"{self._name} has failed or hangs: {self._log.read()[-500:].strip()}")

    def wait_until(self, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 120
        while self.process.poll() is None and time.monotonic() < deadline:
            if is_done():
                return
            time.sleep(0.05)
        raise self.failure()


class Database(abc.ABC):
    """A server with the counters of one rung, and its own load generator."""

    name: str
    _environment: Mapping[str, str] | None = None

    @abc.abstractmethod
    def pids(self) -> list[int]: ...

    @abc.abstractmethod
    def prepare(self, rung: Rung) -> None: ...

    @abc.abstractmethod
    def _generator(self, rung: Rung) -> list[object]:
        """A command that makes updates until it is killed."""

    @abc.abstractmethod
    def _updates(self) -> int:
        """The server's count of updates since `prepare`, which is cheap to read."""

    @abc.abstractmethod
    def _sum_of_counters(self) -> int: ...

    def turn(self, rung: Rung, seconds: float) -> Turn:
        """Measures a window of a running load, so that the peer is not charged for opening connections."""
        with contextlib.ExitStack() as cleanup:
            warm = self._updates() + WARM_UP_UPDATES * rung.callers
            generator = _Child(cleanup, self._generator(rung), signal.SIGKILL, env=self._environment)
            generator.wait_until(lambda: self._updates() >= warm)
            first, started, before = self._updates(), time.monotonic(), self._clocks(generator)
            time.sleep(seconds)
            generator.wait_until(lambda: self._updates() > first)
            last, ended, after = self._updates(), time.monotonic(), self._clocks(generator)
        return Turn(last - first, ended - started, sum(cpu - before.get(pid, 0) for pid, cpu in after.items()))

    def check(self, rung: Rung) -> None:
        counted, stored = self._updates(), self._sum_of_counters()
        # Updates of the killed generator may still commit, and PostgreSQL also counts its own ANALYZE.
        if abs(counted - stored) > rung.callers + stored // 1000:
            raise Failure(f"wrong results of {self.name}: it counted {counted} updates, but stored {stored}")

    def _clocks(self, generator: _Child) -> dict[int, float]:
        clocks = {}
        for pid in (*self.pids(), generator.process.pid):
            # A background worker may just have exited.
            with contextlib.suppress(OSError):
                clocks[pid] = cpu_seconds(pid)
        return clocks


class Valkey(Database):
    """INCR from redis-benchmark, without pipelining."""

    _KEY = "user__rand_int__"

    def __init__(self, cleanup: contextlib.ExitStack, program: str, scratch: Path) -> None:
        (self._store,) = cleanup.enter_context(running(scratch, Peer(program)))
        self.name = self._store.name

    def pids(self) -> list[int]:
        return list(self._store.pids().values())

    def prepare(self, rung: Rung) -> None:
        self._store.fill(("SET", self._KEY, "0"), rung.keys)

    def _generator(self, rung: Rung) -> list[object]:
        return [*Load("", ("INCR", self._KEY), rung.callers, keys=rung.keys).generator(self._store.port, 2_000_000_000)]

    def _updates(self) -> int:
        return sum(map(int, re.findall(r"cmdstat_incr:calls=(\d+)", self._store.ask("INFO", "commandstats"))))

    def _sum_of_counters(self) -> int:
        script = "local n = 0 for _, k in ipairs(redis.call('KEYS', '*')) do n = n + redis.call('GET', k) end return n"
        return int(self._store.ask("EVAL", script, "0"))


class PostgreSQL(Database):
    """A prepared UPDATE from pgbench, over TCP."""

    def __init__(self, cleanup: contextlib.ExitStack, scratch: Path, *settings: str) -> None:
        self._programs = self._find_programs()
        self.name = "PostgreSQL " + re.findall(r"\d+", output_of(self._programs / "postgres", "--version"))[0]
        # PostgreSQL refuses to run as root, and another user may be unable to enter `scratch`.
        is_root = os.geteuid() == 0
        folder = tempfile.TemporaryDirectory(prefix="cyclades-postgresql-", dir="/var/tmp" if is_root else scratch)
        self._folder = Path(cleanup.enter_context(folder))
        if self._folder.stat().st_dev != scratch.stat().st_dev:
            note(f"warning: {self._folder} is on another file system than {scratch}; use --output /var/tmp/bench")
        password = self._folder / "password"
        password.write_text(secrets.token_hex())
        # The user's own PG variables could name another server.
        self._environment = {
            "PATH": os.defpath,
            "PGDATA": str(self._folder / "data"),
            "PGHOST": "127.0.0.1",
            "PGPORT": str(free_ports(1)),
            "PGUSER": "postgres",
            "PGPASSWORD": password.read_text(),
        }
        options: dict[str, Any] = {"env": self._environment, "cwd": self._folder}
        if is_root:
            user = pwd.getpwnam("nobody")
            for path in (password, self._folder):
                os.chown(path, user.pw_uid, user.pw_gid)
            options |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
        flags = ["--no-sync", "--username=postgres", "--auth=md5", f"--pwfile={password}"]
        initdb = _Child(cleanup, [self._programs / "initdb", *flags], signal.SIGTERM, **options)
        if initdb.process.wait() != 0:
            raise initdb.failure()
        self._options = options
        self._settings = ["--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--fsync=on", *settings]
        self._server = self._serve(cleanup, self._environment)
        self._roots = [self._server.process.pid]
        self._sql = Dialogue(cleanup, self._programs / "psql", "-AXqt", "--set=ON_ERROR_STOP=1", env=self._environment)
        self._first_transaction = 0

    def _serve(self, cleanup: contextlib.ExitStack, environment: Mapping[str, str]) -> _Child:
        options: dict[str, Any] = self._options | {"env": environment}
        command: list[object] = [self._programs / "postgres", "--synchronous_commit=on", *self._settings]
        # Unlike SIGKILL, SIGQUIT also ends its other processes and frees its shared memory.
        server = _Child(cleanup, command, signal.SIGQUIT, **options)
        server.wait_until(lambda: subprocess.call([self._programs / "pg_isready", "-q"], **options) == 0)
        return server

    @staticmethod
    def _find_programs() -> Path:
        debian = Path("/usr/lib/postgresql").glob("*/bin/initdb")
        if initdb := max(debian, key=lambda path: float(path.parts[-3]), default=None) or shutil.which("initdb"):
            return Path(initdb).resolve().parent
        raise Failure("PostgreSQL is not installed; run `.ci/setup postgresql`")

    def _add_standbys(self, cleanup: contextlib.ExitStack) -> None:
        """Starts two, of which one must have synced each commit."""
        for name in ("one", "two"):
            folder = self._folder / name
            copy = [str(self._programs / "pg_basebackup"), "--no-sync", "--checkpoint=fast", "--write-recovery-conf"]
            subprocess.run(
                [*copy, f"--pgdata={folder}", f"--dbname=application_name={name}"], check=True, **self._options
            )
            environment = {**(self._environment or {}), "PGDATA": str(folder), "PGPORT": str(free_ports(1))}
            self._roots.append(self._serve(cleanup, environment).process.pid)
        self._sql.ask("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (one, two)'; SELECT pg_reload_conf()::int;")
        quorum = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND state = 'streaming';"
        self._server.wait_until(lambda: self._sql.ask(quorum) == 2)

    def pids(self) -> list[int]:
        children = (Path(f"/proc/{pid}/task/{pid}/children").read_text().split() for pid in self._roots)
        return [*self._roots, *(int(pid) for pids in children for pid in pids)]

    def prepare(self, rung: Rung) -> None:
        # With room in each page, an update leaves the index alone.
        self._sql.send("CREATE TABLE counters (key integer PRIMARY KEY, value bigint DEFAULT 0) WITH (fillfactor = 80);")
        self._sql.send(f"INSERT INTO counters (key) SELECT generate_series(1, {rung.keys});")
        self._first_transaction = self._updates()
        (self._folder / "update.sql").write_text(
            f"\\set key random(1, {rung.keys})\nUPDATE counters SET value = value + 1 WHERE key = :key RETURNING value;\n"
        )

    def _generator(self, rung: Rung) -> list[object]:
        flags = ["--no-vacuum", "--protocol=prepared", f"--client={rung.callers}", "--time=86400"]
        return [self._programs / "pgbench", *flags, "--file", self._folder / "update.sql"]

    def _updates(self) -> int:
        # Each update takes one transaction ID. The statistics views lag by up to a second.
        return int(self._sql.ask("SELECT pg_snapshot_xmax(pg_current_snapshot());")) - self._first_transaction

    def _sum_of_counters(self) -> int:
        return int(self._sql.ask("SELECT sum(value) FROM counters;"))


class PostgreSQLWithStandbys(PostgreSQL):
    """Commits at a quorum of three, as Cyclades does."""

    def __init__(self, cleanup: contextlib.ExitStack, scratch: Path) -> None:
        super().__init__(cleanup, scratch)
        self._add_standbys(cleanup)
        self.name += ", two standbys"
