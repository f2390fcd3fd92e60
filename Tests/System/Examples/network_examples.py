"""Starts the examples that serve a port, and talks to them.

Usage: network_examples.py FOLDER, the folder that the built examples are in.
"""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time

TIMEOUT = 10


class Example:
    """An example that runs on a port of its own until it is told to end."""

    def __init__(self, folder, name):
        self.name = name
        self.process = subprocess.Popen(
            ["stdbuf", "-oL", os.path.join(folder, name)], stdout=subprocess.PIPE, text=True
        )
        line = self.process.stdout.readline().strip()
        host, port = line.removeprefix("listening on ").split(":")
        self.address = (host, int(port))

    def connect(self):
        client = socket.create_connection(self.address, timeout=TIMEOUT)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return client

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait(TIMEOUT)


def read(client, count):
    data = b""
    while len(data) < count:
        part = client.recv(count - len(data))
        if not part:
            break
        data += part
    return data


def expect(actual, expected, what):
    if actual != expected:
        sys.exit(f"error: {what}: expected {expected!r}, got {actual!r}")


def check_echo(example):
    clients = [example.connect() for _ in range(10)]
    message = bytes(range(256)) * 400
    for client in clients:
        client.sendall(message)
    for client in clients:
        client.shutdown(socket.SHUT_WR)
        expect(read(client, len(message) + 1), message, f"{example.name} sends everything back")


def check_chat(example):
    def join(name):
        client = example.connect()
        reader = client.makefile("r")
        expect(reader.readline(), "Your name?\n", "a question")
        client.sendall(f"{name}\n".encode())
        return client, reader

    ada, ada_reads = join("ada")
    bob, bob_reads = join("bob")
    expect(ada_reads.readline(), "* bob has joined (2 in the room)\n", "ada hears of bob")
    _, other_reads = join("bob")
    expect(other_reads.readline(), "That name is taken.\n", "one name, one person")
    ada.sendall(b"hello\nthere\n")
    expect(bob_reads.readline(), "ada: hello\n", "bob hears ada")
    expect(bob_reads.readline(), "ada: there\n", "bob hears ada again")
    bob.close()
    bob_reads.close()
    expect(ada_reads.readline(), "* bob has left\n", "ada hears that bob left")
    example.process.send_signal(signal.SIGTERM)
    expect(ada_reads.readline(), "", "ada sees the end")
    expect(example.process.wait(TIMEOUT), 0, "the chat's exit status")


def check_locks(program):
    """Runs each replica in a process of its own, as in earnest: what differs by process shows only there."""
    with tempfile.TemporaryDirectory() as data:
        replicas = [
            subprocess.Popen(
                [program, str(number)], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
                env={**os.environ, "TMPDIR": data}
            )
            for number in (1, 2, 3)
        ]
        status = None
        try:
            status = replicas[0].wait(60)
            time.sleep(3)  # The others go on, and compare their states.
        finally:
            for replica in replicas:
                replica.kill()
            logs = [replica.communicate()[1] for replica in replicas]
    expect(status, 0, "the exit status of the lock service")
    # Replicas that do not reply alike say so, and go on.
    expect([line for log in logs for line in log.splitlines() if " critical " in line], [], "the logs")


def main():
    folder = sys.argv[1]
    for name, check in [("Echo", check_echo), ("EchoHandler", check_echo), ("Chat", check_chat)]:
        with Example(folder, name) as example:
            check(example)
        print(f"{name} talks as it should.")
    output = subprocess.run(
        [os.path.join(folder, "TicketShop")], stdout=subprocess.PIPE, text=True, timeout=30, check=True
    ).stdout
    expected = "sold 300 tickets\nthe counter was at -8, and is at 0\nthe server has stopped\n"
    expect(output, expected, "the ticket shop")
    print("TicketShop sells every ticket once.")
    # These check themselves: that a lock's tokens grow, and that a count is right on every replica.
    check_locks(os.path.join(folder, "LockService"))
    print("LockService does what it says.")
    subprocess.run(
        [os.path.join(folder, "ReplicatedCounter")], stdout=subprocess.DEVNULL, timeout=60, check=True
    )
    print("ReplicatedCounter does what it says.")


main()
