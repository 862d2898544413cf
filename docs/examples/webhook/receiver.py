#!/usr/bin/env python3
"""Takes the webhooks of a Troupe node: checks who has sent each, and makes it once.

    WEBHOOK_KEY=whsec_... python3 receiver.py PORT DATABASE
"""
import base64
import hmac
import http.server
import os
import sqlite3
import sys
import time

KEY = base64.b64decode(os.environ["WEBHOOK_KEY"].strip().removeprefix("whsec_") + "==")
BODY_BYTES = 128 * 1024
TOLERANCE_S = 300  # whoever has seen a request cannot send it again for ever

database = sqlite3.connect(sys.argv[2])
database.executescript("CREATE TABLE IF NOT EXISTS seen (id TEXT PRIMARY KEY);"
                       "CREATE TABLE IF NOT EXISTS shipments (body BLOB);")


def is_signed(name: str, sent: str, signatures: str, body: bytes) -> bool:
    """The header has one signature for each key, while a key is replaced."""
    right = b"v1," + base64.b64encode(hmac.digest(KEY, f"{name}.{sent}.".encode() + body, "sha256"))
    return (any(hmac.compare_digest(right, one.encode()) for one in signatures.split())
            and abs(time.time() - int(sent)) <= TOLERANCE_S)


class Webhooks(http.server.BaseHTTPRequestHandler):
    timeout = 10

    def do_POST(self) -> None:
        size = self.headers.get("Content-Length", "0")
        if not size.isdecimal() or int(size) > BODY_BYTES:
            return self.send_error(413)
        body = self.rfile.read(int(size))
        name, sent, signatures = (self.headers.get("webhook-" + word, "") for word in ("id", "timestamp", "signature"))
        if not is_signed(name, sent, signatures, body):
            return self.send_error(401)
        with database:  # One transaction: the id is kept if and only if the work is done.
            if database.execute("INSERT OR IGNORE INTO seen VALUES (?)", [name]).rowcount == 1:
                database.execute("INSERT INTO shipments VALUES (?)", [body])
        self.send_response(204)
        self.end_headers()


server = http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Webhooks)
print("listening on port", server.server_port, flush=True)
server.serve_forever()
