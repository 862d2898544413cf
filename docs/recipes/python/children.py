"""Children in a sliding window: a run starts a child for each record, three at a time, and adds up their results.

A child is the run of another entity. The parent starts it with a command, and waits for its last event.
"""
import asyncio
from dataclasses import dataclass

from troupe import Aggregate, Run, Stored, command, process


@dataclass
class Submitted:
    texts: list[str]


@dataclass
class Started:
    text: str


@dataclass
class Counted:
    words: int


class Batch(Aggregate):
    @command(must_be_new=True)
    def submit(self, texts: list[str]) -> Submitted:
        return Submitted(texts)


class Record(Aggregate):
    @command(must_be_new=True)
    def start(self, text: str) -> Started:
        return Started(text)

    @command
    def finish(self, words: int) -> Counted:
        return Counted(words)


def count_words(text: str) -> int:
    return len(text.split())


@process(Record)
async def child(event: Stored[Started], run: Run) -> None:
    await run.send(event.id, Record.finish(await run.step("count", count_words, event.data.text)))


@process(Batch)
async def parent(event: Stored[Submitted], run: Run) -> int:
    window = asyncio.Semaphore(3)

    async def one(id: str, text: str) -> int:
        async with window:
            await run.send(id, Record.start(text))
            return (await run.wait_for(Record, id, Counted)).data.words

    return sum(await asyncio.gather(*[one(f"{event.id}-{n}", text) for n, text in enumerate(event.data.texts)]))
