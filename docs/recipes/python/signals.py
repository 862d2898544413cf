"""Signals: a run collects names until it is told to stop. A signal is a command, and the run waits for its event."""
from dataclasses import dataclass

from troupe import Aggregate, Run, Stored, command, process


@dataclass
class Opened:
    pass


@dataclass
class Arrived:
    name: str


@dataclass
class Closed:
    pass


class Party(Aggregate):
    @command(must_be_new=True)
    def open(self) -> Opened:
        return Opened()

    @command
    def arrive(self, name: str) -> Arrived:
        return Arrived(name)

    @command
    def close(self) -> Closed:
        return Closed()


@process(Party)
async def greeter(event: Stored[Opened], run: Run) -> list[str]:
    greetings: list[str] = []
    while True:
        signal = await run.wait_for(Party, event.id, Arrived, Closed)  # Each wait continues after the last match.
        if isinstance(signal.data, Closed):
            return greetings
        greetings.append(f"Hello, {signal.data.name}")
