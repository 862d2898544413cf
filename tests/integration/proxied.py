"""Nodes whose peers call them through a proxy of the test, which can break single links."""
import contextlib
import os
import socket
import struct
import threading
from collections.abc import Iterator
from typing import BinaryIO

from cluster import Member


def frames(source: BinaryIO) -> Iterator[tuple[bytes, bytes]]:
    """Yields the head and the body of the hello, and then of each frame (sharding/transport/)."""
    head = source.read(8)
    yield head, source.read(int.from_bytes(head[6:], "little"))
    while head := source.read(4):
        size = int.from_bytes(head, "little") & 0x7FFFFFFF
        yield (head + source.read(8), source.read(size)) if size else (head, b"")


class Proxy:
    """Passes the connections of other nodes on to one node, unless they come from a process in `refused`."""

    def __init__(self, path: str, to: str) -> None:
        self.to = to
        self.refused: set[int] = set()
        self.drops_relayed = False
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(path)
        self.listener.listen()
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, near: socket.socket) -> None:
        with near, socket.socket(socket.AF_UNIX) as far, contextlib.suppress(OSError):
            pid = struct.unpack("3i", near.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
            if pid in self.refused:
                return
            far.connect(self.to)
            back = threading.Thread(target=self.copy, args=(iter(lambda: far.recv(4096), b""), near, pid), daemon=True)
            back.start()
            with near.makefile("rb") as source:
                self.copy((head + body for head, body in frames(source) if self.passes(head, body)), far, pid)
            back.join()

    def passes(self, head: bytes, body: bytes) -> bool:
        is_compressed = body and head[3] & 0x80
        return not (self.drops_relayed and body[:1] == b"\0" and not is_compressed)

    def copy(self, source: Iterator[bytes], sink: socket.socket, pid: int) -> None:
        with contextlib.suppress(OSError, IndexError):
            for data in source:
                if pid in self.refused:
                    break
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class ProxiedMember(Member):
    def __init__(self, directory: str, name: str, join: str | None, *args: str) -> None:
        own, public = (os.path.join(directory, name + ending) for ending in (".own", ".public"))
        self.proxy = Proxy(public, own)
        self.last_args = ["--cluster", "ipc://" + own, "--advertise-cluster", "ipc://" + public, *args]
        super().__init__(directory, name, join, [] if join else ["--shards", "6"])

    def command(self) -> list[str]:
        return [*super().command(), *self.last_args]

    def close(self) -> None:
        super().close()
        self.proxy.close()
