"""A worker of sagas.py: the aggregate `job`, and the process manager `trial_python`."""
import asyncio
import os
import random
import socket
import sys
from dataclasses import dataclass

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../sdk/python"))
import troupe  # noqa: E402
from troupe import Aggregate, Run, RunCancelled, Stored, command, current_step, process  # noqa: E402


@dataclass
class Begun:
    patience_ms: int


@dataclass
class Signalled:
    pass


@dataclass
class Marked:
    what: str


class Job(Aggregate):
    """Guards against nothing, so a command that is doubled stands twice in its stream."""

    @command
    def begin(self, patience_ms: int) -> Begun:
        return Begun(patience_ms)

    @command
    def signal(self) -> Signalled:
        return Signalled()

    @command
    def mark(self, what: str) -> Marked:
        return Marked(what)


async def attempt(who: str) -> str:
    """Holds a socket that is named after the step's key, and that the death of the process frees."""
    with socket.socket(socket.AF_UNIX) as held:
        try:
            held.bind(f"\0{os.environ['OVERLAPS'][-40:]}{current_step().key}")
        except OSError:
            with open(os.environ["OVERLAPS"], "a") as overlaps:
                print("python", who, file=overlaps)
        await asyncio.sleep(random.random() * .4)
        if random.random() < .1:
            raise OSError("it fails at times")
    return who


@process(Job)
async def trial_python(event: Stored[Begun], run: Run) -> list[str]:
    marks = []

    async def mark(what: str) -> None:
        marks.append(what)
        await run.send(f"{event.id}-python", Job.mark(what))

    try:
        steps = [run.step(who, attempt, who) for who in "ab"]
        for step in asyncio.as_completed(steps):
            await mark(await step)
        signal = run.wait_for(Job, f"{event.id}-signal", Signalled, timeout=event.data.patience_ms / 1000)
        try:
            await signal
            await mark("signalled")
        except TimeoutError:
            await mark("timeout")
        await run.sleep("nap", .2)
        await mark("done")
    except RunCancelled:
        await mark("cancelled")
    return marks


if __name__ == "__main__":
    troupe.run(Job, trial_python, name="shop-sagas", patience=1)
