"""Random typed tables in random dialects. TABLE_SEEDS is their number, and TABLE_FORMATS those of the output."""

import csv
import datetime
import io
import json
import os
import random
from decimal import Decimal

from support import JobTest, parse

FIRST_SEED = int(os.environ.get("TABLE_FIRST_SEED", "0"))
SEEDS = int(os.environ.get("TABLE_SEEDS", "6"))
FORMATS = os.environ.get("TABLE_FORMATS", "csv tsv jsonl").split()
KEYS = ["Oslo", "Köln", 'a "b"', "x,y", "p;q", "two\nlines"]
SUMMARY = "groupby --by key --count --sum amount --median amount --min day --max day"


class Table:
    """Rows whose numbers and dates have two readings, except perhaps in one row anywhere."""

    def __init__(self, noise):
        self.noise = noise
        self.separator = noise.choice(",;\t|J")
        self.has_comma = self.separator != "J" and noise.random() < 0.5
        self.dates = noise.choice(
            ["%Y-%m-%d", "%d/%m/%Y", "%m/%d/%Y", "%d.%m.%Y", "%m.%d.%Y", "%b %d, %Y"]
        )
        # Without proof, these would pass for the usual dialect.
        is_unusual = self.dates == "%m.%d.%Y" or (
            self.has_comma and self.separator in ",|"
        )
        self.is_decided = is_unusual or noise.random() < 0.7
        scale = noise.choice([0, -3])
        self.rows = [
            (
                noise.choice(KEYS),
                None
                if n and noise.random() < 0.1
                else Decimal(
                    noise.randint(1000, 999_999) * noise.choice([1, -1])
                ).scaleb(scale),
                datetime.date(
                    noise.randint(1890, 2110),
                    noise.randint(1, 12),
                    noise.randint(1, 12),
                ),
            )
            for n in range(noise.choice([3, 500, 12_000]))
        ]
        if self.is_decided:
            self.rows.insert(
                noise.randint(0, len(self.rows)),
                ("Oslo", Decimal("1234.5"), datetime.date(2000, 2, 29)),
            )

    def encoded(self, rows):
        noise, text = self.noise, io.StringIO()
        if self.separator == "J":
            for key, amount, day in rows:
                member = "" if amount is None else f',"amount":{amount}'
                print(
                    f'{{"key":{json.dumps(key)},"day":"{day:{self.dates}}"{member}}}',
                    file=text,
                )
            return text.getvalue().encode()
        quoting, end = (
            noise.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL]),
            noise.choice(["\n", "\r\n"]),
        )
        writer = csv.writer(
            text, delimiter=self.separator, quoting=quoting, lineterminator=end
        )
        marks = str.maketrans(",.", ".," if self.has_comma else ",.")
        missing = noise.choice([[], [""], ["NA"], ["\\N"]])
        # The decoy has the other decimal mark.
        writer.writerow(["key", "decoy", "day", "amount"])
        for key, amount, day in rows:
            last = missing if amount is None else [f"{amount:,}".translate(marks)]
            writer.writerow([key, "1,5".translate(marks), f"{day:{self.dates}}", *last])
        return text.getvalue().encode(
            noise.choice(["utf-8", "utf-8-sig", "utf-16", "utf-32"])
        )


def summary(rows):
    result = []
    for key in sorted({row[0] for row in rows}):
        days = [day for other, _, day in rows if other == key]
        amounts = sorted(
            amount for other, amount, _ in rows if other == key and amount is not None
        )
        middle = len(amounts) // 2
        numbers = (
            [sum(amounts), (amounts[middle] + amounts[~middle]) / 2]
            if amounts
            else [None, None]
        )
        result.append([key, len(days), *numbers, str(min(days)), str(max(days))])
    return result


def typed(text):
    return [
        [row[0], *(Decimal(cell) if cell else None for cell in row[1:4]), *row[4:]]
        for row in parse(text)[1:]
    ]


class RandomTableTest(JobTest):
    def settle(self, command, flags):
        """Runs a command, and adds each of the flags that a refusal names."""
        flags = dict(flags)
        while (result := self.attempt(command)).returncode != 0:
            reason = self.errors.splitlines()[-1]
            named = [flag for flag in flags if flag in reason]
            self.assertTrue(named and " line " in reason, f"{command}: {reason}")
            command += f" {named[0]} '{flags.pop(named[0])}'"
        return result.stdout.decode()

    def check(self, seed):
        noise = random.Random(seed)
        table = Table(noise)
        cuts = sorted(
            {0, noise.choice([0, noise.randrange(len(table.rows))]), len(table.rows)}
        )
        for index in range(len(cuts) - 1):
            self.write(
                f"{seed}/{index}",
                table.encoded(table.rows[cuts[index] : cuts[index + 1]]),
            )
        mark = "comma" if table.has_comma else "point"
        dates = {"--type": f"day=date:{table.dates}"}
        flags = {} if table.is_decided else dates | {"--decimal": mark}
        if table.has_comma and table.separator in ",|":
            flags["--decimal"] = mark
        flags["--short-rows"] = "fill"
        expected = summary(table.rows)
        self.assertEqual(
            typed(self.settle(f"{SUMMARY} --input {seed} --output -", flags)), expected
        )

        self.write("keys", "".join(json.dumps({"key": key}) + "\n" for key in KEYS))
        ranked = [row for row in table.rows if row[1] is not None]
        totals = "groupby --by key --sum count --sum sum_amount --sum median_amount --min min_day --max max_day"
        for job, reader, rows in (
            (f"{SUMMARY} --input {seed}", totals, expected),
            (f"sort --by day --input {seed}", SUMMARY, expected),
            (
                f"topk --order amount --count 99999 --input {seed}",
                SUMMARY,
                summary(ranked),
            ),
            (f"join --on key --left {seed} --right keys", SUMMARY, expected),
        ):
            for name in FORMATS:
                given = f"--decimal {mark}" if "--decimal" in flags else ""
                text = "" if table.separator == "J" else "--type decoy=text"
                self.settle(
                    f"{job} {given} {text} --format {name} --partitions 2 --no-sync --overwrite --output out",
                    flags,
                )
                found = self.settle(
                    f"{reader} --input out --output -",
                    {} if table.is_decided else dates,
                )
                self.assertEqual(typed(found), rows, f"{job} --format {name}")

    def test_the_result_is_right_or_names_a_flag_and_reads_back(self):
        for seed in range(FIRST_SEED, FIRST_SEED + SEEDS):
            with self.subTest(seed=seed):
                self.check(seed)
