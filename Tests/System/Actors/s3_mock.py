"""An S3 bucket in memory, which counts its requests and can answer wrongly."""

import hashlib
import html
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from harness import free_port

PAGE = 1000


class Bucket:
    """`distort(method, key, query, reply)` may replace a reply, which is a status and a body."""

    def __init__(self, processes, *, like_google=False):
        self.objects, self.parts, self.requests = {}, {}, []
        self.like_google, self.lock = like_google, threading.Lock()
        self.distort = lambda _method, _key, _query, reply: reply
        server = ThreadingHTTPServer(("127.0.0.1", free_port()), Handler)
        server.bucket = self
        # An archiver that is killed resets its connection.
        server.handle_error = lambda *_: None
        threading.Thread(target=server.serve_forever, daemon=True).start()
        processes.callback(server.server_close)
        processes.callback(server.shutdown)
        url = f"http://127.0.0.1:{server.server_port}"
        self.environment = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": url}

    def chains(self):
        with self.lock:
            return sorted({match[0] for key in self.objects if (match := re.search(r"chain-\d+", key))})

    def reply(self, method, key, query, body):
        self.requests.append((method, key))
        if "uploads" in query or "uploadId" in query:
            return self.upload(method, key, query, body)
        if "delete" in query:
            if self.like_google:
                return 400, "<Error><Code>NotImplemented</Code></Error>"
            for name in re.findall("<Key>([^<]*)", body.decode()):
                self.objects.pop(html.unescape(name), None)
            return 200, "<DeleteResult/>"
        if method == "PUT":
            self.objects[key] = body
            return 200, ""
        if method == "DELETE":
            return 404 if self.objects.pop(key, None) is None and self.like_google else 204, ""
        return self.listing(query) if not key else (200, self.objects[key]) if key in self.objects else (404, "")

    def upload(self, method, key, query, body):
        if "uploads" in query:
            self.parts[key] = {}
            return 200, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
        if method == "PUT":
            self.parts[key][int(query["partNumber"])] = body
            return 200, ""
        parts = self.parts.pop(key, {})
        if method == "POST":
            self.objects[key] = b"".join(part for _, part in sorted(parts.items()))
        return 200, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>"

    def listing(self, query):
        prefix, after = query["prefix"], query.get("continuation-token", "")
        names = {key for key in self.objects if key.startswith(prefix)}
        if "delimiter" in query:
            names = {prefix + "".join(name.removeprefix(prefix).partition("/")[:2]) for name in names}
        names = sorted(name for name in names if name > after)
        items = "".join(
            f"<CommonPrefixes><Prefix>{html.escape(name)}</Prefix></CommonPrefixes>"
            if name.endswith("/")
            else f"<Contents><Key>{html.escape(name)}</Key><Size>{len(self.objects[name])}</Size></Contents>"
            for name in names[:PAGE]
        )
        more = len(names) > PAGE
        token = f"<NextContinuationToken>{html.escape(names[PAGE - 1])}</NextContinuationToken>" if more else ""
        return 200, f"<ListBucketResult><IsTruncated>{str(more).lower()}</IsTruncated>{token}{items}</ListBucketResult>"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def answer(self):
        bucket, url = self.server.bucket, urlsplit(self.path)
        key, query = unquote(url.path).split("/", 2)[2], dict(parse_qsl(url.query, keep_blank_values=True))
        body = self.rfile.read(int(self.headers.get("content-length", "0")))
        with bucket.lock:
            reply = bucket.reply(self.command, key, query, body)
        distorted = bucket.distort(self.command, key, query, reply)
        status, content = distorted
        content = content.encode() if isinstance(content, str) else content
        if status == 200 and (bounds := re.findall(r"\d+", self.headers.get("range", ""))):
            status, content = 206, content[int(bounds[0]) : int(bounds[1]) + 1]
        self.send_response(status)
        if distorted == reply:
            self.send_header("ETag", f'"{hashlib.md5(body or content, usedforsecurity=False).hexdigest()}"')
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content * (self.command != "HEAD"))

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = answer
