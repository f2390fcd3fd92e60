"""Random jobs on random typed tables, as Parquet, CSV and JSON Lines, against DuckDB. It needs the Parquet module.

TABLE_SEEDS is the number of jobs, and TABLE_SEED lists single ones. TABLE_INPUTS and TABLE_OUTPUTS keep only the seeds
that use those formats. The files of a failed job stay in the folder TABLE_KEEP.

DuckDB has no decimals above 38 digits, and no nanoseconds in all types. So it gets the former as strings in the same
order, and temporal values as integers; and it names a copied value by its row.
"""

import os
import random
import shlex
import shutil
from collections import defaultdict
from dataclasses import dataclass, replace
from datetime import datetime
from decimal import Decimal
from itertools import pairwise
from pathlib import Path
from zoneinfo import ZoneInfo

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
from support import CYCLADES, JobTest
from typed_columns import (
    DATES,
    NAN,
    NUMBERS,
    SECOND,
    TEMPORAL,
    TYPES,
    ZONES,
    Column,
    parse,
    read,
    tick,
    write,
)

FORMATS = ["parquet", "parquet", "csv", "jsonl"]
CALENDAR = {"year": "%Y", "month": "%Y-%m", "day": "%Y-%m-%d", "hour": "%Y-%m-%dT%H:00"}


@dataclass
class Near:
    value: Decimal
    tolerance: float

    def __eq__(self, other):
        return isinstance(other, int | Decimal) and abs(other - self.value) <= self.tolerance


@dataclass
class Field:
    """A column of the result. `finish` turns the value of `sql` into the expected one."""

    family: str
    sql: str
    finish: object = lambda value: value
    copy_of: Column = None


def copied(column, row):
    return Field(column.family, row, column.values.__getitem__, column)


def for_duckdb(column, values):
    values = [None if column.is_missing(value) else value for value in values]
    if column.family == "wide":
        return pa.array([None if value is None else f"{value + 2 * 10**60:.20f}" for value in values], pa.string())
    if column.family in ("integer", "decimal"):
        return pa.array(values, pa.decimal128(38, getattr(column.type, "scale", 0)))
    if column.family in TEMPORAL:
        return pa.array(values, pa.int64())
    return column.array(values, pa.float64() if column.family == "float" else column.type)


def group_terms(column):
    """NaN is missing, except as the key of a group."""
    return [f"{column.name}_nan", column.name] if column.family == "float" else [column.name]


class Case:
    """A job's files and flags, and the query for its result."""

    def __init__(self, seed, folder, database):
        self.noise = random.Random(seed)
        self.folder = folder
        self.database = database
        self.input = self.noise.choice(FORMATS)
        self.output = self.noise.choice(FORMATS)
        self.job = self.noise.choice(["groupby", "groupby", "sort", "topk", "join"])
        self.is_stored = self.input == "parquet"
        self.flags = [self.job]
        self.zone = None
        self.schema = []
        self.fields = []
        # The indices of the fields that identify a row.
        self.identity = []

    def chance(self, probability):
        return self.noise.random() < probability

    def some(self, columns, least, most, families=None):
        fitting = [column for column in columns if column.family in (families or TYPES.keys() - {"nested"})]
        return self.noise.sample(fitting, min(len(fitting), self.noise.randint(least, most)))

    def size(self):
        limit = self.noise.choices([1, 10, 300, 3000, 20_000], [1, 3, 11, 4, 1])[0]
        # JSON Lines without rows have no columns.
        return max(self.noise.randint(limit // 4, limit), int(self.input == "jsonl"))

    def column(self, name, families=(*TYPES, "integer", "float", "text", "text")):
        absent = {
            "parquet": (),
            "jsonl": ("time", "duration", "binary"),
            "csv": ("time", "duration", "binary", "nested"),
        }
        family = self.noise.choice([family for family in families if family not in absent[self.input]])
        spread = self.noise.choice(["common", "ordinary", "ordinary", "extreme"])
        if not self.is_stored and self.output == "parquet":
            # Above 38 digits, such a column would be rounded to doubles.
            family = "decimal" if family == "wide" else family
        return Column(name, family, self.noise.choice(TYPES[family]), self.is_stored, spread)

    def table(self, name, flag, rows, keys=()):
        """Writes a table, and gives it to DuckDB. Its first column has the table's name, and numbers the rows."""
        columns = [Column(name, "integer", pa.int64(), self.is_stored, values=list(map(Decimal, range(rows)))), *keys]
        columns += [self.column(f"{name}{index}").fill(self.noise, rows) for index in range(self.noise.randint(1, 6))]
        if self.chance(0.3):
            columns.append(replace(columns[-1], name=f"{name}twin").fill(self.noise, rows))
        cuts = sorted(self.noise.sample(range(1, rows), self.noise.choice([0, 0, 1, 3]))) if rows > 3 else []
        files = [slice(*bounds) for bounds in pairwise([0, *cuts, rows])]
        incomplete = self.noise.choice(files) if cuts and self.input != "csv" and self.chance(0.3) else None
        if incomplete:
            columns[-1].values[incomplete] = [None] * (incomplete.stop - incomplete.start)
        arrays = {f"{name}_row": pa.array(range(rows), pa.int64())}
        for column in columns:
            column.is_widened = bool(cuts) and self.chance(0.3)
            self.schema.append(f"{column.name} {column.type}")
            arrays[column.name] = for_duckdb(column, column.values)
            if column.family == "float":
                arrays[f"{column.name}_nan"] = pa.array([value == NAN for value in column.values], pa.bool_())
            if not self.is_stored and column.family not in ("bool", "nested"):
                kind = "number" if column.family in NUMBERS else "date" if column.family in DATES else "text"
                self.flags += ["--type", f"{column.name}={kind}"]
        self.database.register("arrays", pa.table(arrays))
        self.database.execute(f"create or replace table {name}_table as from arrays")
        (self.folder / name).mkdir(parents=True)
        for index, file in enumerate(files):
            path = self.folder / name / f"{index}.{self.input}"
            write(self.noise, path, columns[:-1] if file is incomplete else columns, file)
        self.flags += [flag, f"{self.folder.name}/{name}"]
        return columns

    def rank(self, keys, order):
        """A row's place in its part, or null where the manual promises none."""
        if not self.is_stored and any(key.family != "text" for key in keys):
            return "null"
        has_nan = " or ".join([f"{key.name}_nan" for key in keys if key.family == "float"] or ["false"])
        return f"if({has_nan}, null, dense_rank() over (order by {', '.join(order)}))" if order else "null"

    def zone_of(self, column):
        if column.family != "zoned":
            return "UTC"
        return self.zone or (column.type.tz if self.is_stored else "UTC")

    def condition(self, column, columns):
        """The flag's value, and the same in SQL."""
        name = column.name
        operator = self.noise.choice(["=", "!="] + ["<", "<=", ">", ">="] * (column.family != "bool"))
        value = self.noise.choice(column.values) if column.values and self.chance(0.7) else column.draw(self.noise)
        if column.is_missing(value) or column.family == "binary" or "\0" in str(value):
            return self.noise.choice([(f"{name}=null", f"{name} is null"), (f"{name}!=null", f"{name} is not null")])
        twins = [other.name for other in columns if other.type == column.type and other is not column]
        if twins and self.chance(0.5):
            return f"{name}{operator}`{twins[0]}`", f"{name} {operator} {twins[0]}"
        text = f"'{value}'" if column.family == "text" else column.text(value)
        if column.family == "zoned" and self.chance(0.5):
            # No clock changes at noon.
            noon = datetime.fromisoformat(text[:10]).replace(hour=12, tzinfo=ZoneInfo(self.zone_of(column)))
            text = noon.isoformat()[:19]
            value = int(noon.timestamp()) * SECOND
        passes_null = operator == "!=" and column.family not in (*NUMBERS, "duration")
        constant = for_duckdb(column, [value])[0].as_py()
        return f"{name}{operator}{text}", f"coalesce({name} {operator} '{constant}', {passes_null})"

    def aggregate(self, columns):
        function = self.noise.choice(["count", "sum", "sum", "mean", "min", "max", "median", "percentile", "distinct"])
        if function == "count":
            return ("--count",), Field("integer", "count(*)")
        if function == "distinct":
            [column] = self.some(columns, 1, 1)
            return ("--distinct", column.name), Field("integer", f"nullif(count(distinct {column.name}), 0)")
        if function in ("min", "max") and self.chance(0.8):
            [column] = self.some(columns, 1, 1, self.ranked_families())
            field = copied(column, f"arg_{function}(a_row, {column.name})")
            return (f"--{function}", column.name), replace(field, copy_of=None)
        # Parquet's sums have 38 digits.
        if function == "sum" and self.output != "parquet" and (wide := self.some(columns, 0, 1, ["wide"])):
            rows = f"list(a_row) filter ({wide[0].name} is not null)"
            return ("--sum", wide[0].name), Field("wide", rows, lambda rows: sum(wide[0].values[row] for row in rows))
        return self.arithmetic(function, columns)

    def arithmetic(self, function, columns):
        numbers = ["integer", "decimal", "float"]
        if self.chance(0.3):
            terms = self.some([column for column in columns if column.spread != "extreme"], 2, 2, numbers)
            shape = self.noise.choice(["{0}*{1}", "{0}+{1}", "{0}-2*{1}", "{0}*(1-{1})", "({0}+0.5)*{1}-{0}"])
            formula = shape.format(terms[0].name, terms[-1].name)
        else:
            finite = [column for column in columns if (column.family, column.spread) != ("float", "extreme")]
            terms = self.some(finite, 1, 1, [*numbers, "duration"])
            formula = terms[0].name
        family = "duration" if terms[0].family == "duration" else "decimal"
        percent = self.noise.choice([0, 10, 95, 99.9, 100]) if function == "percentile" else 50
        flag = (f"--{function}", f"{percent}:{formula}" if function == "percentile" else formula)
        if function in ("sum", "min", "max") and all(term.family != "float" for term in terms):
            return flag, Field(family, f"{function}({formula})")
        value = f"({formula})::double"
        sql = (
            f"quantile_cont({value}, {percent / 100})"
            if function in ("median", "percentile")
            else f"{function}({value})"
        )
        tolerance = f"1e-11 * {'sum' if function == 'sum' else 'max'}(1 + abs({value}))"
        if family == "duration":
            tolerance += f" + {tick(terms[0].type)}"
        return flag, Field(
            family, f"if({sql} is null, null, [{sql}, {tolerance}])", lambda pair: Near(Decimal(pair[0]), pair[1])
        )

    def ranked_families(self):
        return (*NUMBERS, *TEMPORAL, "text", "bool") if self.is_stored else (*NUMBERS, *DATES)

    def groupby(self):
        columns = self.table("a", "--input", self.size())
        if any(column.family in DATES for column in columns) and self.chance(0.3):
            self.zone = self.noise.choice(ZONES)
            self.flags += ["--time-zone", self.zone]
        keys = self.some(columns if self.chance(0.2) else columns[1:], 0, 3)
        names = []
        terms = []
        for key in keys:
            if key.family in DATES and self.chance(0.6):
                unit = self.noise.choice(list(CALENDAR))
                seconds = f"({key.name} - ({key.name} % {SECOND} + {SECOND}) % {SECOND}) // {SECOND}"
                local, earlier = (f"timezone('{self.zone_of(key)}', to_timestamp({seconds} - {n}))" for n in (0, 3600))
                label = f"strftime({local}, '{CALENDAR[unit]}')"
                terms.append(label)
                if unit == "hour":
                    # An instant in Parquet, and in text for the second of two equal hours.
                    terms.append(f"({local} = {earlier})")
                    start = f"to_timestamp(min({seconds} - 60 * minute({local}) - second({local})))"
                    is_instant = "true" if self.output == "parquet" else terms[-1]
                    label = f"if({is_instant}, strftime(timezone('UTC', {start}), '%Y-%m-%dT%H:%M:%S'), {label})"
                names.append(f"{unit}({key.name})")
                self.fields.append(Field("period", label, lambda text: parse("period", text)))
            else:
                terms += group_terms(key)
                names.append(key.name)
                self.fields.append(copied(key, "min(a_row)"))
        self.identity = range(len(keys))
        self.flags += ["--by", ",".join(names)] * bool(keys)
        for flag, field in dict(self.aggregate(columns) for _ in range(self.noise.randint(1, 4))).items():
            self.flags += flag
            self.fields.append(field)
        conditions = ["true"]
        for column in self.some(columns, 1, 2) * self.chance(0.5):
            flag, sql = self.condition(column, columns)
            self.flags += ["--where", flag]
            conditions.append(sql)
        return self.rank(keys, terms), f"a_table where {' and '.join(conditions)} group by {', '.join(terms) or '()'}"

    def project(self, columns):
        if self.chance(0.3):
            columns = [columns[0], *self.some(columns[1:], 0, 3, TYPES)]
            self.flags += ["--columns", ",".join(column.name for column in columns)]
        self.fields = [copied(column, "a_row") for column in columns]
        self.identity = [0]

    def sort(self):
        columns = self.table("a", "--input", self.size())
        names = []
        order = []
        for key in self.some(columns[1:], 1, 3) or columns[:1]:
            descends = self.chance(0.4)
            is_declared_date = key.family in DATES and not self.is_stored
            nulls = "last" if descends or is_declared_date or key.family in (*NUMBERS, "duration") else "first"
            names.append(key.name + ":desc" * descends)
            order.append(f"{key.name} {'desc' * descends} nulls {nulls}")
        self.flags += ["--by", ",".join(names)]
        self.project(columns)
        return f"row_number() over (order by {', '.join(order)}, a_row)", "a_table"

    def topk(self):
        columns = self.table("a", "--input", self.size())
        keys = self.some(columns[1:], 0, 2)
        ranked = [column.name for column in self.some(columns, 1, 2, self.ranked_families())]
        count = self.noise.choice([1, 2, 10, 1000])
        ascends = self.chance(0.4)
        self.flags += ["--by", ",".join(key.name for key in keys)] * bool(keys)
        self.flags += ["--order", ",".join(ranked), "--count", str(count), *["--ascending"] * ascends]
        self.project(columns)
        groups = [term for key in keys for term in group_terms(key)]
        order = [*(name if ascends else f"{name} desc" for name in ranked), "a_row"]
        present = " and ".join(f"{name} is not null" for name in ranked)
        place = f"row_number() over (partition by {', '.join(groups) or 'true'} order by {', '.join(order)})"
        return self.rank(keys, groups + order), f"a_table where {present} qualify {place} <= {count}"

    def join(self):
        large = self.size()
        # With a hot key on both sides, the result approaches the product.
        sizes = self.noise.sample([large, min(self.size(), 60_000 // (large + 1))], 2)
        pairs = []
        for index in range(self.noise.choice([1, 1, 2])):
            left = self.column(f"akey{index}", [family for family in (*TYPES, "integer", "text") if family != "nested"])
            numbers = ["integer", "decimal", "float"]
            right = self.column(f"bkey{index}", numbers if left.family in numbers else [left.family])
            if self.chance(0.4):
                right = replace(left, name=right.name)
            left.fill(self.noise, sizes[0])
            right.fill(self.noise, sizes[1], left.values[:100] if left.type == right.type else ())
            self.flags += ["--on", f"{left.name}={right.name}"]
            pairs.append((left, right))
        left_keys, right_keys = zip(*pairs, strict=True)
        self.fields = [copied(column, "a_row") for column in self.table("a", "--left", sizes[0], left_keys)]
        self.identity = [0, len(self.fields)]
        columns = self.table("b", "--right", sizes[1], right_keys)
        self.fields += [copied(column, "b_row") for column in columns if column not in right_keys]
        how = self.noise.choice(["inner", "left"])
        self.flags += ["--how", how]
        names = [key.name for key in left_keys]
        rank = f"if({' or '.join(f'{name} is null' for name in names)}, null, {self.rank(left_keys, names)})"
        return rank, f"a_table {how} join b_table on " + " and ".join(
            f"{left.name} = {right.name}" for left, right in pairs
        )

    def prepare(self):
        """Writes the input, completes the flags, and returns the query: each row's rank, then its fields."""
        rank, source = getattr(self, self.job)()
        self.flags += ["--header", "--separator", ",", "--decimal", "point"] * (self.input == "csv")
        self.flags += ["--partitions", str(self.noise.randint(1, 7))] * self.chance(0.4)
        self.flags += ["--workers", str(self.noise.randint(1, 3))] * self.chance(0.1)
        self.flags += ["--format", self.output, "--output", f"{self.folder.name}/out", "--overwrite", "--no-sync"]
        return f"select {rank}, {', '.join(field.sql for field in self.fields)} from {source}"

    def blur(self, field, value):
        """Null for a value that the output format cannot tell from null."""
        if field.family == "float" and self.output != "parquet" and value == NAN:
            return None
        return None if field.family in ("text", "binary") and self.output == "csv" and not value else value


class TypedTables(JobTest):
    def rows(self, case, part):
        cells = read(part, case.output)
        if not cells:
            return []
        names = list(cells) if case.job == "groupby" else [field.copy_of.name for field in case.fields]
        self.assertCountEqual(cells, names)
        columns = []
        for name, field in zip(names, case.fields, strict=True):
            if case.input == "csv" or (case.input == "jsonl" and case.job == "groupby"):
                # An empty cell, and a missing key of a group, are written to JSON as an empty string.
                cells[name] = [None if cell == "" else cell for cell in cells[name]]
            columns.append([case.blur(field, parse(field.family, cell)) for cell in cells[name]])
            source = field.copy_of
            if case.is_stored and case.output == "parquet" and source and not source.is_widened:
                # Parquet has no timestamps in seconds.
                is_seconds = pa.types.is_timestamp(source.type) and source.type.unit == "s"
                kind = pq.read_schema(part).field(name).type
                self.assertEqual(
                    kind.value_type if pa.types.is_dictionary(kind) else kind,
                    pa.timestamp("ms", source.type.tz) if is_seconds else source.type,
                    f"the type of {name}",
                )
        return zip(*columns, strict=True)

    def compare(self, case, results):
        expected = defaultdict(list)
        for rank, *values in results:
            pairs = zip(case.fields, values, strict=True)
            row = tuple(None if value is None else case.blur(field, field.finish(value)) for field, value in pairs)
            expected[tuple(row[index] for index in case.identity)].append((rank, row))
        ambiguous = {identity for identity, rows in expected.items() if len(rows) > 1}
        last_rank = 0
        for part in sorted((case.folder / "out").glob("part-*")):
            if case.job != "sort":
                last_rank = 0
            for number, row in enumerate(self.rows(case, part), 1):
                identity = tuple(row[index] for index in case.identity)
                candidates = [candidate for _, candidate in expected[identity]]
                if row not in candidates:
                    self.fail(f"{part.name} row {number} is\n  {row!a}, expected\n {candidates or 'no such row'!a}")
                rank, _ = expected[identity].pop(candidates.index(row))
                if rank is not None and identity not in ambiguous:
                    if rank < last_rank:
                        self.fail(f"{part.name} row {number} has rank {rank}, but follows rank {last_rank}: {row!a}")
                    last_rank = rank
        if missing := [row for rows in expected.values() for _, row in rows]:
            self.fail(f"{len(missing)} of {len(results)} rows are missing, such as {missing[0]}")

    def check(self, seed, case):
        query = case.prepare()
        results = case.database.sql(query).fetchall()
        command = shlex.join(case.flags)
        try:
            self.job(command)
            self.compare(case, results)
        except (AssertionError, ValueError, ArithmeticError) as error:
            if keep := os.environ.get("TABLE_KEEP"):
                shutil.copytree(case.folder, Path(keep, case.folder.name), dirs_exist_ok=True)
            lines = [f"TABLE_SEED={seed}, {case.input}: {', '.join(case.schema)}", f"{CYCLADES} mapreduce {command}"]
            raise AssertionError("\n".join([*lines, str(error)])) from None
        finally:
            shutil.rmtree(case.folder)

    def test_random_jobs(self):
        database = self.enterContext(duckdb.connect())
        database.execute("set threads = 1; set default_null_order = 'nulls_first'")
        first, count = int(os.environ.get("TABLE_FIRST_SEED", "0")), int(os.environ.get("TABLE_SEEDS", "200"))
        for seed in os.environ.get("TABLE_SEED", "").split() or range(first, first + count):
            case = Case(int(seed), self.folder / str(seed), database)
            if case.input in os.environ.get("TABLE_INPUTS", FORMATS) and case.output in os.environ.get(
                "TABLE_OUTPUTS", FORMATS
            ):
                with self.subTest(seed=seed):
                    self.check(seed, case)
