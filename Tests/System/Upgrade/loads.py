"""Clients that check their own replies, through any node, while nodes restart."""

import random
import threading
import time

import redis

# Both releases must compute the same last bits, or the replicas diverge.
SCRIPT = "redis.call('SET', KEYS[1], string.format('%.17g', math.sinh(ARGV[1])))"


class Writer(threading.Thread):
    """Counts in a key of its own through any node. Each reply must follow the last acknowledged one, and may
    include only those increments whose outcome was unknown."""

    def __init__(self, nodes, key):
        super().__init__(daemon=True)
        self.clients = [node.client() for node in nodes]
        self.key = key
        self.value = self.unknown = self.acknowledged = 0
        self.faults = []
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set():
            try:
                self.check(random.choice(self.clients).incr(self.key) - 1)
                self.value += 1
                self.acknowledged += 1
                self.check(int(random.choice(self.clients).get(self.key) or 0))
                random.choice(self.clients).eval(SCRIPT, 1, f"{self.key}:{random.randrange(50)}", random.random())
            except redis.RedisError as error:
                self.unknown += "refused" not in str(error)
                time.sleep(0.01)

    def check(self, value):
        if not self.value <= value <= self.value + self.unknown:
            self.faults.append(f"{self.key} is {value} after {self.value}, with {self.unknown} unknown outcomes")
        self.unknown -= value - self.value
        self.value = value

    def finish(self):
        self.check(int(self.clients[0].get(self.key)))


SIZE = 2000
# Scripts get whole values from the other shard. Each moves one element, and counts that in KEYS[3].
MOVES = {
    "set": "local m = redis.call('SPOP', KEYS[1]) if m then redis.call('SADD', KEYS[2], m) end",
    "list": "local m = redis.call('LPOP', KEYS[1]) if m then redis.call('RPUSH', KEYS[2], m) end",
    "zset": "local m = redis.call('ZPOPMIN', KEYS[1]) if m[1] then redis.call('ZADD', KEYS[2], m[2], m[1]) end",
    "hash": "local m = redis.call('HRANDFIELD', KEYS[1]) "
    "if m then redis.call('HDEL', KEYS[1], m) redis.call('HSET', KEYS[2], m, 1) end",
}
READS = {"set": ["SMEMBERS"], "list": ["LRANGE", 0, -1], "zset": ["ZRANGE", 0, -1], "hash": ["HKEYS"]}


class Mover(threading.Thread):
    """Moves elements between two collections in different shards. Together they must always have each once."""

    def __init__(self, nodes, kind):
        super().__init__(daemon=True)
        self.clients = [node.client() for node in nodes]
        self.kind = kind
        # Slots 15495 and 3300.
        self.keys = [f"{{a}}{kind}", f"{{b}}{kind}"]
        self.elements = [b"element-%05d" % number for number in range(SIZE)]
        self.count = self.unknown = self.acknowledged = 0
        self.faults = []
        self.stopping = threading.Event()

    def fill(self):
        client, elements = self.clients[0], random.sample(self.elements, SIZE)
        for key, half in zip(self.keys, (elements[::2], elements[1::2]), strict=True):
            if self.kind == "hash":
                client.hset(key, mapping=dict.fromkeys(half, 1))
            elif self.kind == "zset":
                client.zadd(key, {element: random.random() for element in half})
            else:
                client.execute_command("SADD" if self.kind == "set" else "RPUSH", key, *half)

    def start(self):
        self.fill()
        super().start()

    def run(self):
        while not self.stopping.is_set():
            try:
                self.move()
                random.choice([self.swap, self.check, self.pipeline])()
                # Enough for the cluster's wait for writes, without many more transactions.
                self.acknowledged += 10
            except redis.RedisError:
                time.sleep(0.02)

    def move(self):
        script = MOVES[self.kind] + " return redis.call('INCR', KEYS[3])"
        self.unknown += 1
        count = random.choice(self.clients).eval(script, 3, *random.sample(self.keys, 2), f"moves:{self.kind}")
        if not self.count < count <= self.count + self.unknown:
            self.faults.append(f"{self.kind}: move {count} follows {self.count}, with {self.unknown} outstanding")
        self.unknown -= count - self.count
        self.count = count

    def pipeline(self):
        """A node runs these scripts and blocks in one batch."""
        first, second = (f"{key}:count" for key in self.keys)
        script = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}"
        pipeline = random.choice(self.clients).pipeline(transaction=False)
        for _ in range(3):
            pipeline.eval(script, 2, first, second)
            pipeline.execute_command("MULTI").execute_command("INCR", first).execute_command("INCR", second)
            pipeline.execute_command("EXEC")
        pairs = [reply for reply in pipeline.execute() if isinstance(reply, list)]
        if len(pairs) != 6 or any(a != b for a, b in pairs) or pairs != sorted(pairs):
            self.faults.append(f"{self.kind}: a pipeline counted {pairs}")

    def swap(self):
        first, second = self.keys
        transaction = random.choice(self.clients).pipeline()
        transaction.rename(first, "aside").rename(second, first).rename("aside", second).execute()

    def check(self):
        transaction = random.choice(self.clients).pipeline()
        name, *arguments = READS[self.kind]
        for key in self.keys:
            transaction.execute_command(name, key, *arguments)
        first, second = transaction.execute()
        if sorted([*first, *second]) != self.elements:
            self.faults.append(f"{self.kind}: {len(first)} and {len(second)} elements are not the {SIZE} given")

    def finish(self):
        self.move()
        self.check()
