"""The StatefulSet of Examples/CartServer on a real API server. engines.sh runs this in namespaces of its own."""

import collections
import contextlib
import http.client
import json
import random
import sys
import threading
import time
import unittest

from control_plane import start_control_plane
from harness import wait_for
from kubelet import Kubelet, api, secret
from nodes import ROOT, NodeTest, get


class Shopper(threading.Thread):
    """Adds items through the Service. It sends each request until two pods have answered it."""

    def __init__(self, kubelet):
        super().__init__(daemon=True)
        self.kubelet, self.carts, self.wrong = kubelet, collections.Counter(), []
        self.count, self.is_stopped = 0, False

    def add(self, user):
        while not self.is_stopped:
            time.sleep(0.03)
            with contextlib.suppress(OSError, http.client.HTTPException, IndexError):
                pod = random.choice(self.kubelet.endpoints("carts"))
                with contextlib.closing(http.client.HTTPConnection(pod.address, 8080, timeout=5)) as connection:
                    connection.request("POST", f"/carts/{user}/tea", headers={"Idempotency-Key": str(self.count)})
                    response = connection.getresponse()
                    if response.status not in (503, 504):
                        return response.read().decode()
        return None

    def run(self):
        while not self.is_stopped:
            user = self.count % 50
            self.carts[user] += 1
            answers = [self.add(user), self.add(user)]
            if answers != [f'{{"tea":{self.carts[user]}}}'] * 2:
                self.wrong.append((user, self.carts[user], answers))
            self.count += 1


class CartServerTest(NodeTest):
    def pods(self):
        return sorted(self.kubelet.endpoints("carts-nodes"), key=lambda pod: pod.name)

    def wait(self, condition):
        try:
            wait_for(lambda: time.sleep(0.3) or self.assertEqual(self.kubelet.failures, []) or condition(), seconds=300)
        except AssertionError:
            for pod in list(self.kubelet.pods.values())[-6:]:
                probe = get(pod.address, 7301, "/readyz")
                print("==", pod.name, probe, pod.process and pod.process.log.read_text()[-1500:], file=sys.stderr)
            raise

    def expect(self, step, count, gone=()):
        """Waits until so many nodes serve from their zones, and until every cart has been checked again."""

        def is_settled():
            pods = self.pods()
            if len(pods) != count or any(pod in gone or not pod.is_ready for pod in pods):
                return False
            code, body = get(pods[0].address, 7301, "/status.json", f"default:{secret('carts')['password']}")
            if code != 200:
                return False
            status = json.loads(body)
            zones = [node.get("zone") for node in status["nodes"]]
            return zones == [f"zone-{ordinal % 3}" for ordinal in range(count)] and not status["waits"]

        self.wait(is_settled)
        before = self.shopper.count
        self.wait(lambda: self.shopper.count > before + 50)
        self.assertEqual(self.shopper.wrong, [])
        print(f"{step}: {self.shopper.count:,} repeated requests took effect once", file=sys.stderr)

    def scale(self, count):
        self.run_program("kubectl", "scale", "statefulset", "carts", f"--replicas={count}")

    def test_life_of_a_cluster(self):
        start_control_plane(self, "10.77.0.1", "statefulset,job,ttl-after-finished,disruption,pvc-protection")
        self.run_program("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        self.kubelet = Kubelet(self)
        self.shopper = Shopper(self.kubelet)
        self.shopper.start()
        self.addCleanup(setattr, self.shopper, "is_stopped", True)

        self.run_program("kubectl", "apply", "-f", ROOT / "Examples/CartServer/kubernetes.yaml")
        self.scale(3)
        self.expect("founded", 3)
        credentials = secret("carts")
        self.assertEqual(get(self.pods()[0].address, 7301, "/metrics")[0], 401)
        self.run_program("kubectl", "create", "configmap", "carts", "--from-literal=cluster-state=existing")

        # The kubelet fails unless SIGTERM ends each pod with 0.
        old = self.pods()
        self.run_program("kubectl", "rollout", "restart", "statefulset", "carts")
        self.expect("rolled", 3, gone=old)

        first = self.pods()[0]
        volume = first.volume("data")
        api("persistentvolumeclaims/data-carts-0", "DELETE")
        api("persistentvolumeclaims/data-carts-0", "PATCH", {"metadata": {"finalizers": None}})
        first.process.kill()
        api("pods/carts-0", "DELETE")
        self.expect("lost the first volume", 3, gone=[first])
        self.assertNotEqual(self.pods()[0].volume("data"), volume)

        founders = self.pods()
        self.scale(5)
        self.run_program("kubectl", "apply", "-f", ROOT / "Examples/CartServer/kubernetes.yaml")
        self.expect("scaled to 5", 5)
        self.wait(lambda: not self.run_program("kubectl", "get", "jobs", "--output=name"))
        self.assertEqual(secret("carts"), credentials)
        for node in (5, 4):
            removal = founders[0].execute(["curl", "--fail-with-body", "-X", "DELETE", f"localhost:8081/nodes/{node}"])
            self.assertEqual(removal.wait(600), 0, removal.log.read_text())
        self.scale(3)
        self.expect("scaled to 3", 3)
        self.scale(4)
        self.expect("scaled to 4 on an old volume", 4)
        self.assertEqual(self.pods()[:3], founders)


if __name__ == "__main__":
    unittest.main(verbosity=2)
