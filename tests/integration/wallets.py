"""The application of runs_backup.py, runs_recover.py and runs_removing.py. As a program it is a worker."""
import asyncio
import contextlib
import os
import random
import subprocess
import sys
import unittest
from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "sdk", "python"))
from troupe import (Aggregate, Client, Delete, NotFound, Personal, Refused, Run, Stored, command, process,  # noqa: E402
                    query, require, run)

Address = Annotated[str, Personal("owner")]


@dataclass
class Opened:
    pass


@dataclass
class Debited:
    ref: str
    to: list[str]


@dataclass
class Credited:
    ref: str


@dataclass
class Noted:
    address: Address


@dataclass
class Asked:
    of: str
    address: Address


@dataclass
class Approved:
    pass


@dataclass
class Mourned:
    of: str


@dataclass
class Routed:
    path: str


@dataclass
class Parked:
    address: Address
    days: int


class Wallet(Aggregate):
    is_open: bool = False

    @command
    def open(self) -> Opened:
        return Opened()

    @command
    def pay(self, ref: str, to: list[str]) -> Debited:
        return Debited(ref, to)

    @command
    def credit(self, ref: str) -> Credited:
        require(self.is_open, "not open")
        return Credited(ref)

    @command
    def note(self, address: str) -> Noted:
        return Noted(address)

    @command
    def ask(self, of: str, address: str = "") -> Asked:
        return Asked(of, address)

    @command
    def approve(self) -> Approved:
        return Approved()

    @command
    def mourn(self, of: str) -> Mourned:
        return Mourned(of)

    @command
    def route(self, path: str) -> Routed:
        return Routed(path)

    @command
    def park(self, address: str, days: int) -> Parked:
        return Parked(address, days)

    @command
    def leave(self) -> Delete:
        return Delete()

    @query
    def accepts(self) -> bool:
        return self.is_open

    def evolve(self, event: Opened | Debited | Credited | Noted | Asked | Approved | Mourned | Routed | Parked) -> None:
        self.is_open = self.is_open or isinstance(event, Opened)


async def offer(to: str) -> str:
    await asyncio.sleep(random.random() / 100)
    return to


async def read_when_there(path: str) -> str:
    while True:
        with contextlib.suppress(FileNotFoundError), open(path, encoding="utf-8") as file:
            if text := file.read():
                return text
        await asyncio.sleep(.02)


@process(Wallet)
async def paying(event: Stored[Debited], run: Run) -> None:
    """Credits the wallet whose step wins a race, so a replay without its journal may credit another."""
    offers = [asyncio.ensure_future(run.step(f"offer {to}", offer, to)) for to in event.data.to]
    winner = await next(asyncio.as_completed(offers))
    try:
        await run.send(winner, Wallet.credit(event.data.ref))
    except Refused:
        await run.send(event.id, Wallet.credit(event.data.ref))


@process(Wallet)
async def asking(event: Stored[Asked], run: Run) -> str:
    await run.send(event.data.of, Wallet.note(event.data.address))
    try:
        await run.wait_for(Wallet, event.data.of, Approved)
    except NotFound:
        return "gone"
    await run.send(event.data.of, Wallet.credit("approved"))
    return "approved for " + event.data.address


@process(Wallet)
async def routing(event: Stored[Routed], run: Run) -> None:
    """Credits the wallets that a file names, one after the other. Those that "+" joins are credited together."""
    for to in (await run.step("read", read_when_there, event.data.path)).split():
        if "+" in to:
            await run.send.together(*((one, Wallet.credit("routed")) for one in to.split("+")))
        else:
            await run.send(to, Wallet.credit("routed"))


@process(Wallet)
async def parking(event: Stored[Parked], run: Run) -> str:
    await run.sleep("parked", timedelta(days=event.data.days))
    return event.data.address


@process(Wallet)
async def mourning(event: Stored[Mourned], run: Run) -> None:
    with contextlib.suppress(NotFound):
        await run.wait_for(Wallet, event.data.of, Approved)
    await run.sleep("mourned", 0)


PROCESSES = [paying, asking, routing, parking, mourning]


def start_worker(test: unittest.TestCase, url: str, *, processes: bool = True) -> subprocess.Popen[bytes]:
    worker = subprocess.Popen([sys.executable, __file__, *([] if processes else ["--no-processes"])],
                              env={**os.environ, "TROUPE_URL": url}, stderr=subprocess.DEVNULL)
    test.addCleanup(worker.wait)
    test.addCleanup(worker.kill)
    return worker


def has_processes(client: Client) -> bool:
    """A worker declares its types before its process managers have joined."""
    return {one.name for one in PROCESSES} <= {one["name"] for one in client.status().get("consumers", [])}


def credits(client: Client, id: str) -> list[str]:
    return [event.data.ref for event in client.events(Wallet, id) if isinstance(event.data, Credited)]


if __name__ == "__main__":
    run(Wallet, *([] if sys.argv[1:] else PROCESSES))
