"""The rungs of the ladder. Each operation adds 1 to a random counter and returns its value, unless said."""

from dataclasses import dataclass, replace

KEYS, CALLERS = 100_000, 510
# Beside PostgreSQL, which has a process for each caller.
FEW_CALLERS = 48
POSTGRESQL, STANDBYS, VALKEY = "postgresql", "standbys", "valkey"


@dataclass(frozen=True)
class Rung:
    title: str
    # A peer, or a `Layer` of Benchmarks/ladder.
    layer: str
    # For actors, 0 selects the default.
    shards: int = 0
    # Rungs on the same nodes use the same counters if they agree in their load.
    load: str = "counters"
    action: str = "write"
    keys: int = KEYS
    callers: int = CALLERS
    # Lengthens the turns of a load that is slow to start and to drain.
    stretch: int = 1
    nodes: int = 3
    # Whether the callers are in a process of their own, which connects to the nodes.
    from_client: bool = False
    # Rungs of a layer share their nodes only if they agree in this.
    cluster: str = ""

    @property
    def is_peer(self) -> bool:
        return self.layer in (POSTGRESQL, STANDBYS, VALKEY)

    def resized(self, keys: int, callers: int) -> "Rung":
        """Replaces the common sizes, and keeps those that the title names."""
        return replace(
            self,
            keys=keys if self.keys == KEYS else self.keys,
            callers=callers if self.callers == CALLERS else self.callers,
        )


def _carts(title: str, load: str) -> Rung:
    # Slow methods make a cluster fork and move its leaders, which would slow the other rungs on it.
    kind = load.partition(":")[0]
    return Rung(f"12 callers on 12 carts of {title}", "actors", load=load, keys=12, callers=12, cluster=kind)


MILLION = Rung("Actor write, a million actors", "actors", keys=1_000_000, cluster="million")

# `make profile` recognises these names by their prefixes.
RUNGS = {
    "language-floor": Rung("Swift's distributed call, in one process without Cyclades", "language"),
    "core-1": Rung("`ReplicaHost` callbacks, 1 group", "core", 1),
    "core-3": Rung("`ReplicaHost` callbacks, 3 groups", "core", 3),
    "core-32": Rung("`ReplicaHost` callbacks, 32 groups", "core", 32),
    "replica-bytes": Rung("`Replica`, bytes", "replica"),
    "replicated": Rung("`Replicated`, `Codable`", "replicated"),
    "replicated-macro": Rung("`Replicated`, `@FastCodable`", "fastCodable"),
    "replicated-reactor": Rung("`Replicated`, tasks on the reactor", "replicated", action="writeOnReactor"),
    "replicated-batches": Rung("`Replicated`, batches of 10", "replicated", action="writeBatches"),
    "replicated-read": Rung("`Replicated`, read", "replicated", action="read"),
    "sharded-1": Rung("`Sharded`, 1 shard", "sharded", 1),
    "sharded-3": Rung("`Sharded`, 3 shards", "sharded", 3),
    "sharded-32": Rung("`Sharded`, 32 shards", "sharded", 32),
    "actor-write": Rung("Actor write", "actors"),
    "actor-write-3-shards": Rung("Actor write, 3 shards", "actors", 3),
    "actor-write-million": MILLION,
    "actor-read": Rung("Actor read", "actors", action="read"),
    "actor-message": Rung("Message, among 10,000 actors", "actors", load="messages", stretch=4),
    "hot-write": Rung("Write to one actor", "actors", load="hot", keys=1),
    "hot-write-serial": Rung("Write to one actor, without `pipelinesCalls`", "actors", load="serial", keys=1),
    "hot-read": Rung("Read of one actor", "actors", load="hot", action="read", keys=1),
    "cart-100b": _carts("100 B, `DurableDictionary`", "cart:8"),
    "cart-10kb": _carts("10 KB, `DurableDictionary`", "cart:800"),
    "cart-500kb": _carts("500 KB, `DurableDictionary`", "cart:40000"),
    "cart-500kb-plain": _carts("500 KB, `Dictionary`", "plain:40000"),
    "actor-write-48": Rung("Actors, 48 callers, random keys", "actors", callers=FEW_CALLERS),
    "postgresql-standbys": Rung("48 callers, random keys", STANDBYS, callers=FEW_CALLERS),
    "postgresql": Rung("48 callers, random keys", POSTGRESQL, callers=FEW_CALLERS),
    "valkey": Rung("48 callers, random keys", VALKEY, callers=FEW_CALLERS),
    "hot-write-48": Rung("Actors, 48 callers, one key", "actors", load="hot", keys=1, callers=FEW_CALLERS),
    "postgresql-hot": Rung("48 callers, one key", POSTGRESQL, load="hot", keys=1, callers=FEW_CALLERS),
    "valkey-hot": Rung("48 callers, one key", VALKEY, load="hot", keys=1, callers=FEW_CALLERS),
}


@dataclass(frozen=True)
class Turn:
    operations: int
    seconds: float
    # Of all servers and callers.
    cpu_seconds: float
