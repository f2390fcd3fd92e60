"""Runs the examples of replicated state as their users would.

Usage: replicated_examples.py FOLDER [EXAMPLE...], where FOLDER has the built examples. BankServer runs only if named.
"""

import contextlib
import json
import re
import signal
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

from harness import wait_for

TIMEOUT = 120


def expect(actual, expected):
    if actual != expected:
        sys.exit(f"error: expected {expected!r}, got {actual!r}")


def output(program):
    return subprocess.run([program], stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=True).stdout


@contextlib.contextmanager
def instances(program):
    """Three processes by node ID, and the folder with their data and output."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        processes = {}
        try:
            for node in (1, 2, 3):
                with (folder / f"{node}.out").open("w") as out, (folder / f"{node}.err").open("w") as err:
                    command = ["stdbuf", "-oL", program, str(node)]
                    processes[node] = subprocess.Popen(command, cwd=folder, stdout=out, stderr=err)
            yield processes, folder
        except BaseException:
            for log in sorted(folder.glob("*.err")):
                print(f"{log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
            raise
        finally:
            for process in processes.values():
                process.kill()
                process.wait()


def bank_in_memory(program):
    expect(output(program), "alice has only 70\nbob has 30\n")


def sharded_stock(program):
    text = output(program)
    expect(re.findall(r"^(?:tea|items).*", text, re.MULTILINE), ["tea: 9", "tea at node 4: 9", "items in all shards: 39"])
    expect(bool(re.search(r"node 4 holds [1-9]\d* of 16 shards", text)), True)


def visits(program):
    with instances(program) as (processes, folder):

        def texts():
            return [(folder / f"{node}.out").read_text() for node in processes]

        wait_for(lambda: all('["/home": 3]' in text for text in texts()), "three visits at every node")
        expect(sorted(text.splitlines()[:2] for text in texts()), [[f"visit number {n}", "pages: 1"] for n in (1, 2, 3)])


def carts(program):
    with instances(program) as (processes, folder):

        def counts():
            lines = [line for node in processes for line in (folder / f"{node}.out").read_text().splitlines()]
            return sorted(line for line in lines if line.startswith("teas"))

        wait_for(lambda: len(counts()) == 3, "a call from every node")
        expect(counts(), [f"teas: {count}" for count in (1, 2, 3)])


def scheduled_job(program):
    with instances(program) as (processes, folder):

        def runs():
            """The second, token and node of each run, in order."""
            return sorted(
                (int(second), int(token), node)
                for node in processes
                for second, token in re.findall(r"job (\d+), token (\d+)\n", (folder / f"{node}.out").read_text())
            )

        _, token, leader = wait_for(lambda: runs()[1:], "two runs")[-1]
        processes[leader].kill()
        wait_for(lambda: [run for run in runs() if run[2] != leader and run[1] > token], "a run by another instance")
        seconds = [run[0] for run in runs()]
        expect(seconds, sorted(set(seconds)))


def bank_server(program):
    # Loopback must not go through a proxy of the environment.
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def call(node, method, path, body=None):
        data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{17340 + node}/{path}", data, method=method)
        try:
            with opener.open(request, timeout=TIMEOUT) as response:
                return json.load(response)["balance"]
        except urllib.error.HTTPError as error:
            return f"HTTP {error.code}"
        except OSError:
            return None

    with instances(program) as (processes, _):
        for node in processes:
            wait_for(lambda node=node: call(node, "GET", "accounts/nobody") == "HTTP 404", f"node {node}")
        expect(call(1, "PUT", "accounts/alice", {"deposit": 100}), 100)
        expect(call(2, "PUT", "accounts/Zo%C3%AB%20B", {"deposit": 0}), 0)
        expect(call(3, "PUT", "accounts/alice", {"deposit": 1}), "HTTP 409")
        expect(call(3, "PUT", "accounts/bob", b"{"), "HTTP 400")
        transfer = {"from": "alice", "to": "Zoë B", "amount": 60}
        expect(call(3, "POST", "transfers", transfer), 40)
        expect(call(3, "POST", "transfers", transfer), "HTTP 409")
        processes[1].kill()
        expect(call(2, "GET", "accounts/Zo%C3%AB%20B"), 60)
        processes[2].send_signal(signal.SIGTERM)
        expect(processes[2].wait(TIMEOUT), 0)
        expect(call(3, "GET", "accounts/alice"), "HTTP 503")


CHECKS = {
    "BankInMemory": bank_in_memory,
    "Visits": visits,
    "Carts": carts,
    "ScheduledJob": scheduled_job,
    "ShardedStock": sharded_stock,
    "BankServer": bank_server,
}

if __name__ == "__main__":
    for example in sys.argv[2:] or [name for name in CHECKS if name != "BankServer"]:
        CHECKS[example](Path(sys.argv[1], example).resolve())
        print(f"{example} works.", flush=True)
