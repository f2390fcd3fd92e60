#!/usr/bin/env python3
"""Kills and pauses three workers that lead and take a lock, and checks their fencing tokens.

Each worker (Examples/FencingWorker) runs `Replicated.whileLeading`, `StoreClient.whileLeading` and
`StoreClient.withLock`, the last two against three store nodes. All workers append their writes to one file,
which orders them. This script reads it as one resource per kind of token, which refuses a token below the
greatest that it has taken.

Each fault hits a current holder: SIGKILL, or SIGSTOP for longer than the lease. With every second fault, a
store node is killed or paused too. The run fails if:

- two holders share a token, or a token is not greater than one that was in use before it was asked for;
- a resource takes a write from a holder after one from its successor;
- `withLock` reports success although a write of its body was refused;
- a holder whose write was refused does not stop, or no successor's write is taken after a fault;
- for some kind, no stale write was attempted.
"""

import argparse
import collections
import dataclasses
import json
import signal
import subprocess
import sys
import time

from harness import Node, Processes, free_port, peers, wait_for

KINDS = ("replica", "election", "lock")
NODES = (1, 2, 3)
TIMEOUT = 120


class Violation(AssertionError):
    pass


def require(condition, message):
    if not condition:
        raise Violation(message)


@dataclasses.dataclass(eq=False)
class Term:
    node: int
    # The greatest token that was in use before this one can have been issued.
    floor: int
    token: int = 0
    running: bool = False
    taken: int = 0
    refused: int = 0


class Resource:
    """Checks tokens as an application would, and judges the result by who the writers were."""

    def __init__(self, kind, checks_tokens):
        self.kind = kind
        self.checks_tokens = checks_tokens
        self.terms = {}
        self.tokens = {0}
        self.floors = dict.fromkeys(NODES, 0)
        self.greatest = 0
        self.writer = None
        self.changes = 0

    def restarted(self, node):
        self.floors[node] = max(self.tokens)
        for term in self.terms.values():
            term.running &= term.node != node

    def record(self, node, name, event, token="0"):
        token = int(token)
        term = self.terms.setdefault(name, Term(node, self.floors[node]))
        if event == "ask":
            term.floor = max(self.tokens)
        elif event == "begin":
            require(token not in self.tokens, f"{self.kind}: two holders have token {token}")
            require(token > term.floor, f"{self.kind}: token {token} was issued after {term.floor}")
            self.tokens.add(token)
            self.floors[node] = token
            term.token, term.running = token, True
        elif event == "write":
            self.write(term, token)
        elif event == "end":
            term.running = False
        elif event == "held":
            require(not term.refused, f"withLock succeeded, but a write with its token {term.token} was refused")

    def write(self, term, token):
        if self.checks_tokens and token < self.greatest:
            term.refused += 1
            return
        if term is not self.writer:
            require(not term.taken, f"{self.kind}: a stale write with token {token} was taken after {self.greatest}")
            self.changes += self.writer is not None and self.writer.node != term.node
        self.greatest, self.writer = token, term
        term.taken += 1

    def summary(self):
        return {
            "tokens": len(self.tokens) - 1,
            "holder_changes": self.changes,
            "writes_taken": sum(term.taken for term in self.terms.values()),
            "stale_writes_refused": sum(term.refused for term in self.terms.values()),
        }


class Process:
    def __init__(self, command, log, output=None):
        self.command, self.log, self.output = [str(word) for word in command], log, output or log
        self.child = None

    def start(self):
        with self.output.open("a") as output, self.log.open("a") as log:
            self.child = subprocess.Popen(self.command, stdout=output, stderr=log)

    def kill(self):
        if self.child:
            self.child.kill()
            self.child.wait()
            self.child = None

    def pause(self):
        self.child.send_signal(signal.SIGSTOP)

    def resume(self):
        if self.child:
            self.child.send_signal(signal.SIGCONT)
        else:
            self.start()

    def check(self):
        if self.child and self.child.poll() is not None:
            raise Violation(f"{self.log.stem} exited with {self.child.returncode}: {self.log.read_text()[-2000:]}")


class Run:
    def __init__(self, options, folder, stack):
        self.lease = options.lease
        self.resources = {kind: Resource(kind, not options.unfenced) for kind in KINDS}
        self.faults = collections.Counter()
        writes = folder / "writes"
        writes.touch()
        self.writes, self.unread = stack.enter_context(writes.open()), ""
        stores = {node: Node(stack, node) for node in NODES}
        cluster = [f"127.0.0.1:{store.cluster}" for store in stores.values()]
        replicas = [f"127.0.0.1:{free_port()}" for _ in NODES]
        self.stores, self.workers = {}, {}
        for node in NODES:
            serve = stores[node].command(options.cyclades, peers(stores.values()), "--shards=4")
            self.stores[node] = Process(serve, folder / f"store-{node}.log")
            work = [options.worker, node, folder / f"worker-{node}", ",".join(replicas), ",".join(cluster)]
            self.workers[node] = Process([*work, round(self.lease * 1000)], folder / f"worker-{node}.log", writes)
        self.processes = [*self.stores.values(), *self.workers.values()]
        for process in self.processes:
            stack.callback(process.kill)
            process.start()

    def read(self):
        *lines, self.unread = (self.unread + self.writes.read()).split("\n")
        for line in lines:
            node, kind, *rest = line.split()
            self.resources[kind].record(int(node), *rest)

    def wait(self, what, condition):
        def holds():
            self.read()
            for process in self.processes:
                process.check()
            return condition()

        wait_for(holds, what, TIMEOUT)

    def settle(self):
        """Waits until each resource takes another write, and every holder that was refused has stopped."""
        for kind, resource in self.resources.items():
            before = resource.summary()["writes_taken"]
            self.wait(f"a write of kind {kind}", lambda r=resource, b=before: r.summary()["writes_taken"] > b)
            self.wait(
                f"a stale holder of kind {kind} to stop",
                lambda r=resource: not any(term.running and term.refused for term in r.terms.values()),
            )

    def fault(self, kind, kills, store=None, kills_store=False):
        resource = self.resources[kind]
        self.settle()
        self.wait(f"a holder of kind {kind}", lambda: resource.writer.running)
        node = resource.writer.node
        targets = [("worker", self.workers[node], kills)]
        if store:
            targets.append(("store", self.stores[store], kills_store))
        for name, process, is_killed in targets:
            (process.kill if is_killed else process.pause)()
            self.faults[f"{name}_{'kills' if is_killed else 'pauses'}"] += 1
        end = time.monotonic() + (0 if kills else self.lease * 1.2)
        self.wait(f"a successor of kind {kind}", lambda: resource.writer.node != node and time.monotonic() > end)
        if kills:
            for each in self.resources.values():
                each.restarted(node)
        for _, process, _ in targets:
            process.resume()

    def run(self, count):
        for number in range(count):
            store = NODES[number // 4 % 3] if number % 4 in (1, 2) else None
            self.fault(KINDS[number % 3], number % 2 == 1, store, kills_store=number % 8 != 2)
        # A pause can fall between two terms, and a short run may have none for some kind.
        for kind, resource in self.resources.items():
            for _ in range(20):
                self.settle()
                if resource.summary()["stale_writes_refused"]:
                    break
                self.fault(kind, kills=False)
            else:
                raise Violation(f"{kind}: no stale write was attempted, so this run shows nothing")
            require(resource.changes, f"{kind}: the holder never changed")
        self.settle()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cyclades", help="the cyclades executable")
    parser.add_argument("worker", help="the FencingWorker executable")
    parser.add_argument("--kills", type=int, default=50, metavar="N", help="kills and pauses of workers (50)")
    parser.add_argument("--lease", type=float, default=1.5, metavar="SECONDS", help="the lease (1.5)")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    parser.add_argument("--unfenced", action="store_true", help="ignore tokens, to show that the run then fails")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    start, failure = time.monotonic(), None
    with Processes() as stack:
        run = Run(options, stack.folder, stack)
        try:
            run.run(options.kills)
        except AssertionError as violation:
            failure = str(violation)
            for process in run.processes:
                print(f"--- {process.log.name}", *process.log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
    parts = {"faults": dict(run.faults)} | {kind: resource.summary() for kind, resource in run.resources.items()}
    if options.json:
        print(json.dumps({"ok": not failure, "failure": failure, "seconds": round(time.monotonic() - start)} | parts))
    else:
        for name, counts in parts.items():
            print(f"{name}:", ", ".join(f"{count} {what.replace('_', ' ')}" for what, count in counts.items()))
        print(f"error: {failure}" if failure else "tokens only grew, and no stale write was taken")
    return 1 if failure else 0


if __name__ == "__main__":
    sys.exit(main())
