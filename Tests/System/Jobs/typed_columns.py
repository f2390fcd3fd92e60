"""Random typed columns for typed_tables.py, and their values in each format.

In memory, a number is a Decimal (for a float, its shortest decimal) or NAN, and every temporal value is nanoseconds.
"""

import csv
import decimal
import json
import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import cache
from zoneinfo import ZoneInfo

import pyarrow as pa
import pyarrow.parquet as pq

decimal.getcontext().prec = 100
NAN = "NaN"
SECOND = 10**9
DAY = 86_400 * SECOND
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
UNITS = {"s": SECOND, "ms": 10**6, "us": 1000, "ns": 1}
ZONES = ["UTC", "Europe/Rome", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe"]
# New Year of 1970 and 2024, and clock changes in Rome and New York.
BOUNDARIES = [0, 1704067200, 1711846800, 1729990800, 1730613600]
TYPES = {
    "integer": [pa.type_for_alias(f"{sign}int{bits}") for sign in ("", "u") for bits in (8, 16, 32, 64)],
    "decimal": [pa.decimal128(*shape) for shape in ((5, 0), (9, 2), (18, 4), (28, 6))],
    "wide": [pa.decimal128(38, 10), pa.decimal256(50, 4), pa.decimal256(70, 20)],
    "float": [pa.float32(), pa.float64()],
    "text": [pa.string()],
    "bool": [pa.bool_()],
    "date": [pa.date32()],
    "naive": [pa.timestamp(unit) for unit in UNITS],
    "zoned": [pa.timestamp(unit, zone) for unit in UNITS for zone in ZONES],
    "time": [pa.time32("ms"), pa.time64("us"), pa.time64("ns")],
    "duration": [pa.duration(unit) for unit in UNITS],
    "binary": [pa.binary()],
    "nested": [
        pa.list_(pa.int64()),
        pa.list_(pa.list_(pa.string())),
        pa.struct({"n": pa.int64(), "tags": pa.list_(pa.string())}),
        pa.list_(pa.struct({"n": pa.int64(), "s": pa.string()})),
    ],
}
NUMBERS = ("integer", "decimal", "wide", "float")
DATES = ("date", "naive", "zoned")
TEMPORAL = (*DATES, "time", "duration")
STRINGS = ["Oslo", "OSLO", "Os", "São Paulo", "東京", "🙂", 'a,"b"', "two\nlines", "x" * 300]
# What the rules for CSV would take for missing, trim, normalise or read as numbers.
STORED_STRINGS = [
    "",
    "N/A",
    "null",
    "NaN",
    "1,200",
    "1.10",
    "1.1",
    "007",
    " Oslo ",
    "é",
    "e\u0301",
    "\0",
    "Os\0",
    "\1\t\x7f",
]


def tick(kind):
    return DAY if kind == pa.date32() else UNITS[kind.unit]


def _nested(noise, kind):
    if noise.random() < 0.15:
        return None
    if pa.types.is_list(kind):
        return [_nested(noise, kind.value_type) for _ in range(noise.randrange(4))]
    if pa.types.is_struct(kind):
        return {field.name: _nested(noise, field.type) for field in kind}
    return noise.choice(STRINGS) if kind == pa.string() else noise.randint(-(2**62), 2**62)


@dataclass
class Column:
    name: str
    family: str
    type: pa.DataType
    # Whether it is read from Parquet.
    is_stored: bool
    # "common" values fit the other types of its kind too; "extreme" ones include the limits of its own.
    spread: str = "ordinary"
    values: list = None
    is_widened: bool = False

    def draw(self, noise):
        is_common = self.spread == "common" or noise.random() < 0.3
        if self.family in NUMBERS:
            return self._number(noise, is_common)
        if self.family in TEMPORAL:
            return self._nanoseconds(noise, is_common) // tick(self.type) * tick(self.type)
        if self.family == "text":
            if is_common:
                return noise.choice(STRINGS + STORED_STRINGS * self.is_stored)
            return noise.choice(["k", "a long shared prefix "]) + str(noise.randrange(5000))
        if self.family == "binary":
            return bytes(noise.choices(b"\0\1ab,\xfe\xff", k=noise.randrange(6)))
        return noise.random() < 0.5 if self.family == "bool" else _nested(noise, self.type)

    def _number(self, noise, is_common):
        is_signed = not pa.types.is_unsigned_integer(self.type)
        scale = 2 if self.family == "float" else getattr(self.type, "scale", 0)
        if is_common:
            return Decimal(noise.randint(-12 * is_signed, 12)) / (noise.choice([1, 4]) if scale else 1)
        is_extreme = self.spread == "extreme" and noise.random() < 0.5
        if self.family == "float":
            if is_extreme:
                return Decimal(noise.choice(["inf", "-inf", "1e30", "-1e-30"]))
            if noise.random() < 0.2:
                return noise.choice([Decimal("-0.0"), Decimal("0.0"), NAN if self.is_stored else None])
            value = noise.uniform(-1000, 1000)
            return Decimal(f"{value:.6g}" if self.type == pa.float32() else repr(value))
        if self.family == "integer":
            high = 2 ** (self.type.bit_width - is_signed) - 1
            low = -high - 1 if is_signed else 0
        else:
            high = 10**self.type.precision - 1
            low = -high
        if self.spread == "ordinary" and self.family != "wide":
            high = min(high, 10**7)
            low = max(low, -(10**7))
        return Decimal(noise.choice([low, high - 1, high]) if is_extreme else noise.randint(low, high)).scaleb(-scale)

    def _nanoseconds(self, noise, is_common):
        if self.family in DATES:
            if is_common:
                return (noise.choice(BOUNDARIES) + 1800 * noise.randint(-4, 4)) * SECOND
            return noise.randrange(-3000 * DAY, 30_000 * DAY)
        value = 1800 * SECOND * noise.randint(-5, 5) if is_common else noise.randrange(-5 * DAY, 5 * DAY)
        return value % DAY if self.family == "time" else value

    def fill(self, noise, rows, shared=()):
        pool = [*shared, *(self.draw(noise) for _ in range(min(rows + 1, noise.choice([1, 4, 12, 40, 3000]))))]
        # A hot value, and nulls.
        pool += pool[:1] * len(pool) * noise.choice([0, 0, 3])
        pool += [None] * (1 + len(pool) // 8) * noise.choice([0, 0, 1, 1, 20])
        self.values = noise.choices(pool, k=rows)
        if self.family != "nested" and noise.random() < 0.2:
            # Ordered values let a job skip row groups.
            self.values.sort(key=lambda value: (0,) if self.is_missing(value) else (1, value))
        return self

    def is_missing(self, value):
        return value is None or (self.family == "float" and value == NAN)

    def wider_type(self):
        if self.family == "integer" and self.type.bit_width < 64:
            return pa.int64()
        if self.family == "decimal":
            return pa.decimal128(self.type.precision + 3, self.type.scale + 1)
        if self.family == "float" and self.spread == "common":
            return pa.float64()
        if self.family in ("naive", "zoned"):
            return pa.timestamp("ns", self.type.tz)
        return {"time": pa.time64("ns"), "duration": pa.duration("ns")}.get(self.family, self.type)

    def array(self, values, kind):
        if self.family in TEMPORAL:
            step = tick(kind)
            return pa.array([value and value // step for value in values], kind)
        convert = {"integer": int, "float": float}.get(self.family)
        return pa.array([convert(value) if convert and value is not None else value for value in values], kind)

    def text(self, value):
        if value is None:
            return ""
        if self.family in ("bool", "nested"):
            return json.dumps(value)
        if self.family not in TEMPORAL:
            return f"{value:f}" if self.family in ("integer", "decimal", "wide") else str(value)
        seconds, rest = divmod(value if self.family in DATES else abs(value), SECOND)
        fraction = f".{rest:09}".removesuffix("000") if rest else ""
        if self.family not in DATES:
            return f"{'-' * (value < 0)}{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}{fraction}"
        zone = ZoneInfo(self.type.tz) if self.family == "zoned" else UTC
        iso = datetime.fromtimestamp(seconds, zone).isoformat()
        return iso[:10] if self.family == "date" else iso[:19] + fraction + iso[19:] * (self.family == "zoned")

    def json(self, value):
        if value is None:
            return "null"
        is_bare = self.family in ("bool", "nested") or (self.family in NUMBERS and value.is_finite())
        return self.text(value) if is_bare else json.dumps(self.text(value))


def write(noise, path, columns, rows):
    """Writes the slice `rows` in the format of the path's suffix."""
    names = [column.name for column in columns]
    if path.suffix == ".parquet":
        arrays = []
        for column in columns:
            kind = column.wider_type() if column.is_widened and noise.random() < 0.5 else column.type
            array = column.array(column.values[rows], kind)
            arrays.append(array.dictionary_encode() if column.family == "text" and noise.random() < 0.3 else array)
        pq.write_table(
            pa.table(arrays, names),
            path,
            row_group_size=1 + len(arrays[0]) // noise.choice([1, 2, 7]),
            use_dictionary=noise.random() < 0.6,
            dictionary_pagesize_limit=noise.choice([500, 1 << 20]),
            data_page_size=noise.choice([500, 1 << 20]),
            data_page_version=noise.choice(["1.0", "2.0"]),
            store_decimal_as_integer=noise.random() < 0.5,
            write_statistics=noise.random() < 0.8,
        )
        return
    with path.open("w", encoding="utf-8", newline="") as file:
        if path.suffix == ".csv":
            cells = [map(column.text, column.values[rows]) for column in columns]
            csv.writer(file).writerows([names, *zip(*cells, strict=True)])
        else:
            members = [[f'"{column.name}":{column.json(value)}' for value in column.values[rows]] for column in columns]
            file.writelines("{" + ",".join(row) + "}\n" for row in zip(*members, strict=True))


def read(path, form):
    """The cells of each column by name, as `parse` takes them."""
    if form == "parquet":
        table = pq.ParquetFile(path).read()
        return {name: _cells(table[name]) for name in table.column_names}
    with path.open(encoding="utf-8", newline="") as file:
        if form == "csv":
            return {name: [cell or None for cell in cells] for name, *cells in zip(*csv.reader(file), strict=True)}
        rows = [json.loads(line, parse_float=str) for line in file]
    return {name: [row[name] for row in rows] for name in (rows[0] if rows else ())}


def _cells(array):
    if pa.types.is_temporal(array.type):
        step = tick(array.type)
        return [value and value * step for value in array.cast(f"int{array.type.bit_width}").to_pylist()]
    return (array.cast(pa.string()) if pa.types.is_floating(array.type) else array).to_pylist()


@cache
def _parse_temporal(text):
    fraction = re.search(r"\.\d+", text)
    rest = int(Decimal(fraction[0]) * SECOND) if fraction else 0
    if clock := re.fullmatch(r"(-?)(\d\d+):(\d\d):(\d\d)(\.\d+)?", text):
        seconds = int(clock[2]) * 3600 + int(clock[3]) * 60 + int(clock[4])
        return (seconds * SECOND + rest) * (-1 if clock[1] else 1)
    moment = datetime.fromisoformat(text)
    return (moment.replace(tzinfo=moment.tzinfo or UTC) - EPOCH) // timedelta(seconds=1) * SECOND + rest


def parse(family, cell):
    if cell is None:
        return None
    if family in NUMBERS:
        return NAN if Decimal(cell).is_nan() else Decimal(cell)
    # A calendar group, by its start. In Parquet, a year is an integer.
    if family == "period" and (isinstance(cell, str) or len(str(cell)) == len("2024")):
        return _parse_temporal(str(cell) + "2024-01-01"[len(str(cell)) :])
    if not isinstance(cell, str):
        return cell
    if family in TEMPORAL:
        return _parse_temporal(cell)
    if family == "binary":
        return re.sub(rb"\\x([0-9A-F]{2})", lambda escape: bytes([int(escape[1], 16)]), cell.encode())
    return json.loads(cell) if family in ("bool", "nested") else cell
