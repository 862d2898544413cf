"""Sleeping for days: a run sends a reminder every 30 days for a year. No worker holds it meanwhile."""
from dataclasses import dataclass
from datetime import timedelta

from troupe import Aggregate, Run, Stored, command, process


@dataclass
class SignedUp:
    email: str


class Member(Aggregate):
    @command(must_be_new=True)
    def sign_up(self, email: str) -> SignedUp:
        return SignedUp(email)


def send_mail(to: str, text: str) -> None:
    print(f"to {to}: {text}")


@process(Member)
async def reminders(event: Stored[SignedUp], run: Run) -> None:
    for month in range(1, 13):
        await run.sleep("a month", timedelta(days=30))
        await run.step(f"remind-{month}", send_mail, event.data.email, f"You joined {30 * month} days ago")
