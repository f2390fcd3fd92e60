"""Copies the files of apache/parquet-testing, and compares their values with pyarrow.

PARQUET_TESTING names a checkout of that repository. It needs the Parquet module.
"""

import os
import unittest
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
from support import JobTest

# What the error must say, and why the file is refused.
REFUSED = {
    "datapage_v1-corrupt-checksum": ("checksum", "Two data pages have a wrong CRC."),
    "rle-dict-uncompressed-corrupt-checksum": (
        "checksum",
        "A dictionary page has a wrong CRC.",
    ),
    "large_string_map.brotli": ("--memory", "One key of a map has 1 GiB."),
}

# The documented values of files that pyarrow refuses or misreads.
DOCUMENTED = {
    "incorrect_map_schema": {"my_map": [[("parent", "another"), ("name", "report")]]},
    "int96_from_spark": {
        "a": [
            1704141296123456,
            1704070800000000,
            253402225200000000,
            1735599600000000,
            None,
            9089380393200000000,
        ]
    },
}


def without_calendar(kind):
    """The type with integers for timestamps, which may be beyond Python's years."""
    if pa.types.is_struct(kind):
        return pa.struct([(one.name, without_calendar(one.type)) for one in kind])
    return pa.int64() if pa.types.is_timestamp(kind) else kind


def values(paths):
    columns = {}
    for path in paths:
        table = pq.ParquetFile(
            path, coerce_int96_timestamp_unit="us", page_checksum_verification=True
        ).read()
        for name, column in zip(table.column_names, table.columns, strict=True):
            plain = column.cast(without_calendar(column.type))
            columns.setdefault(name, []).extend(plain.to_pylist())
    return columns


class ParquetTesting(JobTest):
    def copy(self, path):
        """Sorts by a constant, which keeps the order. Returns the status and the parts."""
        self.write(f"in-{path.stem}/constant=1/part.parquet", path.read_bytes())
        result = self.attempt(
            "sort --by constant --format parquet --memory 256"
            f" --input in-{path.stem} --output out-{path.stem}"
        )
        return result.returncode, sorted(self.folder.glob(f"out-{path.stem}/*.parquet"))

    def check(self, path):
        status, parts = self.copy(path)
        if path.stem in REFUSED:
            message, reason = REFUSED[path.stem]
            self.assertEqual((status, parts), (1, []), reason)
            self.assertIn(message, self.errors)
            return
        self.assertEqual(status, 0, self.errors)
        expected = DOCUMENTED.get(path.stem) or values([path])
        copied = values(parts)
        copied.pop("constant", None)
        self.assertEqual(list(copied), list(expected))
        for name, column in expected.items():
            for row, (got, wanted) in enumerate(zip(copied[name], column, strict=True)):
                # As text, NaN equals itself and the two zeros differ.
                self.assertEqual(repr(got), repr(wanted), f"{name}, row {row}")

    def test_ordinary_files(self):
        """Encrypted files have another suffix, and malformed ones another folder."""
        paths = sorted(Path(os.environ["PARQUET_TESTING"], "data").rglob("*.parquet"))
        self.assertLessEqual({*REFUSED, *DOCUMENTED}, {path.stem for path in paths})
        for path in paths:
            with self.subTest(path.name):
                self.check(path)


if __name__ == "__main__":
    unittest.main()
