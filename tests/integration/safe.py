"""A node that asks for tokens, for a test.

    with SafeNode() as node:                       # --tls auto; SafeNode(tls=False): --tokens required alone
        token = node.token("shop", "command account/*", "read", rate=100)
        with node.client(token) as client: ...     # a TroupeClient; node.ca is the authority's PEM file
        with node.local() as client: ...           # at its own socket, where everything is allowed
        node.revoke("shop")
        subprocess.run([troupe(), ...], env=node.environment(token))

Standard library only.
"""
import base64
import contextlib
import hashlib
import os
import secrets
import select
import socket
import ssl
import struct
import sys
from typing import Any

from node import ROOT, Node

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
import troupe_client as wire  # noqa: E402

TOKENS = ("troupe.access", "tokens")
TRAIL = ("troupe.audit", "trail")
UNAUTHENTICATED, FORBIDDEN = 13, 14


def new_token() -> str:
    return "troupe_" + secrets.token_hex(24)


def addition(name: str, token: str, *rights: str, lasts_ms: int = 0, nodes: int = 0, **limits: int) -> dict[str, Any]:
    """The command Add."""
    return {"name": name, "hash": base64.b64encode(hashlib.sha256(token.encode()).digest()).decode(),
            "rights": list(rights), "lasts_ms": lasts_ms, "nodes": nodes, "limits": limits}


def hello() -> bytes:
    """The first words of a client."""
    out = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), out, server_hostname="node").do_handshake()
    return out.read()


def has_ended(sock: socket.socket) -> bool:
    poll = select.poll()
    poll.register(sock, select.POLLRDHUP)
    return bool(poll.poll(0))


class LocalLink(wire.Link):
    """Over ipc each message has one byte more."""

    def __init__(self, folder: str) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(60)
        descriptor = os.open(folder, os.O_PATH)
        try:
            self.socket.connect("/proc/self/fd/%d/local.sock" % descriptor)
        except OSError:
            self.socket.close()
            raise
        finally:
            os.close(descriptor)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(wire.HANDSHAKE)
        self.exactly(8)
        self.request = 0

    def send(self, body: bytes) -> int:
        self.request += 1
        self.socket.sendall(struct.pack(">BQI", 1, 4 + len(body), self.request | 1 << 31) + body)
        return self.request | 1 << 31

    def receive(self) -> tuple[int, bytes]:
        self.exactly(1)
        return super().receive()


class LocalClient(wire.TroupeClient):
    def __init__(self, folder: str, token: str | None = None) -> None:
        self.link = LocalLink(folder)
        self.token = token


class SafeNode(Node):
    """tls: True for --tls auto, False for none, or the paths of certificate, key and authority."""

    def __init__(self, tls: bool | tuple[str, str, str] = True, **more: Any) -> None:
        self.tls = tls
        super().__init__(**more)

    @property
    def url(self) -> str:
        return "%s://%s:%d" % ("tls+tcp" if self.tls else "tcp", self.host, self.port)

    @property
    def ca(self) -> str | None:
        if isinstance(self.tls, tuple):
            return self.tls[2]
        return os.path.join(self.data, "tls", "ca.pem") if self.tls else None

    def command(self) -> list[str]:
        if isinstance(self.tls, tuple):
            safety = ["--tls-cert", self.tls[0], "--tls-key", self.tls[1], "--tls-ca", self.tls[2]]
        else:
            safety = ["--tls", "auto"] if self.tls else ["--tokens", "required"]
        line = super().command()
        return line[:1] + safety + line[1:]

    def answers(self) -> bool:
        try:
            self.local().close()
        except OSError:
            return False
        return True

    def local(self, token: str | None = None) -> LocalClient:
        return LocalClient(self.data, token)

    def client(self, token: str | None) -> wire.TroupeClient:
        return wire.TroupeClient(self.host, self.port, token=token, ca=self.ca)

    def environment(self, token: str) -> dict[str, str]:
        return dict(os.environ, TROUPE_URL=self.url, TROUPE_TOKEN=token, **({"TROUPE_CA": self.ca} if self.ca else {}))

    def change_tokens(self, name: str, payload: dict[str, Any]) -> None:
        """A node that has just started may have no leader yet."""
        command_id = secrets.token_hex(8)
        with self.local() as client:
            for _ in range(12):
                answer = client.command(*TOKENS, name, payload, command_id=command_id)
                if answer.code not in (wire.UNAVAILABLE, wire.UNKNOWN):
                    break
        assert answer.code == wire.OK, answer

    def token(self, name: str, *rights: str, **more: int) -> str:
        """more: lasts_ms, nodes, and the limits rate, calls and readers."""
        token = new_token()
        self.change_tokens("Add", addition(name, token, *rights, **more))
        return token

    def revoke(self, name: str) -> None:
        self.change_tokens("Revoke", {"name": name})
