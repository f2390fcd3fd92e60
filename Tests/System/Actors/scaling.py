#!/usr/bin/env python3
"""scaling.py PROGRAM: takes Examples/ActorWorker with one environment from 1 to 3 to 5 nodes and back, under transfers."""

import os
import shutil
import subprocess
import sys
import time

from harness import Processes, wait_for
from processes import Bank, lines, tell


class Deployment(Bank):
    """With `is_fixed` the environment never changes. Otherwise a node lists the peers that exist at its start."""

    def __init__(self, processes, program, is_fixed):
        super().__init__(processes)
        self.program, self.is_fixed, self.size = os.path.abspath(program), is_fixed, 0

    def launch(self, node):
        ports = self.ports.split(",")[: None if self.is_fixed else self.size]
        env = os.environ | {
            "CYCLADES_CLUSTER": "bank",
            "CYCLADES_PEERS": ",".join(f"{peer}=127.0.0.1:{port}" for peer, port in enumerate(ports, 1)),
            "CYCLADES_FOUNDERS": "1" if self.is_fixed else "",
            "CYCLADES_DATA": "data",
            "HOSTNAME": f"bank-{node - 1}",
            "CLIENTS": "1",
        }
        machine = self.processes.folder / str(node)
        machine.mkdir(exist_ok=True)
        self.nodes[node] = self.processes.start(self.program, "node", "-", "-", "-", cwd=machine, env=env)
        self.every.append(self.nodes[node])

    def settled_size(self, node):
        count = len(lines(self.running(node), "nodes"))
        tell(self.running(node), "settle")
        return int(wait_for(lambda: lines(self.running(node), "nodes")[count:], f"node {node}", 300)[0][1])

    def scale(self, size, step):
        self.size = size
        leaving = [self.nodes.pop(node) for node in list(self.nodes) if node > size]
        for process in leaving:
            tell(process, "leave")
        for process in leaving:
            assert process.wait(300) == 0, process.log.read_text()[-2000:]
        for node in range(size, 0, -1):
            if node not in self.nodes:
                self.launch(node)
        wait_for(lambda: all(self.settled_size(node) == size for node in self.nodes), f"{size} nodes")
        self.await_transfers(20)
        print(f"  {step}: {size} serving", flush=True)

    def lose_disk(self, node):
        if node in self.nodes:
            self.kill(node)
        shutil.rmtree(self.processes.folder / str(node))


def run(program, is_fixed):
    print("An unchanged environment" if is_fixed else "A growing list of peers", flush=True)
    with Processes(stdin=subprocess.PIPE) as processes:
        bank = Deployment(processes, program, is_fixed)
        try:
            bank.scale(1, "founded")
            bank.kill(1)
            bank.size = 3
            for node in (2, 3):
                bank.launch(node)
            time.sleep(4)
            assert not any(lines(bank.running(node), "started") for node in (2, 3)), "a second cluster was founded"
            bank.scale(3, "scaled up while the founder was down")
            bank.lose_disk(1)
            bank.scale(3, "the founder lost its disk")
            bank.scale(5, "scaled up")
            bank.lose_disk(4)
            bank.scale(5, "a later node lost its disk")
            bank.scale(3, "scaled down")
            bank.lose_disk(5)
            bank.scale(5, "scaled up on an old disk and a new one")
            bank.scale(3, "scaled down")
            # Every shard now needs the healed founder's vote, while the audit's 10,000 calls wait for the failover.
            bank.kill(2)
            print(f"  {bank.check()}.", flush=True)
        except AssertionError:
            for node, process in bank.nodes.items():
                log = [line for line in process.log.read_text().splitlines() if "cyclades" in line]
                print(f"== node {node}", *log[-15:], sep="\n", file=sys.stderr)
            raise


if __name__ == "__main__":
    run(sys.argv[1], is_fixed=False)
    run(sys.argv[1], is_fixed=True)
