#!/usr/bin/env python3
"""network.py CYCLADES ACTOR_WORKER [TEST...]: servers, actors and jobs on links that break, forget and queue."""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

import redis
from harness import Processes, wait_for
from lab import PASSWORD, Lab, host, isolate, make_credentials, on
from processes import Bank, lines

# Without a new connection, the kernel gives up on a silent one after a minute.
RECOVERY_SECONDS = 20
KEYS = [f"key:{number}" for number in range(64)]


def probe(machine, path):
    """The status of an HTTP probe; 0 if there is no answer."""
    try:
        with urllib.request.urlopen(f"http://{host(machine)}:7301{path}", timeout=10) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return 0


class LabTest(unittest.TestCase):
    def setUp(self):
        self.addCleanup(LAB.heal)
        self.processes = self.enterContext(Processes(stdin=subprocess.PIPE))
        self.peers = ",".join(f"{machine}={host(machine)}:7201" for machine in LAB.machines)


class OneShard(LabTest):
    shards = 1

    def start(self, *machines, flags=()):
        self.nodes = getattr(self, "nodes", {})
        for machine in machines:
            ports = {"plain": 7101, "listen": 7001, "http": 7301}
            self.nodes[machine] = self.processes.start(
                *on(machine), CYCLADES, "serve", f"--id={machine}", f"--data={self.processes.folder / str(machine)}",
                f"--peers={self.peers}", f"--shards={self.shards}", f"--password-file={PASSWORD_FILE}", *flags,
                *(f"--{name}={host(machine)}:{port}" for name, port in ports.items()))

    def found(self):
        self.start(*LAB.machines)
        wait_for(lambda: all(probe(machine, "/restartz") == 200 for machine in LAB.machines), "the cluster")

    def kill(self, *machines):
        for machine in machines:
            self.nodes[machine].kill()
            self.nodes[machine].wait()

    def client(self, machine):
        retry = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
        return self.enterContext(redis.Redis(host(machine), 7101, password=PASSWORD, socket_timeout=30, retry=retry))

    def await_service(self, machines, seconds=RECOVERY_SECONDS):
        clients = [self.client(machine) for machine in machines]
        start = time.monotonic()
        wait_for(lambda: all(client.set(key, 1) for client in clients for key in KEYS), "writes", seconds,
                 ignoring=redis.RedisError)
        self.assertLess(time.monotonic() - start, seconds)

    def leader(self, key):
        def leads(machine):
            with socket.create_connection((host(machine), 7001), timeout=10) as connection:
                connection.sendall(f"AUTH {PASSWORD}\r\nDEL {key}\r\n".encode())
                with connection.makefile("rb") as replies:
                    return replies.readline() == b"+OK\r\n" and replies.readline().startswith(b":")

        return wait_for(lambda: next(filter(leads, LAB.machines), None), "a leader")

    @contextlib.contextmanager
    def repeating(self, work):
        stopping = threading.Event()

        def repeat():
            while not stopping.is_set():
                with contextlib.suppress(redis.RedisError):
                    work()

        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            LAB.heal()
            thread.join()

    def test_forgotten_connections(self):
        self.found()
        for _ in range(2):
            LAB.forget_connections()
            self.await_service(LAB.machines)

    def test_each_broken_link(self):
        def complaint(machine):
            check = [CYCLADES, "status", "--check", "--all-nodes", f"--connect={host(machine)}:7101"]
            return subprocess.run(check, capture_output=True, text=True, timeout=60, check=False).stderr

        self.found()
        for machine, other in ((1, 2), (2, 3), (3, 1)):
            LAB.cut(machine, [other])
            self.await_service(LAB.machines)
            wait_for(lambda: all(probe(each, "/readyz") == 200 for each in LAB.machines), "readiness", 10)
            wait_for(lambda: all(probe(each, "/restartz") == 503 for each in LAB.machines), "the warning", 10)
            # Leaders are still moving, and the check names a shard that is between two of them instead.
            wait_for(lambda third=6 - machine - other: "broken links" in complaint(third), "the check's warning", 10)
            LAB.heal()
        wait_for(lambda: all(probe(each, "/restartz") == 200 for each in LAB.machines), "direct links", 30)

    def test_a_withdrawn_write_stays_withdrawn(self):
        self.found()
        leader = self.leader("price")
        follower = leader % 3 + 1
        self.await_service([follower])
        LAB.cut(follower)
        with self.assertRaises(redis.RedisError):
            self.client(follower).set("price", "old")
        wait_for(lambda: self.client(leader).set("price", "new"), ignoring=redis.RedisError)
        time.sleep(2)
        LAB.heal()
        self.await_service(LAB.machines)
        # TCP retransmits by then.
        time.sleep(8)
        self.assertEqual(self.client(follower).get("price"), b"new")

    def test_catch_up_on_a_slow_link(self):
        self.catch_up(size=16 << 20, versions=1)

    def test_catch_up_skips_overwritten_values(self):
        self.catch_up(size=32 << 20, versions=2)

    def test_catch_up_skips_outdated_snapshots(self):
        self.catch_up(size=32 << 20, versions=6)

    def catch_up(self, size, versions):
        self.found()
        self.kill(3)
        self.await_service([1])
        client = self.client(1)
        for number in [*range(size >> 16)] * versions:
            client.set(f"value:{number}", os.urandom(1 << 16))
        LAB.limit(3, megabits=20)
        before = LAB.received_bytes(3)
        self.start(3)
        wait_for(lambda: 200 in (probe(3, "/readyz"), probe(1, "/restartz")), "the catch-up", 60)
        self.assertGreater(LAB.received_bytes(3) - before, size * 0.9, "a probe passed too early")
        wait_for(lambda: probe(3, "/readyz") == probe(1, "/restartz") == 200, "both probes")
        self.assertLess(LAB.received_bytes(3) - before, size * 1.3)

    def test_congestion_expires_no_lock(self):
        self.found()
        leader = self.leader("lock")
        client, followers = self.client(leader), set(LAB.machines) - {leader}
        sent = time.monotonic()
        self.assertTrue(client.set("lock", 1, nx=True, px=12_000))
        with contextlib.ExitStack() as stack:
            for follower in followers:
                LAB.limit(follower, megabits=1, queue="3s", is_upstream=True)
                busy = self.client(follower)
                stack.enter_context(self.repeating(lambda busy=busy: busy.echo(bytes(1 << 20))))
            time.sleep(4)
            second = time.monotonic()
            with contextlib.suppress(redis.RedisError):
                client.set("{lock}:second", 1, px=8_000)
        for key, end in (("lock", sent + 12), ("{lock}:second", second + 8)):
            was_seen = False
            while wait_for(lambda key=key: [client.exists(key)], ignoring=redis.RedisError)[0]:
                was_seen = True
                time.sleep(0.02)
            # The second write may have failed in the congestion.
            if was_seen or key == "lock":
                self.assertGreaterEqual(time.monotonic(), end - 0.002, key)

    def test_messages_without_subscribers_stay_home(self):
        self.found()
        for machine in (2, 3):
            LAB.limit(machine, megabits=20)
        publisher, before = self.client(1), LAB.received_bytes(2)
        for _ in range(640):
            publisher.publish("nobody", bytes(1 << 16))
        self.await_service(LAB.machines)
        self.assertLess(LAB.received_bytes(2) - before, 10 << 20)

    def test_messages_delay_no_write(self):
        self.found()
        subscriber = self.enterContext(self.client(2).pubsub())
        subscriber.subscribe("news")
        self.assertEqual(subscriber.get_message(timeout=10)["type"], "subscribe")
        for machine in (2, 3):
            LAB.limit(machine, megabits=20, queue="20ms")
        publisher, writer = self.client(1), self.client(1)
        with self.repeating(lambda: publisher.publish("news", bytes(1 << 16))):
            self.assertEqual(subscriber.get_message(timeout=10)["type"], "message")
            time.sleep(2)
            for key in KEYS:
                self.assertTrue(writer.set(key, 2))

    def test_the_only_copy_survives_a_second_founding(self):
        hurry = ["--founding-wait=1"]
        self.start(1, 2, flags=hurry)
        self.await_service([1], 60)
        self.client(1).set("treasure", "gold")
        self.kill(1, 2)
        shutil.rmtree(self.processes.folder / "2")
        self.start(2, 3, flags=hurry)
        self.await_service([2], 60)
        self.start(1)
        wait_for(lambda: "founded twice" in self.nodes[1].log.read_text(), "the refusal")
        self.assertNotEqual(probe(2, "/restartz"), 200)
        self.kill(1, 2, 3)
        recovery = [*on(1), CYCLADES, "recover", f"--data={self.processes.folder / '1'}", "--id=1",
                    f"--peers={self.peers}", f"--shards={self.shards}", f"--listen={host(1)}:7001",
                    "--lost=2,3", "--accept-loss=cyclades"]
        result = subprocess.run(recovery, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.start(1)
        self.assertEqual(wait_for(lambda: self.client(1).get("treasure"), ignoring=redis.RedisError), b"gold")

    def test_wiped_founders_wait_for_the_third(self):
        self.found()
        self.client(1).set("treasure", "gold")
        self.kill(*LAB.machines)
        for machine in "12":
            (self.processes.folder / machine).rename(self.processes.folder / f"volume-{machine}")
        self.start(1, 2)
        wait_for(lambda: "founders, nodes [3]" in self.nodes[1].log.read_text(), "the notice")
        self.assertRaises(redis.RedisError, self.client(1).get, "treasure")
        self.assertEqual((probe(1, "/livez"), probe(1, "/readyz")), (200, 503))
        self.kill(1, 2)
        for machine in "12":
            shutil.rmtree(self.processes.folder / machine)
            (self.processes.folder / f"volume-{machine}").rename(self.processes.folder / machine)
        self.start(1, 2)
        self.assertEqual(wait_for(lambda: self.client(1).get("treasure"), ignoring=redis.RedisError), b"gold")

    def test_an_existing_cluster_is_not_founded(self):
        self.start(2, 3, flags=["--cluster-state=existing", "--founding-wait=2"])
        for node in self.nodes.values():
            self.assertNotEqual(node.wait(60), 0)
            self.assertIn("may not found a cluster", node.log.read_text())

    def test_an_empty_node_waits_for_the_existing_cluster(self):
        self.found()
        self.client(1).set("treasure", "gold")
        self.kill(*LAB.machines)
        shutil.rmtree(self.processes.folder / "3")
        self.start(3, flags=["--cluster-state=existing"])
        wait_for(lambda: "waiting for a node of the existing" in self.nodes[3].log.read_text(), "the notice")
        self.start(1, 2)
        self.assertEqual(wait_for(lambda: self.client(3).get("treasure"), ignoring=redis.RedisError), b"gold")

    def test_a_mistyped_name_is_not_stored(self):
        self.start(1, 2, flags=["--founding-wait=1"])
        self.await_service([1, 2], 60)
        self.start(3, flags=["--cluster=typo"])
        self.assertNotEqual(self.nodes[3].wait(60), 0)
        self.assertIn("check --cluster", self.nodes[3].log.read_text())
        self.start(3)
        self.await_service([3])


class SixteenShards(OneShard):
    shards = 16


class Actors(LabTest):
    def test_transfers_stay_exact(self):
        bank = Bank(self.processes)

        def start(machine):
            variables = {"CLUSTER": "bank", "PEERS": self.peers, "NODE": str(machine), "DATA": str(machine)}
            environment = os.environ | {f"CYCLADES_{name}": value for name, value in variables.items()}
            bank.nodes[machine] = self.processes.start(
                *on(machine), WORKER, "node", "-", "-", "-", cwd=self.processes.folder,
                env=environment | {"CLIENTS": "1"})
            bank.every.append(bank.nodes[machine])

        def await_transfers():
            start = time.monotonic()
            bank.await_transfers(20)
            self.assertLess(time.monotonic() - start, 2 * RECOVERY_SECONDS)

        for machine in LAB.machines:
            start(machine)
        wait_for(lambda: all(lines(bank.running(machine), "started") for machine in LAB.machines), "the nodes")
        bank.await_transfers(20)
        LAB.forget_connections()
        await_transfers()
        for machine, other in ((1, 2), (1, 3)):
            LAB.cut(machine, [other])
            await_transfers()
            LAB.heal()
        bank.kill(3)
        bank.await_transfers(200)
        LAB.limit(3, megabits=2, queue="1s")
        start(3)
        bank.await_transfers(20)
        LAB.heal()
        print(bank.check())

    def test_a_certificate_for_another_host_is_explained(self):
        folder = self.processes.folder
        subprocess.run([Path(__file__).parent.parent / "certificates.sh", folder], check=True, capture_output=True)
        variables = {"CLUSTER": "bank", "PEERS": f"1={host(1)}:7201", "NODE": "1", "DATA": "1",
                     "SECRET_FILE": "", "TLS_CERTIFICATE": "node.pem", "TLS_KEY": "node.key", "TLS_ROOTS": "roots.pem"}
        environment = os.environ | {f"CYCLADES_{name}": value for name, value in variables.items()}
        node = self.processes.start(*on(1), WORKER, "node", "-", "-", "-", cwd=folder, env=environment)
        wait_for(lambda: "issue one for its host" in node.log.read_text(), "the error")
        self.assertIn(f"host={host(1)}", node.log.read_text())


class Jobs(LabTest):
    def test_a_job_survives_forgotten_connections(self):
        folder, cluster = self.processes.folder, f"--cluster={host(1)}:7400"
        words = [f"word{number}" for number in range(400_000)]
        (folder / "input").mkdir()
        for number in range(8):
            (folder / "input" / str(number)).write_text("\n".join(words) + "\n")
        self.processes.start(*on(1), CYCLADES, "mapreduce", "node", f"--ledger={folder / 'ledger'}", "--node=1",
                             f"--listen={host(1)}:7400", f"--peers=1={host(1)}:7401")
        for machine in (2, 3):
            LAB.limit(machine, megabits=20)
            self.processes.start(*on(machine), CYCLADES, "mapreduce", "worker", cluster, f"--listen={host(machine)}:0",
                                 f"--shared={folder}")
        time.sleep(2)
        before = LAB.received_bytes(2)
        driver = self.processes.start(*on(1), CYCLADES, "mapreduce", "wordcount", f"--input={folder / 'input'}",
                                      f"--output={folder / 'counts'}", cluster, f"--driver={host(1)}:0")
        wait_for(lambda: LAB.received_bytes(2) > before + (1 << 20), "the shuffle", 60)
        self.assertIsNone(driver.poll())
        LAB.forget_connections()
        self.assertEqual(driver.wait(45), 0, driver.log.read_text())
        counts = [line.split() for part in (folder / "counts").glob("part*") for line in part.read_text().splitlines()]
        self.assertEqual(sorted(counts), [[word, "8"] for word in sorted(words)])


if __name__ == "__main__":
    isolate()
    CYCLADES, WORKER = map(os.path.abspath, sys.argv[1:3])
    LAB = Lab()
    os.environ["CYCLADES_SECRET_FILE"], PASSWORD_FILE = make_credentials()
    unittest.main(argv=[sys.argv[0], "--verbose", *sys.argv[3:]])
