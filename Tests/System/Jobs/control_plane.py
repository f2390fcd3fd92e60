"""A real Kubernetes API server and controller manager, without a kubelet."""

import json

from harness import wait_for


def start_control_plane(test, address, controllers):
    """Starts the servers for the length of a test, and points its kubectl at them."""

    def has(name):
        return test.start("kubectl", "get", name).wait() == 0

    test.run_program("openssl", "genrsa", "-out", "key.pem", "2048")
    test.write("tokens", "token,admin,1,system:masters\n")
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "a",
        "clusters": [{"name": "a", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
        "users": [{"name": "a", "user": {"token": "token"}}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
    }
    test.env["KUBECONFIG"] = str(test.write("kubeconfig", json.dumps(config)))
    test.start("etcd", "--unsafe-no-fsync")
    test.start(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        "--cert-dir=certificates",
        "--authorization-mode=RBAC",
        "--token-auth-file=tokens",
        "--service-account-key-file=key.pem",
        "--service-account-signing-key-file=key.pem",
        "--service-account-issuer=test",
        f"--advertise-address={address}",
    )
    wait_for(lambda: has("namespace/default"))
    test.start(
        "kube-controller-manager",
        "--kubeconfig=kubeconfig",
        "--leader-elect=false",
        "--secure-port=0",
        f"--controllers={controllers},garbagecollector,serviceaccount",
    )
    wait_for(lambda: has("serviceaccount/default"))
