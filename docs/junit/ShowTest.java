// The example of docs/java.md. ProcessorTest of the Java package compiles this file, and runs its tests.
import static io.troupe.Refused.require;
import static io.troupe.testing.AggregateFixture.given;
import static org.junit.jupiter.api.Assertions.*;

import io.troupe.*;
import io.troupe.testing.*;
import java.util.*;
import org.junit.jupiter.api.Test;

// docs: aggregate
record Booked(int seat) {}
record Paid(int seat) {}
record Freed(int seat) {}

@Aggregate("show")
class Show {
    Set<Integer> taken = new HashSet<>();

    @Command Booked book(int seat) {
        require(!taken.contains(seat), "seat " + seat + " is taken");
        return new Booked(seat);
    }

    @Command Paid pay(int seat) { return new Paid(seat); }
    @Command Freed free(int seat) { return new Freed(seat); }
    @Query int sold() { return taken.size(); }

    @Evolve void on(Booked event) { taken.add(event.seat()); }
    @Evolve void on(Freed event) { taken.remove(event.seat()); }
    @Evolve void on(Paid event) {}
}
// docs: end

// docs: saga
interface Bank { String charge(int cents, String idempotencyKey); }

@ProcessManager("checkout")
@Follows(Show.class)
record Checkout(Bank bank) {
    @On String booked(Stored<Booked> event, Saga saga) {
        try {
            String receipt = saga.step("charge", String.class, new StepOptions().tries(5),
                    step -> bank.charge(2500, step.key()));
            saga.send(event.id(), ShowCommands.pay(event.data().seat()));
            return receipt;
        } catch (Refused | RunException e) {
            saga.send(event.id(), ShowCommands.free(event.data().seat()));
            throw e;
        }
    }
}
// docs: end

// docs: tests
class ShowTest {
    @Test void aSeatIsSoldOnce() {
        given(Show.class, new Booked(7)).when(ShowCommands.book(7)).thenRefused("taken");
    }

    @Test void aDeclinedCardFreesTheSeat() {
        new SagaFixture(new Checkout((cents, key) -> { throw new Refused("declined"); }))
                .when(Show.class, "s1", new Booked(7))
                .thenSent(ShowCommands.free(7).to("s1"))
                .thenFailed("declined");
    }

    @Test void aBookingIsCharged() {
        try (TestNode node = TestNode.start(Show.class, new Checkout((cents, key) -> "receipt"))) {
            var sent = node.client().send("s1", ShowCommands.book(7));
            assertEquals("receipt", node.client().runOf(Checkout.class, sent).result(String.class));
        }
    }
}
// docs: end
