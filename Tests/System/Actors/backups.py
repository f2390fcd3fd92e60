"""Backups and archives of actors in real processes: amid transfers, kills and a join, and through the command."""

import argparse
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
import unittest
import urllib.request
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path

from harness import Processes, free_port, wait_for

FIXTURES = Path(__file__).parent / "../../Fixtures/Backups"


class Bank(Processes):
    """A cluster of `ActorWorker backups`."""

    def __init__(self, founders, shards, skews=None, **environment):
        """`skews` has the seconds by which the wall clocks of some nodes are ahead."""
        super().__init__()
        self.skews = skews or {}
        self.environment = os.environ | {"FOUNDERS": str(founders), "SHARDS": str(shards)} | environment
        self.ports = [free_port() for _ in range(founders + 1)]
        self.connect = ("--app=bank", "--connect=" + ",".join(f"127.0.0.1:{port}" for port in self.ports[:founders]))
        self.nodes = {}
        for node in range(1, founders + 1):
            self.boot(node)

    def boot(self, node):
        words = (options.worker, "backups", node, self.folder / str(node), ",".join(map(str, self.ports)))
        environment = self.environment
        if node in self.skews:
            library, source = self.folder / f"skewed_clock-{node}.so", Path(__file__).with_name("skewed_clock.c")
            if not library.exists():
                subprocess.run(["clang", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", library, source], check=True)
            environment = environment | {"LD_PRELOAD": str(library), "SKEW_SECONDS": str(self.skews[node])}
        self.nodes[node] = self.start(*words, stdin=subprocess.PIPE, env=environment, bufsize=0)

    def restart(self, node):
        self.nodes[node].kill()
        self.nodes[node].wait()
        self.boot(node)

    def lines(self, word, logs):
        whole = (line for log in logs for line in log.read_text().split("\n")[:-1])
        return [line.removeprefix(word + " ") for line in whole if line.startswith(word + " ")]

    def ask(self, node, request):
        process = self.nodes[node]
        before = len(self.lines("answer", [process.log]))
        assert process.poll() is None, process.log.read_text()[-2000:]
        process.stdin.write(f"{request}\n".encode())
        wait_for(lambda: self.lines("answer", [process.log])[before:] or process.poll(), request, seconds=600)
        assert not process.poll(), process.log.read_text()[-2000:]
        return self.lines("answer", [process.log])[before]

    def do(self, node, request):
        answer = self.ask(node, request)
        assert answer == "done", answer

    def acknowledged(self):
        return {line.split()[0] for line in self.lines("write", self.folder.glob("*.log"))}

    def transfer_times(self):
        """By ID, when each acknowledged transfer began and ended, on this process' wall clock."""
        offset = time.time() - time.monotonic()
        writes = (line.split() for line in self.lines("write", self.folder.glob("*.log")))
        return {words[0]: [offset + int(word) / 1e9 for word in words[3:]] for words in writes}

    def totals(self, node, request):
        """Checks that a job finds all money, and returns how much of it was under way."""
        self.do(node, request)
        totals = json.loads(self.lines("totals", [self.nodes[node].log])[-1])
        assert totals["balances"] + totals.get("transfers", 0) == 100 * totals["accounts"], totals
        return totals.get("transfers", 0)

    def audit(self):
        """Checks the total once all messages and timers have run, and returns the transfers."""

        def settled():
            self.do(1, "audit")
            states = json.loads(self.lines("audit", [self.nodes[1].log])[-1])
            lists = [Counter(item for state in states for item in state[name]) for name in ("sent", "received", "fired")]
            return None if lists[0] - lists[1] or lists[0] - lists[2] else (states, *lists)

        states, sent, received, fired = wait_for(settled, "all messages and timers")
        assert sent == received == fired and set(sent.values()) == {1}, "a message or timer did not run once"
        assert sum(state["balance"] for state in states) == 100 * len(states), "the total has changed"
        return set(sent)


def rows(path):
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


class BackupTest(unittest.TestCase):
    def setUp(self):
        self.processes = self.enterContext(Processes())
        self.folder = self.processes.folder
        self.environment = dict(os.environ)

    def command(self, *words, failing=None):
        words = [str(word) for word in (options.cyclades, *words)]
        result = subprocess.run(words, env=self.environment, capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(result.returncode != 0, failing is not None, result.stderr)
        self.assertIn(failing or "", result.stderr)
        return result.stdout

    def bank(self, founders, accounts, **environment):
        bank = self.enterContext(Bank(founders, 8, **environment))
        bank.do(1, f"open {accounts}")
        return bank

    def test_faults(self):
        bank, backups = self.bank(3, options.accounts), []
        for node in bank.nodes:
            bank.do(node, "load")
        for number in range(options.backups):
            taker, victim = random.sample([1, 2, 3], 2)
            if number == options.backups // 2:
                bank.boot(4)
            else:
                # Shortly before or during the backup.
                killer = threading.Timer(random.uniform(0.25, 0.4), bank.restart, [victim])
                killer.start()
            required, path = bank.acknowledged(), self.folder / f"backup-{number}"
            time.sleep(0.3)
            if number % 2:
                self.command("backup", *bank.connect, "--output", path)
            else:
                bank.do(taker, f"backup {path}")
            backups.append((path, required))
            if number == options.backups // 2:
                bank.do(4, "load")
            else:
                killer.join()
                bank.do(victim, "load")
        bank.close()
        for number, (path, required) in enumerate(backups):
            nodes, shards = [1, 2, 5, 3][number % 4], [3, 13, 1, 32, 5][number % 5]
            export = Path(f"{path}-export")
            counts = json.loads(self.command("export", "--input", path, "--output", export, "--json"))["rows"]
            with Bank(nodes, shards, RESTORE=str(path)) as copy:
                # A founder is killed at any point of its restore or start.
                time.sleep(random.uniform(0, 0.2))
                copy.restart(nodes)
                sent = copy.audit()
            self.assertLessEqual(required, sent)
            self.assertEqual(sent, {item for row in rows(export / "Account.jsonl") for item in row["state"]["sent"]})
            print(f"backup {number + 1} is exact on {nodes} nodes with {shards} shards: {counts}", flush=True)

    def follow(self, bank, output):
        process = self.processes.start(options.cyclades, "backup", *bank.connect, "--follow", "--json", "--output", output, env=self.environment)
        self.await_mark(process)
        return process

    def await_mark(self, archiver):
        """Until the archive has all that was done before."""
        now = time.time()

        def is_past():
            self.assertIsNone(archiver.poll(), archiver.log.read_text()[-2000:])
            events = [json.loads(line) for line in archiver.log.read_text().split("\n")[:-1]]
            return any(datetime.fromisoformat(event["time"]).timestamp() > now + 1 for event in events if "time" in event)

        wait_for(is_past, "a mark")

    def restorable(self, archive):
        lines = self.command("restore", "--check", "--input", archive).splitlines()[1:]
        return [[datetime.fromisoformat(text).timestamp() for text in line.split(" to ")] for line in lines]

    def restore_time(self, maker, archive, moment, shards=3):
        """Returns the transfers of a cluster that is restored to that time, whose total is exact."""
        path = self.folder / f"at-{moment}"
        maker.do(1, f"make {archive} {moment} {path}")
        with Bank(1, shards, RESTORE=str(path)) as copy:
            return copy.audit()

    def test_archive_faults(self):
        bank = self.bank(3, options.accounts // 10, skews={2: 0.4, 3: -0.4}, MEMORY=str(512 << 10))
        archive = self.folder / "archive"
        archiver = self.follow(bank, archive)
        self.command("backup", *bank.connect, "--follow", "--output", self.folder / "second", failing="another archiver")
        # A call costs more as its account's history grows. More callers would saturate the unoptimised nodes until a
        # round trip outlasts the longest hold, and the five seconds are promised only for a healthy cluster.
        load = "load 2"
        for node in bank.nodes:
            bank.do(node, load)
        for victim in (1, 2, None, 3):
            time.sleep(4)
            if victim:
                bank.restart(victim)
            else:
                bank.boot(4)
            bank.do(victim or 4, load)
            self.await_mark(archiver)
        time.sleep(8)
        # The first copy starts over if a leader changes meanwhile. The faults come after it.
        log = archiver.log.read_text()
        self.assertNotIn('"gap"', log[log.index('"restorable"') :])
        lost_at = time.time()
        for process in (archiver, *bank.nodes.values()):
            process.kill()
        times = bank.transfer_times()
        bank.close()

        ranges, maker = self.restorable(archive), self.bank(1, 1)
        moments = [random.uniform(*random.choices(ranges, [b - a for a, b in ranges])[0]) for _ in range(options.backups)]
        for number, moment in enumerate([*sorted(moments), "latest"]):
            sent = self.restore_time(maker, archive, moment, shards=[3, 13, 1][number % 3])
            end = lost_at if moment == "latest" else moment
            missing = max((end - ended for name, (_, ended) in times.items() if name not in sent), default=0)
            self.assertLessEqual(missing, 5)
            self.assertEqual([name for name in sent if times.get(name, [0])[0] > end], [])
            print(f"time {number + 1} is exact with {len(sent)} transfers, and lacks {max(0, missing):.1f} s", flush=True)
        self.assertIn("before", maker.ask(1, f"make {archive} {ranges[0][0] - 1} {self.folder}/none"))

    def test_jobs_add_up(self):
        temporary = self.folder / "tmp"
        temporary.mkdir()
        bank = self.bank(3, options.accounts // 5, MEMORY=str(512 << 10), TMPDIR=str(temporary))
        archive = self.folder / "archive"
        archiver = self.follow(bank, archive)
        for node in 4 * [*bank.nodes]:
            bank.do(node, "load")
        live = []
        for number in range(options.backups):
            reader, victim = random.sample([1, 2, 3], 2)
            killer = threading.Timer(random.uniform(0, 0.1), bank.restart, [victim])
            killer.start()
            live.append(bank.totals(reader, f"totals {self.folder}/output-{number}" if number % 3 == 1 else "totals"))
            killer.join()
            for _ in range(4):
                bank.do(victim, "load")
        self.await_mark(archiver)
        archiver.terminate()
        archiver.wait()
        # Without a load, the node that replays has the machine to itself.
        for node in (1, 2, 3):
            bank.restart(node)
        ranges = self.restorable(archive)
        moments = [random.uniform(*random.choices(ranges, [b - a for a, b in ranges])[0]) for _ in range(20)]
        archived = [bank.totals(1, f"totals-at {archive} {moment}") for moment in moments]
        print(f"exact with these amounts under way: live {live}, in the archive {archived}", flush=True)
        self.assertTrue(any(live + archived))
        self.assertEqual(os.listdir(temporary), [])

    def test_show(self):
        secret, archive, backup = self.folder / "secret", self.folder / "archive", self.folder / "backup"
        secret.write_text("5e" * 32)
        bank = self.bank(1, 3, CYCLADES_SECRET_FILE=str(secret))
        self.command("actor", "show", *bank.connect, "Account", "1", failing="secret")
        self.environment["CYCLADES_SECRET_FILE"] = str(secret)
        bank.audit()
        self.follow(bank, archive).terminate()
        bank.do(1, f"backup {backup}")
        state = {"balance": 100, "version": 3, "sent": ['"first"\n1'], "fired": ['"first"\n1'], "received": ['"first"\n0']}
        for source in (bank.connect, ("--input", backup), ("--input", archive)):
            shown = json.loads(self.command("actor", "show", *source, "Account", "1", "--json"))
            self.assertEqual(shown, {"type": "Account", "key": "1", "state": state, "timers": [], "mailbox": [], "setAside": []})
            self.assertIn('\n  "balance": 100,\n', self.command("actor", "show", *source, "Account", "1"))
            self.command("actor", "show", *source, "Account", "\x1b[2J", failing='has the key "\\u{1B}[2J"')
        self.command("actor", "show", "--input", archive, "--at=2020-01-01T00:00:00Z", "Account", "1", failing="is before")
        self.command("actor", "show", "--input", backup, "--at=2020-01-01T00:00:00Z", "Account", "1", failing="Remove --at")
        (backup / "shard-00005").write_bytes((backup / "shard-00005").read_bytes()[:-1] + b"?")
        self.command("actor", "show", "--input", backup, "Account", "1", failing="shard-00005 is")

    def test_archive_on_s3(self):
        self.start_s3()
        bank = self.bank(1, 100)
        archiver = self.follow(bank, "s3://data/archive")
        sent = bank.audit()
        self.await_mark(archiver)
        moment = time.time()
        bank.do(1, "load")
        self.await_mark(archiver)
        archiver.terminate()
        self.assertEqual(archiver.wait(), 0)
        # It has given up its lease.
        self.follow(bank, "s3://data/archive").kill()
        self.assertGreater(self.restorable("s3://data/archive")[-1][1], moment)
        copy = ("restore", "--input=s3://data/archive", "--output", self.folder / "copy", "--at")
        self.command(*copy, "2020-01-01T00:00:00+02:00", failing="2019-12-31T22:00:00.000Z is before")
        for text in ("yesterday", "2027-02-30T00:00:00Z"):
            self.command(*copy, text, failing="is not a time")
        self.command(*copy, datetime.fromtimestamp(moment - 0.01, UTC).isoformat(timespec="milliseconds"))
        self.assertEqual(self.restore_time(bank, self.folder / "copy", "latest"), sent)

    def test_archive_expires_and_holds_up_no_write(self):
        bank, archive = self.bank(1, 100), self.folder / "archive"
        words = (options.cyclades, "backup", *bank.connect, "--follow", "--json", "--output", archive)
        archiver = self.processes.start(*words, "--keep-days=0.0001")
        self.await_mark(archiver)
        (first,) = archive.glob("chain-*")
        bank.do(1, "load")
        wait_for(lambda: not first.exists(), "the first chain to expire")
        archiver.send_signal(signal.SIGSTOP)
        stopped_at, count = time.time(), len(bank.acknowledged())
        self.assertLess(self.restorable(archive)[0][0], stopped_at - 0.0001 * 86400)
        time.sleep(8)
        self.assertGreater(len(bank.acknowledged()), count + 100)
        archiver.send_signal(signal.SIGCONT)
        self.await_mark(archiver)
        self.assertIn("is in a gap", bank.ask(1, f"make {archive} {stopped_at + 6} {self.folder}/none"))

    def start_s3(self):
        port = free_port()
        self.processes.start(sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", port)
        url = f"http://127.0.0.1:{port}"
        self.environment |= {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": url}
        creation = urllib.request.Request(url + "/data", method="PUT")
        wait_for(lambda: urllib.request.urlopen(creation), "moto", ignoring=OSError).close()

    def test_s3_and_export(self):
        self.start_s3()
        bank = self.bank(1, 100)
        sent = bank.audit()
        report = json.loads(self.command("backup", *bank.connect, "--output=s3://data/bank", "--json"))
        self.assertEqual((report["cluster"], report["shards"]), ("bank", 8))
        self.command("backup", *bank.connect, "--output=s3://data/bank", failing="is not empty")
        self.command("restore", "--input=s3://data/bank", "--commands", failing="restoringFrom")
        self.command("restore", "--input=s3://data/none", "--output", self.folder / "copy", failing="no manifest")
        self.command("restore", "--input=s3://data/bank", "--output", self.folder / "copy")
        with Bank(1, 3, RESTORE=str(self.folder / "copy")) as copy:
            self.assertEqual(copy.audit(), sent)
        self.command("export", "--input=s3://data/bank", "--output", self.folder / "rows")
        job = ("mapreduce", "groupby", "--by=type", "--count", "--sum=state.balance", "--output=-")
        self.assertIn("Account,100,10000", self.command(*job, "--input", self.folder / "rows"))

    def test_stored_formats(self):
        for name in ("actors-1", "state-1"):
            self.command("export", "--input", FIXTURES / name, "--output", self.folder / name)
        state = {"isLocked": False, "lines": ["first"], "chapters": {"one": [0, 1, 2]}}
        self.assertIn({"type": "Notebook", "key": "a", "state": state}, rows(self.folder / "actors-1/Notebook.jsonl"))
        messages = [row["arguments"] for row in rows(self.folder / "actors-1/_messages.jsonl")]
        self.assertCountEqual(messages, [["1"], ["2"], ["3"], ["set aside"]])
        entries = [(row["field"], row["key"], row["value"]) for row in rows(self.folder / "state-1/state.jsonl")]
        self.assertEqual(entries, [("mark", None, 0), ("lines", "0", "handled"), ("lines", "1", "pending")])
        self.assertEqual(rows(self.folder / "state-1/_events.jsonl")[1]["event"], {"line": "pending"})
        self.assertEqual(rows(self.folder / "state-1/_timers.jsonl")[0]["command"], {"note": {"_0": "timer"}})

        damaged = shutil.copytree(FIXTURES / "state-1", self.folder / "damaged")
        (damaged / "shard-00000").write_bytes((damaged / "shard-00000").read_bytes().replace(b"pending", b"sending"))
        for command in ("export", "restore"):
            self.command(command, "--input", damaged, "--output", self.folder / "none", failing="shard-00000 is corrupt")
            self.assertFalse((self.folder / "none").exists())

    def test_tls(self):
        subprocess.run([Path(__file__).parent / "../certificates.sh", self.folder], check=True)
        bank = self.bank(1, 10, CERTIFICATES=str(self.folder))
        self.environment["CYCLADES_TLS_ROOTS"] = f"{self.folder}/roots.pem"
        for name, failing in (("other", "a certificate that the nodes accept"), ("node", None)):
            self.environment["CYCLADES_TLS_CERTIFICATE"] = f"{self.folder}/{name}.pem"
            self.environment["CYCLADES_TLS_KEY"] = f"{self.folder}/{name}.key"
            self.command("backup", *bank.connect, "--output", self.folder / "backup", failing=failing)
            self.assertEqual((self.folder / "backup").exists(), failing is None)

    def test_paused_node_and_interruption(self):
        bank, path = self.bank(3, 100), self.folder / "backup"
        connect = ("--app=bank", f"--connect=127.0.0.1:{bank.ports[0]}")
        for node in (2, 3):
            bank.nodes[node].send_signal(signal.SIGSTOP)
        process = self.processes.start(options.cyclades, "backup", *connect, "--output", path)
        self.assertIn("no backup was written", bank.ask(1, f"backup {path}-2"))
        self.assertEqual(process.wait(), 1)
        process = self.processes.start(options.cyclades, "backup", *connect, "--output", path)
        wait_for((path / "shard-00000").exists)
        # Until it waits for the cluster.
        time.sleep(1)
        process.terminate()
        self.assertEqual(process.wait(), 128 + signal.SIGTERM)
        self.assertEqual(list(self.folder.glob("backup*")), [])
        bank.nodes[2].send_signal(signal.SIGCONT)
        self.command("backup", *connect, "--output", path)
        self.command("restore", "--check", "--input", path)

    @unittest.skipIf(subprocess.call(["unshare", "--mount", "true"]), "mounting a file system needs CAP_SYS_ADMIN")
    def test_full_disk(self):
        bank, disk = self.bank(1, 100), self.folder / "disk"
        disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8k", "tmpfs", disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
        self.assertIn("the disk is full", bank.ask(1, f"backup {disk}"))
        self.command("backup", *bank.connect, "--output", disk, failing="the disk is full")
        bank.do(1, f"backup {self.folder}/backup")
        self.assertIn("the disk is full", bank.ask(1, f"archive {disk}/archive"))
        shutil.rmtree(disk / "archive")
        self.command("export", "--input", self.folder / "backup", "--output", disk, failing="the disk is full")
        self.assertEqual(os.listdir(disk), [])
        environment = bank.environment | {"RESTORE": f"{self.folder}/backup"}
        node = self.processes.start(options.worker, "backups", 1, disk, free_port(), env=environment)
        node.wait()
        self.assertIn("No space left", node.log.read_text())
        self.assertEqual(os.listdir(disk), ["lock"])


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("worker")
    parser.add_argument("cyclades")
    parser.add_argument("--backups", type=int, default=20)
    parser.add_argument("--accounts", type=int, default=10_000, help="stored before the load begins; at most 10,000")
    options, rest = parser.parse_known_args()
    unittest.main(argv=[sys.argv[0], "--verbose", *rest])
