"""Runs the examples of replicated state as their users would.

Usage: replicated_examples.py FOLDER [EXAMPLE...], where FOLDER has the built examples. The servers run only if named.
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

from harness import Processes, wait_for

TIMEOUT = 120


def expect(actual, expected):
    if actual != expected:
        sys.exit(f"error: expected {expected!r}, got {actual!r}")


def output(program):
    return subprocess.run([program], stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=True).stdout


@contextlib.contextmanager
def instances(program, arguments=lambda _: []):
    """Three processes by node ID, and the folder with their data and output."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        processes = {}
        try:
            for node in (1, 2, 3):
                with (folder / f"{node}.out").open("w") as out, (folder / f"{node}.err").open("w") as err:
                    command = ["stdbuf", "-oL", program, str(node), *arguments(node)]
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


def orders(program):
    expect(output(program), "order 1 expired\nplaced order 2, then 2\nreceipt for order 2\n")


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


def transfers(program):
    with instances(program, lambda node: [f"data-{node}", "alice", "bob", "400"]) as (processes, folder):

        def lines():
            return [line for node in processes for line in (folder / f"{node}.out").read_text().splitlines()]

        wait_for(lambda: len(lines()) == 3, "a transfer from every node")
        expect(sorted(lines())[::2], ["alice has 200 cents left", "the transfer failed: InsufficientFunds(balance: 200)"])


def billing(program):
    lines = subprocess.run([program], capture_output=True, text=True, check=True, timeout=TIMEOUT).stdout.splitlines()
    expect(
        lines,
        [
            "the payer refuses acme/5: insufficientFunds",
            "the payee refuses acme/3, and acme has 400",
            "all accounts and transfers have [400]",
            "deliver(_:) waits: the method threw Unreachable()",
            'three minutes later: ["paid, at attempt 3"]',
            "latest: acme/5 is open",
            "latest: acme/3 is paid",
            "5 invoices are open",
            "acme was billed 900",
            "month 1 of 2027: 600",
            "month 2 of 2027: 1500",
            "0 invoices had an earlier form",
        ],
    )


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


def fetch(port, method, path, body=None, headers=()):
    # Loopback must not go through a proxy of the environment.
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}/{path}", data, dict(headers), method=method)
    try:
        with opener.open(request, timeout=TIMEOUT) as response:
            return json.load(response) if response.status != 204 else "HTTP 204"
    except urllib.error.HTTPError as error:
        return f"HTTP {error.code}"
    except OSError:
        return None


def bank_server(program):
    def call(node, *request):
        answer = fetch(17340 + node, *request)
        return answer["balance"] if isinstance(answer, dict) else answer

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


def cart_server(program):
    def call(node, method, path, headers=()):
        return fetch(17410 + node, method, f"carts/{path}", headers=headers)

    with Processes() as alone:
        waiting = alone.start(program, 2, cwd=alone.folder)
        wait_for(lambda: "waiting for the other founders" in waiting.log.read_text(), "a node without a cluster")
        waiting.terminate()
        expect(waiting.wait(TIMEOUT), 0)

    with instances(program) as (processes, _):
        for node in processes:
            wait_for(lambda node=node: call(node, "GET", "nobody") == {}, f"node {node}")
        for node in processes:
            expect(call(node, "POST", "alice/tea", {"Idempotency-Key": "order-17"}), {"tea": 1})
        expect(call(1, "POST", "alice/tea", {"Idempotency-Key": ""}), "HTTP 400")
        expect(call(2, "POST", "alice/caf%C3%A9"), {"tea": 1, "café": 1})
        expect(call(3, "DELETE", "alice/milk"), "HTTP 404")
        expect(call(3, "GET", "x" * 1025), "HTTP 400")
        expect(call(1, "POST", "bob/tea"), {"tea": 1})
        expect(fetch(17411, "PUT", "emails/Al@example.com/alice"), "HTTP 204")
        expect(fetch(17412, "PUT", "emails/al@example.com/bob"), "HTTP 409")
        expect(fetch(17413, "GET", "emails/AL@example.com"), {"user": "alice"})
        expect(fetch(17413, "GET", "emails/nobody@example.com"), "HTTP 404")
        expect(fetch(17412, "GET", "largest"), {"carts": [{"user": "alice", "size": 2}, {"user": "bob", "size": 1}]})
        expect(fetch(17412, "GET", "largest?after=nonsense"), "HTTP 400")
        processes[1].kill()
        expect(call(3, "DELETE", "alice/tea"), {"café": 1})
        processes[2].send_signal(signal.SIGTERM)
        expect(processes[2].wait(TIMEOUT), 0)


CHECKS = {
    "BankInMemory": bank_in_memory,
    "Visits": visits,
    "Orders": orders,
    "Billing": billing,
    "Carts": carts,
    "Transfers": transfers,
    "ScheduledJob": scheduled_job,
    "ShardedStock": sharded_stock,
    "BankServer": bank_server,
    "CartServer": cart_server,
}

if __name__ == "__main__":
    for example in sys.argv[2:] or [name for name in CHECKS if not name.endswith("Server")]:
        CHECKS[example](Path(sys.argv[1], example).resolve())
        print(f"{example} works.", flush=True)
