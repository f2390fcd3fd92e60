#!/usr/bin/env python3
"""Runs redis-py's own tests against a Redis or Valkey and against three nodes, and compares the results.

usage: run.py CYCLADES SERVER FOLDER [PYTEST_ARGUMENT ...]

SERVER is a redis-server or valkey-server. The tests come with the source of the redis-py that this Python has, which
pip fetches into FOLDER once, with pytest. A test that passes on SERVER must pass on Cyclades, unless `explained.txt`
says why not.
"""

import importlib.metadata
import os
import pathlib
import subprocess
import sys
from xml.etree import ElementTree

import redis
from harness import Processes, free_port, wait_for

HERE = pathlib.Path(__file__).resolve().parent

FILES = [f"tests/test_{name}.py" for name in ("commands", "pipeline", "scripting", "pubsub")]
# These need a Redis Cluster, modules or a second server.
MARKS = "not onlycluster and not redismod and not replica"
# These use only mocks, and one depends on timing.
MOCKED = "tests/test_pubsub.py::TestClusterPubSubSlotMigration"


def fetch(folder):
    """The folder with redis-py's source; pytest is in `packages` inside it."""
    version = importlib.metadata.version("redis")
    source = folder / f"redis-{version}"
    if not (source / "packages").exists():
        print(f"fetching the source of redis-py {version}", flush=True)
        pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
        subprocess.run(
            [*pip, "download", "--no-deps", "--no-binary", "redis", "--dest", folder, f"redis=={version}"], check=True)
        subprocess.run(["tar", "-xf", f"{source}.tar.gz", "-C", folder], check=True)
        subprocess.run(
            [*pip, "install", "--target", source / "packages", "pytest", "pytest-timeout", "packaging"], check=True)
    return source


def start_reference(processes):
    port = free_port()
    processes.start(sys.argv[2], "--port", port, "--bind", "127.0.0.1", "--save", "", "--dir", processes.folder)
    return port


def start_cyclades(processes):
    return processes.start_cluster(sys.argv[1], 3, "--shards", 1)[0]


def run(start, source, version=None):
    """Returns the version that the tests took the server for, and each test's failure: None if it passed."""
    with Processes() as processes:
        folder, port = processes.folder, start(processes)
        url = f"redis://localhost:{port}/0"
        with redis.Redis.from_url(url) as client:
            wait_for(client.flushall, "the server to start", ignoring=redis.RedisError)
            version = version or client.info()["redis_version"]
        environment = {
            **os.environ, "PYTHONPATH": f"{source / 'packages'}:{HERE}", "PYTHONDONTWRITEBYTECODE": "1",
            "TESTED_PORT": str(port), "TESTED_VERSION": version}
        tests = subprocess.run(
            [sys.executable, "-m", "pytest", "-p", "confine", "-q", "--tb=line", "-m", MARKS, "--redis-url", url,
             "--redis-mod-url", url, "--deselect", MOCKED, f"--junitxml={folder}/report.xml", *FILES,
             *sys.argv[4:]],
            cwd=source, env=environment, capture_output=True, text=True, check=False)
        # 1 means that some tests failed.
        if tests.returncode not in (0, 1):
            sys.exit(f"{tests.stdout[-2000:]}{tests.stderr[-2000:]}error: pytest did not run the tests")
        results = {}
        for case in ElementTree.parse(f"{folder}/report.xml").iter("testcase"):
            name = f"{case.get('classname').rpartition('.')[2]}.{case.get('name')}"
            flaws = [child.get("message") for child in case if child.tag in ("failure", "error", "skipped")]
            results[name] = results.get(name) or (flaws[0] if flaws else None)
        return version, results


def main():
    source = fetch(pathlib.Path(sys.argv[3]).resolve())
    version, ours = run(start_cyclades, source, os.environ.get("TESTED_VERSION"))
    _, theirs = run(start_reference, source, version)
    lines = (HERE / "explained.txt").read_text().splitlines()
    explained = dict(line.split(": ", 1) for line in lines if line and not line.startswith("#"))
    passing = [name for name, failure in theirs.items() if failure is None]
    failing = [name for name in passing if ours[name] is not None]
    for name in failing:
        print(f"{name}: {explained.get(name) or 'UNEXPLAINED: ' + ' '.join(ours[name].split())[:300]}")
    print(f"Of {len(passing):,} tests for Redis {version} that pass on {sys.argv[2]}, {len(failing)} fail here.")
    if not passing or not explained.keys() >= set(failing):
        sys.exit("error: tests of redis-py fail that explained.txt does not list")


if __name__ == "__main__":
    main()
