"""Parses node addresses, and implements one connection to a node: nng's SP REQ protocol over tcp, tls+tcp or ipc."""
import asyncio
import os
import random
import re
import ssl
import struct
from collections.abc import Callable, Generator, Sequence
from typing import Any, cast

from . import _wire as wire
from ._credentials import AROUND, Address, Credentials, Untrusted

type Talk = Generator[bytes | float, bytes, bytes]
type Nodes = str | Sequence[str] | None
_MESSAGE_MAX = 64 << 20
_TICK = .25
_PING = wire.batch([wire.number(8, wire.PING)])


def address(url: str) -> Address:
    if re.search(r"(?i)troupe_[0-9a-f]{48}", url):
        raise ValueError("a URL has a token in it; remove the token, and pass it in `token` or TROUPE_TOKEN")
    scheme, _, rest = (url if "://" in url else "tcp://" + url).partition("://")
    if scheme.lower() == "ipc" and rest:
        return Address("ipc://" + rest, rest, 0)
    found = re.fullmatch(r"(\[[\w:.%]+\]|(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?):([0-9]{1,5})/*", rest)
    if re.fullmatch(r"(tls\+)?tcp[46]?", scheme.lower()) and found and 0 < int(found[2]) < 65536:
        return Address(scheme.lower().rstrip("46") + "://" + rest.rstrip("/"), found[1].strip("[]"), int(found[2]))
    raise ValueError('expected an address as trouped prints it after "ready" (tcp://HOST:PORT, tcp://[IPV6]:PORT, '
                     f"tls+tcp://HOST:PORT or ipc://PATH; several with commas), found {url!r}")


def addresses(nodes: Nodes) -> list[Address]:
    source = "nodes"
    if nodes is None:
        source, nodes = "TROUPE_URL", os.environ.get("TROUPE_URL", "").strip(AROUND) or "tcp://127.0.0.1:7470"
    urls = [url.strip(AROUND) for url in (nodes if isinstance(nodes, str) else ",".join(nodes)).split(",")]
    try:
        return list(dict.fromkeys(address(url) for url in list(filter(None, urls)) or [""]))
    except ValueError as error:
        raise ValueError(f"{source}: {error}") from None


def pause(tries: int, most: float = .5) -> float:
    """Returns the backoff in seconds: 10 ms, doubling, with jitter so that clients spread out."""
    return min(.01 * (1 << min(tries, 16)), most) * random.uniform(.5, 1)


async def cancel(*tasks: asyncio.Future[Any]) -> None:
    """Ends the tasks and waits for that."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def _secure(to: Address, credentials: Credentials, protocol: Callable[[], asyncio.BaseProtocol]) -> None:
    """Connects with TLS. For a fingerprint a first connection fetches the CA certificate, and carries nothing else."""
    loop, host = asyncio.get_running_loop(), to.place.partition("%")[0].rstrip(".")
    try:
        if credentials.context is None:
            anybody = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            anybody.check_hostname, anybody.verify_mode = False, ssl.CERT_NONE
            shown, _ = await loop.create_connection(asyncio.Protocol, to.place, to.port, ssl=anybody,
                                                    server_hostname=host)
            try:
                credentials.recognise(shown.get_extra_info("ssl_object"))
            finally:
                shown.abort()
        await loop.create_connection(protocol, to.place, to.port, ssl=credentials.context, server_hostname=host)
    except ssl.SSLCertVerificationError as error:
        raise Untrusted(f"not trusted: {error.verify_message}; TROUPE_CA or `ca` must name the cluster's CA") from None
    except ssl.SSLError as error:
        if error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            raise Untrusted("not trusted: the node does not use TLS on this port; connect with tcp://") from None
        raise
    except ConnectionResetError:
        raise ConnectionError("the node closed the connection during the TLS handshake") from None


class Link(asyncio.BufferedProtocol):
    """Time is counted in ticks of the loop, so that a loop which was held up does not blame the node."""

    def __init__(self, ipc: bool, silence: float, credentials: Credentials) -> None:
        self.broken = ""
        self._credentials = credentials
        self._loop = asyncio.get_running_loop()
        self._prefix = b"\x01" if ipc else b""
        self._silence = silence / _TICK
        self._buffer = bytearray()
        self._chunk = memoryview(bytearray(128 << 10))  # A plain Protocol allocates 256 KiB for every read.
        self._greeted = False
        self._waiting: dict[int, tuple[asyncio.Future[bytes], float, Callable[[bytes], object]]] = {}
        self._id = self._ticks = self._quiet = 0

    @staticmethod
    async def open(to: Address, silence: float, credentials: Credentials) -> Link:
        """The link breaks when the node owes an answer and says nothing for `silence` seconds, even to a ping."""
        link, loop = Link(not to.port, silence, credentials.refresh()), asyncio.get_running_loop()
        opening: asyncio.Task[Any] = loop.create_task(
            _secure(to, credentials, lambda: link) if to.tls
            else loop.create_connection(lambda: link, to.place, to.port) if to.port
            else loop.create_unix_connection(lambda: link, to.place))
        try:
            await asyncio.wait([opening], timeout=max(silence, 2))
            if not opening.done():
                raise ConnectionError("timed out while connecting")
            opening.result()
        except BaseException:
            if not opening.cancel() and not opening.cancelled() and not opening.exception():
                link.close()
            raise
        return link

    def request(self, body: bytes, seconds: float) -> asyncio.Future[bytes]:
        """Sends at once. The future fails with ConnectionError; an answer that is overdue breaks the link."""
        future: asyncio.Future[bytes] = self._loop.create_future()
        self._ask(body, seconds, future, future.set_result)
        return future

    def converse(self, talk: Talk, seconds: float) -> asyncio.Future[bytes]:
        """Sends what `talk` yields and gives it the answer, without a turn of the loop between; a number is a pause."""
        future: asyncio.Future[bytes] = self._loop.create_future()

        def step(answer: Any) -> None:
            if future.done():
                return
            try:
                said = talk.send(answer)
            except StopIteration as end:
                return future.set_result(end.value)
            except Exception as error:
                return future.set_exception(error)
            if isinstance(said, bytes):
                self._ask(said, seconds, future, step)
            else:
                self._loop.call_later(said, step, b"")

        step(None)
        return future

    def _ask(self, body: bytes, seconds: float, future: asyncio.Future[bytes], take: Callable[[bytes], object]) -> None:
        if self.broken:
            future.set_exception(ConnectionError(self.broken))
        else:
            self._waiting[self._send(body)] = future, self._ticks + seconds / _TICK, take

    def close(self, why: str = "the connection was closed") -> None:
        if not self.broken:
            self.broken = why
            self._timer.cancel()
            self._transport.abort()
            for future, _, _ in self._waiting.values():
                if not future.done():
                    future.set_exception(ConnectionError(why))
            self._waiting.clear()

    def _send(self, body: bytes) -> int:
        self._id = (self._id + 1) & 0x7fffffff | 0x80000000
        body = self._credentials.current_field() + body
        self._transport.write(self._prefix + struct.pack(">QI", len(body) + 4, self._id) + body)
        return self._id

    def _tick(self) -> None:
        self._timer: asyncio.TimerHandle = self._loop.call_later(_TICK, self._tick)
        self._ticks += 1
        self._quiet = self._quiet + 1 if self._waiting else 0
        if self._quiet > self._silence or any(due < self._ticks for _, due, _ in self._waiting.values()):
            self.close("the node does not respond")
        elif self._quiet == self._silence // 2:
            self._send(_PING)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.write(b"\0SP\0\0\x30\0\0")
        self._tick()

    def connection_lost(self, exc: Exception | None) -> None:
        self.close(str(exc or "") or "the node closed the connection")

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._chunk

    def buffer_updated(self, nbytes: int) -> None:
        self._quiet = 0
        buffer, skip = self._buffer, len(self._prefix)
        buffer += self._chunk[:nbytes]
        if not self._greeted and len(buffer) >= 8:
            if buffer[:8] != b"\0SP\0\0\x31\0\0":
                return self.close(f"this is not the RPC port of a Troupe node: it sent {bytes(buffer[:8])!r}")
            self._greeted = True
            del buffer[:8]
        while len(buffer) >= skip + 12:
            size, request = struct.unpack_from(">QI", buffer, skip)
            if not 4 <= size <= _MESSAGE_MAX:
                return self.close(f"the node sent a message of {size} bytes; the limit is {_MESSAGE_MAX}")
            end = skip + 8 + size
            if len(buffer) < end:
                break
            waiting = self._waiting.pop(request, None)
            if waiting and not waiting[0].done():
                waiting[2](bytes(buffer[skip + 12:end]))
            del buffer[:end]
