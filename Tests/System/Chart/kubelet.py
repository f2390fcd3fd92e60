"""Stands in for scheduler, kubelet and cluster DNS: runs each pod as a process in a network namespace of its own."""

import base64
import contextlib
import http.client
import itertools
import json
import os
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

from harness import wait_for
from nodes import get

GATEWAY = "10.88.0.1"
API_NAME = "kubernetes.default.svc"
ZONE = "topology.kubernetes.io/zone"
IMAGE = str(Path(os.environ["IMAGE"]).resolve())
# Neither the test's API server nor a probed pod is verified.
UNVERIFIED = ssl.create_default_context()
UNVERIFIED.check_hostname, UNVERIFIED.verify_mode = False, ssl.CERT_NONE


def api(path, method="GET", body=None):
    kind = "merge-patch+json" if method == "PATCH" else "json"
    headers = {"Authorization": "Bearer token", "Content-Type": f"application/{kind}"}
    with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", 6443, context=UNVERIFIED)) as connection:
        connection.request(method, f"/api/v1/namespaces/default/{path}", body and json.dumps(body), headers)
        response = connection.getresponse()
        content = response.read()
    assert response.status < 300, content
    return json.loads(content)


def secret(name):
    return {key: base64.b64decode(value).decode() for key, value in api(f"secrets/{name}").get("data", {}).items()}


def ip(*commands):
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


class Pod:
    def __init__(self, kubelet, description, number):
        self.kubelet, self.metadata, self.spec = kubelet, description["metadata"], description["spec"]
        (self.container,) = self.spec["containers"]
        self.name, self.network, self.address = self.metadata["name"], f"pod{number}", f"10.88.0.{number}"
        self.folder = kubelet.test.folder / self.network
        self.is_ready = self.is_deleted = self.is_gone = False
        self.process = None

    def is_selected_by(self, selector):
        return selector.items() <= self.metadata["labels"].items()

    def files(self, volume):
        if "projected" in volume:
            request = {"kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1", "spec": {}}
            token = api(f"serviceaccounts/{self.spec['serviceAccountName']}/token", "POST", request)["status"]["token"]
            roots = (self.kubelet.test.folder / "certificates/apiserver.crt").read_text()
            return {"token": token, "namespace": "default", "ca.crt": roots}
        if "secret" not in volume:
            return {}
        name, keys = volume["secret"]["secretName"], {item["key"] for item in volume["secret"].get("items", [])}
        wait_for(lambda: time.sleep(0.3) or keys <= secret(name).keys(), f"the keys of the Secret {name}")
        return secret(name)

    def volume(self, name):
        (volume,) = (one for one in self.spec["volumes"] if one["name"] == name)
        folder, group = self.folder / name, self.spec["securityContext"]["fsGroup"]
        if claim := volume.get("persistentVolumeClaim"):
            folder = self.folder.parent / api(f"persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2770)
        for key, text in self.files(volume).items():
            (folder / key).write_text(text)
            (folder / key).chmod((volume.get("secret") or volume["projected"])["defaultMode"])
        return str(folder)

    def environment(self):
        zone = f"zone-{int(self.metadata['labels'].get('apps.kubernetes.io/pod-index', 0)) % 3}"
        fields = {"metadata.name": self.name, "status.podIP": self.address, f"metadata.labels['{ZONE}']": zone}
        env = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOSTNAME": self.name}
        for source in self.container.get("envFrom", []):
            env |= secret(source["secretRef"]["name"])
        for variable in self.container.get("env", []):
            match variable.get("valueFrom"):
                case {"fieldRef": field}:
                    env[variable["name"]] = fields[field["fieldPath"]]
                case {"secretKeyRef": entry}:
                    env[variable["name"]] = secret(entry["name"])[entry["key"]]
                case {"configMapKeyRef": entry}:
                    for item in api("configmaps")["items"]:
                        if item["metadata"]["name"] == entry["name"] and entry["key"] in item["data"]:
                            env[variable["name"]] = item["data"][entry["key"]]
                case None:
                    env[variable["name"]] = variable.get("value", "")
        return env

    def execute(self, command):
        mounts = {mount["mountPath"]: self.volume(mount["name"]) for mount in self.container["volumeMounts"]}
        mounts |= {"/proc": "/proc", "/dev": "/dev", "/etc/hosts": "/etc/hosts", "/etc/resolv.conf": "/dev/null"}
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        command = [word.replace("$$", "$") for word in command]
        spec = {"root": IMAGE, "mounts": mounts, "user": user, "command": command, "env": self.environment()}
        runner = Path(__file__).with_name("container.py")
        return self.kubelet.test.start("ip", "netns", "exec", self.network, sys.executable, runner, json.dumps(spec))

    def report(self, phase):
        ready = {"type": "Ready", "status": str(self.is_ready)}
        api(
            f"pods/{self.name}/status",
            "PATCH",
            {"status": {"phase": phase, "podIP": self.address, "conditions": [ready]}},
        )

    def probe(self):
        """Runs the probes until the pod is deleted or its process ends."""
        ports = {port["name"]: port["containerPort"] for port in self.container.get("ports", [])}
        due = {"startupProbe": 0} if "startupProbe" in self.container else {}
        failures = {}
        while self.process.poll() is None and not self.is_deleted:
            time.sleep(0.1)
            for kind in [kind for kind, at in due.items() if at <= time.monotonic()]:
                probe, request = self.container[kind], self.container[kind]["httpGet"]
                due[kind] = time.monotonic() + probe["periodSeconds"]
                tls = UNVERIFIED if request["scheme"] == "HTTPS" else None
                passes = get(self.address, ports[request["port"]], request["path"], tls=tls)[0] == 200
                failures[kind] = 0 if passes else failures.get(kind, 0) + 1
                has_failed = failures[kind] >= probe["failureThreshold"]
                assert kind == "readinessProbe" or not has_failed, f"the {kind} failed"
                if kind == "startupProbe" and passes:
                    due = {"livenessProbe": 0, "readinessProbe": 0}
                elif kind == "readinessProbe" and (has_failed if self.is_ready else passes):
                    self.is_ready = passes
                    self.report("Running")

    def run(self):
        name = self.network
        api(f"pods/{self.name}/binding", "POST", {"metadata": {"name": self.name}, "target": {"name": "machine"}})
        ip(f"netns add {name}", f"link add {name} up master pods type veth peer name eth0 netns {name}")
        ip(
            *(
                f"-n {name} {step}"
                for step in (f"addr add {self.address}/24 dev eth0", "link set eth0 up", "link set lo up")
            )
        )
        self.process = self.execute(self.container["command"] + self.container.get("args", []))
        self.report("Running")
        self.probe()
        self.is_ready = False
        if self.process.poll() is None:
            assert self.execute(self.container["lifecycle"]["preStop"]["exec"]["command"]).wait() == 0
            self.process.terminate()
        code = self.process.wait(self.spec["terminationGracePeriodSeconds"])
        # A kubelet would restart it, but nothing here should need that. Only the test sends SIGKILL.
        assert code in (0, -9), f"exit code {code}"
        if self.spec["restartPolicy"] == "Never":
            self.report("Succeeded")
        while not self.is_deleted:
            time.sleep(0.1)
        ip(f"link delete {name}", f"netns delete {name}")
        self.is_gone = True
        if self.spec["restartPolicy"] == "Always":
            api(f"pods/{self.name}", "DELETE", {"gracePeriodSeconds": 0})


class Kubelet:
    """Every pod gets an address that no other one has had."""

    def __init__(self, test):
        self.test, self.pods, self.services, self.failures = test, {}, [], []
        subprocess.run(["mount", "--types", "tmpfs", "none", "/run"], check=True)
        subprocess.run(["umount", "/etc/hosts"], check=True)
        subprocess.run(["mount", "--bind", test.write("hosts", "127.0.0.1 localhost"), "/etc/hosts"], check=True)
        ip("link add pods up address 02:00:00:00:00:01 type bridge", f"address add {GATEWAY}/24 dev pods")
        # As kube-proxy does for the Service `kubernetes`.
        test.start("socat", f"TCP-LISTEN:443,bind={GATEWAY},fork", "TCP:127.0.0.1:6443")
        self.spawn("the kubelet", self.watch)

    def spawn(self, name, body):
        def run():
            try:
                body()
            except (AssertionError, OSError, subprocess.SubprocessError) as error:
                self.failures.append(f"{name}: {error!r}")

        threading.Thread(target=run, daemon=True).start()

    def endpoints(self, name):
        specs = [service["spec"] for service in self.services if service["metadata"]["name"] == name]
        return [
            pod
            for spec, pod in itertools.product(specs, list(self.pods.values()))
            if pod.is_selected_by(spec["selector"]) and not pod.is_gone
            if pod.is_ready or spec.get("publishNotReadyAddresses")
        ]

    def publish_names(self):
        lines = ["127.0.0.1 localhost", f"{GATEWAY} {API_NAME}"] + [
            f"{pod.address} {pod.spec['hostname']}.{pod.spec['subdomain']}.default.svc.cluster.local "
            f"{pod.spec['hostname']}.{pod.spec['subdomain']}"
            for pod in self.pods.values()
            if pod in self.endpoints(pod.spec.get("subdomain"))
        ]
        # In one write of a fixed size, because pods read it at any time.
        with open("/etc/hosts", "r+") as hosts:
            hosts.write("\n".join(lines).ljust(2000, "\n"))

    def watch(self):
        while True:
            listed = {pod["metadata"]["uid"]: pod for pod in api("pods")["items"]}
            self.services = api("services")["items"]
            for uid in listed.keys() - self.pods.keys():
                self.pods[uid] = pod = Pod(self, listed[uid], len(self.pods) + 2)
                self.publish_names()
                self.spawn(pod.name, pod.run)
            for uid, pod in self.pods.items():
                pod.is_deleted = uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]
            self.publish_names()
            time.sleep(0.3)
