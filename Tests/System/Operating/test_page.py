"""The live page in headless Chromium."""

import shutil
import sys
import time

from harness import free_port, wait_for
from nodes import NodeTest, get
from selenium import webdriver


class BrowserTest(NodeTest):
    def open(self, url):
        options = webdriver.ChromeOptions()
        for flag in ("headless", "no-sandbox", "no-proxy-server", "disable-dev-shm-usage", "disable-gpu"):
            options.add_argument(f"--{flag}")
        options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
        service = webdriver.ChromeService(shutil.which("chromedriver"), port=free_port(), env=self.env)
        self.browser = self.enterContext(webdriver.Chrome(options, service))
        self.browser.get(url)

    def texts(self, selector):
        script = "return [...document.querySelectorAll(arguments[0])].map((element) => element.textContent)"
        return self.browser.execute_script(script, selector)

    def column(self, table, number):
        return self.texts(f"#{table} td:nth-child({number})")


class PageTest(BrowserTest):
    def test_store(self):
        one, two, three = self.nodes(3, "--shards=16", "--password-file", self.write("password", "secret"))
        self.open(f"http://default:secret@127.0.0.1:{one.http}/")
        wait_for(lambda: self.column("nodes", 2) == ["up"] * 3 and set(self.column("shards", 3)) == {"1", "2", "3"})
        wait_for(lambda: self.texts("#problems li") == ["The cluster is healthy."])

        name, key = "<script>document.title=1</script>", "<img src=x onerror='document.title=2'>&amp;"
        client = two.client(client_name=name, password="secret")
        client.config_set("slowlog-log-slower-than", 0)
        client.lpush(key, b"\xff\x00")
        wait_for(lambda: name in self.column("clients", 1) and any(key in text for text in self.column("slow", 4)))
        self.assertEqual((self.browser.title, self.texts("body script, body img")), ("Cyclades", []))

        three.kill()
        began = time.monotonic()
        wait_for(lambda: self.column("nodes", 2)[2] == "down" and set(self.texts("#ring g text")) == {"1", "2"})
        print(f"the page showed the new leaders after {time.monotonic() - began:.1f} s", file=sys.stderr)
        self.assertIn("Node 3 is down", " ".join(self.texts("#problems li")))
        # Scripts that fail, and anything from outside that the content security policy blocks.
        self.assertEqual([entry for entry in self.browser.get_log("browser") if entry["source"] != "network"], [])
        one.kill()
        wait_for(lambda: "does not answer" in self.texts("#problems li")[0])

    def test_mapreduce(self):
        http, cluster = free_port(), f"127.0.0.1:{free_port()}"
        self.start_job(f"node --ledger ledger --listen {cluster} --http 127.0.0.1:{http}")
        wait_for(lambda: get("127.0.0.1", http, "/readyz")[0] == 200)
        self.open(f"http://127.0.0.1:{http}/")
        wait_for(lambda: "No worker" in " ".join(self.texts("#problems li")))
        self.start_job(f"worker --cluster {cluster} --allow-commands")
        self.write("in", "a line\n")
        mapper = f"until [ -e {self.folder}/go ]; do sleep 0.1; done; cat"
        job = self.start_job(f"stream --mapper '{mapper}' --input in --output out --cluster {cluster}")
        wait_for(lambda: self.column("tasks", 2) == ["map 0"] and self.column("jobs", 3) == ["running"])
        metrics = get("127.0.0.1", http, "/metrics")[1]
        self.assertIn("cyclades_mapreduce_tasks_running 1\n", metrics)
        self.run_program("promtool", "check", "metrics", input=metrics)
        self.write("go", "")
        self.assertEqual(job.wait(120), 0, job.log.read_text())
        wait_for(lambda: self.column("jobs", 3) == ["complete"] and self.column("jobs", 4) == ["1 of 1"])
