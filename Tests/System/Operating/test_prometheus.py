"""The metrics, alert rules and dashboard queries in a real Prometheus."""

import json
import re
from urllib.parse import urlencode

from harness import free_port, wait_for
from nodes import ROOT, NodeTest, get

RULES = ROOT / "Packaging/alerts.yml"


class PrometheusTest(NodeTest):
    def query(self, expression):
        status, body = get("127.0.0.1", self.prometheus, "/api/v1/query?" + urlencode({"query": expression}))
        self.assertIn(status, (0, 200, 503), body)
        return json.loads(body)["data"]["result"] if status == 200 else []

    def test_lost_quorum(self):
        self.make_certificates()
        flags = "--tls-certificate=node.pem --tls-key=node.key --tls-roots=roots.pem --max-memory=1GB"
        nodes = self.nodes(3, *flags.split(), "--password-file", self.write("password", "secret"), tls=self.tls())
        nodes[0].client(password="secret", ssl=True, ssl_ca_certs=self.folder / "roots.pem").set("key", 1)
        metrics = wait_for(lambda: '"set"' in (text := nodes[0].text("/metrics", ":secret")) and text)
        self.run_program("promtool", "check", "metrics", input=metrics)
        self.run_program("promtool", "check", "rules", RULES)
        # Only an app has the metrics of actors.
        names = re.compile(r"cyclades_(?!actor)\w+")
        self.assertEqual(set(names.findall(RULES.read_text())) - set(names.findall(metrics)), set())

        job = {
            "job_name": "store",
            "scheme": "https",
            "tls_config": {"ca_file": "roots.pem"},
            "basic_auth": {"username": "default", "password": "secret"},
            "static_configs": [{"targets": [f"127.0.0.1:{node.http}" for node in nodes]}],
        }
        times = {"scrape_interval": "2s", "evaluation_interval": "1s"}
        self.write("prometheus.yml", json.dumps({"global": times, "rule_files": [str(RULES)], "scrape_configs": [job]}))
        self.prometheus = free_port()
        paths = ["--config.file=prometheus.yml", "--storage.tsdb.path=series"]
        self.start("prometheus", *paths, f"--web.listen-address=127.0.0.1:{self.prometheus}")
        wait_for(lambda: len(self.query("cyclades_server_has_quorum == 1")) == 3)
        for panel in json.loads((ROOT / "Packaging/dashboard.json").read_text())["panels"]:
            for target in panel["targets"]:
                expression = target["expr"].replace("$job", "store").replace("$__rate_interval", "1m")
                with self.subTest(expression):
                    wait_for(lambda expression=expression: self.query(expression), seconds=30)
        self.assertEqual(self.query('ALERTS{alertstate="firing"}'), [])

        nodes[1].kill()
        nodes[2].kill()
        (alert,) = wait_for(lambda: self.query('ALERTS{alertname="CycladesNoQuorum", alertstate="firing"}'))
        self.assertEqual(alert["metric"]["instance"], f"127.0.0.1:{nodes[0].http}")
        wait_for(lambda: len(self.query('ALERTS{alertname="CycladesNodeDown"}')) == 2)
