"""The store's workloads, as redis-benchmark generates them."""

from collections.abc import Callable
from dataclasses import dataclass

from rounds import output_of
from stores import Store

KEY, MEMBER, VALUE = "key:__rand_int__", "element:__rand_int__", "x" * 64
RATE_LIMITER = "local n = redis.call('INCR', KEYS[1]) redis.call('PEXPIRE', KEYS[1], ARGV[1]) return n"

SET, GET = ("SET", KEY, VALUE), ("GET", KEY)
SCRIPT = ("EVAL", RATE_LIMITER, "1", KEY, "60000")

# Fails if a store holds or answers something wrong, after it was sent that many commands.
Check = Callable[[Store, int], None]


def _check_strings(size: int) -> Check:
    """Reads one random key."""
    return lambda store, _: store.expect("x" * size, "GET", store.ask("RANDOMKEY"))


_CHECK_VALUES = _check_strings(len(VALUE))


def _check_range(store: Store, _: int) -> None:
    store.expect(" ".join(f"element:{index:012}" for index in range(100)), "LRANGE", "list", "0", "99")


def _check_fields(store: Store, _: int) -> None:
    store.expect(VALUE, "HGET", "hash", store.ask("HRANDFIELD", "hash"))


def _check_list(store: Store, sent: int) -> None:
    store.expect(sent, "LLEN", "list")


def _check_scores(store: Store, _: int) -> None:
    """Scores and members are random, so only the first by score is compared with the first by rank."""
    store.expect(0, "ZRANK", "zset", store.ask("ZRANGEBYSCORE", "zset", "0", "+inf", "LIMIT", "0", "1"))


def _check_stream(store: Store, sent: int) -> None:
    store.expect(sent, "XLEN", "stream")


def _check_counter(store: Store, _: int) -> None:
    """On a key of its own, because those of the load expire."""
    for count in (1, 2):
        store.expect(count, "EVAL", RATE_LIMITER, "1", "checked", "60000")
    store.expect(1, "PERSIST", "checked")


@dataclass(frozen=True)
class Load:
    title: str
    command: tuple[str, ...]
    clients: int = 50
    pipeline: int = 1
    # __rand_int__ is a random number below this.
    keys: int = 100_000
    # The command that writes what a read finds, once for each of `keys`.
    filler: tuple[str, ...] = ()
    # Whether it is also measured on 16 shards.
    is_sharded: bool = False
    check: Check = _CHECK_VALUES

    def prepare(self, store: Store) -> None:
        store.ask("FLUSHALL")
        if self.filler:
            store.fill(self.filler, self.keys)

    def generator(self, port: int, count: int) -> list[str]:
        options = ["-p", port, "-n", count, "-c", self.clients, "-P", self.pipeline, "-r", self.keys, "--csv"]
        return ["redis-benchmark", *map(str, options), *self.command]

    def run(self, port: int, count: int) -> float:
        """Returns commands per second. redis-benchmark fails at the first error reply."""
        return float(output_of(*self.generator(port, count)).split('","')[-7])


def warm_up(store: Store) -> None:
    """Writes enough for the log to be compacted and to reuse its files, as it does from then on."""
    Load("", ("SET", KEY, "x" * 1024), pipeline=16, keys=1000).run(store.port, 160_000)


LOADS = {
    "set-single": Load("SET, one client", SET, clients=1),
    "set": Load("SET", SET, is_sharded=True),
    "set-pipelined": Load("SET, pipeline 16", SET, pipeline=16, is_sharded=True),
    "set-1k": Load("SET of 1 KiB", ("SET", KEY, "x" * 1024), check=_check_strings(1024)),
    "set-16k": Load("SET of 16 KiB", ("SET", KEY, "x" * 16384), keys=10_000, check=_check_strings(16384)),
    "get-single": Load("GET, one client", GET, clients=1, filler=SET),
    "get": Load("GET", GET, filler=SET, is_sharded=True),
    "get-pipelined": Load("GET, pipeline 16", GET, pipeline=16, filler=SET, is_sharded=True),
    "mset": Load("MSET of 10", ("MSET", *(KEY, VALUE) * 10), is_sharded=True),
    "lrange": Load("LRANGE of 100", ("LRANGE", "list", "0", "99"), keys=1000, filler=("RPUSH", "list", MEMBER), check=_check_range),
    "hset": Load("HSET, pipeline 16", ("HSET", "hash", MEMBER, VALUE), pipeline=16, is_sharded=True, check=_check_fields),
    "lpush": Load("LPUSH, pipeline 16", ("LPUSH", "list", VALUE), pipeline=16, check=_check_list),
    "zadd": Load("ZADD, pipeline 16", ("ZADD", "zset", "__rand_int__", MEMBER), pipeline=16, check=_check_scores),
    "xadd": Load("XADD, pipeline 16", ("XADD", "stream", "*", "field", VALUE), pipeline=16, check=_check_stream),
    "script": Load("EVAL", SCRIPT, is_sharded=True, check=_check_counter),
    "script-pipelined": Load("EVAL, pipeline 16", SCRIPT, pipeline=16, is_sharded=True, check=_check_counter),
}
