"""The load of the rows `saga` on a peer, and the child processes that send it.

A child answers each line of JSON arguments on its standard input with a line of figures. This file uses only the
standard library, because children import it from their own virtual environments.
"""

import itertools
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

CALLERS = 256
WALLETS = 10000
WARM_SECONDS = 3
Figures = dict[str, float]


def run(checkout: Callable[[str, str], object], callers: int, seconds: float) -> Figures:
    """Each caller starts a saga when its last one has ended, for `seconds`. The time ends with the last saga."""
    numbers, prefix = itertools.count(int.from_bytes(os.urandom(2), "little")), os.urandom(4).hex()

    def caller(_: int) -> int:
        done = 0
        while time.monotonic() < began + seconds:
            number = next(numbers)
            checkout(f"o{prefix}-{number}", f"w{number % WALLETS}")
            done += 1
        return done

    began = time.monotonic()
    with ThreadPoolExecutor(callers) as pool:
        count = sum(pool.map(caller, range(callers)))
    return {"value": count / (time.monotonic() - began), "count": count}


def serve(measure: Callable[..., Figures]) -> None:
    for line in sys.stdin:
        print(json.dumps(measure(*json.loads(line))), flush=True)


class Child:
    """apart: in a network of its own with nothing but loopback, for a server that would check for updates."""

    def __init__(self, name: str, command: list[str], apart: bool) -> None:
        self.name = name
        if apart:
            unshare = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
            tried = subprocess.run([*unshare, "true"], capture_output=True, text=True)
            if tried.returncode != 0:
                raise RuntimeError(f"no network of its own: {tried.stderr.strip()}")
            command = [*unshare, *command]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env={**os.environ, "PYTHONPATH": "bench"})

    def ask(self, *arguments: Any) -> None:
        print(json.dumps(arguments), file=self.process.stdin, flush=True)

    def answer(self) -> Figures:
        line = self.process.stdout and self.process.stdout.readline()
        if not line:
            raise RuntimeError(f"{self.name}: ended with {self.process.wait()}")
        return dict(json.loads(line))

    def close(self) -> None:
        self.process.communicate()


class Peer:
    """Children that run sagas at the same time. They start one after the other, and then warm up."""

    def __init__(self, name: str, commands: list[list[str]], apart: bool) -> None:
        self.children: list[Child] = []
        try:
            for command in commands:
                self.children.append(Child(name, command, apart))
                self.children[-1].ask(0)
                self.children[-1].answer()
            self.run(WARM_SECONDS)
        except BaseException:
            self.close()
            raise

    def run(self, seconds: float) -> Figures:
        for child in self.children:
            child.ask(seconds)
        results = [child.answer() for child in self.children]
        return {name: sum(result[name] for result in results) for name in ("value", "count")}

    def close(self) -> None:
        for child in self.children:
            child.close()
