"""Tells `troupe work` that the worker's event loop runs, and whether the worker is ready (docs/worker-protocol.md)."""
import asyncio
import contextlib
import math
import os
import signal
import socket
from collections.abc import Callable, Iterable
from time import monotonic

_SECONDS = .25
_SILENT_SECONDS = 5  # A node answers a poll within one second.


class Heartbeat:
    """Does nothing unless `troupe work` has started this program."""

    def __init__(self, consumers: Iterable[object], is_serving: Callable[[], bool]) -> None:
        self.is_stopping = False
        self._polled, self._is_serving = dict.fromkeys(consumers, -math.inf), is_serving
        self._socket: socket.socket | None = None
        port, _, self._key = os.environ.get("TROUPE_HEARTBEAT", "").partition(":")
        if self._key:
            self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            self._socket.setblocking(False)
            self._socket.connect(("127.0.0.1", int(port)))
            self._timer = asyncio.get_running_loop().call_soon(self.send)

    def polled(self, consumer: object) -> None:
        """Notes that a node has answered this consumer's poll."""
        self._polled[consumer] = monotonic()

    def send(self) -> None:
        """Sends a heartbeat, and schedules the next one."""
        if not self._socket:
            return
        self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(_SECONDS, self.send)
        is_ready = not self.is_stopping and self._is_serving() and all(
            monotonic() - time < _SILENT_SECONDS for time in self._polled.values())
        with contextlib.suppress(OSError):
            try:
                self._socket.send(f"{self._key} {'ready' if is_ready else 'live'}".encode())
            except ConnectionRefusedError:  # The supervisor is gone, and the kernel has ended only our launcher.
                self.close()
                if not self.is_stopping:
                    os.kill(os.getpid(), signal.SIGTERM)

    def close(self) -> None:
        if self._socket:
            self._timer.cancel()
            self._socket.close()
            self._socket = None
