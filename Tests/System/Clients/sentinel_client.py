#!/usr/bin/env python3
"""Writes through redis-py's client for a Redis Sentinel, kills the node that it uses, and writes on.

usage: sentinel_client.py PLAIN_PORT...      (of all nodes, which run on this machine)
"""

import os
import signal
import subprocess
import sys
import time

import redis
from redis.sentinel import Sentinel

COUNT = 1000


def main():
    ports = [int(port) for port in sys.argv[1:]]
    sentinel = Sentinel([("127.0.0.1", port) for port in ports], socket_timeout=1)
    client = sentinel.master_for("mymaster", socket_timeout=1)
    acknowledged = unknown = 0

    def write(count):
        nonlocal acknowledged, unknown
        goal, deadline = acknowledged + count, time.monotonic() + 20
        while acknowledged < goal:
            if time.monotonic() > deadline:
                raise SystemExit(f"redis-py with Sentinel: {goal - acknowledged} writes missing after 20 s")
            try:
                client.incr("sentinel:counter")
                acknowledged += 1
            except redis.RedisError:
                unknown += 1

    write(COUNT)
    _, used = client.connection_pool.get_master_address()
    found = subprocess.run(["pgrep", "-f", "--", f"--plain 127.0.0.1:{used} "], capture_output=True, text=True)
    os.kill(int(found.stdout), signal.SIGKILL)
    write(COUNT)
    _, now = client.connection_pool.get_master_address()
    value = int(client.get("sentinel:counter"))
    if now == used or not acknowledged <= value <= acknowledged + unknown:
        raise SystemExit(f"redis-py with Sentinel: {value} of {acknowledged} to {acknowledged + unknown} at {now}")
    version = redis.__version__
    print(f"redis-py, Sentinel|{version}|plain; the node that it uses is killed|{acknowledged} answers")


if __name__ == "__main__":
    main()
