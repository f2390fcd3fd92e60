#!/usr/bin/env python3
"""Upgrades three nodes of Examples/ActorWorker one at a time, under checked transfers."""

import argparse
import subprocess

from harness import Processes, wait_for
from processes import Bank


def upgrade(old, new, count):
    with Processes(stdin=subprocess.PIPE) as processes:
        bank = Bank(processes)
        for node in (1, 2, 3):
            bank.start(node, old)
        bank.await_transfers(count)
        # Until the last node is upgraded, any node can go back.
        for node, program in ((1, new), (1, old), (1, new), (2, new), (3, new)):
            bank.kill(node)
            bank.await_transfers(count)
            bank.start(node, program)
            if node < 3:
                bank.await_transfers(count)
        wait_for(lambda: list(processes.folder.glob("*/run-*")), "the first run")
        # Some shards are still being converted, and each log has entries of both releases.
        for node in (1, 2, 3):
            bank.kill(node)
        for node in (1, 2, 3):
            bank.start(node, new)
        bank.await_transfers(count)
        print(f"{bank.check()} after a rolling upgrade and a restart.", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old")
    parser.add_argument("new")
    parser.add_argument("--transfers", type=int, default=100, help="by each node at each stage")
    options = parser.parse_args()
    upgrade(options.old, options.new, options.transfers)
