"""An updatable timer: a run waits for a time that commands may move. Each move ends the wait, and starts another."""
from dataclasses import dataclass
from datetime import datetime

from troupe import Aggregate, Run, Stored, command, process


@dataclass
class Set:
    at: datetime


@dataclass
class Moved:
    at: datetime


class Alarm(Aggregate):
    @command(must_be_new=True)
    def set(self, at: datetime) -> Set:
        return Set(at)

    @command(must_exist=True)
    def move(self, at: datetime) -> Moved:
        return Moved(at)


@process(Alarm)
async def ringing(event: Stored[Set], run: Run) -> datetime:
    at = event.data.at
    while True:
        try:
            at = (await run.wait_for(Alarm, event.id, Moved, timeout=at - run.now)).data.at
        except TimeoutError:
            return run.now
