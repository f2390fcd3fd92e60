"""Containers, encodings, line ends and patterns."""

import bz2
import gzip
import io
import lzma
import random
import socket
import subprocess
import tarfile
import zipfile
import zlib

from harness import free_port, wait_for
from support import LAKE_LOGS, JobTest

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
    return subprocess.run(
        command, shell=True, input=data, capture_output=True, check=True
    ).stdout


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
        "zip in tar.xz": lzma.compress(
            tarred({"a": zipped({"b": gzip.compress(data)})}), preset=0
        ),
    }


class InputTest(JobTest):
    def test_containers_are_read_by_content_and_refused_when_cut(self):
        for name, data in containers(LOG.encode()).items():
            with self.subTest(name):
                self.assertEqual(
                    self.on(data, "grep disk --workers 0"), "disk füll\t50\n"
                )
                self.refuses(data[:-9], "grep disk --workers 0", "corrupt")

    def test_a_container_of_several_splits_is_read_once_also_through_the_driver(self):
        noise = random.Random(1)
        text = "k,v\n" + "".join(
            f"{noise.randbytes(500).hex()},1\n" for _ in range(2500)
        )
        files = containers(text.encode()) | {
            "utf-16": text.encode("utf-16"),
            "cr": text.replace("\n", "\r"),
        }
        for name, data in files.items():
            self.write(f"all/{name}", data)
        for place in ("--workers 0", self.cluster()):
            flags = f"--input all --output - --split 1 {place}"
            self.assertEqual(
                self.job(f"groupby --sum v {flags}"), f"sum_v\n{2500 * len(files)}\n"
            )
            self.assertEqual(self.job(f"grep k, {flags}"), f"k,v\t{len(files)}\n")

    def test_every_stream_of_a_file_is_read_or_refused(self):
        for command in ("gzip", "zstd", "bzip2", "xz", "lz4 -c", "lz4 -lc"):
            with self.subTest(command):
                empty, first, last = (
                    through(command, data) for data in (b"", b"a\n", b"b\n")
                )
                self.assertEqual(
                    self.on(empty + first + empty + last, "sort --workers 0"), "a\nb\n"
                )
                for rest in (last[:2], b"??" + last[2:]):
                    self.refuses(first + rest, "sort --workers 0", "corrupt")

    def test_archives_that_would_be_misread(self):
        self.refuses(tarred({"_data/a": b"a"}), "sort", "_data/a")
        self.refuses(tarred({"a": b"old", "./a": b"new"}), "sort", "several versions")

    def test_an_interrupt_ends_any_wait(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        silent.settimeout(60)
        # The profile's own endpoint is the wrong one for S3.
        self.write(
            ".aws/config",
            f"[default]\naws_access_key_id=a\naws_secret_access_key=b\nendpoint_url=http://127.0.0.1:{free_port()}\n"
            f"services=own\n[services own]\ns3 =\n  endpoint_url = http://127.0.0.1:{silent.getsockname()[1]}\n",
        )
        self.write("in", "ab " * 700_000)
        jobs = [
            self.start_job("sort --input s3://b/a --output -"),
            self.start_job("grep -E a.*b.*X --input in --output out"),
        ]
        self.enterContext(silent.accept()[0])
        wait_for((self.folder / "out/_JOB").exists)
        for job in jobs:
            job.terminate()
            self.assertEqual(job.wait(20), 1)
            self.assertIn("cancelled", job.log.read_text())

    def test_encodings_and_line_ends(self):
        for encoding in ("utf-8-sig", "utf-16", "utf-32"):
            for end in ("\n", "\r\n", "\r"):
                with self.subTest(encoding=encoding, end=end):
                    data = LOG.replace("\n", end).encode(encoding)
                    self.assertEqual(
                        self.on(data, "grep -iE '^DISK FÜL+$'"), "disk füll\t50\n"
                    )
        self.assertEqual(
            self.on("да\n".encode("koi8-r"), "wordcount --encoding koi8-r"), "да\t1\n"
        )
        self.assertEqual(self.on("Hue", "wordcount --encoding cp1258"), "Hue\t1\n")
        self.refuses(LOG.encode("utf-16-be"), "grep disk", "--encoding")
        self.assertEqual(self.on(LOG.encode("utf-16-be"), "grep disk --encoding utf-16be"), "disk füll\t50\n")
        self.refuses(LOG, "wordcount --encoding nonesuch", "unknown encoding")

    def test_word_count_takes_any_bytes(self):
        for word in (b"\xfe\xfe\x80", b"x^2+y^2=z^2", b"PAR1", b"BZh", b"\0\1"):
            self.assertEqual(
                self.on(word + b"\n", "wordcount --workers 0").encode(
                    errors="surrogateescape"
                ),
                word + b"\t1\n",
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
        self.refuses(
            through("zstd", b"\n" * (16 << 20)) * 200,
            "grep b",
            "expands to more than 1 GiB",
        )

    def test_patterns(self):
        for value, name in enumerate(
            ["d/a.csv", "d/x/b.csv", "d/x/y/c.tsv", "d/.git/e.csv", "d [1]/f.csv"]
        ):
            self.write(name, f"v\n{1 << value}\n")
        expected = {
            "d/**/*.csv": 3,
            "d/**/*": 7,
            "d/**/*.{csv,tsv,txt}": 7,
            "d/{x,x/y}/*.?sv": 6,
            "d [1]/*.csv": 16,
        }
        for pattern, total in expected.items():
            self.assertEqual(
                self.job(f"groupby --sum v --input '{pattern}' --output -"),
                f"sum_v\n{total}\n",
                pattern,
            )
        self.fails("sort --input d/{a,z}.csv --output -", "d/z.csv")
        self.fails(
            "sort --by v --input d/**/*.csv --output d/x/out", "would be in the input"
        )

    def test_table_formats_are_refused(self):
        for index, (name, log) in enumerate(LAKE_LOGS.items()):
            files = {f"t/{log}": '{"v":7}\n', "t/data/a": "v\n1\n", "t/data/b": "v\n2\n"}
            for path, content in files.items():
                self.write(f"{index}/{path}", content)
            self.write(f"{index}.zip", zipped(files))
            (self.folder / f"{index}.link").symlink_to(f"{index}/t/data")
            for path in ("", "/t", "/t/data/", "/**/a", ".zip", ".link", f"/t/data/a {index}/t/data/b"):
                with self.subTest(name=name, path=path):
                    self.fails(f"groupby --sum v --input {index}{path} --output -", name, "export")
        self.assertEqual(self.job("groupby --sum v --input 0/t/data/a 0/t/_delta_log --output -"), "sum_v\n8\n")

    def test_ordinary_and_partition_folders_are_read(self):
        for path in ("metadata/sales.metadata.json", "data/a", "_day=1/a", "_temporary/a", "_file=1"):
            self.write(f"d/{path}", '{"v":1}\n')
        for path in ("d", "d/*"):
            self.assertEqual(self.job(f"groupby --sum v --input {path} --output -"), "sum_v\n3\n")
        self.assertEqual(self.job("groupby --by _day --sum v --input d/_d* --output -"), "_day,sum_v\n1,1\n")
        self.fails("groupby --sum v --input d --output d/_day=2", "would be in the input")
