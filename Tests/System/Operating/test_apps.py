"""The probes, metrics, page and `cyclades status` of Swift apps. WORKER names Examples/ActorWorker."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import test_page
from harness import wait_for
from nodes import ROOT, Node
from support import CYCLADES

WORKER = Path(os.environ["WORKER"]).resolve()
TYPE = '<b>"Back\\log"'
MARKUP = "<img src=x onerror='document.title=2'>&amp;"
ESCAPES = '"a"\n\x1b[2J\x9b2J\x7f\u202e'


class AppNode(Node):
    def start(self):
        own = {"NODE": self.id, "DATA": self.data, "HTTP": f"127.0.0.1:{self.http}", "ZONE": f"<i>{self.id}"}
        own |= {"CLUSTER": "shop", "PEERS": self.peers}
        env = self.test.env | {f"CYCLADES_{name}": str(value) for name, value in own.items()}
        self.process = self.processes.start(WORKER, self.kind, "-", "-", "-", env=env, stdin=subprocess.PIPE)

    def send(self, counts):
        self.process.stdin.write(json.dumps(counts).encode() + b"\n")
        self.process.stdin.flush()


class AppTest(test_page.BrowserTest):
    def plan(self, count, kind="backlog", tls=None):
        nodes = [AppNode(self, number) for number in range(1, count + 1)]
        for node in nodes:
            node.kind, node.tls = kind, tls
            node.peers = ",".join(f"{each.id}=127.0.0.1:{each.peer}" for each in nodes)
        return nodes

    def running(self, nodes):
        for node in nodes:
            node.start()
        for node in nodes:
            node.text("/readyz")
        return nodes

    def status(self, node, *flags, **options):
        return self.run_program(CYCLADES, "status", "--app=shop", f"--connect=127.0.0.1:{node.peer}", *flags, **options)

    def test_actors(self):
        one, two, three = nodes = self.running(self.plan(3))
        one.send({ESCAPES: 2})
        wait_for(lambda: two.status()["actors"]["waitingMessages"] == 2)
        one.send({MARKUP: 5, MARKUP + ESCAPES: 0})
        self.open(f"http://127.0.0.1:{two.http}/")
        wait_for(lambda: self.column("set-aside", 3) == [MARKUP + ESCAPES] and self.column("deepest", 3) == ["5", "2"])
        self.assertEqual(self.column("deepest", 2), [MARKUP, ESCAPES])
        self.assertEqual(self.column("oldest", 2), [ESCAPES, MARKUP])
        self.assertEqual(self.texts("#types td"), [TYPE, "1"])
        wait_for(lambda: self.column("app-nodes", 4) == ["<i>1", "<i>2", "<i>3"])
        self.assertIn("of 1 MiB", self.column("app-nodes", 10)[1])
        self.assertEqual((self.browser.title, self.texts("body img, body b, body i")), ("Cyclades", []))

        self.run_program("promtool", "check", "metrics", input=one.text("/metrics"))
        alerted = set(re.findall(r"cyclades_(actor\w+)", (ROOT / "Packaging/alerts.yml").read_text()))
        self.assertEqual((len(alerted), alerted - one.metrics().keys()), (7, {"actor_archive_age_seconds"}))
        totals = {"actor_messages_waiting": 7, "actor_messages_set_aside": 1, "app_ready": 3}
        totals[f"actors_by_type{{type={json.dumps(TYPE)}}}"] = 1
        wait_for(lambda: {name: sum(node.metrics()[name] for node in nodes) for name in totals} == totals)

        text, line = self.status(three), self.status(three, "--json")
        self.assertTrue((text.replace("\n", "") + line.removesuffix("\n")).isprintable(), ascii(text + line))
        self.assertRegex(text, r"<img src=x.* 5 .* s  hang\(\)\n")
        self.assertEqual([box["key"] for box in json.loads(line)["actors"]["oldestMailboxes"]], [ESCAPES, MARKUP])

        three.kill()
        wait_for(lambda: self.column("app-nodes", 2)[2] == "down" and self.column("app-shards", 2) in (["1"], ["2"]))
        self.assertEqual(self.column("app-shards", 7), ["0 1 2 3 4 5 6 7"])
        self.assertRegex(self.status(one), r"\nGROUP .* SHARDS\n +0 .* 0,1,\.\.\.,7\n")
        self.assertIn("Node 3 is down", " ".join(self.texts("#problems li")))
        self.assertEqual(self.column("oldest", 2), [ESCAPES, MARKUP])
        self.assertEqual([entry for entry in self.browser.get_log("browser") if entry["source"] != "network"], [])

    def test_many_mailboxes(self):
        (node,) = self.running(self.plan(1))
        node.send({"first": 1})
        node.send({str(key): 1 for key in range(10_100)})
        node.send({"last": 3})
        wait_for(lambda: time.sleep(1) or node.status()["actors"]["waitingMessages"] == 10_104, seconds=600)
        actors = node.status()["actors"]
        self.assertEqual([actors[order][0]["key"] for order in ("oldestMailboxes", "deepestMailboxes")], ["first", "last"])

    def test_probes_of_actors(self):
        self.check_probes("backlog")

    def test_probes_of_a_replicated_state(self):
        self.check_probes("source")

    def check_probes(self, kind):
        one, two, three = self.plan(3, kind)
        # Its start waits for the other founders.
        three.start()
        three.text("/livez")
        self.assertEqual(three.get("/readyz"), (503, "the node is starting\n"))
        self.running([one, two])
        wait_for(lambda: self.status(one, "--check", "--all-nodes"), ignoring=AssertionError)

        three.process.send_signal(signal.SIGSTOP)
        self.assertRegex(self.status(one), r"\n3 +(silent|down) ")
        self.status(one, "--check", "--all-nodes", code=1)
        wait_for(lambda: "out of reach: node 3" in self.status(one, "--check"), ignoring=AssertionError)

        two.kill()
        wait_for(lambda: one.get("/readyz") == (503, "no quorum\n"))
        self.assertEqual(one.get("/livez")[0], 200)
        wait_for(lambda: "no quorum" in self.status(one))
        self.assertIn("have no leader", self.status(one, "--check", code=1))

        # Once a node that lost its disk is ready, the next one can be stopped.
        three.process.send_signal(signal.SIGCONT)
        shutil.rmtree(two.data)
        self.running([two])
        three.kill()
        wait_for(lambda: "out of reach: node 3" in self.status(two, "--check"), ignoring=AssertionError)

    def test_tls(self):
        self.make_certificates()
        trusting = self.env | {"CYCLADES_TLS_ROOTS": "roots.pem"}
        foreign = trusting | {"CYCLADES_TLS_CERTIFICATE": "other.pem", "CYCLADES_TLS_KEY": "other.key"}
        refused = [self.env, trusting, foreign]
        self.env = trusting | {"CYCLADES_TLS_CERTIFICATE": "node.pem", "CYCLADES_TLS_KEY": "node.key"}
        (node,) = self.running(self.plan(1, tls=self.tls()))
        for node.tls in (self.tls(), self.tls("other")):
            self.assertEqual({node.get(path)[0] for path in ("/", "/metrics", "/status.json")}, {403})
        node.tls = self.tls("node")
        self.assertEqual(node.status()["cluster"], "shop")
        self.assertIn("8 of 8 shards led", self.status(node))
        command = CYCLADES, "status", "--app=shop", f"--connect=127.0.0.1:{node.peer}"
        for process in [self.processes.start(*command, env=env) for env in refused]:
            self.assertEqual(process.wait(60), 1)
            self.assertIn("a certificate that the nodes accept", process.log.read_text())
