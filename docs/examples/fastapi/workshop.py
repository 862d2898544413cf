"""The business rules. The Pydantic models are the HTTP bodies, the commands' payloads and the stored events."""
from typing import Literal

from pydantic import BaseModel, Field

from troupe import Aggregate, NamedRefusal, Reply, Timer, command, require


class Details(BaseModel):
    title: str = Field(min_length=1, max_length=80)
    seats: int = Field(gt=0, le=500)


class Guest(BaseModel):
    email: str = Field(pattern=r"^[^@\s]+@[^@\s]+$")


class Booking(BaseModel):
    status: Literal["held", "confirmed"]
    seats_left: int


class Announced(BaseModel):
    details: Details


class Held(Guest):
    pass


class Confirmed(Guest):
    pass


class Expired(Guest):
    pass


class SoldOut(NamedRefusal):
    def __init__(self, seats: int) -> None:
        super().__init__(f"all {seats} seats are taken")
        self.seats = seats


class Workshop(Aggregate):
    seats: int = 0
    guests: dict[str, bool] = {}  # by email: whether the seat is confirmed

    @command(must_be_new=True)
    def announce(self, details: Details) -> Announced:
        return Announced(details=details)

    @command(must_exist=True)
    def hold(self, guest: Guest) -> Reply[Booking, Held | Timer]:
        require(guest.email not in self.guests, "this guest has a seat already")
        require(len(self.guests) < self.seats, SoldOut(self.seats))
        return Reply(Booking(status="held", seats_left=self.seats - len(self.guests) - 1), Held(email=guest.email),
                     Timer(f"expire-{self.context.seq}", Workshop.expire(guest), days=1))

    @command(must_exist=True)
    def confirm(self, guest: Guest) -> Reply[Booking, Confirmed]:
        require(self.guests.get(guest.email) is False, "no seat is held for this guest")
        return Reply(Booking(status="confirmed", seats_left=self.seats - len(self.guests)),
                     Confirmed(email=guest.email))

    @command
    def expire(self, guest: Guest) -> Expired | None:
        return Expired(email=guest.email) if self.guests.get(guest.email) is False else None

    def evolve(self, event: Announced | Held | Confirmed | Expired) -> None:
        if isinstance(event, Announced):
            self.seats = event.details.seats
        elif isinstance(event, Expired):
            del self.guests[event.email]
        else:
            self.guests[event.email] = isinstance(event, Confirmed)
