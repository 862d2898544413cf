"""The examples of determinism.md and changing-sagas.md."""
import random
import unittest
from dataclasses import dataclass

from troupe import Aggregate, Run, Stored, command, process
from troupe.testing import react


@dataclass
class Closed:
    pass


class Raffle(Aggregate):
    @command
    def close(self) -> Closed:
        return Closed()

    def evolve(self, event: Closed) -> None:
        pass


names = [f"guest-{number}" for number in range(1000)]


@process(Raffle)
async def wrong(event: Stored[Closed], run: Run) -> str:
    # docs: draw
    winner = random.choice(names)  # Wrong: a replay gets another winner.
    # docs: end
    return winner


@process(Raffle)
async def right(event: Stored[Closed], run: Run) -> str:
    # docs: draw
    winner = await run.step("winner", lambda: random.choice(names))  # Right: a replay gets the recorded one.
    # docs: end
    return winner


def check(id: str) -> None:
    pass


@process(Raffle)
async def checking(event: Stored[Closed], run: Run) -> None:
    # docs: patched
    if run.patched("fraud-check"):
        await run.step("check", check, event.id)
    # docs: end


random.seed(1)  # The first two draws differ.
with unittest.TestCase().assertRaises(AssertionError):
    react(wrong, "r1", Closed())
assert react(right, "r1", Closed()).result in names

assert react(checking, "r1", Closed()).attempts == {"check": 1}
assert react(checking, "r1", Closed(), unpatched=["fraud-check"]).attempts == {}
