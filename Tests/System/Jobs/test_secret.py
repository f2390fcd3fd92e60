"""Job clusters with a secret, on loopback. Tests/System/Network/ports.py tries their ports from another machine."""

import secrets

from harness import free_port, wait_for
from support import JobTest

COUNTS = "a\t2\nb\t1\n"


class SecretTest(JobTest):
    def setUp(self):
        super().setUp()
        for name in ("right", "wrong"):
            self.write(name, secrets.token_hex(32))
        self.write("in", "a b a\n")

    def start_node(self, flags):
        node = self.start_job(f"node --listen 127.0.0.1:0 {flags}")
        wait_for(lambda: "takes jobs at " in node.log.read_text())
        return node, "--cluster " + node.log.read_text().split("takes jobs at ")[1].split()[0]

    def test_every_role_needs_the_secret(self):
        _, cluster = self.start_node("--ledger ledger --secret-file right")
        job = f"wordcount --input in --output out {cluster}"
        for command in (job, f"worker {cluster}", f"list {cluster}", f"cancel 1 {cluster}"):
            self.fails(command, "requires the cluster's secret", "--secret-file")
            self.fails(f"{command} --secret-file wrong", "another secret")
        self.assertFalse((self.folder / "out").exists())
        self.env["CYCLADES_SECRET_FILE"] = "right"
        for _ in range(2):
            self.start_job(f"worker {cluster} --no-local-files")
        self.assertEqual(self.job(f"wordcount --input in --output - {cluster}"), COUNTS)
        self.assertIn("wordcount", self.job(f"list {cluster}"))

    def test_a_secret_is_not_dropped_for_an_open_cluster(self):
        cluster = self.cluster()
        for command in (f"list {cluster}", f"worker {cluster}"):
            self.fails(f"{command} --secret-file right", "no secret")
        self.assertEqual(self.job(f"wordcount --input in --output - {cluster} --secret-file right --insecure"), COUNTS)

    def test_bad_files(self):
        self.write("short", "secret\n")
        for name, cause in (("short", "too short"), ("missing", "cannot read")):
            for command in ("node --ledger new", "worker --cluster 127.0.0.1:1", "wordcount --input in --output new"):
                self.fails(f"{command} --secret-file {name}", "--secret-file", cause)
        self.assertFalse((self.folder / "new").exists())

    def test_open_addresses(self):
        self.fails("node --ledger new --listen 0.0.0.0:0", "the job port", "--secret-file")
        self.fails("node --ledger new --peers 1=0.0.0.0:0", "the peer port", "--secret-file")
        self.fails("worker --cluster 127.0.0.1:1 --listen 0.0.0.0:0", "the worker's port", "--secret-file")
        self.fails("wordcount --input in --output new --cluster 127.0.0.1:1 --driver 0.0.0.0:0", "the driver's port")
        self.assertFalse((self.folder / "new").exists())

    def test_a_cluster_gets_a_secret_in_rolling_restarts(self):
        peers = ",".join(f"{node}=127.0.0.1:{free_port()}" for node in (1, 2, 3))
        addresses = {node: f"127.0.0.1:{free_port()}" for node in (1, 2, 3)}
        cluster = "--cluster " + ",".join(addresses.values())

        def start(node, flags):
            return self.start_job(f"node --ledger l{node} --node {node} --peers {peers} --listen {addresses[node]} {flags}")

        nodes = {node: start(node, "") for node in addresses}
        worker, client, jobs = self.start_job(f"worker {cluster}"), "", 0
        for flags in ("--secret-file right --insecure", "--secret-file right"):
            for node in addresses:
                nodes[node].terminate()
                nodes[node].wait()
                nodes[node] = start(node, flags)
                self.assertEqual(self.job(f"wordcount --input in --output - {cluster} {client}"), COUNTS)
                jobs += 1
            self.assertIsNone(worker.poll())
            worker.terminate()
            client = "--secret-file right"
            worker = self.start_job(f"worker {cluster} {client}")
        self.assertEqual(self.job(f"list {cluster} {client}").count("wordcount"), jobs)
        self.fails(f"list {cluster}", "requires the cluster's secret")
