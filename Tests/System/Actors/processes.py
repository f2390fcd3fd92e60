#!/usr/bin/env python3
"""Kills and pauses the processes of Examples/ActorWorker, and checks their actors and events."""

import argparse
import bisect
import collections
import json
import random
import signal
import subprocess
import time

from harness import Processes, free_port, wait_for


def lines(process, *kinds):
    text = process.log.read_text()
    return [line.split(" ") for line in text[: text.rfind("\n") + 1].splitlines() if line.split(" ")[0] in kinds]


def tell(process, line):
    process.stdin.write(f"{line}\n".encode())
    process.stdin.flush()


def check_history(calls):
    """Versions order an actor's calls, so its history is linearizable if they respect real time."""
    by_actor = collections.defaultdict(list)
    for kind, _, key, version, start, end in calls:
        by_actor[key].append((int(end), int(start), int(version), kind == "write"))
    for key, own in by_actor.items():
        own.sort()
        ends, highest = [call[0] for call in own], [0]
        for call in own:
            highest.append(max(highest[-1], call[2]))
        for _, start, version, is_write in own:
            least = highest[bisect.bisect_left(ends, start)] + is_write
            assert version >= least, f"account {key} showed version {version} after {least}"
        written = [version for _, _, version, is_write in own if is_write]
        assert len(written) == len(set(written)), f"account {key} wrote a version twice"


class Bank:
    """Up to five nodes, each of which makes transfers while it runs."""

    def __init__(self, processes):
        self.processes = processes
        self.ports = ",".join(str(free_port()) for _ in range(5))
        self.nodes, self.every = {}, []

    def start(self, node, program):
        self.nodes[node] = self.processes.start(program, "node", node, self.processes.folder / str(node), self.ports)
        self.every.append(self.nodes[node])
        wait_for(lambda: lines(self.running(node), "started"), f"node {node}")

    def running(self, node):
        # The cause of a crash precedes its long backtrace.
        assert self.nodes[node].poll() is None, self.nodes[node].log.read_text().split("*** Signal")[0][-2000:]
        return self.nodes[node]

    def kill(self, node):
        self.running(node).kill()
        self.nodes.pop(node).wait()

    def await_transfers(self, count):
        goals = {node: len(lines(process, "write")) + count for node, process in self.nodes.items()}
        wait_for(lambda: all(len(lines(self.running(node), "write")) >= goals[node] for node in goals), "transfers")

    def audit(self):
        count = len(lines(self.running(1), "audit"))
        tell(self.running(1), "audit")
        states = json.loads(wait_for(lambda: lines(self.running(1), "audit")[count:], "an audit")[0][1])
        ids = {field: sorted(one for state in states for one in state[field]) for field in ("sent", "received", "fired")}
        return ids | {"total": sum(state["balance"] for state in states)}

    def check(self):
        """Ends the transfers, and compares the accounts with what the callers were told."""
        for process in self.nodes.values():
            tell(process, "rest")
        # Two equal readings are of one point in time. The last timers take two seconds.
        found = self.audit()
        for _ in range(10):
            time.sleep(2)
            before, found = found, self.audit()
            if before == found:
                break
        calls = [line for process in self.every for line in lines(process, "read", "write")]
        acknowledged = {line[1] for line in calls if line[0] == "write"}
        refused = {line[1] for process in self.every for line in lines(process, "refused")}
        sent = set(found["sent"])
        assert found["total"] == 100 * 10_000, f"the total is {found['total']}"
        assert len(sent) == len(found["sent"]), "a transfer was made twice"
        assert acknowledged, "no transfer has succeeded"
        assert acknowledged <= sent, "an acknowledged transfer is lost"
        assert not refused & sent, "a refused transfer was made"
        assert found["received"] == found["sent"], "a message did not run exactly once"
        assert found["fired"] == found["sent"], "a timer did not fire exactly once"
        check_history(calls)
        for process in self.every:
            assert "diverged" not in process.log.read_text(), "a replica has diverged"
        return f"{len(sent):,} transfers and {len(calls):,} calls are exact"


def transfers(program, faults):
    with Processes(stdin=subprocess.PIPE) as processes:
        bank = Bank(processes)

        def disturb(count):
            for _ in range(count):
                time.sleep(random.uniform(0.3, 1.2))
                node = random.choice(list(bank.nodes))
                if random.random() < 0.5:
                    bank.kill(node)
                    bank.start(node, program)
                else:
                    bank.running(node).send_signal(signal.SIGSTOP)
                    time.sleep(random.uniform(0.3, 2))
                    bank.running(node).send_signal(signal.SIGCONT)

        for node in (1, 2, 3):
            bank.start(node, program)
        disturb(faults // 3)
        for node in (4, 5):
            bank.start(node, program)
        disturb(faults // 3)
        for node in (4, 5):
            process = bank.nodes.pop(node)
            tell(process, "leave")
            assert process.wait(600) == 0, process.log.read_text()[-2000:]
        disturb(faults - 2 * (faults // 3))
        print(f"{bank.check()} after {faults} faults.", flush=True)


def events(program):
    ports = ",".join(str(free_port()) for _ in range(3))
    with Processes(stdin=subprocess.PIPE) as processes:

        def start(node):
            return processes.start(program, "source", node, processes.folder / str(node), ports)

        nodes, seen = {node: start(node) for node in (1, 2, 3)}, []
        for turn in range(11):
            source = nodes[turn % 3 + 1]
            if turn < 10:
                count = len(lines(source, "emitted"))
                tell(source, 10_000)
                wait_for(lambda source=source, count=count: len(lines(source, "emitted")) > count, "the events")
            subscriber = processes.start(program, "subscriber", seen[-1][1] if seen else "0:0", "-", ports)
            source.kill()
            source.wait()
            nodes[turn % 3 + 1] = start(turn % 3 + 1)
            wanted = min(100_000, 10_000 * turn + 5_000) - len(seen)
            wait_for(lambda subscriber=subscriber, wanted=wanted: len(lines(subscriber, "event")) >= wanted, "a subscriber")
            subscriber.kill()
            subscriber.wait()
            # What it has printed beyond that counts as not processed.
            seen += lines(subscriber, "event")[:wanted]
    assert [int(line[2]) for line in seen] == list(range(100_000)), "an event is missing, repeated or out of order"
    print("A subscriber that was killed ten times saw 100,000 events once and in order.", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--faults", type=int, default=50)
    options = parser.parse_args()
    events(options.program)
    transfers(options.program, options.faults)
