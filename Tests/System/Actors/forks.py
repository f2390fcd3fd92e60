#!/usr/bin/env python3
"""Kills nodes of Examples/ActorWorker while their groups fork, and checks the transfers that run meanwhile."""

import argparse
import os
import random
import subprocess
import time

from harness import Processes, wait_for
from processes import Bank, lines, tell

# The worker has eight shards, and a node with four reactors asks for as many groups.
FORKS = 7


class ForkingBank(Bank):
    def launch(self, node, program):
        env = os.environ | {"REACTORS": "4" if node == 4 else "1", "CLIENTS": "2"}
        folder = self.processes.folder / str(node)
        self.nodes[node] = self.processes.start(program, "node", node, folder, self.ports, env=env)
        self.every.append(self.nodes[node])

    def group_count(self):
        process = self.running(1)
        count = len(lines(process, "groups"))
        tell(process, "groups")
        return int(wait_for(lambda: lines(self.running(1), "groups")[count:], "the status")[0][1])


def run(program):
    with Processes(stdin=subprocess.PIPE) as processes:
        bank = ForkingBank(processes)
        for node in (1, 2, 3):
            bank.launch(node, program)
        bank.await_transfers(50)
        assert bank.group_count() == 1
        bank.launch(4, program)
        wait_for(lambda: bank.group_count() > 1, "a fork")
        kills = 0
        while kills == 0 or bank.group_count() <= FORKS:
            # All three at once lose whatever was not durable.
            victims = random.sample((1, 2, 3), random.choice((1, 1, 2, 3)))
            for node in victims:
                bank.kill(node)
            for node in victims:
                bank.launch(node, program)
            kills += len(victims)
            wait_for(lambda: all(lines(bank.running(node), "started") for node in (1, 2, 3)), "the nodes")
            time.sleep(random.uniform(0, 1.5))
            assert kills < 1000, "the forks do not end"
        bank.await_transfers(20)
        print(f"{bank.check()} after {FORKS} forks and {kills} kills.", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    for _ in range(options.rounds):
        run(options.program)
