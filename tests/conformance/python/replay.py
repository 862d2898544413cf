"""The program of the row `evicted`; see ../README.md."""
import asyncio
import itertools
import sys
from collections import defaultdict
from dataclasses import dataclass

import troupe
from troupe import Aggregate, Refused, Run, StepFailed, Stored, command, process, require

AFTER = {"slow": "long", "long": "release"}  # These steps end once the other has been called.
called: defaultdict[tuple[str, str], asyncio.Event] = defaultdict(asyncio.Event)


@dataclass
class Started:
    pass


@dataclass
class Noted:
    text: str


class Job(Aggregate):
    @command
    def start(self) -> Started:
        return Started()

    @command
    def note(self, text: str) -> Noted:
        require(text != "no", "no")
        return Noted(text)


def report(line: str) -> None:
    """Blocks the whole worker until the runner responds."""
    print(line, flush=True)
    sys.stdin.readline()


async def work(name: str, id: str) -> str:
    report(f"call {name}")
    called[id, name].set()
    if name in AFTER:
        await called[id, AFTER[name]].wait()
    elif name == "broken":
        raise OSError(name)
    return name


async def hang() -> None:
    await asyncio.Event().wait()


@process(Job)
async def flow(event: Stored[Started], run: Run) -> None:
    id, places = event.id, itertools.count(1)

    async def listen() -> int:
        signal = await run.wait_for(Job, f"{id}-signal", Noted)
        report(f"saw wait {signal.data.text}")
        return next(places)

    async def ask() -> int:
        report(f"saw {await run.step('quote', work, 'quote', id)}")
        place = next(places)
        await run.send(f"{id}-signal", Job.note("signal"))
        return place

    report("start")
    await run.send(id, Job.note("begin"))
    report("saw note 1")

    slow, fast = run.step("slow", work, "slow", id), run.step("fast", work, "fast", id)
    await asyncio.wait([slow, fast], return_when=asyncio.FIRST_COMPLETED)
    winner = (slow if slow.done() else fast).result()
    report(f"saw race {winner}")
    long = run.step("long", work, "long", id)
    report(f"saw {await slow}")

    first, second = await asyncio.gather(listen(), ask())
    report(f"saw gather {first} {second}")

    await run.sleep("pause", .01)
    report("saw sleep")
    try:
        await run.wait_for(Job, "silent", Noted, timeout=.01)
    except TimeoutError:
        report("saw wait timeout")
    try:
        await asyncio.wait_for(run.step("hang", hang), .01)
    except asyncio.TimeoutError:
        report("saw step timeout")
    try:
        await run.send(id, Job.note("no"))
    except Refused as refusal:
        report(f"saw refused {refusal}")
    try:
        await run.step("broken", work, "broken", id, tries=1)
    except StepFailed as failure:
        report(f"saw failed {failure.step}")

    report(f"saw {await run.step('release', work, 'release', id)}")
    report(f"saw {await long}")
    await run.send(id, Job.note(f"{winner} {first} {second}"))
    report("saw note 2")
    report("end")


if __name__ == "__main__":
    troupe.run(Job, flow, patience=60)
