#!/usr/bin/env python3
"""Strangers at the three ports of a node with TLS, and how long the others wait meanwhile.

    bench/siege.py [--seconds 3] [--connections 5000] [--source 127.0.0.2] [--only rpc,hellos]

It starts a cluster of two on loopback. One process does one of these at one port of the first, as fast as it can:
  silent        connects and says nothing
  hellos        sends a whole hello, which the node has to sign an answer to, and no more
  halves        sends the first bytes of a hello that is said to have 128 KB
  certificates  sends a hello and then a certificate of 4 MB
  guesses       tries random tokens over 64 connections, each as soon as the last is answered
Of the first three it keeps --connections open, and replaces the oldest. Meanwhile a caller with a token sends durable
commands by nng and by HTTP over connections that it has and over new ones, and shakes hands at the port of nodes
from the address of the second.
Ends with 1 if one of these fails or takes over 250 ms, or if guessing does not get slower.
"""

import argparse
import collections
import contextlib
import http.client
import json
import multiprocessing
import os
import re
import resource
import secrets
import socket
import ssl
import struct
import sys
import tempfile
import threading
import time
from multiprocessing.connection import Connection
from typing import Callable, NamedTuple

from disconnects import wire
from node import Absent, end_cleanly
from secured import Secured

HOST = "127.0.0.1"
WITHIN_MS = 250
GUESSERS = 64
PATIENCE_S = 15
KINDS = ("silent", "hellos", "halves", "certificates", "guesses")


class Siege(NamedTuple):
    door: str
    kind: str
    port: int
    ca: str
    source: str
    connections: int


def hello(version: ssl.TLSVersion) -> bytes:
    """With the group that costs the node most."""
    context, out = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
    context.maximum_version = version
    context.set_ecdh_curve("secp384r1")
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), out, server_hostname="node").do_handshake()
    return out.read()


def records(message: bytes, size: int) -> bytes:
    parts = (message[at:at + size] for at in range(0, len(message), size))
    return b"".join(struct.pack(">3sH", b"\x16\3\3", len(part)) + part for part in parts)


def first_words(kind: str) -> bytes:
    """In TLS 1.2 a certificate is not sealed. A head in records of one byte is seen by OpenSSL alone."""
    return {"silent": b"", "hellos": hello(ssl.TLSVersion.TLSv1_3),
            "halves": records(b"\1\2\0\0", 1) + records(b"\3\3" + bytes(100), 200),
            "certificates": hello(ssl.TLSVersion.TLSv1_2) + records(b"\x0b\x40\0\0" + bytes(4 << 20), 16384)}[kind]


def knock(siege: Siege, pipe: Connection) -> None:
    """Until it is told; says how many connections it has made."""
    words, count = first_words(siege.kind), 0
    held: collections.deque[socket.socket] = collections.deque()
    while count % 16 or not pipe.poll():
        sock = socket.socket()
        sock.settimeout(0.2)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.setsockopt(socket.IPPROTO_IP, getattr(socket, "IP_BIND_ADDRESS_NO_PORT", 24), 1)
        with contextlib.suppress(OSError):
            sock.bind((siege.source, 0))
            sock.connect((HOST, siege.port))
            sock.sendall(words)
        held.append(sock)
        count += 1
        if len(held) > siege.connections:
            held.popleft().close()
    pipe.send(count)


def guess(siege: Siege, pipe: Connection) -> None:
    """Says when each token that was refused as wrong was tried, and when it was refused."""
    context, begun = ssl.create_default_context(cafile=siege.ca), time.monotonic()
    refused: list[tuple[float, float]] = []

    def by_http() -> None:
        web = http.client.HTTPSConnection(HOST, siege.port, context=context, source_address=(siege.source, 0))
        while True:
            tried = time.monotonic()
            if ask_by_http(web, "troupe_" + secrets.token_hex(24)) == 401:
                refused.append((tried - begun, time.monotonic() - begun))

    def by_nng() -> None:
        sock = context.wrap_socket(socket.create_connection((HOST, siege.port), None, (siege.source, 0)),
                                   server_hostname=HOST)
        sock.sendall(wire.HANDSHAKE)
        sock.recv(8)
        call = wire.encode_call(wire.query("account", "ann", "Balance"), 1)
        while True:
            tried = time.monotonic()
            body = call + wire.chunk(2, "troupe_" + secrets.token_hex(24))
            sock.sendall(struct.pack(">QI", 4 + len(body), 0x80000001) + body)
            if wire.decode_answers(sock.recv(4096)[12:])[0].code == wire.UNAUTHENTICATED:
                refused.append((tried - begun, time.monotonic() - begun))

    for _ in range(GUESSERS):
        threading.Thread(target=by_http if siege.door == "https" else by_nng, daemon=True).start()
    pipe.poll(None)
    pipe.send(list(refused))


def ask_by_http(web: http.client.HTTPSConnection, token: str) -> int:
    web.request("POST", "/v1/account/ann/Deposit", b'{"amount":1}',
                {"Authorization": "Bearer " + token, "Content-Type": "application/json"})
    with web.getresponse() as response:
        response.read()
        return response.status


class Caller:
    """One with a token."""

    def __init__(self, cluster: Secured) -> None:
        node = cluster.nodes[0]
        self.cluster, self.context = cluster, ssl.create_default_context(cafile=cluster.ca)
        self.ports = {"rpc": node.port, "https": int(re.findall(r"https://127\.0\.0\.1:(\d+)", node.says())[0]),
                      "nodes": node.cluster_port}
        self.as_node = ssl.create_default_context(cafile=cluster.ca)
        self.as_node.set_ecdh_curve("prime256v1")  # Nodes begin with a quick one, whatever openssl.cnf says.
        self.client, self.web = self.new_client(), self.new_web()
        self.client.command("account", "ann", "Open")

    def new_client(self) -> wire.TroupeClient:
        return wire.TroupeClient(HOST, self.ports["rpc"], PATIENCE_S, token=self.cluster.token, ca=self.cluster.ca)

    def new_web(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(HOST, self.ports["https"], timeout=PATIENCE_S, context=self.context)

    def as_before(self) -> bool:
        return deposits(self.client) and ask_by_http(self.web, self.cluster.token) == 200

    def anew(self, door: str) -> bool:
        if door == "rpc":
            with self.new_client() as client:
                return deposits(client)
        if door == "https":
            with contextlib.closing(self.new_web()) as web:
                return ask_by_http(web, self.cluster.token) == 200
        with socket.create_connection((HOST, self.ports[door]), PATIENCE_S) as sock:
            self.as_node.wrap_socket(sock, server_hostname=HOST).close()
            return True


def deposits(client: wire.TroupeClient) -> bool:
    return bool(client.command("account", "ann", "Deposit", {"amount": 1}).code == wire.OK)


def timed(work: Callable[[], bool]) -> float:
    """Milliseconds; infinite if it fails."""
    begun = time.monotonic()
    with contextlib.suppress(OSError, http.client.HTTPException):
        if work():
            return (time.monotonic() - begun) * 1000
    return float("inf")


def megabytes(pid: int) -> int:
    with open(f"/proc/{pid}/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * resource.getpagesize() // 10**6


def guessing(refused: list[tuple[float, float]], seconds: float) -> tuple[str, bool]:
    """In words, and whether it has got slower."""
    first, last = ((answered - tried) * 1000 for tried, answered in (refused[0], refused[-1]))
    counts = collections.Counter(int(answered) for _, answered in refused)
    return f"the first took {first:.0f} ms, the last {last:,.0f}; in each second " + \
        " ".join(str(counts[second]) for second in range(int(seconds))), last > 4 * first


def endure(cluster: Secured, caller: Caller, siege: Siege, seconds: float) -> list[str]:
    """Prints a row; returns what is wrong."""
    pid = cluster.pids()[0]
    mine, theirs = multiprocessing.Pipe()
    strangers = multiprocessing.get_context("fork").Process(
        target=guess if siege.kind == "guesses" else knock, args=(siege, theirs))
    old, new, before, most = [], [], megabytes(pid), 0
    strangers.start()
    theirs.close()
    try:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            old.append(timed(caller.as_before))
            new.append(timed(lambda: caller.anew(siege.door)))
            most = max(most, megabytes(pid))
            time.sleep(0.01)
        mine.send("stop")
        told = mine.recv()
    finally:
        strangers.kill()
        strangers.join()
    cluster.nodes[0].await_rest()
    done, slower = guessing(told, seconds) if siege.kind == "guesses" else (f"{told / seconds:,.0f}/s", True)
    waits = "".join(f"{sorted(took)[len(took) // 2]:9.1f}{max(took):7.1f}" for took in (old, new))
    print(f"{siege.door:6}{siege.kind:13}{waits}{before:9}{most:6}   {done}", flush=True)
    return [f"{siege.door}, {siege.kind}: {text}" for wrong, text in (
        (max(old + new) > WITHIN_MS, f"a caller failed, or waited over {WITHIN_MS} ms"),
        (not slower, "they do not get slower")) if wrong]


def measure(cluster: Secured, args: argparse.Namespace) -> list[str]:
    caller, wrong = Caller(cluster), []
    print(f"{'':19}{'connected, ms':>16}{'new, ms':>16}{'node, MB':>15}\n{'':19}" + f"{'p50':>9}{'max':>7}" * 2
          + f"{'before':>9}{'most':>6}   strangers")
    for door, port in caller.ports.items():
        for kind in KINDS:
            chosen = all(word in args.only or not set(args.only) & set(words)
                         for word, words in ((door, caller.ports), (kind, KINDS)))
            if chosen and (door, kind) != ("nodes", "guesses"):
                # Guesses count against an address, whatever the door.
                source = "127.0.0.3" if (door, kind) == ("https", "guesses") else args.source
                wrong += endure(cluster, caller, Siege(door, kind, port, cluster.ca, source, args.connections),
                                args.seconds * (3 if kind == "guesses" else 1))
    print(json.dumps({"bench": "siege", "wrong": wrong}))
    return wrong


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=3, help="of each; guessing goes on three times as long")
    parser.add_argument("--connections", type=int, default=5000)
    parser.add_argument("--source", choices=("127.0.0.2", HOST), default="127.0.0.2",
                        help=f"of the strangers; {HOST} is the caller's too")
    parser.add_argument("--only", type=lambda text: text.replace(",", " ").lower().split(), default=[],
                        help="ports (rpc, https, nodes) and what is done there")
    args = parser.parse_args()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if unknown := set(args.only) - {"rpc", "https", "nodes", *KINDS}:
        parser.error(f"--only: there is no {', '.join(sorted(unknown))}")
    if not 1 <= args.seconds <= 600 or not 1 <= args.connections <= min(25000, hard - 100):
        parser.error(f"1 to 600 seconds, and 1 to {min(25000, hard - 100)} connections")
    end_cleanly()
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with tempfile.TemporaryDirectory(prefix="troupe-siege.", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        with contextlib.closing(Secured(folder, "--http", HOST + ":0")) as cluster:
            try:
                wrong = measure(cluster.of(2), args)
            except (Absent, RuntimeError, OSError, EOFError) as error:
                wrong = [str(error) or "the strangers have ended"]
    for text in wrong:
        print("siege:", text, file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
