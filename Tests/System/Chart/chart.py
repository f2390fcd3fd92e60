"""The Helm chart on a real API server and controller manager. engines.sh runs this in namespaces of its own."""

import contextlib
import itertools
import json
import random
import sys
import threading
import time
import unittest
from pathlib import Path

import boto3
import redis
from control_plane import start_control_plane
from harness import wait_for
from kubelet import GATEWAY, UNVERIFIED, Kubelet, api, secret
from nodes import ROOT, NodeTest, get
from redis.backoff import NoBackoff
from redis.retry import Retry
from support import CYCLADES

CHART = ROOT / "Packaging/helm"
NAME = "db-cyclades"
DOMAIN = f"{NAME}-nodes.default.svc.cluster.local"
OFFLINE = ["helm", "template", CHART, "--set=clusterState=new,credentials.secret=mine"]


class Load(threading.Thread):
    """Writes new keys through the Service, and keeps reading acknowledged ones back."""

    def __init__(self, connect):
        super().__init__(daemon=True)
        self.connect, self.acknowledged, self.wrong = connect, [], []
        self.longest_pause, self.is_stopped = 0, False

    def run(self):
        numbers, last = itertools.count(), time.monotonic()
        while not self.is_stopped:
            time.sleep(0.01)
            with contextlib.suppress(redis.RedisError, IndexError), self.connect(2) as client:
                for number in itertools.islice(numbers, 200):
                    client.set(number, number)
                    self.acknowledged.append(number)
                    self.longest_pause, last = max(self.longest_pause, time.monotonic() - last), time.monotonic()
                    if client.get(old := random.choice(self.acknowledged)) != str(old):
                        self.wrong.append(old)


class ChartTest(NodeTest):
    def test_values(self):
        self.run_program("helm", "lint", "--strict", CHART)
        for values, words in [
            ("founders=4,replicas=4", "founders is 4, but must be odd"),
            ("founders=1", "founders is 1, but must be at least 3"),
            ("founders=three", "founders is 'three'"),
            ("replicas=2", "replicas is 2"),
            ("replicaCount=5", "set replicas"),
            ("shards=3", "power of two"),
            ("settings.data=/other", "settings.data"),
            ("settings.secret-file=/other", "settings.secret-file"),
            ("insecure=no", "insecure is 'no'"),
            ("clusterState=", "Set clusterState"),
            ("credentials.secret=", "Set credentials.secret"),
            ("backup.destination=/backups", "s3://BUCKET"),
            ("backup.destination=s3://a", "backup.secret"),
        ]:
            self.assertIn(words, self.run_program(*OFFLINE, "--set", values, code=1))
        self.run_program(*OFFLINE, "--values", self.write("empty.yaml", "settings:\n"))
        self.assertIn('value: "auto"', self.run_program(*OFFLINE, "--set", "shards=auto"))
        values = self.write("values.yaml", "settings: {max-memory: 4000000000}\nimage: {tag: 2}")
        self.assertIn("--max-memory=4000000000", self.run_program(*OFFLINE, "--values", values))

    def test_rendering_without_a_cluster_makes_no_secret(self):
        text = self.run_program(*OFFLINE)
        self.assertEqual(text, self.run_program(*OFFLINE))
        self.assertNotIn("kind: Secret", text)
        self.assertNotIn("founded:", text)
        self.assertIn("kind: NetworkPolicy", text)
        self.assertIn('founded: "true"', self.run_program(*OFFLINE, "--set=clusterState=existing"))

    def test_jobs_have_resources(self):
        text = self.run_program(*OFFLINE, "--set", "backup.destination=s3://a,backup.secret=s")
        self.assertEqual(text.count('resources: {"limits"'), 2)
        self.assertIn("activeDeadlineSeconds: 43200", text)

    def make_secrets(self):
        self.make_certificates()
        request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=node -CA roots.pem -CAkey roots.key -keyout key -out pem"
        extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=DNS:*.{DOMAIN}"]
        self.run_program("openssl", *request.split(), *extensions)
        files = {"tls.crt": "pem", "tls.key": "key", "ca.crt": "roots.pem"}
        users = "user default off\nuser admin on >secret ~* &* +@all\n"
        s3 = {
            "AWS_ACCESS_KEY_ID": "key",
            "AWS_SECRET_ACCESS_KEY": "secret",
            "AWS_ENDPOINT_URL": f"http://{GATEWAY}:9000",
        }
        self.env |= s3
        for name, content in {
            "tls": {key: (self.folder / file).read_text() for key, file in files.items()},
            "users": {"users.acl": users, "username": "admin", "password": "secret"},
            "s3": s3,
        }.items():
            api("secrets", "POST", {"metadata": {"name": name}, "stringData": content})

    def connect(self, timeout=60):
        pod = random.choice(self.kubelet.endpoints(NAME))
        login = {"username": "admin", "password": "secret", "ssl": True, "ssl_ca_certs": self.folder / "roots.pem"}
        patience = {"socket_timeout": timeout, "retry": Retry(NoBackoff(), 0)}
        return redis.Redis(f"{pod.name}.{DOMAIN}", decode_responses=True, **login, **patience)

    def wait(self, condition):
        try:
            wait_for(lambda: self.assertEqual(self.kubelet.failures, []) or condition(), seconds=180)
        except AssertionError:
            for pod in list(self.kubelet.pods.values())[-8:]:
                probe = get(pod.address, 7301, "/readyz", tls=UNVERIFIED)
                print("==", pod.name, probe, pod.process and pod.process.log.read_text()[-1500:], file=sys.stderr)
            raise

    def helm(self, values):
        helm = self.start("helm", "upgrade", "--install", "--reuse-values", "db", CHART, "--set", values)
        self.wait(lambda: helm.poll() is not None)
        self.assertEqual(helm.returncode, 0, helm.log.read_text())
        self.assertNotIn("PodSecurity", helm.log.read_text())

    def pods(self):
        return sorted(self.kubelet.endpoints(f"{NAME}-nodes"), key=lambda pod: pod.name)

    def check_keys(self, client, keys):
        self.assertTrue(client.mget(keys) == [str(key) for key in keys], "acknowledged writes are lost")

    def expect(self, step, count, gone=()):
        """Waits until so many nodes hold all shards, and checks every acknowledged write."""

        def is_settled():
            pods = self.pods()
            if len(pods) != count or any(pod in gone or not pod.is_ready for pod in pods):
                return False
            code, body = get(pods[0].address, 7301, "/status.json", "admin:secret", UNVERIFIED)
            if code != 200:
                return False
            status = json.loads(body)
            holders = {member for shard in status["shards"] for member in shard["members"]}
            return len(holders) == len(status["nodes"]) == count and not status["problems"]

        self.wait(is_settled)
        before = len(self.load.acknowledged)
        self.wait(lambda: len(self.load.acknowledged) > before + 500)
        with self.connect() as client:
            self.check_keys(client, keys := self.load.acknowledged[:])
        self.assertEqual(self.load.wrong, [])
        print(f"{step}: all {len(keys):,} writes kept, longest pause {self.load.longest_pause:.1f} s", file=sys.stderr)
        self.load.longest_pause = 0

    def kill(self, pods):
        for pod in pods:
            pod.process.kill()
        for pod in pods:
            api(f"pods/{pod.name}", "DELETE")
        return pods

    def test_life_of_a_cluster(self):
        start_control_plane(self, "10.77.0.1", "statefulset,job,cronjob,disruption,pvc-protection")
        levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
        self.run_program("kubectl", "label", "namespace", "default", *levels)
        self.kubelet = Kubelet(self)
        self.make_secrets()
        self.load = Load(self.connect)
        self.load.start()
        self.addCleanup(setattr, self.load, "is_stopped", True)

        self.helm("shards=16,tls.secret=tls,users.secret=users")
        self.expect("founded", 3)
        with self.connect() as client:
            self.assertEqual(client.info("server")["multiplexing_api"], "epoll")
        budget = ["kubectl", "get", "pdb", NAME, "--output=jsonpath={.status.disruptionsAllowed}"]
        self.wait(lambda: self.run_program(*budget) == "1")
        refusal = self.run_program("helm", "upgrade", "--reuse-values", "db", CHART, "--set=shards=4", code=1)
        self.assertIn("shards must stay 16", refusal)

        founders = self.pods()
        self.helm("replicas=5")
        self.expect("scaled to 5", 5)
        self.assertEqual(self.pods()[:3], founders)
        self.assertEqual(founders[0].environment()["CLUSTER_STATE"], "existing")

        old = self.pods()
        self.helm("image.tag=next,settings.max-clients=5000")
        self.wait(lambda: self.assertGreaterEqual(len(self.kubelet.endpoints(NAME)), 4) or old[0].is_gone)
        self.expect("rolled", 5, gone=old)

        for ordinal in (0, 4):
            pod = self.pods()[ordinal]
            volume = pod.volume("data")
            api(f"persistentvolumeclaims/data-{pod.name}", "DELETE")
            api(f"persistentvolumeclaims/data-{pod.name}", "PATCH", {"metadata": {"finalizers": None}})
            self.expect(f"lost the volume of pod {ordinal}", 5, gone=self.kill([pod]))
            self.assertNotEqual(self.pods()[ordinal].volume("data"), volume)

        self.expect("killed all pods", 5, gone=self.kill(self.pods()))
        self.helm("replicas=3")
        self.expect("scaled to 3", 3)
        self.helm("replicas=4")
        self.expect("scaled to 4 on an old volume", 4)
        self.check_backup()
        self.check_defaults()

    def check_backup(self):
        self.start(sys.executable, "-m", "moto.server", "-H", GATEWAY, "-p", 9000)
        self.wait(lambda: get(GATEWAY, 9000, "/")[0])
        keys = {"aws_access_key_id": "key", "aws_secret_access_key": "secret"}
        s3 = boto3.client("s3", "us-east-1", endpoint_url=self.env["AWS_ENDPOINT_URL"], **keys)
        s3.create_bucket(Bucket="backups")
        acknowledged = self.load.acknowledged[:]
        self.helm("backup.destination=s3://backups/db/,backup.secret=s3,backup.schedule=* * * * *")
        finished = ["kubectl", "get", "cronjob", f"{NAME}-backup", "--output=jsonpath={.status.lastSuccessfulTime}"]
        self.wait(lambda: time.sleep(1) or self.run_program(*finished))
        folder = s3.list_objects_v2(Bucket="backups")["Contents"][0]["Key"].removesuffix("manifest.json")
        (node,) = self.nodes(1)
        self.run_program(CYCLADES, "restore", f"--connect=127.0.0.1:{node.plain}", f"--input=s3://backups/{folder}")
        self.check_keys(node.client(decode_responses=True), acknowledged)

    def check_defaults(self):
        def ready(gone=()):
            pods = self.kubelet.endpoints("cyclades")
            return len(pods) == 3 and not set(pods) & set(gone)

        def helm(*words):
            process = self.start("helm", *words)
            self.wait(lambda: process.poll() is not None)
            self.assertEqual(process.returncode, 0, process.log.read_text())

        def increment(**login):
            with redis.Redis(self.kubelet.endpoints("cyclades")[0].address, **login) as client:
                return client.incr("key")

        helm("install", "cyclades", CHART)
        self.wait(ready)
        password = secret("cyclades-credentials")["password"]
        self.assertRaises(redis.AuthenticationError, increment)
        self.assertEqual(increment(password=password), 1)
        address = self.kubelet.endpoints("cyclades")[0].address
        self.assertEqual(get(address, 7301, "/metrics")[0], 401)
        self.assertEqual(get(address, 7301, "/metrics", f"default:{password}")[0], 200)

        # The fourth node joins, and the rollback drains it, with the secret alone.
        helm("upgrade", "cyclades", CHART, "--set=replicas=4")
        self.wait(lambda: len(self.kubelet.endpoints("cyclades")) == 4)
        helm("rollback", "cyclades", 1)
        self.wait(ready)
        old = self.kubelet.endpoints("cyclades")
        self.kill(old)
        self.wait(lambda: ready(gone=old))
        for pod in self.kubelet.endpoints("cyclades"):
            self.assertIn(b"--cluster-state\0existing", Path(f"/proc/{pod.process.pid}/cmdline").read_bytes())
        self.assertEqual(increment(password=password), 2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
