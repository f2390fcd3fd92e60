#!/usr/bin/env python3
"""Has the methods of actors crash nodes of Examples/ActorWorker, and counts the nodes that die."""

import argparse
import os
import resource
import subprocess

from harness import Processes, free_port, wait_for
from processes import lines, tell


class Cluster:
    """On three nodes, one leads all shards. On six, with a group for each shard, the leaders are spread."""

    def __init__(self, processes, program, environment, size=3):
        self.processes, self.program = processes, program
        self.environment, self.size = environment, size
        self.ports = ",".join(str(free_port()) for _ in range(size))
        self.nodes, self.obituaries = {}, []
        for node in range(1, size + 1):
            self.start(node)

    def start(self, node):
        folder = self.processes.folder / str(node)
        environment = self.environment | {"REACTORS": "4" if node == 6 else "1"}
        self.nodes[node] = self.processes.start(self.program, "faulty", node, folder, self.ports, env=environment)

    def restart_the_dead(self):
        for node, process in self.nodes.items():
            if process.poll() is not None:
                self.obituaries.append(process.log.read_text())
                self.start(node)

    def ask(self, line):
        """Node 1's answer; None if it dies first."""
        self.restart_the_dead()
        process = self.nodes[1]
        count = len(lines(process, "answer"))
        tell(process, line)
        wait_for(lambda: self.restart_the_dead() or process.returncode or lines(process, "answer")[count:], line)
        answers = lines(process, "answer")[count:]
        return " ".join(answers[0][1:]) if answers else None

    def key_at(self, node):
        """An actor that this node runs, if its leadership stays; or any, if one node runs all."""

        def attempt():
            key = os.urandom(4).hex()
            owner = self.ask(f"where {key}") or ""
            return (owner.isdigit() if self.size == 3 else owner == str(node)) and key

        return wait_for(attempt, f"an actor at node {node}")

    def expect_deaths(self, count, key):
        wait_for(lambda: self.restart_the_dead() or len(self.obituaries) >= count, "a crash")
        # The second call comes after whatever the new leader has found in the mailbox.
        for _ in range(2):
            assert self.ask(f"run {key}") == "done"
        logs, self.obituaries = self.obituaries, []
        assert len(logs) == count, logs
        for log in logs:
            assert key in log, log
            assert "run(_:)" in log, log
            assert "Program crashed" in log, f"Swift's backtrace is missing: {log}"


def call(cluster, kind, outer_node=None):
    outer = f"{cluster.key_at(outer_node)} call " if outer_node else ""
    key = cluster.key_at(2)
    answer = cluster.ask(f"run {outer}{key} {kind}")
    assert answer is None or answer.startswith("crashed" if kind == "thread" else "trapped"), answer
    cluster.expect_deaths(1, key)


def message(cluster, kind, route):
    sender, key = cluster.key_at(3), cluster.key_at(2)
    if kind == "thread":
        # A bystander, which is suspected once and must not be set aside.
        cluster.ask(f"run {sender} send {cluster.key_at(2)} sleep")
    steps = {"send": f"{sender} send {key}", "timer": f"{key} timer t", "call": f"{sender} send {sender} call {key}"}
    cluster.ask(f"run {steps[route]} {kind}")
    cluster.expect_deaths(2 if kind == "thread" else 1, key)
    (listed,) = wait_for(lambda: cluster.ask("list"), "a set-aside message").split(";")
    assert f'Faulty("{sender if route == "call" else key}").run(_:)' in listed, listed
    assert cluster.ask(f"discard {listed.split()[0]}") == "true"


def index(cluster):
    """A release adds an index whose closure traps on a stored state."""
    for _ in range(2):
        assert cluster.ask("run bad") == "done"
    for node, process in cluster.nodes.items():
        process.kill()
        process.wait()
        cluster.environment["INDEXED"] = "1"
        cluster.start(node)
    wait_for(lambda: 'Faulty("bad"): the closure of an index traps' in (cluster.ask("find") or ""), "the fill to halt")
    # It can be read and repaired.
    wait_for(lambda: (cluster.ask("where bad") or "").isdigit(), "a read")
    assert cluster.ask("run bad") == "done"
    wait_for(lambda: cluster.ask("find") == "found bad", "the fill to end")
    (log,) = cluster.obituaries
    assert 'indexes of the actor Faulty("bad") crashed' in log, log


CASES = [
    (call, "overflow", 2),
    (message, "recursion", "send"),
    (call, "overflow"),
    (call, "recursion", 3),
    (call, "thread"),
    (message, "overflow", "timer"),
    (message, "overflow", "call"),
    (message, "thread", "send"),
]

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    environment = os.environ | {"SWIFT_BACKTRACE": "enable=yes,interactive=no,symbolicate=off,threads=crashed,top=0"}
    with Processes(stdin=subprocess.PIPE) as processes:
        index(Cluster(processes, options.program, dict(environment)))
        print("contained: index", flush=True)
    for size in (3, 6):
        with Processes(stdin=subprocess.PIPE) as processes:
            cluster = Cluster(processes, options.program, environment, size)
            for check, *arguments in CASES:
                check(cluster, *arguments)
                print(f"contained on {size} nodes:", check.__name__, *arguments, flush=True)
