#!/usr/bin/env python3
"""Runs the tests that Redis has for itself against a cluster of three nodes.

usage: [SHARDS=16] run.py CYCLADES FOLDER [UNIT ...]

They come with the source of Redis 7.0 that Debian distributes, which is fetched into FOLDER once. What they ask
of a server's inside is left out by their own tags; `left_out.txt` names the others that are, each with the reason.
All others must pass.
"""

import hashlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).parents[3] / "Benchmarks"))
from servers import free_ports

SOURCE = "http://deb.debian.org/debian/pool/main/r/redis/redis_7.0.15.orig.tar.gz"
DIGEST = "4b1dc4ee6d622a09fff9c6777191209750fb5e5a725ef78ea012d6eef4c22982"

# Those that have tests which may run against any server.
UNITS = """
dump keyspace scan info-command type/string type/incr type/list type/list-3 type/set type/zset type/hash
type/stream type/stream-cgroups sort expire other multi quit protocol pubsub slowlog scripting functions
introspection introspection-2 bitops bitfield geo hyperloglog pause violations
""".split()

# What Redis knows of its own inside; what only a server does that the tests have started; and what Redis itself
# calls slow, tens of thousands of commands one after the other.
TAGS = ["needs:debug", "needs:repl", "needs:save", "needs:pfdebug", "needs:config-maxmemory", "slow"]

SECONDS_MAX = 600
SHARDS = os.environ.get("SHARDS", "1")


def fetch(folder):
    """The source of Redis, in an archive."""
    archive = pathlib.Path(folder) / SOURCE.rpartition("/")[2]
    if not archive.exists():
        print(f"fetching {SOURCE}", flush=True)
        draft = archive.with_suffix(f".{os.getpid()}")
        urllib.request.urlretrieve(SOURCE, draft)
        draft.rename(archive)
    if hashlib.sha256(archive.read_bytes()).hexdigest() != DIGEST:
        archive.unlink()
        sys.exit(f"error: {SOURCE} was not what it should be")
    return archive


def unpack(source, folder):
    """Puts the tests into a folder, as they are but for one procedure."""
    with tarfile.open(source) as archive:
        for member in archive.getmembers():
            member.name = member.name.partition("/")[2]
            if member.name.startswith("tests/") and (member.isfile() or member.isdir()):
                archive.extract(member, folder)
    (folder / "tests/tmp").mkdir(exist_ok=True)
    helper = folder / "tests/test_helper.tcl"
    text = helper.read_text()
    # How Redis keeps collections is set before many tests, and is none of their matter.
    assert text.count("proc r {args} {") == 1
    helper.write_text(text.replace("proc r {args} {", """proc r {args} {
    set words [join [lrange $args 0 2]]
    if {[regexp -nocase {^config set \\S*(ziplist|listpack|intset|list-compress|stream-node)} $words]} {return OK}
    call_server {*}$args
}

proc call_server {args} {"""))


def left_out(unit):
    """The names of tests that are left out of a unit."""
    lines = (pathlib.Path(__file__).parent / "left_out.txt").read_text().splitlines()
    return [line.partition(": ")[2] for line in lines if line.startswith(f"{unit}: ")]


def run(suite, unit, port):
    """Prints what became of a unit's tests; returns how many passed, and whether all did."""
    with tempfile.NamedTemporaryFile("w") as skipped:
        skipped.write("\n".join(left_out(unit) or ["/^$/"]))
        skipped.flush()
        words = ["tclsh", "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", port, "--single", f"unit/{unit}",
                 "--baseport", port + 1000, "--clients", 1, "--ignore-encoding", "--ignore-digest", "--durable",
                 "--skipfile", skipped.name]
        for tag in TAGS:
            words += ["--tags", f"-{tag}"]
        # What a test has set that failed is not to have others fail.
        subprocess.run(["redis-cli", "-p", str(port), "CONFIG", "SET", "maxmemory", "0"], stdout=subprocess.DEVNULL,
                       check=True)
        started = time.monotonic()
        tests = subprocess.Popen(
            [str(word) for word in words], cwd=suite, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            start_new_session=True)
        try:
            output, code = tests.communicate(timeout=SECONDS_MAX)[0], tests.returncode
        except subprocess.TimeoutExpired:
            os.killpg(tests.pid, signal.SIGKILL)
            output, code = tests.communicate()[0] + b"\n[err]: the unit does not end behind what passed last\n", 1
        except KeyboardInterrupt:
            os.killpg(tests.pid, signal.SIGKILL)
            sys.exit(130)
    text = re.sub(r"\x1b\[[0-9;]*m", "", output.decode(errors="replace"))
    passed, skipped = (len(re.findall(rf"^\[{mark}\]", text, re.M)) for mark in ("ok", "skip"))
    seconds = time.monotonic() - started
    print(f"{unit:<22}{passed:>7}{skipped:>10}{seconds:>8.0f} s", flush=True)
    if code != 0:
        failures = text.partition("!!! WARNING")[0]
        shown = re.findall(r"^\[(?:err|exception)\].*\n(?:(?!\[).*\n)?", failures, re.M)
        print("".join(shown[:20]) or text[-2000:])
        print("passed last:", (re.findall(r"^\[ok\]: (.*)", text, re.M) or ["none"])[-1])
    return passed, code == 0


def main():
    cyclades, source, units = os.path.abspath(sys.argv[1]), fetch(sys.argv[2]), sys.argv[3:] or UNITS
    first = free_ports(1000)
    with tempfile.TemporaryDirectory(prefix="redis-suite-") as folder:
        suite = pathlib.Path(folder) / "suite"
        unpack(source, suite)
        cluster = subprocess.Popen(
            [cyclades, "cluster", "--nodes", "3", "--shards", SHARDS, "--port", str(first), "--data",
             f"{folder}/nodes"],
            stdout=subprocess.DEVNULL)
        try:
            for _ in range(200):
                answer = subprocess.run(
                    ["redis-cli", "-p", str(first + 101), "SET", "ready", "1"], capture_output=True, check=False)
                if answer.stdout == b"OK\n":
                    break
                time.sleep(0.1)
            print(f"{'unit':<22}{'passed':>7}{'left out':>10}{'time':>10}")
            results = [run(suite, unit, first + 101) for unit in units]
        finally:
            cluster.send_signal(signal.SIGTERM)
            cluster.wait(20)
    failed = [unit for unit, (_, is_fine) in zip(units, results) if not is_fine]
    if failed:
        sys.exit(f"error: tests of Redis fail in {', '.join(failed)}")
    print(f"{sum(passed for passed, _ in results):,} tests of Redis pass.")


if __name__ == "__main__":
    main()
