"""A receiver of effects on loopback, which notes every request and answers as a test says.

    with Receiver() as r:                             # answers 200
        Node(args=["--effects-allow", r.destination])
        ... r.url("/mail") ...
        r.wait(1)[0].key                              # .method, .path, .headers, .body, .at

    Receiver(lambda request: 500)                     # or (status, body), (status, body, headers), HANG or CLOSE
    Receiver(start=False)                             # its port is taken, and refuses connections until r.start()

Standard library only.
"""
import base64
import dataclasses
import email.message
import hashlib
import hmac
import http.server
import socket
import ssl
import threading
import time
from typing import Any, Callable

HANG = object()  # accepts, reads, and says nothing until release() or the end
CLOSE = object()  # reads the request and closes the connection


@dataclasses.dataclass
class Request:
    method: str
    path: str
    headers: email.message.Message
    body: bytes
    at: float  # by time.monotonic
    number: int  # from 1

    @property
    def key(self) -> str:
        return str(self.headers["Idempotency-Key"])

    def is_signed_by(self, secret: str) -> bool:
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + self.body
        mac = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), signed, hashlib.sha256)
        return "v1," + base64.b64encode(mac).decode() in self.headers.get("webhook-signature", "").split(" ")


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024
    receiver: "Receiver"

    def handle_error(self, *_: Any) -> None:
        """A sender may hang up, or be killed."""


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: _Server

    def log_message(self, *_: Any) -> None:
        pass

    def serve(self) -> None:
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        said = self.server.receiver._take(self.command, self.path, self.headers, body) if len(body) == size else HANG
        if said is HANG or said is CLOSE:
            self.close_connection = True
            return
        status, text, headers = (said, b"", {}) if isinstance(said, int) else (*said, {})[:3]
        self.send_response(status)
        for name, value in {"Content-Length": len(text), **headers}.items():
            for line in value if isinstance(value, list) else [value]:
                self.send_header(name, str(line))
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else text)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = serve


class Receiver:
    """See above. `answer` may be replaced at any time. tls: the files of a certificate and its key."""

    def __init__(self, answer: Callable[[Request], Any] = lambda _: 200, start: bool = True,
                 tls: tuple[str, str] | None = None, host: str = "127.0.0.1"):
        self.answer = answer
        self.requests: list[Request] = []
        self._changed = threading.Condition()
        self._released = threading.Event()
        self._server = _Server((host, 0), _Handler, bind_and_activate=False)
        self._server.receiver = self
        self._server.socket.bind((host, 0))
        self.port: int = self._server.socket.getsockname()[1]
        self.destination = f"{host}:{self.port}"
        self._scheme = "https" if tls else "http"
        self._thread = threading.Thread(target=self._accept, daemon=True)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self._server.socket = context.wrap_socket(self._server.socket, True, do_handshake_on_connect=False)
        if start:
            self.start()

    def __enter__(self) -> "Receiver":
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def url(self, path: str = "/", host: str = "127.0.0.1") -> str:
        return f"{self._scheme}://{host}:{self.port}{path}"

    def start(self) -> None:
        self._server.server_activate()
        self._thread.start()

    def _accept(self) -> None:
        while True:
            try:
                self._server.process_request(*self._server.socket.accept())
            except ConnectionError:
                continue
            except OSError:
                return

    def _take(self, method: str, path: str, headers: email.message.Message, body: bytes) -> Any:
        with self._changed:
            request = Request(method, path, headers, body, time.monotonic(), len(self.requests) + 1)
            answer, released = self.answer, self._released
            self.requests.append(request)
            self._changed.notify_all()
        said = answer(request)
        if said is HANG:
            released.wait()
        return said

    def wait(self, count: int, seconds: float = 60) -> list[Request]:
        """All requests, once there are so many."""
        with self._changed:
            if not self._changed.wait_for(lambda: len(self.requests) >= count, seconds):
                raise AssertionError(f"{len(self.requests)} of {count} requests within {seconds} s")
            return list(self.requests)

    def release(self) -> None:
        """Hangs up on those who hang."""
        with self._changed:
            self._released.set()
            self._released = threading.Event()

    def close(self) -> None:
        self.release()
        if self._thread.is_alive():
            socket.socket.shutdown(self._server.socket, socket.SHUT_RDWR)
            self._thread.join()
        self._server.socket.close()
