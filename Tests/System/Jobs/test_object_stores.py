"""Where other object stores differ from Amazon S3. A mock on loopback imitates each rule."""

import gzip
import http.server
import random
import ssl
import subprocess
import threading
import zlib
from urllib.parse import parse_qsl, unquote, urlsplit

from harness import Node, wait_for
from support import CYCLADES, LAKE_LOGS, JobTest


class Bucket(http.server.BaseHTTPRequestHandler):
    """Just enough of S3, with uploads of one piece."""

    def reply(self, status, body=b"", **headers):
        self.send_response(status)
        for name, value in ({"content_length": len(body)} | headers).items():
            if value is not None:
                self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def serve(self):
        url, objects = urlsplit(self.path), self.server.objects
        key, query = unquote(url.path).removeprefix("/bucket/"), dict(parse_qsl(url.query, keep_blank_values=True))
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.accepts_gzip = "gzip" in self.headers.get("accept-encoding", "")
        if "list-type" in query:
            entry = "<Contents><Key>{}</Key><Size>{}</Size><ETag>{}</ETag></Contents>"
            prefix, keys = query["prefix"], [key for key in objects if key.startswith(query["prefix"])]
            deep = {key: key.find("/", len(prefix)) + 1 for key in keys if "delimiter" in query}
            found = [entry.format(key, len(objects[key]), zlib.crc32(objects[key])) for key in keys if not deep.get(key)]
            folders = sorted({key[:end] for key, end in deep.items() if end})
            found += [f"<CommonPrefixes><Prefix>{folder}</Prefix></CommonPrefixes>" for folder in folders]
            self.reply(200, f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(found)}</ListBucketResult>".encode())
        elif "uploads" in query and self.command == "GET":
            self.reply(200, b"<ListMultipartUploadsResult><IsTruncated>false</IsTruncated></ListMultipartUploadsResult>")
        elif "uploads" in query:
            self.reply(200, b"<Upload><UploadId>1</UploadId></Upload>")
        elif self.command == "POST":
            self.complete(key)
        elif self.command == "PUT":
            (self.server.uploads if query else objects)[key] = body
            self.reply(200, etag=zlib.crc32(body))
        elif self.command == "DELETE":
            (self.server.uploads if query else objects).pop(key, None)
            self.reply(204)
        elif key in objects:
            self.read(objects[key])
        else:
            self.reply(404)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def complete(self, key):
        self.server.objects[key] = self.server.uploads.pop(key)
        self.reply(200)

    def read(self, stored):
        status, body = 200, stored
        if "range" in self.headers:
            first, last = map(int, self.headers["range"].removeprefix("bytes=").split("-"))
            status, body = 206, stored[first : last + 1]
        self.reply(status, body, etag=zlib.crc32(stored))

    def log_message(self, *_):
        pass


class Transcoding(Bucket):
    """Google Cloud Storage with objects that have Content-Encoding: gzip."""

    def read(self, stored):
        if "accept-encoding" in self.headers["authorization"]:
            self.reply(403, b"<Error><Code>SignatureDoesNotMatch</Code></Error>")
        elif self.accepts_gzip:
            super().read(stored)
        else:
            self.reply(200, gzip.decompress(stored), etag=f"W/{zlib.crc32(stored)}", content_length=None)


class WithoutRanges(Bucket):
    def read(self, stored):
        self.reply(200, stored, etag=zlib.crc32(stored), content_length=None, x_goog_stored_content_length=len(stored))


class CompressingProxy(Bucket):
    def reply(self, status, body=b"", **headers):
        if self.accepts_gzip:
            body, headers = gzip.compress(body), headers | {"content_encoding": "gzip"}
        super().reply(status, body, **headers)


class WithoutConditions(Bucket):
    """Google Cloud Storage. Under the prefix "raced", another writer is faster."""

    def complete(self, key):
        if "if-none-match" not in self.headers:
            super().complete(key)
            return
        if key.startswith("raced"):
            self.server.objects[key] = b"theirs"
        self.reply(400, b"<Error><Code>NotImplemented</Code></Error>")


class ObjectStoreTests(JobTest):
    def serve(self, handler, objects, scheme="http://", tls=None):
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.objects, server.uploads = objects, {}
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        self.env["AWS_ENDPOINT_URL"] = f"{scheme}127.0.0.1:{server.server_port}"
        self.env["AWS_ACCESS_KEY_ID"] = self.env["AWS_SECRET_ACCESS_KEY"] = "test"

    def test_jobs_read_the_stored_bytes(self):
        # Large enough for several ranges.
        text = random.Random(1).randbytes(2 << 20).hex("\n", 500) + "\nthe last line\n"
        stored = gzip.compress(text.encode(), 1)
        for handler in (Transcoding, WithoutRanges, CompressingProxy):
            self.serve(handler, {"logs/a.log": stored})
            for path in ("logs/", "logs/a.log"):
                with self.subTest(handler=handler.__name__, path=path):
                    self.assertIn("the last line", self.job(f"grep last --input s3://bucket/{path} --output -"))

    def test_backups_need_no_conditional_uploads(self):
        def run(*words):
            return subprocess.run([CYCLADES, *words], env=self.env, capture_output=True, text=True, timeout=120, check=False)

        objects = {}
        self.serve(WithoutConditions, objects)
        connect = f"--connect=127.0.0.1:{Node(self.processes).serve_alone(CYCLADES, '--shards=1').plain}"
        wait_for(lambda: run("status", "--check", connect).returncode == 0, "the node")
        for words in (["backup", connect, "--output"], ["restore", "--check", "--input"]):
            result = run(*words, "s3://bucket/monday")
            self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("another process has written", run("backup", connect, "--output", "s3://bucket/raced").stderr)
        self.assertEqual({value for key, value in objects.items() if key.startswith("raced")}, {b"theirs"})

    def test_an_endpoint_without_a_scheme_means_https(self):
        command = "wordcount --input s3://bucket/a --output -"
        self.env["AWS_MAX_ATTEMPTS"] = "1"
        self.serve(Bucket, {"a": b"tea\n"}, "")
        self.fails(command, "http://")
        certificate, key = self.folder / "s3.pem", self.folder / "s3.key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
             "/CN=s3", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
            check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self.serve(Bucket, {"a": b"tea\n"}, "", tls)
        self.env["AWS_CA_BUNDLE"] = str(certificate)
        self.assertEqual(self.job(command).split(), ["tea", "1"])

    def test_credentials_go_only_to_the_named_endpoint(self):
        command = "wordcount --input s3://bucket/a --output -"
        self.serve(Bucket, {"a": b"tea\n"})
        other = self.env["AWS_ENDPOINT_URL"]

        class Redirecting(Bucket):
            def do_GET(self):
                self.send_response(307)
                self.send_header("Location", other + self.path)
                self.send_header("Content-Length", "0")
                self.end_headers()

            do_HEAD = do_GET

        self.serve(Redirecting, {})
        self.fails(command, "307")
        host = other.removeprefix("http://")
        for endpoint in (f"ftp://{host}", f"http:/{host}", f"http://user:hunter2@{host}", "http://"):
            self.env["AWS_ENDPOINT_URL"] = endpoint
            self.fails(command, "malformed")
            self.assertNotIn("hunter2", self.errors)
        self.env.update(AWS_ENDPOINT_URL=other, AWS_PROFILE="mistyped")
        self.fails(command, "'mistyped'")

    def test_table_formats_are_refused(self):
        plain = ("lake/t/data/a", "lake/t2/data/a", "lake/t2/metadata/a", "lake/t2/_day=1/a", "lake/t2/_file=1")
        for name, log in LAKE_LOGS.items():
            self.serve(Bucket, dict.fromkeys((f"lake/t/{log}", *plain), b"v\n1\n"))
            for path in ("lake", "lake/t/", "lake/t/data", "lake/t/data/a*"):
                with self.subTest(name=name, path=path):
                    self.fails(f"groupby --sum v --input s3://bucket/{path} --output -", name, "s3://bucket/lake/t/")
            self.assertEqual(self.job("groupby --sum v --input s3://bucket/lake/*2 --output -"), "sum_v\n3\n")

    def test_credentials_that_may_list_only_the_input(self):
        class Restricted(Bucket):
            def do_GET(self):
                if "sales" in self.path:
                    self.serve()
                else:
                    self.reply(403)

        self.serve(Restricted, {"teams/sales/a": b"v\n1\n"})
        self.assertEqual(self.job("groupby --sum v --input s3://bucket/teams/sales/ --output -"), "sum_v\n1\n")
