"""Writes random tables in three formats, and checks that a typed job reads the same values from each."""

import base64
import csv
import json
import os
import random
import subprocess
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
from support import JobTest

PROGRAM = Path(os.environ["ROW_SHAPES"]).resolve()
FIRST_SEED = int(os.environ.get("TABLE_FIRST_SEED", "0"))
SEEDS = int(os.environ.get("TABLE_SEEDS", "6"))
WORDS = ["Oslo", "Köln", 'a "b"', "x,y", "two\nlines", "東京", "back\\slash", "a word of more than fifteen bytes"]


class Kind:
    """Some Arrow types that can hold the values of a Swift type, and a way to draw values."""

    def __init__(self, draw, *types):
        self.draw, self.types = draw, types

    def type(self, noise):
        return noise.choice(self.types)


def optional(kind):
    wrapped = Kind(lambda noise: None if noise.random() < 0.3 else kind.draw(noise))
    wrapped.type = kind.type
    return wrapped


def listed(kind):
    wrapped = Kind(lambda noise: [kind.draw(noise) for _ in range(noise.randrange(4))])
    wrapped.type = lambda noise: noise.choice([pa.list_, pa.large_list])(kind.type(noise))
    return wrapped


def mapped(key, value):
    wrapped = Kind(lambda noise: Map((key.draw(noise), value.draw(noise)) for _ in range(noise.randrange(4))))
    wrapped.type = lambda noise: pa.map_(key.types[0], value.type(noise))
    return wrapped


def struct(**members):
    wrapped = Kind(lambda noise: {name: kind.draw(noise) for name, kind in members.items()})
    wrapped.type = lambda noise: pa.struct({name: kind.type(noise) for name, kind in members.items()})
    return wrapped


class Map(dict):
    pass


TEXT = Kind(lambda noise: noise.choice(WORDS), pa.string(), pa.large_string())
INT = Kind(lambda noise: noise.randint(-(2**31), 2**31 - 1) >> noise.randrange(32), pa.int64(), pa.int32())
DOUBLE = Kind(lambda noise: noise.choice([noise.random(), noise.gauss(0, 1e20), 0.25, -3.0]), pa.float64())
BOOL = Kind(lambda noise: noise.random() < 0.5, pa.bool_())
COLOUR = Kind(lambda noise: noise.choice(["red", "green"]), pa.string())
PRICE = Kind(lambda noise: Decimal(noise.randint(-(10**7), 10**7)).scaleb(-2), pa.decimal128(9, 2), pa.decimal128(30, 4))
INSTANT = Kind(
    lambda noise: datetime.fromtimestamp(noise.randint(-(10**9), 4 * 10**9) + noise.randrange(4) / 4, UTC),
    *(pa.timestamp(unit, zone) for unit in ("ms", "us", "ns") for zone in ("UTC", "Asia/Tokyo")),
)
WAIT = Kind(lambda noise: timedelta(milliseconds=noise.randint(-(10**9), 10**9)), *map(pa.duration, ("ms", "us", "ns")))
TOKEN = Kind(lambda noise: str(uuid.UUID(int=noise.getrandbits(128))), pa.string())
ITEM = struct(unit_price=PRICE, seen_at=optional(INSTANT), tags=listed(TEXT), colour=COLOUR)
SHAPES = {
    "scalars": {
        "full_name": TEXT,
        "count": INT,
        "small": Kind(lambda noise: noise.randint(-128, 127), pa.int8(), pa.int64()),
        "large": Kind(lambda noise: noise.getrandbits(noise.choice([8, 64])), pa.uint64()),
        "share": DOUBLE,
        "single": Kind(lambda noise: noise.randint(-99, 99) / 8, pa.float32(), pa.float64()),
        "is_paid": BOOL,
        "colour": COLOUR,
    },
    "optionals": {
        name: optional(kind)
        for name, kind in zip(
            ("full_name", "count", "share", "is_paid", "colour", "price", "seen_at"),
            (TEXT, INT, DOUBLE, BOOL, COLOUR, PRICE, INSTANT),
            strict=True,
        )
    },
    "library": {
        "price": PRICE,
        "seen_at": INSTANT,
        "day": Kind(lambda noise: date(1950, 1, 1) + timedelta(noise.randrange(40_000)), pa.date32()),
        "token": TOKEN,
        "blob": Kind(lambda noise: noise.randbytes(noise.randrange(20)), pa.binary()),
        "wait": WAIT,
    },
    "nested": {
        "tags": optional(listed(TEXT)),
        "grid": listed(listed(optional(INT))),
        "item": optional(ITEM),
        "items": listed(ITEM),
        "scores": mapped(TEXT, DOUBLE),
        "names": mapped(INT, TEXT),
        "waits": listed(WAIT),
        "tokens": listed(optional(TOKEN)),
    },
}


def as_text(value):
    if isinstance(value, timedelta):
        whole, milliseconds = divmod(abs(value) // timedelta(milliseconds=1), 1000)
        return f"{'-' * (value < timedelta())}{whole // 3600}:{whole // 60 % 60:02}:{whole % 60:02}.{milliseconds:03}"
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    return value.isoformat() if isinstance(value, date) else str(value)


def as_json(value):
    return json.dumps(value, default=lambda v: float(v) if isinstance(v, Decimal) else as_text(v), ensure_ascii=False)


def comparable(value):
    """Of a value that was drawn, or that pyarrow has read."""
    if isinstance(value, Map):
        return sorted((key, comparable(one)) for key, one in value.items())
    if isinstance(value, dict):
        return {name.replace("_", "").lower(): comparable(one) for name, one in value.items()}
    if isinstance(value, list):
        return sorted(value) if value and isinstance(value[0], tuple) else [comparable(one) for one in value]
    if type(value) is date:
        return datetime(value.year, value.month, value.day, tzinfo=UTC)
    return str(value) if isinstance(value, uuid.UUID) else value


class RowShapes(JobTest):
    def write_table(self, noise, kinds, rows, path):
        spellings = [str, str.upper, lambda name: name.replace("_", " ").title(), lambda name: name.replace("_", "-")]
        names = {name: noise.choice(spellings)(name) for name in noise.sample(list(kinds), len(kinds))}
        path.parent.mkdir(parents=True)
        if path.suffix == ".parquet":
            columns = {new: pa.array([row[name] for row in rows], kinds[name].type(noise)) for name, new in names.items()}
            pq.write_table(pa.table(columns), path, row_group_size=1000, use_dictionary=noise.random() < 0.5)
        elif path.suffix == ".jsonl":
            omits_nulls = noise.random() < 0.5
            objects = ({new: row[name] for name, new in names.items() if row[name] is not None or not omits_nulls} for row in rows)
            path.write_text("".join(as_json({"unused": [1], **one}) + "\n" for one in objects))
        else:
            with path.open("w", newline="") as file:
                writer = csv.writer(file)
                writer.writerow([*names.values(), "unused"])
                for row in rows:
                    cells = (row[name] for name in names)
                    texts = ("" if v is None else as_json(v) if isinstance(v, list | dict) else as_text(v) for v in cells)
                    writer.writerow([*texts, 1])

    def read(self, shape, source, kind, *flags):
        output = self.folder / "out"
        command = [PROGRAM, shape, "--input", source, "--output", output, "--format", kind, "--overwrite", "--no-sync"]
        result = subprocess.run([*command, *flags], capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)
        return output

    def check(self, seed, shape):
        noise, kinds = random.Random(f"{seed} {shape}"), SHAPES[shape]
        rows = [{name: kind.draw(noise) for name, kind in kinds.items()} for _ in range(noise.choice([5, 60, 2500]))]
        expected = [comparable(row | {"key": 0} | ({"region": "North"} if shape == "optionals" else {})) for row in rows]
        for kind in ("parquet", "csv", "jsonl"):
            source = self.folder / f"{seed}-{shape}-{kind}"
            self.write_table(noise, kinds, rows, source / "region=North" / f"rows.{kind}")
            # What the job writes as text must read back too.
            if kind != "parquet":
                source = self.read(shape, source, kind).rename(source.with_name(source.name + "-copy"))
            table = pq.read_table(self.read(shape, source, "parquet"))
            self.assertEqual(table.num_rows, len(rows))
            for found, wanted in zip(table.to_pylist(), expected, strict=True):
                self.assertEqual(comparable(found), wanted, f"TABLE_FIRST_SEED={seed}, {kind}")

    def test_the_zone_is_the_jobs(self):
        at = pa.array([datetime(2024, 3, 30, 23, 30, tzinfo=UTC)], pa.timestamp("us", "Europe/Rome"))
        pq.write_table(pa.table({"at": at, "day": at}), self.folder / "at.parquet")
        for flags, key, day in (
            ([], "30 23, 30 23", "2024-03-31"),
            (["--time-zone", "America/New_York"], "30 19, 30 19", "2024-03-30"),
            (["--time-zone", "+05:30", "--workers", "1"], "31 05, 31 5", "2024-03-31"),
        ):
            command = [PROGRAM, "clock", "--input", self.folder / "at.parquet", "--output", "-", *flags]
            output = subprocess.check_output(command, env=os.environ | {"TZ": "Asia/Tokyo"}, timeout=300)
            self.assertEqual(json.loads(output), {"key": key, "value": day})

    def test_stored_floats_are_the_integers_of_their_values(self):
        plain = {"full_name": ["a"], "small": [1.0], "share": [0.5], "single": [0.5], "is_paid": [True], "colour": ["red"]}
        empty = {"items": ["[]"], "waits": ["[]"], "tokens": ["[]"], "scores": ["{}"], "names": ["{}"]}
        for shape, columns, expected in [
            ("scalars", plain | {"count": [2.0**62], "large": pa.array([2.0**40], pa.float32())}, {"count": 2**62, "large": 2**40}),
            ("nested", empty | {"grid": [[[2.0**62, float("nan")]]]}, {"grid": [[2**62, None]]}),
        ]:
            pq.write_table(pa.table(columns), self.folder / "floats.parquet")
            absent = ["--absent", "item", "--absent", "tags"]
            [row] = pq.read_table(self.read(shape, self.folder / "floats.parquet", "parquet", *absent)).to_pylist()
            self.assertEqual({name: row[name] for name in expected}, expected)

    def test_every_format_gives_the_values_that_were_written(self):
        for seed in range(FIRST_SEED, FIRST_SEED + SEEDS):
            for shape in SHAPES:
                with self.subTest(seed=seed, shape=shape):
                    self.check(seed, shape)
