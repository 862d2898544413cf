#!/usr/bin/env python3
"""Serves index.html and a node's feed from one origin, as a proxy does in production."""
import argparse
import contextlib
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--port", type=int, default=8000)
parser.add_argument("--node-port", type=int, default=7480, help="where a node on this machine serves HTTP")
options = parser.parse_args()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if not self.path.startswith("/v1/feed?"):
            self.begin(200, "text/html")
            self.wfile.write(Path(__file__).with_name("index.html").read_bytes())
            return
        # Without a node the connection just ends: a browser then tries again, which it does not after a 502.
        node = HTTPConnection("127.0.0.1", options.node_port)
        with contextlib.closing(node), contextlib.suppress(OSError, HTTPException):
            node.request("GET", self.path, headers=dict(self.headers))
            answer = node.getresponse()
            self.begin(answer.status, answer.headers["Content-Type"])
            while part := answer.read1():
                self.wfile.write(part)

    def begin(self, status: int, content_type: str) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", content_type)
        self.end_headers()


with ThreadingHTTPServer(("127.0.0.1", options.port), Handler) as server, contextlib.suppress(KeyboardInterrupt):
    print(f"http://127.0.0.1:{server.server_port}/", flush=True)
    server.serve_forever()
