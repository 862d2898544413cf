"""An S3 endpoint on loopback that checks signatures and injects faults.

If WEED names SeaweedFS's program, as in `make interop`, that server stores the objects. Debian has no small S3 server,
so otherwise they are in memory, under the rules of AWS's documentation.
"""
import atexit
import base64
import collections
import contextlib
import functools
import hashlib
import hmac
import http.client
import http.server
import json
import os
import re
import secrets
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from urllib.parse import parse_qsl, quote, unquote
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from node import until

KEY, SECRET, REGION = "TESTKEY", "te/st+secret", "us-east-1"
CUT, LOSE, TRUNCATE = "cut the request", "lose the response", "cut the response"


def error(status, code, headers=None):
    return status, headers or {}, f"<Error><Code>{code}</Code><Message>as tested</Message></Error>".encode()


class Request:
    def __init__(self, method, target, headers, body=b""):
        self.method, self.target, self.body = method, target, body
        self.headers = {name.lower(): value for name, value in headers.items()}
        path, _, query = target.partition("?")
        self.path, self.query = unquote(path), dict(parse_qsl(query, keep_blank_values=True))
        self.key = self.path[1:].partition("/")[2]

    def authorization(self, key, secret, names):
        """Signature Version 4, from the decoded request as a server computes it."""
        query = sorted((quote(name, safe=""), quote(value, safe="")) for name, value in self.query.items())
        canonical = [self.method, quote(self.path), "&".join(map("=".join, query)),
                     *(f"{name}:{self.headers[name]}" for name in names), "", ";".join(names),
                     hashlib.sha256(self.body).hexdigest()]
        scope = [self.headers["x-amz-date"][:8], REGION, "s3", "aws4_request"]
        text = "\n".join(["AWS4-HMAC-SHA256", self.headers["x-amz-date"], "/".join(scope),
                          hashlib.sha256("\n".join(canonical).encode()).hexdigest()])
        digest = ("AWS4" + secret).encode()
        for item in *scope, text:
            digest = hmac.digest(digest, item.encode(), "sha256")
        return (f"AWS4-HMAC-SHA256 Credential={key}/{'/'.join(scope)}, SignedHeaders={';'.join(names)}, "
                f"Signature={digest.hex()}")


class Memory:
    PAGE = 20  # A server may return fewer than the 1,000 keys that are asked for.

    def __init__(self):
        self.objects, self.uploads, self.lock = {}, {}, threading.Lock()

    def list(self, query):
        prefix, after = query.get("prefix", ""), query.get("continuation-token", "").removeprefix("+/=")
        keys = sorted(key for key in self.objects if key.startswith(prefix) and key > after
                      and not ("delimiter" in query and "/" in key[len(prefix):]))
        items = [f"<Contents><Key>{escape(key)}</Key><Size>{len(self.objects[key])}</Size></Contents>"
                 for key in keys[:self.PAGE]]
        if len(keys) > self.PAGE:
            items += ["<IsTruncated>true</IsTruncated><NextContinuationToken>+/=", escape(keys[self.PAGE - 1]),
                      "</NextContinuationToken>"]
        return 200, {}, f"<ListBucketResult>{''.join(items)}</ListBucketResult>".encode()

    def create(self, request, content):
        if request.headers.get("if-none-match") == "*" and request.key in self.objects:
            return error(412, "PreconditionFailed")
        self.objects[request.key] = content
        completes = self.uploads.pop(request.query.get("uploadId"), None)
        return 200, {}, b'  <?xml version="1.0"?><CompleteMultipartUploadResult/>' if completes else b""

    def multipart(self, request):
        if (parts := self.uploads.get(request.query["uploadId"])) is None:
            return error(404, "NoSuchUpload")
        if request.method == "DELETE":
            del self.uploads[request.query["uploadId"]]
            return 204, {}, b""
        if request.method == "PUT":
            tag = f'"{secrets.token_hex(8)}"'
            parts[int(request.query["partNumber"]), tag] = request.body
            return 200, {"ETag": tag}, b""
        named = [(int(part.findtext("{*}PartNumber")), part.findtext("{*}ETag"))
                 for part in ElementTree.fromstring(request.body)]
        if named != sorted(named) or any(len(parts[name]) < 5 << 20 for name in named[:-1]):
            return error(400, "InvalidPart")
        return self.create(request, b"".join(parts[name] for name in named))

    def __call__(self, request):
        with self.lock:
            if not request.key:
                return self.list(request.query)
            if "uploads" in request.query:
                self.uploads[id := secrets.token_hex(8) + "+/="] = {}
                return 200, {}, f"<Result><UploadId>{id}</UploadId></Result>".encode()
            if "uploadId" in request.query:
                return self.multipart(request)
            if request.method == "PUT":
                return self.create(request, request.body)
            if request.method == "DELETE":
                self.objects.pop(request.key, None)
                return 204, {}, b""
            if request.key not in self.objects:
                return error(404, "NoSuchKey")
            if "range" not in request.headers:
                return 200, {}, self.objects[request.key]
            first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
            return 206, {}, self.objects[request.key][first:last + 1]


def forward(port, request):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        connection.request(request.method, request.target, request.body,
                           {name: value for name, value in request.headers.items() if name != "expect"})
        response = connection.getresponse()
        return response.status, {"ETag": response.getheader("ETag", "")}, response.read()


@functools.cache
def seaweed():
    """Starts one server for this process, and returns its S3 port."""
    directory = tempfile.mkdtemp(prefix="troupe-test-")
    atexit.register(shutil.rmtree, directory)
    with open(directory + "/s3.json", "w") as file:
        json.dump({"identities": [{"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
                                   "actions": ["Admin", "Read", "Write", "List"]}]}, file)
    with contextlib.ExitStack() as stack:
        ports = {f"{part}.port{kind}": stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                 for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")}
    server = subprocess.Popen(
        [os.environ["WEED"], "-logtostderr", "server", "-s3", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
         "-s3.config=s3.json", "-s3.port.iceberg=0", "-master.telemetry=false", "-volume.max=2000",
         "-master.volumeSizeLimitMB=1000", *(f"-{name}={port}" for name, port in ports.items())],
        cwd=directory, env={}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    atexit.register(lambda: (server.kill(), server.wait()))

    def listens():
        assert server.poll() is None, "SeaweedFS has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", ports["s3.port"])) == 0
    until(unittest.TestCase(), listens, 120)
    return ports["s3.port"]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        self.server.connections.add(self)
        with contextlib.suppress(OSError):
            super().handle()

    def finish(self):
        self.server.connections.discard(self)
        super().finish()

    def serve(self):
        request = Request(self.command, self.path, self.headers)
        size, fault = int(self.headers.get("Content-Length", 0)), self.server.fault(request)
        request.body = self.rfile.read(size // 2 if fault == CUT else size)
        self.close_connection = fault in (CUT, LOSE, TRUNCATE)
        if fault == CUT or len(request.body) < size:
            return
        status, headers, body = fault if isinstance(fault, tuple) else self.server.respond(request)
        if fault != LOSE:
            self.send_response(status)
            for name, value in {**headers, "Content-Length": len(body)}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body[:len(body) // 2] if fault == TRUNCATE else body)

    do_GET = do_PUT = do_POST = do_DELETE = serve


class S3(http.server.ThreadingHTTPServer):
    """fault(request) may block, and returns None, a response, CUT, LOSE or TRUNCATE."""

    def __init__(self, in_memory=False, tls=None, host="127.0.0.1"):
        super().__init__((host, 0), Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True) if tls else self.socket
        self.store = functools.partial(forward, seaweed()) if os.environ.get("WEED") and not in_memory else Memory()
        self.bucket, self.url = "b" + secrets.token_hex(6), f"http{'s' if tls else ''}://{host}:{self.server_port}"
        self.fault, self.counts, self.identities = lambda request: None, collections.Counter(), []
        self.users, self.connections = {KEY: (SECRET, None)}, set()
        self.call("PUT", "")
        threading.Thread(target=self.serve_forever, args=(.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def environment(self):
        """Overrides all settings of the user who runs the tests."""
        return {**{name: "" for name in os.environ if name.startswith("AWS_")}, "no_proxy": "*",
                "AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull, "AWS_ENDPOINT_URL": self.url,
                "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}

    def assume_role(self, request):
        self.identities.append(dict(parse_qsl(request.body.decode())))
        key, token = f"ASIA{len(self.identities)}", base64.b64encode(secrets.token_bytes(900)).decode()
        self.users[key] = SECRET, token
        return 200, {}, (f"<Credentials><AccessKeyId>{key}</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>"
                         f"<SessionToken>{token}</SessionToken></Credentials>").encode()

    def respond(self, request):
        if request.path == "/":
            return self.assume_role(request)
        self.counts[request.method if request.key else "LIST"] += 1
        key, names = re.search("Credential=(.*?)/.*SignedHeaders=(.*?),", request.headers["authorization"]).groups()
        if key not in self.users or self.users[key][1] != request.headers.get("x-amz-security-token"):
            return error(400, "ExpiredToken")
        names = sorted({"host", *names.split(";"), *(name for name in request.headers if name.startswith("x-amz-"))})
        if request.authorization(key, self.users[key][0], names) != request.headers["authorization"]:
            return error(403, "SignatureDoesNotMatch")
        return self.store(request) if request.path.startswith(f"/{self.bucket}/") else error(404, "NoSuchBucket")

    def call(self, method, key, body=b"", query=""):
        """Reaches the objects without faults."""
        request = Request(method, f"/{self.bucket}/{quote(key)}{query}", {
            "host": "127.0.0.1", "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
            "x-amz-date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())}, body)
        request.headers["authorization"] = request.authorization(KEY, SECRET, sorted(request.headers))
        status, _, content = self.store(request)
        assert status < 300, content
        return content

    def names(self, prefix="shop/"):
        found, more = [], ""
        while more is not None:
            page = ElementTree.fromstring(self.call("GET", "", query=f"?list-type=2&prefix={quote(prefix)}{more}"))
            found += [key.text[len(prefix):] for key in page.iterfind("{*}Contents/{*}Key")]
            token = page.findtext("{*}NextContinuationToken")
            more = "&continuation-token=" + quote(token, safe="") if token else None
        return [name for name in found if name.endswith(".backup")]
