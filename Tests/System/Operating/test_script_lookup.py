"""EVALSHA at a node that has to ask a distant peer for the script."""

import contextlib
import queue
import socket
import threading
import time

from nodes import Node, NodeTest


class ScriptLookupTest(NodeTest):
    delay = 0.0

    def background(self, work, *arguments):
        def run():
            with contextlib.suppress(OSError):
                work(*arguments)

        threading.Thread(target=run, daemon=True).start()

    def relay(self, source, target):
        chunks = queue.Queue()

        def send():
            for due, chunk in iter(chunks.get, None):
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(chunk)

        self.background(send)
        while chunk := source.recv(1 << 16):
            chunks.put((time.monotonic() + self.delay, chunk))

    def proxy(self, listener, port):
        while caller := self.enterContext(listener.accept()[0]):
            with contextlib.suppress(OSError):
                node = self.enterContext(socket.create_connection(("127.0.0.1", port)))
                self.background(self.relay, caller, node)
                self.background(self.relay, node, caller)

    def test_a_late_answer_counts(self):
        one, two, three = nodes = [Node(self, number) for number in (1, 2, 3)]
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.background(self.proxy, listener, three.peer)
        peers = f"--peers=1=127.0.0.1:{one.peer},2=127.0.0.1:{two.peer},3=127.0.0.1:{listener.getsockname()[1]}"
        for node in reversed(nodes):
            node.start(peers, "--request-timeout=60")
        for node in nodes:
            node.text("/readyz")
        name = one.client().script_load("return 42")
        # Gradually, as behind a growing backlog, so that no heartbeat is missed.
        while self.delay < 0.8:
            self.delay += 0.05
            time.sleep(0.1)
        self.assertEqual(three.client().evalsha(name, 0), 42)
