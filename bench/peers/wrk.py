"""Deposits over HTTP, the same for all that are called that way: wrk sends them, and the balances must add up."""

import json
import os
import subprocess
from typing import Callable

from machine import tree_seconds

ENTITIES = 10000
Figures = dict[str, float]


class Deposits:
    """To URL/aN/Deposit, of accounts that are open and empty. total: the sum of their balances, or None
    if the server keeps none. parts: the processes that do the work, by the name of the figure that says what each
    spends on a command."""

    def __init__(self, name: str, url: str, total: Callable[[], int] | None, **parts: int) -> None:
        self.name, self.url, self.total, self.parts = name, url, total, parts
        self.answered = self.cut_off = 0
        self.token: str | None = None

    def send(self, callers: int, seconds: float, keys: bool, batch: int | None = None) -> Figures:
        entities = ENTITIES if callers > 1 else ENTITIES // 10
        words = ["wrk", "-t1", f"-c{callers}", f"-d{max(1, round(seconds))}s", "--timeout", "30s",
                 "-s", "bench/peers/deposit.lua", self.url, "--", str(entities)]
        out = subprocess.check_output(words + ([os.urandom(4).hex()] if keys else []), text=True,
                                      env=dict(os.environ, TROUPE_TOKEN=self.token or "",
                                               DEPOSIT_BATCH=str(batch or "")))
        result: Figures = json.loads(out.splitlines()[-1])
        if result["errors"]:
            raise RuntimeError(f"{self.name}: calls failed: {out}")
        # wrk ends with a call under way for each caller, which may or may not take effect.
        self.answered += int(result["count"])
        self.cut_off += callers * (batch or 1)
        return result

    def check(self, what: str, found: int) -> None:
        if not 0 < self.answered <= found <= self.answered + self.cut_off:
            raise RuntimeError(f"{self.name}: {self.answered} deposits were answered, and {what} {found}")

    def run(self, callers: int, seconds: float, keys: bool, batch: int | None = None) -> Figures:
        """Many callers for at least 5 s, so that the calls which wrk cuts off at the end do not count against it."""
        self.send(callers, 2 if callers > 1 else 1, keys, batch)
        before = {name: tree_seconds(pid) for name, pid in self.parts.items()}
        result = self.send(callers, max(seconds, 5 if callers > 1 else 2), keys, batch)
        for name, pid in self.parts.items():
            result[name] = (tree_seconds(pid) - before[name]) * 1e6 / max(1, result["count"])
        result["servers_us"] = sum(result[name] for name in self.parts)
        if self.total:
            self.check("the balances add up to", self.total())
        return result
