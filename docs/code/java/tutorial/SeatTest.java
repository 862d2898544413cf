package tutorial;

import static io.troupe.testing.AggregateFixture.given;

import org.junit.jupiter.api.Test;

class SeatTest {
    @Test void aSeatIsBookedOnce() {
        given(Seat.class).when(SeatCommands.book("ann")).then(new Booked("ann"));
        given(Seat.class, new Booked("ann")).when(SeatCommands.book("bob")).thenRefused("taken");
    }
}
