"""Transfers between accounts in different shards. Any whole view of them adds up to zero."""

import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import redis
from harness import wait_for

ACCOUNTS = [f"account:{number}" for number in range(200)]


def connect(node):
    """A client that hides no error."""
    return node.client(retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0))


def total(values):
    assert any(values), "there are no accounts"
    return sum(int(value or 0) for value in values)


def transfer(client):
    amount = random.randrange(1, 1 << 30)
    source, target = random.sample(ACCOUNTS, 2)
    client.pipeline().decrby(source, amount).incrby(target, amount).execute()


@contextlib.contextmanager
def load(nodes, step=transfer, ignored=()):
    """Repeats a step through each node. Raises its errors at the end."""
    done, counts = threading.Event(), [0] * len(nodes)

    def run(index, client):
        while not done.is_set():
            with contextlib.suppress(*ignored):
                step(client)
                counts[index] += 1

    with ThreadPoolExecutor(len(nodes)) as pool:
        runs = [pool.submit(run, index, connect(node)) for index, node in enumerate(nodes)]
        try:
            wait_for(lambda: min(counts) >= 10 or any(one.done() for one in runs))
            yield counts
        finally:
            done.set()
            for one in runs:
                one.result()
