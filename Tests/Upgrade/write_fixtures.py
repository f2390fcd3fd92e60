"""Has a release write the fixtures that every later one must open: write_fixtures.py BINARY ARCHIVE."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

import redis
from servers import Node, contents, free_ports, run, wait_for, write_all_types


def dump_with_long_element(folder):
    """Redis 7.0's DUMP of a list of which cluster version 1 restores only a part."""
    [port] = free_ports(1)
    command = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", folder, "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            client = redis.Redis(host="127.0.0.1", port=port)
            wait_for("Redis", client.ping)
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
        wait_for("compaction", lambda: node.status()["log"]["bytes"] <= 128 << 20)
        write_all_types(node, "log")
        client.restore("log:restored", 0, payload)
        wait_for("the cluster's origin", lambda: node.status().get("origin"))
        if shards > 1:
            run(binary, "backup", "--connect", node.address, "--output", folder / "backup")
        (folder / f"shards-{shards}.json").write_text(json.dumps(contents(node), sort_keys=True))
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
        write_ledger(binary, Path(scratch))
        Path(scratch, "list.dump").write_bytes(payload)
        run("tar", "--create", "-I", "xz -1", "--owner=0", "--group=0", "--file", archive, "--directory", scratch, ".")


if __name__ == "__main__":
    main(*sys.argv[1:])
