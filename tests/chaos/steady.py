"""steady.c running, and what it says of each slice of time."""
import collections
import os
import subprocess
import threading
import time
from typing import Iterable, NamedTuple, Sequence

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
PROGRAM = os.path.join(ROOT, "build", "release", "tests", "chaos", "steady")


class Slice(NamedTuple):
    """The calls that were due in it. Times are those of time.monotonic."""
    begin: float
    end: float
    done: int
    failed: int
    longest_ms: float
    calls: dict[int, int]  # by the microseconds that they took at most


def percentile_ms(slices: Iterable[Slice], share: float) -> float:
    """Up to 1.6 % too high; 0 without calls."""
    calls: collections.Counter[int] = collections.Counter()
    for one in slices:
        calls.update(one.calls)
    left = share * sum(calls.values())
    for up_to, count in sorted(calls.items()):
        left -= count
        if left <= 0:
            return up_to / 1000
    return 0


def per_second(slices: Sequence[Slice]) -> float:
    return sum(s.done for s in slices) / sum(s.end - s.begin for s in slices)


class Steady:
    """clients: the URLs of each, with commas. rate 0: as fast as 256 callers are answered. queries: percent."""

    def __init__(self, clients: Sequence[str], prefix: str, rate: int, accounts: int = 10_000, slice_ms: int = 1000,
                 queries: int = 0) -> None:
        self.slices: list[Slice] = []
        self.events = self.wrong = -1
        self.slice_s = slice_ms / 1000
        self.process = subprocess.Popen([PROGRAM, prefix, *map(str, (accounts, rate, slice_ms, queries)), *clients],
                                        stdout=subprocess.PIPE, text=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        assert self.process.stdout is not None
        with self.process.stdout as lines:
            for word, *rest in map(str.split, lines):
                if word == "end":
                    self.events, self.wrong = map(int, rest)
                    continue
                begin, done, failed, longest = map(int, rest[:4])
                calls = {int(pair.partition(":")[0]): int(pair.partition(":")[2]) for pair in rest[4:]}
                self.slices.append(Slice(begin / 1e9, begin / 1e9 + self.slice_s, done, failed, longest / 1000, calls))

    def between(self, begin: float, end: float) -> list[Slice]:
        """Those that lie wholly in that time."""
        return [s for s in self.slices if begin <= s.begin and s.end <= end]

    def wait_past(self, moment: float, seconds: float = 90) -> None:
        """Until all calls that were due by then are over."""
        end = max(moment, time.monotonic()) + seconds
        while not self.slices or self.slices[-1].end < moment:
            if self.process.poll() is not None or time.monotonic() > end:
                raise RuntimeError(f"the load stands still, or has ended: {self.process.returncode}")
            time.sleep(.02)

    def finish(self) -> list[str]:
        """Ends the load; what is wrong."""
        self.process.terminate()
        code = self.process.wait(180)
        self.reader.join()
        failed = sum(s.failed for s in self.slices)
        faults = ((code, f"the load ended with {code}"), (failed, f"{failed} calls failed"),
                  (self.wrong, f"{self.wrong} accounts or answers lack or double an event"))
        return [text for count, text in faults if count]

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
