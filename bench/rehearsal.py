#!/usr/bin/env python3
"""How fast `troupe rehearse` takes history through a Python program, and in how much memory.

    python3 bench/rehearsal.py [ENTITIESxEVENTS]...        default: 10000x400 200000x4 4x1000000

Each store is rehearsed three times: compared with the running worker, compared with --against, and only read.
A node, the command line and the programs share the machine. Memory is the peak of resident memory.
"""
import asyncio
import json
import os
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [ROOT + "/sdk/python", ROOT + "/tests/integration"]
from node import Node, troupe  # noqa: E402
from troupe import Aggregate, AsyncClient, Client, command, run  # noqa: E402

PROGRAM = [sys.executable, os.path.abspath(__file__), "--serve"]


@dataclass
class Deposited:
    amount: int
    ref: str


class Ledger(Aggregate):
    balance: int = 0
    last_ref: str = ""

    @command
    def deposit(self, amount: int) -> Deposited:
        return Deposited(amount, "invoice %d" % self.context.seq)

    @command
    def fill(self, count: int) -> list[Deposited]:
        return [Deposited(number, "invoice %d" % number) for number in range(count)]

    def evolve(self, event: Deposited) -> None:
        self.balance += event.amount
        self.last_ref = event.ref


async def write(url: str, entities: int, events: int) -> None:
    """A history of 1,000 events or fewer has a command for each, as in production. Longer ones are written faster."""
    numbers = iter(range(entities))
    commands = ([Ledger.deposit(5)] * events if events <= 1000 else
                [Ledger.fill(min(100, events - done)) for done in range(0, events, 100)])

    async def caller() -> None:
        for number in numbers:
            for one in commands:
                await client.send("ledger-%d" % number, one)

    async with AsyncClient(url, timeout=120) as client:
        await asyncio.gather(*(caller() for _ in range(256)))


def peak_mib(pid: int) -> float:
    """0: the process has ended."""
    try:
        with open("/proc/%d/status" % pid) as status:
            return sum(int(line.split()[1]) / 1024 for line in status if line.startswith("VmHWM"))
    except OSError:
        return 0


def rehearse(url: str, name: str, expected: int, *options: str) -> None:
    with tempfile.TemporaryFile("w+") as out:
        process = subprocess.Popen([troupe(), "rehearse", "--url", url, "--json", "--timeout", "60", *options, "--",
                                    *PROGRAM], stdout=out, stderr=subprocess.DEVNULL)
        own = program = 0.0
        while process.poll() is None:
            with open("/proc/%d/task/%d/children" % (process.pid, process.pid)) as children:
                program = max([program] + [peak_mib(int(pid)) for pid in children.read().split()])
            own = max(own, peak_mib(process.pid))
            time.sleep(.02)
        out.seek(0)
        lines = out.read().splitlines()
    summary = json.loads(lines[-1])
    assert process.returncode == 0 and summary["events"] == expected, lines
    print("  %-28s %9d events/s   troupe %4.0f MiB   program %4.0f MiB" % (
        name, summary["events"] * 1000 / max(summary["ms"], 1), own, program), flush=True)


def measure(entities: int, events: int) -> None:
    print("%d entities of %d events" % (entities, events), flush=True)
    with Node() as node, Client(node.url) as client:
        worker = subprocess.Popen(PROGRAM, env=dict(os.environ, TROUPE_URL=node.url, TROUPE_PATIENCE="60"),
                                  stderr=subprocess.DEVNULL)
        try:
            while not client.status()["sessions"] and worker.poll() is None:
                time.sleep(.05)
            asyncio.run(write(node.url, entities, events))
            rehearse(node.url, "compared with the cluster", entities * events)
        finally:
            worker.terminate()
            worker.wait()
        rehearse(node.url, "compared with --against", entities * events, "--against", "exec " + " ".join(PROGRAM))
        rehearse(node.url, "only read", entities * events)


if __name__ == "__main__":
    if sys.argv[1:] == ["--serve"]:
        run(Ledger)
    else:
        for size in sys.argv[1:] or ["10000x400", "200000x4", "4x1000000"]:
            measure(*map(int, size.split("x")))
