"""Jobs on real Slurm, Spark, Kubernetes and S3 servers. engines.sh runs this in namespaces of its own."""

import base64
import collections
import contextlib
import http.client
import http.server
import itertools
import json
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

import boto3
import botocore.config
import botocore.exceptions
import duckdb
import networkx
import pyarrow.dataset
import pyarrow.parquet
import pyspark
from control_plane import start_control_plane
from harness import Node, free_port, wait_for
from support import CYCLADES, JobTest, parse, table

ADDRESS = socket.gethostbyname(socket.gethostname())
MEGABYTES = int(os.environ.get("MEGABYTES", "64"))


class FlakyProxy(http.server.ThreadingHTTPServer):
    """Fails one request in ten: refuses it, drops its reply, or cuts the reply short. Counts the bytes."""

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), FlakyHandler)
        self.target, self.requests, self.sizes = target, itertools.count(1), []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class FlakyHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def forward(self):
        turn = next(self.server.requests) % 30
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if turn == 10:
            self.send_error(503)
            return
        with contextlib.closing(
            http.client.HTTPConnection("127.0.0.1", self.server.target)
        ) as connection:
            connection.request(
                self.command,
                self.path,
                body,
                {k: v for k, v in self.headers.items() if k != "Expect"},
            )
            reply = connection.getresponse()
            content = reply.read()
        self.server.sizes.append(len(body) + len(content))
        self.close_connection = turn in (0, 20)
        if turn == 20 or (turn == 0 and not content):
            return
        self.send_response(reply.status)
        self.send_header("ETag", reply.getheader("ETag", ""))
        self.send_header(
            "Content-Length", reply.getheader("Content-Length", str(len(content)))
        )
        self.end_headers()
        self.wfile.write(content if turn else content[: len(content) // 2])

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward

    def log_message(self, *_):
        pass


class EngineTest(JobTest):
    def setUp(self):
        super().setUp()
        noise = random.Random(5)
        self.text = self.write(
            "text",
            "".join(
                f"wörd{n % 999} {noise.randbytes(500).hex()}\n"
                for n in range(MEGABYTES * 1000)
            ),
        )
        self.job("wordcount --input text --output local --partitions 1 --workers 0")
        self.expected = self.parts("local")

    def run_program(self, *command):
        return subprocess.run(
            command,
            env=self.env,
            cwd=self.folder,
            capture_output=True,
            text=True,
            check=False,
        ).stdout

    def test_spark(self):
        context = pyspark.SparkContext(
            "local[2]", conf=pyspark.SparkConf().set("spark.ui.enabled", "false")
        )
        self.addCleanup(context.stop)
        pairs = context.textFile(str(self.text), 4).pipe(
            f"{CYCLADES} mapreduce pipe map wordcount", checkCode=True
        )
        shuffled = (
            pairs.keyBy(lambda line: line.partition("\t")[0]).partitionBy(3).values()
        )
        lines = shuffled.pipe(
            f"{CYCLADES} mapreduce pipe reduce wordcount", checkCode=True
        ).collect()
        self.assertTrue(
            ["".join(line + "\n" for line in sorted(lines)).encode()] == self.expected
        )

    def test_other_tools_agree(self):
        graph = networkx.gnp_random_graph(60, 0.05, seed=1, directed=True)
        self.write("edges", table([["src", "dst"], *graph.edges]))
        ranks = dict(parse(self.job("pagerank --input edges --output -"))[1:])
        for page, rank in networkx.pagerank(
            networkx.DiGraph(list(graph.edges)), tol=1e-12, max_iter=500
        ).items():
            self.assertAlmostEqual(float(ranks[str(page)]), rank)
        self.job("groupby --by src --input edges --output out --partitions 100")
        counts, out = (
            collections.Counter(source for source, _ in graph.edges),
            self.folder / "out",
        )
        rows = pyarrow.dataset.dataset(out, format="csv").to_table().to_pylist()
        self.assertEqual({row["src"]: row["count"] for row in rows}, counts)
        self.assertEqual(dict(duckdb.sql(f"from '{out}/*.csv'").fetchall()), counts)

    # S3

    def connect(self, port):
        self.env.update(
            AWS_ACCESS_KEY_ID="key",
            AWS_SECRET_ACCESS_KEY="secret",
            AWS_ENDPOINT_URL=f"http://127.0.0.1:{port}",
        )
        self.s3 = boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=self.env["AWS_ENDPOINT_URL"],
            aws_access_key_id="key",
            aws_secret_access_key="secret",
            config=botocore.config.Config(proxies={}, retries={"max_attempts": 0}),
        )

        def succeeds(call, **arguments):
            with contextlib.suppress(
                botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError
            ):
                return call(Bucket="data", **arguments)

        wait_for(lambda: succeeds(self.s3.create_bucket))
        wait_for(
            lambda: succeeds(
                self.s3.put_object, Key="in/a b+ü&c=1", Body=self.text.read_bytes()
            )
        )
        return port

    def moto(self):
        port = free_port()
        self.start(sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", port)
        return self.connect(port)

    def objects(self, prefix):
        keys = [
            entry["Key"]
            for entry in self.s3.list_objects_v2(Bucket="data", Prefix=prefix).get(
                "Contents", []
            )
        ]
        return {
            key.removeprefix(prefix): self.s3.get_object(Bucket="data", Key=key)[
                "Body"
            ].read()
            for key in keys
        }

    def check_s3(self, port):
        workers, driver = (self.enterContext(FlakyProxy(port)) for _ in range(2))
        self.addCleanup(workers.shutdown)
        self.addCleanup(driver.shutdown)
        self.env["AWS_ENDPOINT_URL"] = workers.url
        cluster = self.cluster()
        self.env["AWS_ENDPOINT_URL"] = driver.url
        command = "wordcount --input s3://data/in --output s3://data/out --partitions 1"
        self.job(f"{command} {cluster}")
        found = self.objects("out/")
        self.assertEqual(list(found), ["_MANIFEST", "_SUCCESS", "part-00000"])
        self.assertTrue([found["part-00000"]] == self.expected)
        self.job(
            f"sort --by 2 --no-header --input 's3://data/**/a*' --output s3://data/sorted {cluster}"
        )
        print(
            f"the driver moved {sum(driver.sizes):,} bytes, the workers {sum(workers.sizes):,}",
            file=sys.stderr,
        )
        self.assertLess(sum(driver.sizes) * 100, sum(workers.sizes))
        self.assertEqual(
            self.job("groupby --count --header --input s3://data/sorted/ --output -"),
            f"count\n{MEGABYTES * 1000}\n",
        )

        self.fails(command, "--overwrite")
        self.job(
            "grep nothing --input s3://data/in/ --output s3://data/out --overwrite"
        )
        self.assertEqual(self.objects("out/part-"), {"00000": b""})
        self.fails(
            "stream --mapper cat --reducer 'cat; mkdir once' --input text --output s3://data/failed",
            "reducer",
        )
        self.assertEqual(self.objects("failed/"), {})
        self.assertEqual(
            self.s3.list_multipart_uploads(Bucket="data").get("Uploads", []), []
        )
        self.fails("sort --input s3://nobucket/a --output -", "bucket does not exist")
        self.fails("sort --input s3://data/i --output -", "no object")
        for number in range(1010):
            self.s3.put_object(
                Bucket="data", Key=f"many/{number:04}", Body=b"x,y\n1,2\n"
            )
        self.assertEqual(
            self.job("groupby --sum x --input s3://data/many/*5 --output -"),
            "sum_x\n101\n",
        )
        self.job("kmeans --k 1 --input s3://data/many/0001 --output s3://data/centres")
        self.assertEqual(
            self.objects("centres/part-"),
            {"00000.csv": b"cluster,count,x,y\n0,1,1.0,2.0\n"},
        )
        self.assertEqual(self.objects("."), {})

        source = self.folder / "wide"
        pyarrow.parquet.write_table(
            pyarrow.table(
                {"n": range(9000), "text": self.text.read_text().split("\n")[:9000]}
            ),
            source,
        )
        self.s3.put_object(
            Bucket="data", Key="wide/year=2024/a", Body=source.read_bytes()
        )
        driver.sizes.clear()
        self.job(
            "groupby --by year --max n --input s3://data/wide --format parquet --output s3://data/max"
        )
        self.assertLess(sum(driver.sizes) * 4, source.stat().st_size)
        self.assertEqual(
            self.job("sort --by 1 --input s3://data/max --output -"),
            "year,max_n\n2024,8999\n",
        )

    def check_libcurl_versions(self):
        for number in range(1010):
            self.s3.put_object(Bucket="data", Key=f"c++/{number:04}+ü", Body=b"a\n")
        folders = sorted(Path(sys.prefix).parent.glob("curl-*/lib"))
        self.assertEqual(len(folders), 3)
        for folder in [*folders, "/lib"]:
            self.env["LD_LIBRARY_PATH"] = str(folder)
            with tempfile.TemporaryDirectory() as logs:
                self.env |= {"LD_DEBUG": "libs", "LD_DEBUG_OUTPUT": f"{logs}/loader"}
                self.job("wordcount --input s3://data/c++ --output s3://data/x+y --overwrite")
                del self.env["LD_DEBUG"]
                loaded = "".join(log.read_text() for log in Path(logs).iterdir())
            self.assertRegex(loaded, f"calling init: (/usr)?{folder}/.*libcurl.so.4")
            self.assertEqual(list(self.objects("x+y/part-").values()), [b"a\t1010\n"])

    def store(self, name):
        port = str(
            Node(self.processes, data=name).serve_alone(CYCLADES, "--shards=2").plain
        )
        wait_for(lambda: self.run_program("redis-cli", "-p", port, "dbsize") == "0\n")
        return port

    def check_backups(self, port):
        proxy = self.enterContext(FlakyProxy(port))
        self.addCleanup(proxy.shutdown)
        self.env["AWS_ENDPOINT_URL"] = proxy.url
        source, target = self.store("source"), self.store("target")
        self.run_program(
            "redis-benchmark",
            "-p",
            source,
            "-t",
            "set",
            "-n",
            "300",
            "-r",
            "999999",
            "-d",
            "100000",
        )

        def run(command, port, url, code=0):
            flag = "--output" if command == "backup" else "--input"
            process = self.start(
                CYCLADES, command, f"--connect=127.0.0.1:{port}", flag, url
            )
            self.assertEqual(process.wait(300), code, process.log.read_text())
            self.assertEqual(list(self.folder.glob("cyclades-store-*")), [])
            return process.log.read_text()

        url, key = "s3://data/back üp", "back üp/shard-00001"
        command = [
            CYCLADES,
            "backup",
            f"--connect=127.0.0.1:{source}",
            "--output",
            url + "/",
        ]
        rivals = [
            self.start(
                *command,
                env=self.env | {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}"},
            )
            for _ in range(2)
        ]
        self.assertEqual(sorted(rival.wait(300) for rival in rivals), [0, 1])
        run("backup", source, url + "2")
        self.assertIn("not empty", run("backup", source, url, 1))
        self.assertIn(
            "bucket does not exist", run("backup", source, "s3://nobucket/a", 1)
        )
        self.assertIn("s3://BUCKET", run("backup", source, "gs://data/a", 1))
        self.assertIn(
            "s3://data/back is not a complete backup",
            run("restore", target, "s3://data/back", 1),
        )
        whole = self.objects(key)[""]
        for damaged in (whole[:-1], whole[:-1] + bytes([whole[-1] ^ 1])):
            self.s3.put_object(Bucket="data", Key=key, Body=damaged)
            self.assertIn(f"s3://data/{key} is ", run("restore", target, url, 1))
            self.assertEqual(
                self.run_program("redis-cli", "-p", target, "dbsize"), "0\n"
            )
        self.s3.put_object(Bucket="data", Key=key, Body=whole)
        run("restore", target, url)
        keys = self.run_program("redis-cli", "-p", source, "keys", "*").split()
        before, after = (
            self.run_program("redis-cli", "-p", port, "mget", *keys)
            for port in (source, target)
        )
        self.assertTrue(before == after and len(after) > 20 << 20)

    def test_moto(self):
        port = self.moto()
        self.check_backups(port)
        self.check_s3(port)

    def test_seaweedfs(self):
        user = {
            "name": "a",
            "credentials": [{"accessKey": "key", "secretKey": "secret"}],
            "actions": ["Admin"],
        }
        users = self.write("weed/users.json", json.dumps({"identities": [user]}))
        self.start(
            "weed",
            "server",
            "-dir=weed",
            "-ip=127.0.0.1",
            "-volume.max=100",
            "-s3",
            f"-s3.config={users}",
        )
        self.connect(8333)
        self.check_libcurl_versions()
        self.check_backups(8333)
        self.check_s3(8333)
        self.env["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.fails("sort --input s3://data/in --output -", "credentials")

    # Slurm

    def test_slurm(self):
        host = socket.gethostname()
        settings = f"""
            ClusterName=test
            SlurmctldHost={host}({ADDRESS})
            AuthType=auth/none
            CredType=cred/none
            ProctrackType=proctrack/linuxproc
            TaskPlugin=task/none
            MpiDefault=none
            SlurmdParameters=config_overrides
            StateSaveLocation={self.folder}/state
            SlurmdSpoolDir={self.folder}/spool
            SlurmctldPidFile={self.folder}/controller.pid
            SlurmdPidFile={self.folder}/daemon.pid
            NodeName={host} NodeAddr={ADDRESS} CPUs=4
            PartitionName=all Nodes=ALL Default=YES
        """
        self.env["SLURM_CONF"] = str(self.write("slurm.conf", settings))
        self.write("cgroup.conf", "CgroupPlugin=cgroup/v1\n")
        self.start("slurmctld", "-D")
        self.start("slurmd", "-D")
        wait_for(lambda: "idle" in self.run_program("sinfo"), seconds=40)

        def workers():
            return self.run_program("pgrep", "-f", "mapreduce worker").split()

        def has_read(worker):
            return int(Path(f"/proc/{worker}/io").read_text().split()[1]) > 1 << 20

        def is_clean():
            return not self.run_program(
                "squeue", "--noheader"
            ) and not self.run_program("pgrep", "-f", CYCLADES)

        flags = "--input text --partitions 1 --split 1 --launch slurm --workers 3"
        job = self.start_job(f"wordcount {flags} --output out --json")
        os.kill(
            int(wait_for(lambda: next(filter(has_read, workers()), None), seconds=40)),
            signal.SIGKILL,
        )
        self.assertEqual(job.wait(120), 0, job.log.read_text())
        self.assertTrue(self.parts("out") == self.expected)
        self.assertIn('"workersLost":1', job.log.read_text())
        wait_for(is_clean)

        self.write("mine", "a" * 32)
        for number, secret in ((signal.SIGINT, "--insecure"), (signal.SIGKILL, "--secret-file mine")):
            job = self.start_job(
                f"stream --mapper 'sleep 100' {flags} --output stopped {secret}"
            )
            command = (
                Path(f"/proc/{wait_for(workers)[0]}/cmdline").read_text().split("\0")
            )
            self.fails(
                f"sort --input text --output other --cluster {command[4]}",
                "requires the cluster's secret",
            )
            result = self.attempt(f"list --cluster {command[4]} --secret-file mine")
            self.assertEqual(result.returncode, 0 if "mine" in secret else 1, self.errors)
            job.send_signal(number)
            job.wait(60)
            wait_for(is_clean)
        self.fails(
            f"sort {flags} --output other --launch-option=--partition=none",
            "Invalid partition",
        )

    # Kubernetes

    def kubectl(self, kind):
        return json.loads(
            self.run_program("kubectl", "get", kind, "--output=json") or "{}"
        ).get("items", [])

    def run_pod(self, pod):
        """Does the work of a kubelet and of the cluster's DNS, with a process in place of a container."""
        (container,), (secret,) = pod["spec"]["containers"], self.kubectl("secrets")
        data = {name: base64.b64decode(value).decode() for name, value in secret["data"].items()}
        self.assertNotIn(data["secret"], json.dumps(pod))
        volume, mount = pod["spec"]["volumes"][-1], container["volumeMounts"][-1]
        self.assertEqual((volume["name"], volume["secret"]["secretName"]), (mount["name"], secret["metadata"]["name"]))
        Path(mount["mountPath"]).mkdir(exist_ok=True)
        for item in volume["secret"]["items"]:
            os.replace(self.write("/run/new", data[item["key"]]), Path(mount["mountPath"], item["path"]))
        (service,) = (
            one
            for one in self.kubectl("services")
            if one["metadata"]["name"] == pod["spec"]["subdomain"]
        )
        self.assertLessEqual(
            service["spec"]["selector"].items(), pod["metadata"]["labels"].items()
        )
        with open("/etc/hosts", "a") as hosts:
            print(
                ADDRESS,
                f"{pod['spec']['hostname']}.{pod['spec']['subdomain']}",
                file=hosts,
            )
        env = {}
        for variable in container["env"]:
            if "valueFrom" not in variable:
                env[variable["name"]] = variable.get("value", "")
                continue
            if entry := variable["valueFrom"].get("secretKeyRef"):
                env[variable["name"]] = data[entry["key"]]
                continue
            path = variable["valueFrom"]["fieldRef"]["fieldPath"]
            env[variable["name"]] = (
                ADDRESS
                if path == "status.podIP"
                else pod["metadata"]["labels"][path.split("'")[1]]
            )
        arguments = [word.replace("$$", "$") for word in container["args"]]
        return self.start(
            CYCLADES, *arguments, env=env | {"TMPDIR": str(self.folder)}, cwd="/"
        )

    def run_in_pods(self, command):
        job = self.start_job(
            f"{command} --launch kubernetes --workers 2 --image cyclades --volume files:/files"
        )
        wait_for(
            lambda: (
                job.poll() is not None
                or (len(self.kubectl("pods")) == 2 and "started" in job.log.read_text())
            )
        )
        self.assertIsNone(job.poll(), job.log.read_text())
        pods = self.kubectl("pods")
        second, first = (self.run_pod(pod) for pod in reversed(pods))
        code = first.wait(120)
        self.assertTrue(
            wait_for(lambda: self.run_program("pgrep", "-P", str(second.pid)))
        )
        state = {"terminated": {"exitCode": code, "message": first.log.read_text()}}
        status = {
            "phase": "Failed" if code else "Succeeded",
            "containerStatuses": [{"name": "cyclades", "state": state}],
        }
        name = pods[0]["metadata"]["name"]
        self.run_program(
            "kubectl",
            "patch",
            "pod",
            name,
            "--subresource=status",
            "-p",
            json.dumps({"status": status}),
        )
        job.wait(60)
        second.terminate()
        second.wait(60)
        wait_for(
            lambda: (
                not self.kubectl("jobs,pods,secrets")
                and len(self.kubectl("services")) == 1
            )
        )
        return job.returncode, job.log.read_text()

    def test_kubernetes(self):
        start_control_plane(self, ADDRESS, "job")
        subprocess.run(["mount", "--types", "tmpfs", "none", "/run"], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", "/run"], check=True)
        self.moto()
        code, log = self.run_in_pods(
            "wordcount --input s3://data/in --output s3://data/out --partitions 1"
        )
        self.assertEqual(code, 0, log)
        self.assertTrue(list(self.objects("out/part-").values()) == self.expected)
        self.write("mine", "a" * 32)
        code, log = self.run_in_pods(
            "sort --input s3://data/none --output s3://data/other --secret-file mine"
        )
        self.assertEqual(code, 1)
        self.assertIn("no object", log)

        self.run_program(
            "kubectl",
            "label",
            "namespace",
            "default",
            "pod-security.kubernetes.io/enforce=restricted",
        )
        job = self.start_job(
            "sort --input s3://data/in --output s3://data/x --launch kubernetes --image cyclades"
        )
        wait_for(lambda: self.kubectl("pods"))
        self.assertIn("violates PodSecurity", job.log.read_text())


if __name__ == "__main__":
    unittest.main(verbosity=2)
