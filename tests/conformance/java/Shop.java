import io.troupe.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import tools.jackson.databind.node.ObjectNode;

/** The application of ../README.md. changes.txt makes its releases. */
public class Shop {
    public static void main(String[] args) {
        String url = "jdbc:sqlite:" + System.getenv("DATABASE");
        Map<String, List<Object>> parts = Map.of(
                "order", List.of(Order.class),
                "process", List.of(Ledger.class, new Fulfil()),
                "depot", List.of(Depot.class),
                "projection", List.of(new JdbcProjection(new Payments(), url)));
        Stream<Object> served = Stream.of(System.getenv("SERVE").split(",")).flatMap(name -> parts.get(name).stream());
        Worker.builder(served.toArray()).name(System.getenv("WORKER")).run();
    }
}

enum Method { card, cash }

record Tax(@Default("0") long cents) {}

record Paid(String ref, String release, Method method, Tax tax, long amount, @Default("0") long bonus) {}

record Seen(String release, long count, long total) {}

class Prices {
    static final long BONUS_WEIGHT = 1;

    static Paid payment(String ref, long amount, long bonus) {
        Method method = amount % 2 != 0 ? Method.cash : Method.card;
        long tax = amount / 10;
        return new Paid(ref, System.getenv("RELEASE"), method, new Tax(tax), amount - tax, bonus);
    }

    static long worth(Paid event) {
        return event.amount() + event.tax().cents() + event.bonus() * BONUS_WEIGHT;
    }
}

@Aggregate("order")
class Order {
    long count;
    long total;

    @Command Reply<Seen> pay(String ref, long amount, @Default("0") long bonus) {
        return Reply.of(seen(), Prices.payment(ref, amount, bonus));
    }

    @Command Reply<Seen> defer(String ref, long amount, long bonus, long delay) {
        return Reply.of(seen(), Timer.after(ref, Duration.ofSeconds(delay), OrderCommands.collect(ref, amount, bonus)));
    }

    @Command Paid collect(String ref, long due, @Default("0") long extra) {
        return Prices.payment(ref, due, extra);
    }

    Seen seen() {
        return new Seen(System.getenv("RELEASE"), count, total);
    }

    @Evolve void on(Paid event) {
        count++;
        total += Prices.worth(event);
    }
}

record Booked(String ref, String step, long value) {}

@Aggregate("ledger")
class Ledger {
    @Command Booked reserve(String ref, long value) {
        return new Booked(ref, "Reserve", value);
    }

    @Command Booked charge(String ref, long value) {
        return new Booked(ref, "Charge", value);
    }

    @Command Booked ship(String ref, long value) {
        return new Booked(ref, "Ship", value);
    }

    @Command Booked audit(String ref, long value) {
        return new Booked(ref, "Audit", value);
    }

    @Evolve void on(Booked event) {}
}

@Aggregate("depot")
class Depot extends Ledger {}

@ProcessManager("fulfil")
@Follows(Order.class)
class Fulfil {
    @On void paid(Stored<Paid> event, Saga saga) {
        String id = event.id();
        String ref = event.data().ref();
        long value = Prices.worth(event.data());
        boolean isHeld = id.startsWith("held");
        var ship = isHeld ? DepotCommands.ship(ref, value) : LedgerCommands.ship(ref, value);
        saga.send(id, LedgerCommands.reserve(ref, value));
        saga.send(id, LedgerCommands.charge(ref, value));
        saga.send(id, ship);
    }
}

@Projection(value = "payments", setup = "CREATE TABLE payments (ref TEXT, value INT)", reset = "DROP TABLE payments")
@Follows({Order.class})
class Payments {
    @On void paid(Stored<Paid> event, Sql db) {
        long worth = Prices.worth(event.data());
        db.update("INSERT INTO payments VALUES (?, ?)", event.data().ref(), worth);
    }
}
