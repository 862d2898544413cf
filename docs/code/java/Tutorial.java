// The application of docs/tutorial.md. The parts `aggregate`, `saga` and `projection` are the reader's Seat.java.
// docs: aggregate
package tutorial;

import static io.troupe.Refused.require;

import io.troupe.*;
import java.time.Duration;
import java.util.Optional;
// docs: end
import io.troupe.testing.TestNode;
import java.sql.DriverManager;

// docs: aggregate
record Booked(String guest) {}
record Paid(String guest) {}
record Released() {}

@Aggregate("seat")
class Seat {
    String status = "free";
    String guest = "";

    @Command Booked book(String guest) {
        require(status.equals("free"), "the seat is taken");
        return new Booked(guest);
    }

    @Command Paid pay() {
        require(status.equals("booked"), "the seat is " + status);
        return new Paid(guest);
    }

    @Command Optional<Released> release() {
        return status.equals("booked") ? Optional.of(new Released()) : Optional.empty();
    }

    @Evolve void on(Booked event) { status = "booked"; guest = event.guest(); }
    @Evolve void on(Paid event) { status = "sold"; }
    @Evolve void on(Released event) { status = "free"; guest = ""; }
}
// docs: end

// docs: saga
@ProcessManager("payment")
@Follows(Seat.class)
class Payment {
    @On String booked(Stored<Booked> event, Saga saga) {
        try {
            saga.waitFor(Seat.class, event.id(), Paid.class, Duration.ofMinutes(15));
            return "paid";
        } catch (RunException.WaitTimeout e) {
            saga.send(event.id(), SeatCommands.release());
            return "timed out";
        }
    }
}
// docs: end

// docs: projection
@Projection(value = "tickets", reset = "DROP TABLE tickets",
        setup = "CREATE TABLE tickets (seat TEXT PRIMARY KEY, guest TEXT)")
@Follows(Seat.class)
class Tickets {
    @On void paid(Stored<Paid> event, Sql db) {
        db.update("INSERT INTO tickets VALUES (?, ?)", event.id(), event.data().guest());
    }
}
// docs: end

public class Tutorial {
    public static void main(String[] args) throws Exception {
        String url = "jdbc:sqlite:seats.db";
        try (TestNode node = TestNode.start(Seat.class, new Payment(), new JdbcProjection(new Tickets(), url))) {
            Client client = node.client();
            var sold = client.send("a7", SeatCommands.book("ann"));
            var unpaid = client.send("a8", SeatCommands.book("bob"));
            // docs: client
            try {
                client.send("a7", SeatCommands.book("bob"));
            } catch (Refused refusal) {
                System.out.println(refusal.getMessage());
            }
            // docs: end
            client.send("a7", SeatCommands.pay());
            node.advance(Duration.ofMinutes(15));
            assert client.runOf(Payment.class, sold).result(String.class).equals("paid");
            assert client.runOf(Payment.class, unpaid).result(String.class).equals("timed out");
            try (var db = DriverManager.getConnection(url)) {
                var rows = db.createStatement().executeQuery("SELECT seat || guest FROM tickets");
                assert rows.next() && rows.getString(1).equals("a7ann") && !rows.next();
            }
        }
    }
}
