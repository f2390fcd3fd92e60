"""What the chart keeps through upgrades, rollbacks and reinstallations, on a real API server without pods."""

import base64
import json
import unittest

from control_plane import start_control_plane
from harness import wait_for
from nodes import ROOT, NodeTest

CHART = ROOT / "Packaging/helm"
NAME = "db-cyclades"
SECRET = f"{NAME}-credentials"
# Release 0.5.0, whose chart had no credentials.
OPEN_RELEASE = "aa508085"


class ReleaseTest(NodeTest):
    def find(self, *what):
        return json.loads(self.run_program("kubectl", "get", *what, "--output=json"))

    def report(self, what, **status):
        patch = json.dumps({"status": status})
        self.run_program("kubectl", "patch", what, "--subresource=status", "--type=merge", "--patch", patch)

    def run_pods(self, count=3, revision="b"):
        self.report(f"statefulset/{NAME}", replicas=3, readyReplicas=count, currentRevision=revision, updateRevision="b")

    def helm(self, *words, code=0):
        """Runs Helm, and has its drain Job succeed."""
        helm, time = self.start("helm", *words), "2030-01-01T00:00:00Z"
        conditions = [{"type": kind, "status": "True"} for kind in ("SuccessCriteriaMet", "Complete")]

        def has_ended():
            for job in self.find("jobs")["items"]:
                if not job["status"]:
                    name = f"job/{job['metadata']['name']}"
                    self.report(name, startTime=time, completionTime=time, succeeded=1, conditions=conditions)
            return helm.poll() is not None

        wait_for(has_ended, "Helm")
        self.assertEqual(helm.returncode, code, helm.log.read_text())
        return helm.log.read_text()

    def upgrade(self, *flags, code=0):
        return self.helm("upgrade", "db", CHART, *flags, code=code)

    def may_found(self):
        data = {item["metadata"]["name"]: item["data"] for item in self.find("configmaps")["items"]}
        return data[NAME]["cluster-state"] == "new" and data.get(f"{NAME}-founded") != {"founded": "true"}

    def credentials(self):
        return {key: base64.b64decode(value) for key, value in self.find("secret", SECRET)["data"].items()}

    def flags(self):
        (container,) = self.find("statefulset", NAME)["spec"]["template"]["spec"]["containers"]
        return {flag.split("=")[0] for flag in container["args"]} - {"--data", "--log-format"}

    def check_installation(self):
        self.helm("install", "db", CHART)
        first = self.credentials()
        self.assertEqual({key: len(value) for key, value in first.items()}, {"secret": 48, "password": 32})
        self.assertEqual(self.flags(), {"--secret-file", "--password-file"})
        self.upgrade()
        self.assertTrue(self.may_found())
        self.run_pods()
        self.upgrade()
        self.assertFalse(self.may_found())
        self.assertEqual(self.credentials(), first)

    def check_rollbacks(self):
        self.run_program("kubectl", "patch", "secret", SECRET, "--patch", '{"stringData": {"password": "changed"}}')
        self.run_pods(0)
        for revision in (1, 3, 1):
            self.helm("rollback", "db", revision)
            self.assertFalse(self.may_found())
            self.assertEqual(self.credentials()["password"], b"changed")
        self.assertIn("kubectl delete configmap", self.upgrade("--set=clusterState=new", code=1))

    def check_reinstallations(self):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        metadata = {"name": f"data-{NAME}-1"}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
        self.run_program("kubectl", "create", "--filename=-", input=json.dumps(claim))
        for may_found in (False, True):
            self.helm("uninstall", "db")
            if may_found:
                self.run_program("kubectl", "delete", "persistentvolumeclaims", "--all")
            self.helm("install", "db", CHART)
            self.assertEqual((self.may_found(), self.credentials()["password"]), (may_found, b"changed"))

    def check_lost_secrets(self):
        self.run_program("kubectl", "delete", "secret", SECRET)
        self.assertIn(f"the Secret {SECRET} is gone", self.upgrade(code=1))
        self.run_program("kubectl", "create", "secret", "generic", "mine", "--from-literal=password=a")
        self.assertIn("has no key 'secret'", self.upgrade("--set=credentials.secret=mine", code=1))
        self.run_program("kubectl", "patch", "secret", "mine", "--patch", json.dumps({"stringData": {"secret": "a" * 32}}))
        self.upgrade("--set=credentials.secret=mine")
        self.assertIn("Set credentials.secret=mine", self.upgrade("--reset-values", code=1))

    def check_upgrade_of_an_open_cluster(self):
        self.helm("uninstall", "db")
        self.run_program("git", "-C", ROOT, "archive", "--output", self.folder / "old.tar", OPEN_RELEASE, "Packaging/helm")
        self.run_program("tar", "--extract", "--file=old.tar")
        self.helm("install", "db", "Packaging/helm")
        self.run_pods()
        self.assertIn("insecure=true", self.upgrade("--reuse-values", code=1))
        self.upgrade("--reuse-values", "--set=insecure=true")
        self.assertEqual(self.flags(), {"--secret-file", "--insecure"})
        first = self.credentials()
        self.run_pods(revision="a")
        self.assertIn("rollout has not ended", self.upgrade("--reuse-values", "--set=insecure=false", code=1))
        self.run_pods()
        self.upgrade("--reuse-values", "--set=insecure=false")
        self.assertEqual((self.flags(), self.credentials()), ({"--secret-file", "--password-file"}, first))
        self.find("networkpolicy", NAME)

        self.helm("uninstall", "db")
        self.helm("install", "db", "Packaging/helm", "--set=tls.secret=tls,users.secret=users")
        self.upgrade("--reuse-values")
        self.assertEqual(self.flags(), {"--tls-certificate", "--tls-key", "--tls-roots", "--users-file"})

    def test_releases(self):
        start_control_plane(self, "10.77.0.1", "pvc-protection")
        self.check_installation()
        self.check_rollbacks()
        self.check_reinstallations()
        self.check_lost_secrets()
        self.check_upgrade_of_an_open_cluster()


if __name__ == "__main__":
    unittest.main(verbosity=2)
