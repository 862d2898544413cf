"""An approval with a deadline: a run asks a person, and waits three days for the decision."""
from dataclasses import dataclass
from datetime import timedelta

from troupe import Aggregate, Run, Stored, command, process, require


@dataclass
class Requested:
    amount: int


@dataclass
class Decided:
    approved: bool


class Expense(Aggregate):
    approved: bool = False
    decided: bool = False

    @command(must_be_new=True)
    def request(self, amount: int) -> Requested:
        return Requested(amount)

    @command(must_exist=True)
    def decide(self, approved: bool) -> Decided:
        require(not self.decided, "the expense is decided already")
        return Decided(approved)

    @command
    def expire(self) -> list[Decided]:
        return [] if self.decided else [Decided(False)]

    def evolve(self, event: object) -> None:
        if isinstance(event, Decided):
            self.approved, self.decided = event.approved, True


@process(Expense)
async def approval(event: Stored[Requested], run: Run) -> str:
    await run.step("ask", print, f"Please approve {event.data.amount} for {event.id}")
    try:
        decision = await run.wait_for(Expense, event.id, Decided, timeout=timedelta(days=3))
    except TimeoutError:
        if (await run.send(event.id, Expense.expire())).events:
            return "expired"
        decision = await run.wait_for(Expense, event.id, Decided)  # It came in the last moment.
    return "approved" if decision.data.approved else "rejected"
