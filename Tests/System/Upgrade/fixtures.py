"""Opens what earlier releases stored, and compares it with what they answered: fixtures.py BINARY."""

import json
import sys
import tempfile
from pathlib import Path

import killed
from servers import Node, contents, functions, run, unpack, wait_for


def expect_same(node, expected, what):
    # Libraries come with the cluster map, which a node may read after it has begun to serve keys.
    wait_for(lambda: functions(node) == expected["functions"], f"the functions of {what}")
    found = contents(node)
    different = sorted(key for key in found.keys() | expected.keys() if found.get(key) != expected.get(key))
    assert expected and not different, f"{what}: these differ: {different}"


def check_folder(binary, folder, shards, is_first_release):
    expected = json.loads((folder / f"shards-{shards}.json").read_text())
    with Node(folder / f"shards-{shards}", "--shards", str(shards)) as node:
        assert list(node.data.glob("*snapshot*")), "the fixture has no snapshot"
        client = node.start(binary).ready()
        expect_same(node, expected, f"{shards} shards")

        # The old entry was replayed by its own rules. Those of the first release cut this list short.
        assert client.llen("log:restored") == (4 if is_first_release else 100)
        wait_for(lambda: node.status()["clusterVersion"] > 1, "the cluster version to rise")
        payload = (folder / "list.dump").read_bytes()
        wait_for(lambda: client.restore("new", 0, payload, replace=True) and client.llen("new") == 100, "a whole list")

        expected = contents(node)
        node.kill()
        node.start(binary).ready()
        expect_same(node, expected, f"{shards} shards, restarted")

        wait_for(lambda: node.client().execute_command("CYCLADES", "NODES", "AUTO", "ON"), "automatic shards")
        wait_for(lambda: len(node.status()["shards"]) == 1, "small shards to merge", seconds=180)
        node.kill()
        node.flags[-1] = "auto"
        node.start(binary).ready()
        expect_same(node, expected, f"{shards} shards, made automatic")


def check_automatic_folder(binary, folder):
    """Its log has splits, merges, transactions across shards and an exactly-once command."""
    with Node(folder / "shards-auto", "--shards", "auto") as node:
        client = node.start(binary).ready()
        expect_same(node, json.loads((folder / "shards-auto.json").read_text()), "automatic shards")
        assert client.execute_command(*json.loads((folder / "once.json").read_text())) == 1
        assert client.get("once") == b"1"


def check_backup(binary, folder):
    run(binary, "restore", "--check", "--input", folder / "backup")
    with Node(folder / "restored") as node:
        node.start(binary).ready()
        run(binary, "restore", "--connect", node.address, "--input", folder / "backup")
        expect_same(node, json.loads((folder / "shards-16.json").read_text()), "the backup")


def check_ledger(binary, folder):
    def jobs():
        return json.loads(run(binary, "mapreduce", "list", "--ledger", folder / "ledger", "--json"))

    expected = json.loads((folder / "ledger.json").read_text())
    assert expected and jobs() == expected
    (folder / "words").write_text("one more job\n")
    job = ["wordcount", "--input", folder / "words", "--output", folder / "counts"]
    run(binary, "mapreduce", *job, "--ledger", folder / "ledger")
    assert len(jobs()) == len(expected) + 1 and expected[0] in jobs()


def main(binary):
    archives = sorted(Path(__file__).parents[2].glob("Fixtures/*.tar.xz"))
    assert archives, "there are no fixtures"
    for archive in archives:
        with tempfile.TemporaryDirectory() as scratch:
            unpack(archive, scratch)
            for shards in (1, 16):
                check_folder(binary, Path(scratch), shards, archive.name.startswith("f7f63ae"))
            if Path(scratch, "shards-auto").exists():
                check_automatic_folder(binary, Path(scratch))
            check_backup(binary, Path(scratch))
            check_ledger(binary, Path(scratch))
        print(f"{archive.name}: data folders of 1 and 16 shards, a backup and a job ledger open whole.")
        with tempfile.TemporaryDirectory() as scratch:
            unpack(archive.parent / "Killed" / archive.name, scratch)
            count = killed.check(binary, Path(scratch))
        print(f"{archive.name}: three nodes that were killed under load have all {count} acknowledged writes.")


if __name__ == "__main__":
    main(*sys.argv[1:])
