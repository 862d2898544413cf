"""Polling each minute: a step fails until a file exists. Its retries do not count as operations of the run."""
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

from troupe import Aggregate, Run, Stored, command, process


@dataclass
class Ordered:
    path: str


class Report(Aggregate):
    @command(must_be_new=True)
    def order(self, path: str) -> Ordered:
        return Ordered(path)


def fetch(path: str) -> str:
    return Path(path).read_text()


@process(Report)
async def fetching(event: Stored[Ordered], run: Run) -> str:
    return await run.step("fetch", fetch, event.data.path, backoff=(60, 60), timeout=timedelta(days=1))
