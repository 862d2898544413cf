#!/usr/bin/env python3
"""Many plain TCP clients, half of which disconnect in the middle of messages.

    bench/disconnects.py [--clients 10000] [--seconds 600] [--rate 1000] [--breaks 1000]

Each client has a connection of its own and speaks SP by hand. The honest half sends durable commands in turn, --rate a
second in all. The others send a part of a message, keep it for a while, and then close, reset, or wait until the node
ends it; --breaks a second of them come again. The baseline is the same commands over 50 connections without anybody
else, before and after. Ends with 1 if a command fails, if half a message has an effect, if sockets are left in the
node, or if the honest half's p99 is over 1.5 times the baseline's.
"""

import argparse
import gc
import json
import multiprocessing
import os
import random
import resource
import select
import socket
import struct
import sys
import tempfile
import time
from multiprocessing.connection import Connection

from node import Absent, Node, end_cleanly

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "client"))
import troupe_client as wire  # noqa: E402

BASELINE_CONNECTIONS = 50
SOURCES = 16  # addresses of loopback that clients come from: one has too few ports
PATIENCE_S = 30.0
P99_WITHIN = 1.5
NEVER = "never"  # the account that the broken messages are for


def connect(port: int, number: int) -> socket.socket:
    sock = socket.socket()
    sock.settimeout(PATIENCE_S)
    sock.setsockopt(socket.IPPROTO_IP, getattr(socket, "IP_BIND_ADDRESS_NO_PORT", 24), 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.bind((f"127.0.0.{1 + number % SOURCES}", 0))
    sock.connect(("127.0.0.1", port))
    sock.sendall(wire.HANDSHAKE)
    if sock.recv(8, socket.MSG_WAITALL) != wire.HANDSHAKE_OF_NODE:
        raise RuntimeError(f"client {number} was not greeted")
    return sock


def deposit(account: str, ref_bytes: int) -> bytes:
    body: bytes = wire.encode_call(wire.command("account", account, "Deposit",
                                                wire.number(1, 1) + wire.chunk(2, b"x" * ref_bytes), json=False), 1)
    return struct.pack(">QI", 4 + len(body), 0x80000001) + body


def be_honest(socks: list[socket.socket], seqs: list[int], rate: int, seconds: float) -> list[float]:
    """Seconds that each command took. Every account's sequence numbers must come without a gap."""
    poll = select.epoll()
    by_descriptor = {sock.fileno(): sock for sock in socks}
    for sock in socks:
        poll.register(sock, select.EPOLLIN)
    idle = list(reversed(socks))
    rested: list[socket.socket] = []
    waiting: dict[int, tuple[int, float]] = {}
    took: list[float] = []
    count, sent, begun = int(rate * seconds), 0, time.monotonic()
    while sent < count or waiting:
        if not idle:
            idle, rested = rested[::-1], []
        due = begun + sent / rate
        may_send = sent < count and bool(idle)
        if may_send and time.monotonic() >= due:
            sock, account = idle.pop(), sent % len(seqs)
            message = deposit(f"crowd-{account}", 100)
            waiting[sock.fileno()] = (account, time.monotonic())
            sock.sendall(message)
            sent += 1
            due += 1 / rate
        ready = poll.poll(max(0.0, due - time.monotonic()) if may_send else PATIENCE_S)
        if not ready and not may_send:
            raise RuntimeError(f"{len(waiting)} commands had no answer after {PATIENCE_S:g} s")
        for descriptor, _ in ready:
            came = by_descriptor[descriptor].recv(4096)
            if len(came) < 12 or descriptor not in waiting:
                raise RuntimeError("the node has closed the connection of an honest client")
            account, since = waiting.pop(descriptor)
            took.append(time.monotonic() - since)
            answer, = wire.decode_answers(came[12:])
            seqs[account] += 1
            if answer.code != wire.OK or answer.seq != seqs[account]:
                raise RuntimeError(f"crowd-{account}: expected sequence number {seqs[account]}, got {answer}")
            rested.append(by_descriptor[descriptor])
    poll.close()
    return took


def break_off(port: int, count: int, rate: int, pipe: Connection) -> None:
    """Says when all have come, goes on until it is told, and says how many broke off."""
    chance = random.Random(1)
    messages = [deposit(NEVER, size) for size in (10, 100, 1000, 1000, 20000)]

    def come(number: int) -> socket.socket:
        sock = connect(port, number)
        if number % 2:  # It is served by a worker from here on.
            ping = wire.encode_call(wire._call(wire.PING), 1)
            sock.sendall(struct.pack(">QI", 4 + len(ping), 0x80000001) + ping)
            sock.recv(4096)
        message = chance.choice(messages)
        sock.sendall(message[:chance.randrange(1, len(message))])
        return sock

    socks = [come(number) for number in range(count)]
    pipe.send(count)
    turn, broken, begun = 0, 0, time.monotonic()
    while not pipe.poll(max(0.0, begun + turn / rate - time.monotonic())):
        number = turn % count
        turn += 1
        if number % 3 == 0 and not has_ended(socks[number]):
            continue
        socks[number].setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", number % 3 == 1, 0))
        socks[number].close()
        socks[number] = come(number)
        broken += 1
    pipe.send(broken + count)


def has_ended(sock: socket.socket) -> bool:
    poll = select.poll()
    poll.register(sock, select.POLLRDHUP)
    return bool(poll.poll(0))


def holdings(pid: int) -> dict[str, int]:
    """Files of the store come and go with its size; sockets must be what they were."""
    targets = []
    for name in os.listdir(f"/proc/{pid}/fd"):
        try:
            targets.append(os.readlink(f"/proc/{pid}/fd/{name}"))
        except FileNotFoundError:
            pass
    with open(f"/proc/{pid}/statm", encoding="ascii") as file:
        resident = int(file.read().split()[1]) * resource.getpagesize()
    return {"descriptors": len(targets), "sockets": sum(target.startswith("socket:") for target in targets),
            "megabytes": resident // 10**6}


def holdings_at_rest(pid: int, sockets: int) -> dict[str, int]:
    end = time.monotonic() + PATIENCE_S
    while (now := holdings(pid))["sockets"] > sockets and time.monotonic() < end:
        time.sleep(0.1)
    return now


def percentiles(took: list[float]) -> dict[str, int]:
    took.sort()
    return {"commands": len(took), **{name: round(took[int(share * (len(took) - 1))] * 1e6)
                                      for name, share in (("p50_us", .5), ("p99_us", .99), ("max_us", 1))}}


def open_accounts(client: wire.TroupeClient, count: int) -> list[int]:
    names = [f"crowd-{number}" for number in range(count)] + [NEVER]
    for first in range(0, len(names), 500):
        for answer in client.send_batch([wire.command("account", name, "Open", {})
                                         for name in names[first:first + 500]]):
            if answer.code != wire.OK:
                raise wire.CallFailed(answer)
    return [1] * count


def alone(node: Node, seqs: list[int], args: argparse.Namespace) -> list[float]:
    socks = [connect(node.port, number) for number in range(BASELINE_CONNECTIONS)]
    try:
        return be_honest(socks, seqs, args.rate, min(60, args.seconds / 2))
    finally:
        for sock in socks:
            sock.close()


def crowded(node: Node, seqs: list[int], args: argparse.Namespace) -> tuple[list[float], dict[str, int]]:
    mine, theirs = multiprocessing.Pipe()
    breakers = multiprocessing.get_context("fork").Process(
        target=break_off, daemon=True, args=(node.port, args.clients - len(seqs), args.breaks, theirs))
    breakers.start()
    theirs.close()
    socks = [connect(node.port, number) for number in range(len(seqs))]
    try:
        mine.recv()
        took = be_honest(socks, seqs, args.rate, args.seconds)
        held = holdings(node.process.pid)
        mine.send("stop")
        return took, {**held, "broken": mine.recv()}
    finally:
        breakers.kill()
        breakers.join()
        for sock in socks:
            sock.close()


def measure(node: Node, args: argparse.Namespace) -> list[str]:
    """Prints the figures; returns what is wrong."""
    with wire.TroupeClient("127.0.0.1", node.port) as client:
        most = client.status()["rpc"]["connectionsMax"]
        if most <= args.clients + BASELINE_CONNECTIONS:
            raise Absent(f"the node takes {most} connections: raise ulimit -Hn, or ask for fewer --clients")
        seqs = open_accounts(client, args.clients // 2)
        before = holdings(node.process.pid)
        quiet = alone(node, seqs, args)
        took, during = crowded(node, seqs, args)
        holdings_at_rest(node.process.pid, before["sockets"])
        quiet += alone(node, seqs, args)
        after = holdings_at_rest(node.process.pid, before["sockets"])
        effects = client.command("account", NEVER, "Deposit", {"amount": 1}).seq - 2
    baseline, others = percentiles(quiet), percentiles(took)
    ratio = others["p99_us"] / baseline["p99_us"]
    print(f"{args.clients:,} clients for {args.seconds:g} s; {during['broken']:,} messages were broken off")
    for name, row in (("without the crowd", baseline), ("the honest half", others)):
        print(f"{name:18} {row['commands']:9,} commands  p50 {row['p50_us']:6,} us  p99 {row['p99_us']:7,} us  "
              f"max {row['max_us']:8,} us")
    print(f"p99: {ratio:.2f} of the baseline's")
    for name, row in (("before", before), ("during", during), ("after", after)):
        print(f"node {name:13} {row['descriptors']:9,} descriptors, {row['sockets']:,} sockets, {row['megabytes']} MB")
    print(json.dumps({"bench": "crowd", "value": round(ratio, 3), "baseline": baseline, "others": others,
                      "before": before, "during": during, "after": after}))
    return [text for wrong, text in (
        (effects != 0, f"{effects} halves of messages had an effect"),
        (after["sockets"] != before["sockets"], "the node's sockets are not what they were"),
        (ratio > P99_WITHIN, f"p99 is over {P99_WITHIN} of the baseline's")) if wrong]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=10000)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--rate", type=int, default=1000, help="commands a second of the honest half")
    parser.add_argument("--breaks", type=int, default=1000, help="turns a second of the other half")
    args = parser.parse_args()
    if args.clients < 2 * BASELINE_CONNECTIONS or not 2 <= args.seconds <= 86400 or min(args.rate, args.breaks) < 1:
        parser.error(f"at least {2 * BASELINE_CONNECTIONS} clients, 2 to 86400 seconds, and rates of at least 1")
    end_cleanly()
    gc.disable()  # Its pauses would be taken for the node's.
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with tempfile.TemporaryDirectory(prefix="troupe-crowd.", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        try:
            node = Node(os.path.join(folder, "data"))
            try:
                wrong = measure(node, args)
            finally:
                node.close()
        except (Absent, RuntimeError, OSError, EOFError) as error:
            wrong = [str(error) or "the clients that break off have ended"]
    for text in wrong:
        print("crowd:", text, file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
