#!/usr/bin/env python3
"""Checks that elements of every size come back equal, by import and by RESTORE.

usage: [REDIS_SERVER=PATH] sizes.py CYCLADES [--boundaries]

Lists, hashes, sets, sorted sets and streams get an element of every size from 0 to 20,000 bytes and of the sizes
around 2^21, each with another element after it. That is done twice: with limits under which the server keeps them in
listpacks, and with its plain encodings. --boundaries takes only the sizes around those at which an encoding changes.
"""

import itertools
import random
import sys
from collections.abc import Iterator

from fixtures import Client, Servers, contents

LARGE = range(2**21 - 10, 2**21 + 3)
BOUNDARIES = [*range(135), *range(245, 260), *range(4088, 4100), *range(16_370, 16_390)]
SIZES_PER_KEY = 8
BYTES_PER_ROUND = 32 << 20
NOISE = random.Random(1).randbytes(2**21 + 100)


def element(size: int) -> bytes:
    """Every third size compresses, so that LZF is covered too. The end marker 0xff is among the bytes."""
    return (b"\xff\x00pattern" * (size // 9 + 1))[:size] if size % 3 == 0 else NOISE[size % 97:size % 97 + size]


def rounds(sizes: list[int], large: list[int]) -> Iterator[list[list[int]]]:
    """Groups the sizes into keys, and the keys into rounds that need little memory."""
    keys = [sizes[start:start + SIZES_PER_KEY] for start in range(0, len(sizes), SIZES_PER_KEY)]
    current, total = [], 0
    for key in keys + [[size] for size in large]:
        current.append(key)
        total += 7 * sum(key)
        if total > BYTES_PER_ROUND:
            yield current
            current, total = [], 0
    if current:
        yield current


def configure(source: Client, packed: bool) -> None:
    for name in source.config_get("*-max-listpack-*"):
        if name.endswith(("-entries", "-value")):
            source.config_set(name, 2**22 if packed else 0)
    source.config_set("list-max-listpack-size", 1000 if packed else -2)
    source.config_set("stream-node-max-bytes", 0 if packed else 4096)


def fill(source: Client, keys: list[list[int]]) -> None:
    pipeline = source.pipeline(transaction=False)
    for sizes in keys:
        name = sizes[0]
        for position, size in enumerate(sizes):
            value = element(size)
            # Redis 7.0 puts a large element into a node of its own when it is pushed, but not when it is set.
            pipeline.rpush(f"list:{name}", "x", "after").lset(f"list:{name}", -2, value)
            pipeline.hset(f"hash:{name}", mapping={f"field{size}": value, value: "after"})
            pipeline.sadd(f"set:{name}", value, f"after{size}")
            pipeline.zadd(f"zset:{name}", {value: position, f"after{size}": position + 0.5})
            pipeline.xadd(f"stream:{name}", {"field": value, value: "after"})
    pipeline.execute()


def compare(expected: list, target: Client, way: str) -> None:
    for theirs, ours in itertools.zip_longest(expected, contents(target)):
        if ours != theirs:
            sys.exit(f"error: {(theirs or ours)[0].decode()} differs after {way}")
    target.flushall()


def main() -> None:
    boundaries_only = sys.argv[2:] == ["--boundaries"]
    sizes, large = (BOUNDARIES, [2**21 - 6]) if boundaries_only else (list(range(20_001)), list(LARGE))
    with Servers(sys.argv[1]) as servers:
        source, target = servers.source(), servers.target()
        for packed in (True, False):
            configure(source, packed)
            encodings = set()
            for keys in rounds(sizes, large):
                source.flushall()
                fill(source, keys)
                expected = list(contents(source))
                encodings |= {f"{kind} as {source.object('encoding', f'{kind}:{keys[0][0]}').decode()}"
                              for kind in ("list", "hash", "set", "zset")}
                if packed and "hash as listpack" not in encodings:
                    sys.exit(f"error: the source does not use listpacks: {encodings}")
                code, output = servers.run_import(source.url, target)
                if code != 0:
                    sys.exit(f"error: the import failed: {output}")
                compare(expected, target, "import")
                for name, _ in expected:
                    target.restore(name, 0, source.dump(name))
                compare(expected, target, "RESTORE")
            print(f"{len(sizes) + len(large):,} sizes are equal by import and by RESTORE: "
                  f"{', '.join(sorted(encodings))}, stream", flush=True)


if __name__ == "__main__":
    main()
