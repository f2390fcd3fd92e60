#!/usr/bin/env python3
"""Restarts, adds and removes the nodes of Examples/ActorWorker under orders, each of which must be charged once."""

import argparse
import collections
import subprocess
import time

from harness import Processes, free_port, wait_for
from processes import lines, tell


def run(processes, program, rounds):
    ports = [str(free_port()) for _ in range(4)]
    nodes, every = {}, []

    def launch(node):
        nodes[node] = processes.start(program, "orders", node, processes.folder / str(node), ",".join(ports))
        every.append(nodes[node])

    def await_start(node):
        wait_for(lambda: lines(nodes[node], "started") or nodes[node].poll() is not None, f"node {node}")
        assert nodes[node].poll() is None, nodes[node].log.read_text()[-2000:]

    def charges():
        return collections.Counter(words[1] for process in every for words in lines(process, "charged"))

    def check(step):
        failed = lines(customers, "failed")
        assert not failed, f"{len(failed)} calls failed by {step}: {' '.join(failed[0])}"
        repeated = sum(count > 1 for count in charges().values())
        logs = sorted(line for node in every[-6:] for line in node.log.read_text().splitlines() if line[:1].isdigit())
        assert not repeated, "\n".join([*logs[-40:], f"{repeated} orders were charged more than once by {step}"])

    def await_orders(count, step):
        goal = len(lines(customers, "paid")) + count
        wait_for(lambda: time.sleep(0.2) or len(lines(customers, "paid")) >= goal, "orders")
        check(step)

    def end(process, command):
        tell(process, command)
        assert process.wait(120) == 0, process.log.read_text()[-2000:]

    for node in (1, 2, 3):
        launch(node)
    for node in (1, 2, 3):
        await_start(node)
    customers = processes.start(program, "customers", "-", "-", ",".join(ports[:3]))
    await_orders(200, "the start")
    for number in range(rounds):
        for node in (1, 2, 3):
            end(nodes[node], "stop")
            launch(node)
            await_start(node)
            # Every second round outlasts the delay after which shards return to a restarted node.
            await_orders(800 if number % 2 == 0 else 60, f"restart {number + 1} of node {node}")
    launch(4)
    await_start(4)
    await_orders(800, "the join")
    end(nodes[4], "leave")
    await_orders(200, "the leave")
    end(customers, "stop")
    check("the end")
    assert set(charges()) == {words[1] for words in lines(customers, "paid")}
    print(f"{len(charges())} orders were charged once, through {rounds} rolling restarts, a join and a leave.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--rounds", type=int, default=10)
    arguments = parser.parse_args()
    with Processes(stdin=subprocess.PIPE) as all_processes:
        run(all_processes, arguments.program, arguments.rounds)
