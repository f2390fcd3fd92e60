"""rolling.py OLD_BINARY NEW_BINARY [SHARDS...]: upgrades three servers in namespaces under checked load.

They also get a secret and change it, one node at a time. It needs root.
"""

import contextlib
import os
import shutil
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path

import redis
from lab import Lab, host, isolate, on
from loads import MOVES, Mover, Writer
from servers import Node, cluster, contents, run, wait_for, write_all_types
from stages import stages

PASSWORD = "the clients' password"


class Machine(Node):
    """A node in a namespace of its own."""

    password = PASSWORD

    def __init__(self, data, *flags, number):
        super().__init__(data, *flags, number=number)
        self.host = host(number)
        self.address = f"{self.host}:{self.plain}"

    def start(self, binary, stage=None):
        ports = {"plain": self.plain, "listen": self.cluster, "http": 7301}
        flags = [f"--{name}={self.host}:{port}" for name, port in ports.items()]
        flags.append("--peers=" + ",".join(f"{node.id}={node.host}:{node.peer}" for node in self.members))
        if stage:
            flags += [f"--secret-file={stage.secret_file}", *["--insecure"] * stage.is_insecure]
        command = [binary, "serve", f"--id={self.id}", f"--data={self.data}", *flags, *self.flags]
        self.process = self.processes.start(*on(self.id), *command)
        return self

    def may_restart(self):
        with urllib.request.urlopen(f"http://{self.host}:7301/restartz", timeout=10) as response:
            return response.status == 200


class Rollout:
    def __init__(self, nodes):
        self.nodes = nodes
        self.loads = [*(Writer(nodes, f"counter:{number}") for number in range(2)), *(Mover(nodes, kind) for kind in MOVES)]

    def await_health(self):
        wait_for(lambda: all(node.may_restart() for node in self.nodes), "all nodes to vote", ignoring=OSError)

    def await_writes(self):
        goals = [load.acknowledged + 40 for load in self.loads]
        wait_for(lambda: all(load.acknowledged >= goal for load, goal in zip(self.loads, goals, strict=True)), "writes")

    def stop(self, node):
        node.stop()
        assert "critical" not in node.log.read_text(), node.log.read_text()

    def replace(self, node, binary, stage=None):
        self.stop(node)
        self.await_writes()
        node.start(binary, stage).ready()
        self.await_health()
        self.await_writes()

    def versions(self):
        return [node.status()["clusterVersion"] for node in self.nodes]

    def await_latest_version(self):
        latest = self.nodes[0].status()["nodes"][0]["supportedVersion"]
        wait_for(lambda: self.versions() == [latest] * 3, f"cluster version {latest}")
        return latest

    def write_snapshots(self):
        """A replica that restarts from a snapshot has other leaves in its trees than the rest."""

        def snapshots():
            return [set(node.data.rglob("snapshot-*[0-9]")) for node in self.nodes]

        def fill():
            for key in ("{a}filler", "{b}filler"):
                self.nodes[0].client().set(key, bytes(1 << 20))
            return all(len(now - then) >= 2 for now, then in zip(snapshots(), before, strict=True))

        before = snapshots()
        wait_for(fill, "snapshots", seconds=300)


def split_often(node, stopping):
    """Automatic shards merge again when they are cold, so the layout keeps changing."""
    while not stopping.is_set():
        with contextlib.suppress(redis.RedisError):
            if len(node.status()["shards"]) < 3:
                node.client().execute_command("CYCLADES", "NODES", "SPLIT", 0)
        stopping.wait(1)


def check_no_way_back(rollout, old, new, stage):
    """The old release is refused with its folder and with an empty one, and the others log why."""
    first, _, last = rollout.nodes
    for load in rollout.loads:
        load.clients = load.clients[:2]
    rollout.stop(last)
    assert "upgrade Cyclades on this node" in last.refusal(old)
    shutil.move(last.data, f"{last.data}.kept")
    last.start(old)
    wait_for(lambda: "upgrade Cyclades on node 3" in first.log.read_text(), "the others to name it")
    rollout.await_writes()
    last.kill()
    shutil.rmtree(last.data)
    shutil.move(f"{last.data}.kept", last.data)
    last.start(new, stage).ready()
    rollout.await_health()
    for load in rollout.loads:
        load.clients = [*load.clients, last.client()]


def upgrade(old, new, folder, shards):
    (folder / "password").write_text(PASSWORD)
    login = f"--password-file={folder / 'password'}"
    flags = ["--shards", shards, login, *["--reactors=2"] * (shards == "16")]
    with cluster(folder, *flags, kind=Machine) as nodes, contextlib.ExitStack() as stack:
        rollout = Rollout(nodes)
        first, second, third = nodes
        for node in nodes:
            node.start(old)
        first.ready()
        rollout.await_health()
        version = rollout.await_latest_version()
        write_all_types(first, "before")
        before = contents(first)
        for load in rollout.loads:
            load.start()
            stack.callback(load.stopping.set)
        if shards == "auto":
            threading.Thread(target=split_often, args=(first, rollout.loads[0].stopping), daemon=True).start()
            wait_for(lambda: len(first.status()["shards"]) > 1, "a split")
        rollout.write_snapshots()

        opening, *later = stages(folder)
        rollout.replace(first, new, opening)
        # Until the last node is upgraded, any node can go back.
        rollout.replace(first, old)
        rollout.replace(first, new, opening)
        rollout.replace(second, new, opening)
        assert rollout.versions() == [version] * 3
        status = run(new, "status", "--connect", first.address, f"--secret-file={opening.secret_file}")
        assert f"cluster version {version}, until node 3 supports" in status, status
        rollout.replace(third, new, opening)
        assert rollout.await_latest_version() > version
        rollout.await_writes()
        check_no_way_back(rollout, old, new, opening)
        # The audits have resumed, and must find nothing after further restarts.
        rollout.write_snapshots()
        for stage in later:
            for node in nodes:
                rollout.replace(node, new, stage)

        for load in rollout.loads:
            assert load.is_alive()
            load.stopping.set()
            load.join()
            load.finish()
            assert not load.faults, load.faults
        after = contents(third)
        assert {key: after.get(key) for key in before} == before
        # Tools of the old release still work with the new cluster.
        run("env", f"CYCLADES_PASSWORD={PASSWORD}", old, "backup", "--connect", first.address, "--output", folder / "backup")
        run(old, "restore", "--check", "--input", folder / "backup")
        for node in nodes:
            rollout.stop(node)
        return sum(load.acknowledged for load in rollout.loads)


def main(old, new, *counts):
    isolate()
    Lab()
    for shards in counts or ("1", "16", "auto"):
        with tempfile.TemporaryDirectory() as scratch:
            count = upgrade(os.path.abspath(old), os.path.abspath(new), Path(scratch), shards)
        print(f"--shards {shards}: upgraded under {count} checked commands, and changed its secret; none lost or stale.")


if __name__ == "__main__":
    main(*sys.argv[1:])
