"""Containers, encodings, line ends and patterns."""

import bz2
import gzip
import io
import lzma
import random
import subprocess
import tarfile
import zipfile
import zlib

from support import JobTest

LOG = "disk füll\nother\n" * 50


def zipped(files):
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


def tarred(files):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return data.getvalue()


def through(command, data=b""):
    return subprocess.run(command, shell=True, input=data, capture_output=True, check=True).stdout


def containers(data):
    return {
        "gzip": gzip.compress(data),
        "zlib": zlib.compress(data),
        "zstd": through("zstd --long=31", data),
        "bzip2": bz2.compress(data),
        "xz": lzma.compress(data, preset=0),
        "lz4": through("lz4 -c", data),
        "zip": zipped({"dätä/": "", "dätä/a": data, "__MACOSX/._a": "disk"}),
        "tar.gz": gzip.compress(tarred({"./a": data, "./.hidden": b"disk"})),
        "zip in tar.xz": lzma.compress(tarred({"a": zipped({"b": gzip.compress(data)})}), preset=0),
    }


class InputTest(JobTest):
    def test_containers_are_read_by_content_and_refused_when_cut(self):
        for name, data in containers(LOG.encode()).items():
            with self.subTest(name):
                self.assertEqual(self.on(data, "grep disk --workers 0"), "disk füll\t50\n")
                self.refuses(data[:-9], "grep disk --workers 0", "corrupt")

    def test_a_container_of_several_splits_is_read_once_also_through_the_driver(self):
        noise = random.Random(1)
        text = "k,v\n" + "".join(f"{noise.randbytes(500).hex()},1\n" for _ in range(2500))
        files = containers(text.encode()) | {"utf-16": text.encode("utf-16"), "cr": text.replace("\n", "\r")}
        for name, data in files.items():
            self.write(f"all/{name}", data)
        for place in ("--workers 0", self.cluster()):
            flags = f"--input all --output - --split 1 {place}"
            self.assertEqual(self.job(f"groupby --sum v {flags}"), f"sum_v\n{2500 * len(files)}\n")
            self.assertEqual(self.job(f"grep k, {flags}"), f"k,v\t{len(files)}\n")

    def test_encodings_and_line_ends(self):
        for encoding in ("utf-8-sig", "utf-16", "utf-16-be", "utf-32"):
            for end in ("\n", "\r\n", "\r"):
                with self.subTest(encoding=encoding, end=end):
                    data = LOG.replace("\n", end).encode(encoding)
                    self.assertEqual(self.on(data, "grep -iE '^DISK FÜL+$'"), "disk füll\t50\n")
        self.assertEqual(self.on("да\n".encode("koi8-r"), "wordcount --encoding koi8-r"), "да\t1\n")
        self.refuses(LOG, "wordcount --encoding nonesuch", "unknown encoding")

    def test_word_count_takes_any_bytes(self):
        for word in (b"\xff\xfe\x80", b"x^2+y^2=z^2", b"PAR1", b"BZh", b"\0\1"):
            self.assertEqual(
                self.on(word + b"\n", "wordcount --workers 0").encode(errors="surrogateescape"), word + b"\t1\n"
            )

    def test_other_formats_are_named_with_a_recipe(self):
        self.refuses(b"PAR1\x15\x04", "grep a", "Parquet", "duckdb")
        self.refuses(gzip.compress(b"%PDF-1.7"), "groupby --count", "PDF", "pdftotext")
        self.refuses(zipped({"[Content_Types].xml": "<a/>"}), "sort", "xlsx", "CSV")
        self.fails("sort --input hdfs://host/a --output out", "hdfs://", "pipe")

    def test_limits_on_nesting_and_expansion(self):
        data = b"a\n"
        for _ in range(9):
            data = zipped({"a": data})
        self.refuses(data, "wordcount", "more than 8 layers")
        self.refuses(through("zstd", b"\n" * (16 << 20)) * 200, "grep b", "expands to more than 1 GiB")

    def test_patterns(self):
        for value, name in enumerate(["d/a.csv", "d/x/b.csv", "d/x/y/c.tsv", "d/.git/e.csv", "d [1]/f.csv"]):
            self.write(name, f"v\n{1 << value}\n")
        expected = {"d/**/*.csv": 3, "d/**/*": 7, "d/**/*.{csv,tsv,txt}": 7, "d/{x,x/y}/*.?sv": 6, "d [1]/*.csv": 16}
        for pattern, total in expected.items():
            self.assertEqual(self.job(f"groupby --sum v --input '{pattern}' --output -"), f"sum_v\n{total}\n", pattern)
        self.fails("sort --input d/{a,z}.csv --output -", "d/z.csv")
        self.fails("sort --by v --input d/**/*.csv --output d/x/out", "would be in the input")
