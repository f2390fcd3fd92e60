"""Has a release write the fixtures that every later one must open: write_fixtures.py BINARY ARCHIVE."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

import redis
from harness import free_port
from servers import Node, contents, pack, run, wait_for, write_all_types


def dump_with_long_element(folder):
    """Redis 7.0's DUMP of a list of which cluster version 1 restores only a part."""
    port = free_port()
    command = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", folder, "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            client = redis.Redis(host="127.0.0.1", port=port)
            wait_for(client.ping, "Redis")
            client.rpush("list", *range(100))
            client.lset("list", 3, "x" * 16378)
            return client.dump("list")
        finally:
            server.terminate()


def write_folder(binary, folder, shards, payload):
    """A folder with snapshots and a log after them, left by a kill."""
    with Node(folder / f"shards-{shards}", "--shards", str(shards)) as node:
        client = node.start(binary).ready()
        write_all_types(node, "snapshot")
        # Snapshots are written when the log has grown. Zeros take no room in the archive.
        while not list(node.data.glob("*snapshot*")):
            client.set("filler", bytes(1 << 20))
        client.delete("filler")
        wait_for(lambda: node.status()["log"]["bytes"] <= 128 << 20, "compaction")
        write_all_types(node, "log")
        client.restore("log:restored", 0, payload)
        wait_for(lambda: node.status().get("origin"), "the cluster's origin")
        if shards > 1:
            run(binary, "backup", "--connect", node.address, "--output", folder / "backup")
        (folder / f"shards-{shards}.json").write_text(json.dumps(contents(node), sort_keys=True))
    node.log.unlink()


def write_automatic_folder(binary, folder):
    """A folder of automatic shards that were split and merged, with values that have crossed shards."""
    with Node(folder / "shards-auto", "--shards", "auto") as node:
        client = node.start(binary).ready()
        write_all_types(node, "whole")
        session = client.execute_command("CYCLADES", "SESSION", client.execute_command("CLUSTER KEYSLOT", "once"))
        once = ["CYCLADES", "ONCE", session, 1, 1, "INCR", "once"]
        client.execute_command(*once)
        for prefix in ("merged", "split"):
            wait_for(lambda: len(node.status()["shards"]) == 1, "a merge", seconds=180)
            run(binary, "nodes", "split", 0, "--connect", node.address)
            client.sadd(f"{{a}}{prefix}", *(f"m{i}" for i in range(2000)))
            client.sunionstore(f"{{b}}{prefix}", f"{{a}}{prefix}")
            client.rename(f"{{b}}{prefix}", f"{{a}}{prefix}:renamed")
            client.copy(f"{{a}}{prefix}", f"{{b}}{prefix}:copied")
            client.hset(f"{{a}}{prefix}:fields", mapping={"lasting": 1, "expiring": 2})
            client.execute_command("HPEXPIREAT", f"{{a}}{prefix}:fields", 4102444800000, "FIELDS", 1, "expiring")
        (folder / "once.json").write_text(json.dumps(once))
        (folder / "shards-auto.json").write_text(json.dumps(contents(node), sort_keys=True))
    node.log.unlink()


def write_ledger(binary, folder):
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "words").write_text("to be or not to be\n")
        job = ["wordcount", "--input", f"{scratch}/words", "--output", f"{scratch}/counts"]
        run(binary, "mapreduce", *job, "--ledger", folder / "ledger")
    (folder / "ledger.json").write_text(run(binary, "mapreduce", "list", "--ledger", folder / "ledger", "--json"))


def main(binary, archive):
    with tempfile.TemporaryDirectory() as scratch:
        payload = dump_with_long_element(scratch)
        for shards in (1, 16):
            write_folder(binary, Path(scratch), shards, payload)
        write_automatic_folder(binary, Path(scratch))
        write_ledger(binary, Path(scratch))
        Path(scratch, "list.dump").write_bytes(payload)
        pack(scratch, archive)


if __name__ == "__main__":
    main(*sys.argv[1:])
