"""The rows of the part `width` for the `cyclades` command. CPU time includes that of the servers."""

import random
import shlex
import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from loads import SET
from rounds import Setup, children_cpu_seconds, cpu_seconds, settle
from servers import Failure
from stores import ONE_NODE, Cluster, Peer, Store, encode, running

LINES = (1000, 1_000_000)
KEYS = (1000, 500_000)


@dataclass(frozen=True)
class Row:
    area: str
    interface: str
    feature: str
    plain: str
    # CPU microseconds.
    turns: Sequence[float]
    plain_turns: Sequence[float]


@dataclass(frozen=True)
class Command:
    name: str
    # For the shell, in the part's folder. What it writes goes to `out`.
    line: str
    servers: Sequence[Store] = ()
    prepare: Callable[[], object] = lambda: None


class Bench:
    def __init__(self, setup: Setup, folder: Path) -> None:
        self._setup, self._folder = setup, folder
        self.cyclades = shlex.quote(str(setup.cyclades))
        self.rows: list[Row] = []

    def shell(self, line: str) -> bytes:
        words = ["env", "LC_ALL=C", "bash", "-o", "pipefail", "-c", line]
        run = subprocess.run(words, cwd=self._folder, capture_output=True, timeout=600, check=False)
        if run.returncode != 0:
            raise Failure(f"{line} failed with status {run.returncode}: {run.stderr[-500:]!r}")
        return run.stdout

    def _turn(self, command: Command) -> tuple[float, bytes]:
        pids = [pid for server in command.servers for pid in server.pids().values()]
        shutil.rmtree(self._folder / "out", ignore_errors=True)
        command.prepare()
        if pids:
            settle(pids)
        before = children_cpu_seconds() + sum(map(cpu_seconds, pids))
        output = self.shell(command.line)
        return 1e6 * (children_cpu_seconds() + sum(map(cpu_seconds, pids)) - before), output

    def compare(self, plain: Command, feature: Command, is_same_output: bool = False) -> None:
        """With `is_same_output`, both must print the same lines, in any order."""
        turns: dict[str, list[float]] = {plain.name: [], feature.name: []}
        outputs = set()
        for index in range(self._setup.rounds):
            for command in (plain, feature) if index % 2 == 0 else (feature, plain):
                cost, output = self._turn(command)
                turns[command.name].append(cost)
                if is_same_output and index == 0:
                    outputs.add(tuple(sorted(output.splitlines())))
        if is_same_output and (len(outputs) != 1 or () in outputs):
            raise Failure(f"the outputs of '{feature.line}' and '{plain.line}' are empty or differ")
        self.rows.append(Row("the command", "process and servers", feature.name, plain.name, turns[feature.name], turns[plain.name]))


def _jobs(bench: Bench, folder: Path, lines: int) -> None:
    """The jobs that the part `tables` does not have."""
    generator = random.Random(1)
    words = [f"word{number}" for number in range(50_000)]
    weights = [1 / rank for rank in range(1, len(words) + 1)]
    text = generator.choices(words, weights, k=6 * lines)
    (folder / "text.txt").write_text("".join(" ".join(text[start : start + 6]) + "\n" for start in range(0, len(text), 6)))
    points = (f"{generator.randrange(lines // 10)},{generator.randrange(lines // 10)}\n" for _ in range(lines))
    (folder / "pairs.csv").write_text("a,b\n" + "".join(points))

    def job(name: str, flags: str) -> Command:
        return Command(f"`mapreduce {name}`, {lines:,} lines", f"{bench.cyclades} mapreduce {name} {flags}")

    def count(what: str, pattern: str = "") -> str:
        return f"awk '{pattern} {{{what}}} END {{for (key in n) print key \"\\t\" n[key]}}' text.txt"

    printed, stored = "--input text.txt --output -", "--output out --no-sync"
    wordcount, groupby = job("wordcount", printed), job("groupby", f"--by a --sum b --input pairs.csv {stored}")
    for plain, feature in (
        (Command("awk", count("for (i = 1; i <= NF; i++) n[$i]++")), wordcount),
        (Command("awk", count("n[$0]++", "/word77/")), job("grep", f"word77 {printed}")),
        (Command("GNU sort", "sort text.txt"), job("sort", printed)),
        (Command("tr, GNU sort and sed", "tr w W < text.txt | sort | sed 's/$/\\t/'"), job("stream", f"--mapper 'tr w W' --reducer cat {printed}")),
    ):
        bench.compare(plain, feature, is_same_output=True)
    bench.compare(Command("`wordcount`", wordcount.line), job("index", f"--input text.txt {stored}"))
    for name, flags in (("kmeans", "--k 8"), ("pagerank", "")):
        ten_times = Command("`groupby`, ten times", f"for round in {{1..10}}; do {groupby.line} --overwrite; done")
        bench.compare(ten_times, job(f"{name} --rounds 10", f"{flags} --input pairs.csv {stored}"))


def _store(bench: Bench, setup: Setup, folder: Path, keys: int) -> None:
    ours, empty = Cluster(setup.cyclades, ONE_NODE), Cluster(setup.cyclades, ONE_NODE)
    peer, empty_peer = Peer(setup.peer), Peer(setup.peer)
    template = encode(SET).replace(b"__rand_int__", b"%012d")
    (folder / "commands").write_bytes(b"".join(template % index for index in range(keys)))
    with running(setup.scratch, ours, empty, peer, empty_peer):
        ours.fill(SET, keys)
        peer.fill(SET, keys)

        def command(name: str, flags: str, store: Store) -> Command:
            line = f"{bench.cyclades} {name} {flags} --connect 127.0.0.1:{store.port}"
            return Command(f"`{name}`, {keys:,} keys", line, [store], lambda: empty.ask("FLUSHALL"))

        bench.compare(Command("redis-cli `INFO`", f"redis-cli -p {peer.port} INFO", [peer]), command("status", "", ours))
        bench.compare(Command(f"{peer.name}: `SAVE`", f"redis-cli -p {peer.port} SAVE", [peer]), command("backup", "--output out", ours))
        bench.shell(command("backup", f"--output backup-{keys}", ours).line)
        pipe = f"redis-cli -p {empty_peer.port} --pipe < commands"
        plain = Command(f"{peer.name}: a pipe of `SET`s", pipe, [empty_peer], lambda: empty_peer.ask("FLUSHALL"))
        for name, flags in (("restore", f"--input backup-{keys}"), ("import", f"--from {shlex.quote(str(peer.folder))}/dump.rdb")):
            bench.compare(plain, command(name, flags, empty))
            bench.shell(f"redis-cli -p {empty.port} FLUSHALL && {command(name, flags, empty).line}")
            if empty.ask("DBSIZE") != str(keys):
                raise Failure(f"`cyclades {name}` stored {empty.ask('DBSIZE')} of {keys} keys")


def measure(setup: Setup, folder: Path) -> list[Row]:
    """`folder` has the backup of actors that the program `width` has left."""
    bench = Bench(setup, folder)
    start, check = Command("`version`", f"{bench.cyclades} version"), f"{bench.cyclades} restore --check --input backup"
    for count in (10, 1000):
        nodes = ",".join(f"node-{number}" for number in range(count))
        bench.compare(start, Command(f"`ring --key`, {count:,} nodes", f"{bench.cyclades} ring --nodes {nodes} --key alice"))
    for name, flags in (("export", "--output out"), ("actor show", "Invoice 7")):
        line = f"{bench.cyclades} {name} --input backup {flags}"
        bench.compare(Command("`restore --check`", check), Command(f"`{name}`, a backup of 22,000 actors", line))
    for keys in KEYS:
        _store(bench, setup, folder, keys)
    for lines in LINES:
        _jobs(bench, folder, lines)
    return bench.rows
