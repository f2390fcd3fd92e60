#!/usr/bin/env python3
"""What a slower network costs a job.

    sudo network.py CYCLADES JOB INPUT [RATE...]

A node with the job's home and two workers, each in a network namespace of its own, joined by a bridge
whose links carry RATE (as `tc` writes it, such as 1gbit; "none" is as fast as the machine). Input is
read where it is, since all of it is one machine; shuffle and output go over the links, encrypted.
JOB may have options, as in "wordcount --compress-shuffle".
"""

import json
import os
import secrets
import subprocess
import sys
import tempfile

HOME, WORKERS = "cyclades-home", ["cyclades-a", "cyclades-b"]


def run(command, **more):
    return subprocess.run(command.split(), check=True, **more)


def connect(rate):
    run(f"ip netns add {HOME}")
    run(f"ip -n {HOME} link add bridge type bridge")
    run(f"ip -n {HOME} addr add 10.77.0.1/24 dev bridge")
    for link in ("lo", "bridge"):
        run(f"ip -n {HOME} link set {link} up")
    for number, name in enumerate(WORKERS):
        run(f"ip netns add {name}")
        run(f"ip -n {HOME} link add port{number} type veth peer name port netns {name}")
        run(f"ip -n {HOME} link set port{number} master bridge up")
        run(f"ip -n {name} addr add 10.77.0.{number + 2}/24 dev port")
        for link in ("lo", "port"):
            run(f"ip -n {name} link set {link} up")
        if rate != "none":
            for space, link in ((name, "port"), (HOME, f"port{number}")):
                run(f"tc -n {space} qdisc add dev {link} root tbf rate {rate} burst 1mb latency 20ms")


def disconnect():
    for name in [HOME] + WORKERS:
        subprocess.run(["ip", "netns", "del", name], stderr=subprocess.DEVNULL)


def measure(cyclades, job, source, rate, folder):
    processes = []
    os.environ["CYCLADES_SECRET_FILE"] = f"{folder}/secret"
    with open(f"{folder}/secret", "w") as file:
        file.write(secrets.token_hex(32))

    def start(space, arguments):
        command = f"ip netns exec {space} {cyclades} mapreduce {arguments}".split()
        processes.append(subprocess.Popen(command, stdout=subprocess.DEVNULL))

    try:
        disconnect()
        connect(rate)
        start(HOME, f"node --ledger {folder}/ledger-{rate} --peers 1=10.77.0.1:7401 --listen 10.77.0.1:7400")
        for number, name in enumerate(WORKERS):
            start(name, f"worker --cluster 10.77.0.1:7400 --listen 10.77.0.{number + 2}:0 --spill {folder}")
        output = run(
            f"ip netns exec {HOME} {cyclades} mapreduce {job} --input {source} --output {folder}/out"
            " --cluster 10.77.0.1:7400 --driver 10.77.0.1:0 --overwrite --no-sync --json",
            stdout=subprocess.PIPE,
        ).stdout
        return json.loads(output)
    finally:
        for process in processes:
            process.kill()
            process.wait()
        disconnect()


def main():
    if len(sys.argv) < 4:
        raise SystemExit(__doc__)
    cyclades, job, source = sys.argv[1:4]
    for rate in sys.argv[4:] or ["none", "10gbit", "1gbit"]:
        with tempfile.TemporaryDirectory() as folder:
            figures = measure(cyclades, job, source, rate, folder)
        print(
            f"{job:12} {rate:>8} {figures['seconds']:8.2f} s"
            f" {figures['shuffledBytes'] / 1e6:8.0f} MB shuffled {figures['outputBytes'] / 1e6:8.0f} MB out",
            flush=True,
        )


main()
