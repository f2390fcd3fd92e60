"""Blocked clients are served although writes are slow, and the longest waiters keep timing out."""

import selectors
import signal
import socket
import time
import unittest

from bank import connect
from nodes import NodeTest

WORKERS, JOBS = 400, 20
REQUEST = b"BRPOP jobs 1\r\n"


class WaiterTest(NodeTest):
    def test_slow_writes(self):
        nodes, ready = self.nodes(3), self.enterContext(selectors.DefaultSelector())
        client = connect(nodes[0])
        client.delete("jobs")
        leader = nodes.pop(nodes[0].status()["shards"][0]["leader"] - 1)
        producer, *workers = (self.enterContext(socket.create_connection(("127.0.0.1", leader.plain))) for _ in range(WORKERS + 1))
        for worker in workers:
            ready.register(worker, selectors.EVENT_READ)
        taken = 0
        # Followers run only between these rounds, so a write takes a round or more.
        for number in range(15 * JOBS):
            for node in nodes:
                node.process.send_signal(signal.SIGSTOP)
            if number == 30:
                producer.sendall(b"LPUSH jobs" + b" job" * JOBS + b"\r\n")
            end = time.monotonic() + 0.05
            while time.monotonic() < end:
                # They begin, and so time out, at a steady pace.
                time.sleep(0.005)
                if workers:
                    workers.pop().sendall(REQUEST)
                for event, _ in ready.select(0):
                    taken += b"job" in event.fileobj.recv(100)
                    workers.append(event.fileobj)
            for node in nodes:
                node.process.send_signal(signal.SIGCONT)
            time.sleep(0.001)
            if taken == JOBS:
                break
        self.assertEqual(taken, JOBS)


if __name__ == "__main__":
    unittest.main()
