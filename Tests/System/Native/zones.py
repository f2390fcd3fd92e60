"""Compares CSources/Rows/zone.c with Python's zoneinfo on every zone, and date.c with datetime."""

import ctypes
import os
import random
import shutil
import subprocess
import tempfile
import unittest
import zoneinfo
from datetime import datetime, timedelta
from pathlib import Path
from unittest import mock

ROWS = Path(__file__).resolve().parents[3] / "CSources/Rows"
SYSTEM = Path("/usr/share/zoneinfo")
EPOCH = datetime(1970, 1, 1)
YEAR = 31556952


class Cell(ctypes.Structure):
    _fields_ = (("bytes", ctypes.c_char_p), ("length", ctypes.c_uint32), ("flags", ctypes.c_uint32))


class Date(ctypes.Structure):
    _fields_ = (("seconds", ctypes.c_int64), ("form", ctypes.c_uint8 * 12))


def offset(zone, time):
    return int(datetime.fromtimestamp(time, zone).utcoffset().total_seconds())


def times_to_check(zone):
    """Yields random times, and the edges of the gaps and overlaps of some years."""
    generator = random.Random(zone.key)
    yield from (generator.randrange(-1960 * YEAR, 8020 * YEAR) for _ in range(50))
    for year in (*range(1900, 2042), *range(2438, 2444), 9998):
        for half in (0, 1):
            low = (year - 1970) * YEAR + half * YEAR // 2
            high = low + YEAR // 2
            yield low
            before = offset(zone, low)
            if before == offset(zone, high):
                continue
            while high - low > 1:
                middle = (low + high) // 2
                if offset(zone, middle) == before:
                    low = middle
                else:
                    high = middle
            yield from (time + shift for time in (low, high) for shift in (0, before, offset(zone, high)))


class ZoneTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        library = self.folder / "zone.so"
        flags = ["-shared", "-fPIC", "-fsanitize=undefined", "-fsanitize-trap=all", f"-I{ROWS}/include"]
        subprocess.run(["clang", *flags, ROWS / "zone.c", ROWS / "date.c", "-o", library], check=True)
        self.c = ctypes.CDLL(str(library))
        self.c.cyc_zone_open.restype = ctypes.c_void_p
        self.c.cyc_zone_close.argtypes = [ctypes.c_void_p]
        self.c.cyc_zone_offset.argtypes = [ctypes.c_void_p, ctypes.c_int64]
        self.c.cyc_zone_instant.argtypes = [ctypes.c_void_p, ctypes.c_int64]
        self.c.cyc_zone_instant.restype = ctypes.c_int64
        self.c.cyc_date_parse.restype = Date

    def open(self, name, folder=SYSTEM):
        with mock.patch.dict(os.environ, TZDIR=str(folder)):
            zone = self.c.cyc_zone_open(name.encode())
        self.addCleanup(self.c.cyc_zone_close, zone)
        return zone

    def compare(self, name, folder):
        zone = self.open(name, folder)
        self.assertIsNotNone(zone, name)
        with (folder / name).open("rb") as file:
            expected = zoneinfo.ZoneInfo.from_file(file, name)
        for time in times_to_check(expected):
            self.assertEqual(self.c.cyc_zone_offset(zone, time), offset(expected, time), (name, time))
            instant = time - expected.utcoffset(EPOCH + timedelta(seconds=time)).total_seconds()
            self.assertEqual(self.c.cyc_zone_instant(zone, time), instant, (name, time))
        for time in (-(2**63), 2**63 - 1):
            self.assertLess(abs(self.c.cyc_zone_instant(zone, time) - time), 86400)

    def test_all_zones(self):
        names = zoneinfo.available_timezones() - {"localtime"}
        self.assertGreater(len(names), 300)
        for name in sorted(names):
            self.compare(name, SYSTEM)

    def test_slim_files(self):
        subprocess.run(["/usr/sbin/zic", "-b", "slim", "-d", self.folder, SYSTEM / "tzdata.zi"], check=True)
        for name in ("Europe/Dublin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "Asia/Tokyo"):
            self.compare(name, self.folder)

    def test_fixed_offsets_need_no_files(self):
        for name, seconds in {"UTC": 0, "+01:00": 3600, "-0530": -19800, "+09": 32400, "-00:30": -1800}.items():
            self.assertEqual(self.c.cyc_zone_offset(self.open(name, self.folder), 0), seconds)

    def test_unknown_names(self):
        names = ("", "Europe", "Mars/Olympus", "../zoneinfo/UTC", "/UTC", "leapseconds", "localtime", "x" * 5000)
        for name in (*names, "+", "+24:00", "+0160", "+01:", "+1:000", "+01:00x"):
            self.assertIsNone(self.open(name), name)

    def test_truncated_files(self):
        whole = (SYSTEM / "Europe/Berlin").read_bytes()
        for length in range(len(whole)):
            (self.folder / f"cut{length}").write_bytes(whole[:length])
            self.assertIsNone(self.open(f"cut{length}", self.folder), length)

    def test_plain_dates_parse_like_padded_ones(self):
        def parse(text):
            date = self.c.cyc_date_parse(Cell(text.encode(), len(text), 0), 0)
            return date.seconds, bytes(date.form)

        self.assertEqual(parse("2024-02-29")[0], (datetime(2024, 2, 29) - EPOCH).total_seconds())
        for year in ("0000", "1900", "2000", "2023", "2024", "9999", "20:4", "/024", " 024"):
            for month in (*range(14), "0:", "1/"):
                for day in (*range(33), "1 ", "0:"):
                    text = f"{year}-{month:02}-{day:02}"
                    self.assertEqual(parse(text), parse(text + " "), text)


if __name__ == "__main__":
    unittest.main()
