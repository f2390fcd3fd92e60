"""rolling_actors.py OLD_WORKER NEW_WORKER: upgrades three nodes of Examples/ActorWorker in namespaces, under load.

They also get a secret and change it, one node at a time. It needs root.
"""

import collections
import os
import subprocess
import sys

from harness import Processes, wait_for
from lab import Lab, host, isolate, on
from processes import Bank, lines, tell
from stages import stages

MACHINES = (1, 2, 3)
PORT = 7201


def credentials(stage):
    if not stage:
        return {}
    return {"CYCLADES_SECRET_FILE": str(stage.secret_file)} | ({"CYCLADES_INSECURE": "1"} if stage.is_insecure else {})


def start_node(processes, role, machine, program, stage):
    variables = {
        "CLUSTER": role,
        "PEERS": ",".join(f"{each}={host(each)}:{PORT}" for each in MACHINES),
        "NODE": str(machine),
        "DATA": str(processes.folder / str(machine)),
        "LISTEN": f"0.0.0.0:{PORT}",
    }
    environment = os.environ | {f"CYCLADES_{name}": value for name, value in variables.items()} | credentials(stage)
    return processes.start(*on(machine), program, role, "-", "-", "-", env=environment | {"CLIENTS": "1"})


def await_start(process):
    wait_for(lambda: lines(process, "started") or process.poll() is not None, "a node")
    assert process.poll() is None, process.log.read_text()[-2000:]


def restarts(stage, old, new):
    """The machines to restart in a stage, each with its program and its settings."""
    # Until the last node is upgraded, any node can go back.
    rollback = [(1, new, stage), (1, old, None)] if stage.is_insecure else []
    return [*rollback, *((machine, new, stage) for machine in MACHINES)]


def transfers(processes, old, new):
    """Each node is killed, and no acknowledged transfer may be lost."""
    bank = Bank(processes)

    def start(machine, program, stage):
        bank.nodes[machine] = start_node(processes, "node", machine, program, stage)
        bank.every.append(bank.nodes[machine])

    for machine in MACHINES:
        start(machine, old, None)
    bank.await_transfers(50)
    for stage in stages(processes.folder):
        for machine, program, settings in restarts(stage, old, new):
            bank.kill(machine)
            bank.await_transfers(10)
            start(machine, program, settings)
            bank.await_transfers(20)
    # Each log has entries of both releases.
    for machine in MACHINES:
        bank.kill(machine)
    for machine in MACHINES:
        start(machine, new, stage)
    bank.await_transfers(20)
    print(f"{bank.check()} after a rolling upgrade, two secrets and a restart.", flush=True)


def orders(processes, old, new):
    """Each node is stopped as in a deploy, and no call may fail or run twice."""
    nodes = {machine: start_node(processes, "orders", machine, old, None) for machine in MACHINES}
    every, clients = list(nodes.values()), []

    def end(process):
        tell(process, "stop")
        assert process.wait(120) == 0, process.log.read_text()[-2000:]

    def check(step):
        failed = [" ".join(words) for client in clients for words in lines(client, "failed")]
        assert not failed, f"{len(failed)} calls failed by {step}: {failed[0]}"
        charges = collections.Counter(words[1] for node in every for words in lines(node, "charged"))
        assert max(charges.values()) == 1, f"an order was charged more than once by {step}"
        return set(charges)

    def await_orders(step):
        goal = len(lines(clients[-1], "paid")) + 200
        wait_for(lambda: len(lines(clients[-1], "paid")) >= goal or clients[-1].poll() is not None, f"orders after {step}")
        assert clients[-1].poll() is None, clients[-1].log.read_text()[-2000:]
        check(step)

    def start_client(program, stage, addresses):
        environment = os.environ | credentials(stage)
        clients.append(processes.start(*on(2), program, "customers", "-", "-", addresses, env=environment))
        await_orders("a client's start")

    for node in nodes.values():
        await_start(node)
    # The last release's example takes only ports on its own machine.
    start_client(old, None, PORT)
    for stage in stages(processes.folder):
        for machine, program, settings in restarts(stage, old, new):
            end(nodes[machine])
            nodes[machine] = start_node(processes, "orders", machine, program, settings)
            every.append(nodes[machine])
            await_start(nodes[machine])
            await_orders(f"{stage.name} on node {machine}")
        start_client(new, stage, ",".join(f"{host(machine)}:{PORT}" for machine in MACHINES))
        end(clients[-2])
    end(clients[-1])
    paid = {words[1] for client in clients for words in lines(client, "paid")}
    assert check("the end") == paid
    print(f"{len(paid)} orders were charged once and no call failed, after a rolling upgrade and two secrets.", flush=True)


if __name__ == "__main__":
    isolate()
    Lab()
    for scenario in (orders, transfers):
        with Processes(stdin=subprocess.PIPE) as all_processes:
            scenario(all_processes, *map(os.path.abspath, sys.argv[1:3]))
