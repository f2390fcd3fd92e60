"""Three nodes that were killed under load: killed.py BINARY ARCHIVE has a release write them.

fixtures.py opens them with `check`.
"""

import contextlib
import itertools
import json
import random
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import redis
from servers import cluster, pack, wait_for

FLAGS = ("--shards", "4")
WRITERS = 4
PUSH_BOTH = "redis.call('RPUSH', KEYS[1], ARGV[1]) redis.call('RPUSH', KEYS[2], ARGV[1])"
# So many that the set crosses shards in several steps.
MEMBERS = {b"member-%04d" % number for number in range(2000)}


def tags(version):
    """Of two shards, or of one where a transaction cannot have more."""
    return ("{a}", "{b}") if version > 1 else ("{a}", "{a}:")


def await_health(binary, nodes):
    command = [binary, "status", "--check", "--all-nodes", "--connect", nodes[0].address]
    wait_for(lambda: subprocess.run(command, capture_output=True, check=False).returncode == 0, "all nodes to vote")


def write_until(stopping, nodes, version, writer, acknowledged):
    """Sets a key for each number and appends the number to two lists at once. Writer 0 also moves a set."""
    clients = [node.client() for node in nodes]
    lists, sets = ([f"{tag}{name}" for tag in tags(version)] for name in (f"list:{writer}", "set"))
    for number in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
        client = random.choice(clients)
        with contextlib.suppress(redis.RedisError):
            client.set(f"key:{writer}:{number}", number)
            acknowledged["keys"].append(f"key:{writer}:{number}")
            if number % 2:
                client.eval(PUSH_BOTH, 2, *lists, number)
            else:
                client.pipeline().rpush(lists[0], number).rpush(lists[1], number).execute()
            acknowledged["lists"][writer].append(number)
            if writer == 0 and number % 4 == 0:
                client.rename(*(sets if client.exists(sets[0]) else sets[::-1]))


def write(binary, folder):
    with cluster(folder, *FLAGS) as nodes:
        for node in nodes:
            node.start(binary)
        client = nodes[0].ready()
        await_health(binary, nodes)
        version = nodes[0].status()["nodes"][0].get("supportedVersion", 1)
        wait_for(lambda: all(node.status().get("clusterVersion", 1) == version for node in nodes), "the version")
        client.sadd(f"{tags(version)[0]}set", *MEMBERS)
        acknowledged = {"version": version, "keys": [], "lists": [[] for _ in range(WRITERS)]}
        stopping = threading.Event()
        threads = [
            threading.Thread(target=write_until, args=(stopping, nodes, version, writer, acknowledged), daemon=True)
            for writer in range(WRITERS)
        ]
        for thread in threads:
            thread.start()
        # Node 3 misses the second half.
        for count, victims in ((25, nodes[2:]), (50, nodes[:2])):
            wait_for(lambda count=count: min(map(len, acknowledged["lists"])) >= count, "writes")
            for node in victims:
                node.process.kill()
        stopping.set()
        for thread in threads:
            thread.join()
    for log in folder.glob("*.log"):
        log.unlink()
    (folder / "acknowledged.json").write_text(json.dumps(acknowledged))


def expect_acknowledged(node, acknowledged):
    client, both = node.ready(), tags(acknowledged["version"])
    reads = client.pipeline(transaction=False)
    for key in acknowledged["keys"]:
        reads.get(key)
    assert reads.execute() == [key.split(":")[2].encode() for key in acknowledged["keys"]], "a key is lost"
    for writer, numbers in enumerate(acknowledged["lists"]):
        first, second = ([int(number) for number in client.lrange(f"{tag}list:{writer}", 0, -1)] for tag in both)
        assert first == second, f"a transaction is half done: {first} and {second}"
        assert len(first) == len(set(first)), f"a transaction ran twice: {first}"
        assert numbers and [number for number in first if number in numbers] == numbers, f"{first} lacks some of {numbers}"
    assert sorted((client.smembers(f"{tag}set") for tag in both), key=len) == [set(), MEMBERS], "the set is not whole"


def check(binary, folder):
    acknowledged = json.loads((folder / "acknowledged.json").read_text())
    with cluster(folder, *FLAGS) as nodes:
        for node in nodes:
            node.start(binary)
        await_health(binary, nodes)
        for node in nodes:
            expect_acknowledged(node, acknowledged)
        # No key is still locked by a transaction that the kill interrupted.
        for writer, numbers in enumerate(acknowledged["lists"]):
            nodes[2].client().eval(PUSH_BOTH, 2, *(f"{tag}list:{writer}" for tag in tags(acknowledged["version"])), -1)
            numbers.append(-1)
        for node in nodes:
            node.kill()
            assert "critical" not in node.log.read_text(), node.log.read_text()
        for node in nodes[1:]:
            node.start(binary)
        expect_acknowledged(nodes[2], acknowledged)
    return len(acknowledged["keys"]) + sum(map(len, acknowledged["lists"])) - WRITERS


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        write(sys.argv[1], Path(scratch))
        pack(scratch, sys.argv[2])
