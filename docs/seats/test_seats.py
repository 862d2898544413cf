from seats import Booked, Seat
from troupe.testing import given


def test_a_seat_is_booked_once() -> None:
    given(Seat).when(Seat.book("ann")).then(Booked("ann"))
    given(Seat, Booked("ann")).when(Seat.book("bob")).then_refused("taken")
