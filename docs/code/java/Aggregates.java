package aggregates;

import static io.troupe.Refused.require;
import static io.troupe.testing.AggregateFixture.given;
import static io.troupe.testing.AggregateFixture.together;

import io.troupe.*;
import io.troupe.testing.TestNode;
import java.util.*;
import tools.jackson.databind.node.ObjectNode;

// docs: stock
record Added(long quantity) {}
record Reserved(long quantity) {}

@Aggregate("stock")
class Stock {
    long available;

    @Command Added add(long quantity) {
        require(quantity > 0, "a quantity must be positive");
        return new Added(quantity);
    }

    @Command Reserved reserve(long quantity) {
        require(quantity > 0, "a quantity must be positive");
        require(quantity <= available, "only " + available + " left");
        return new Reserved(quantity);
    }

    @Query long left() { return available; }

    @Evolve void on(Added event) { available += event.quantity(); }
    @Evolve void on(Reserved event) { available -= event.quantity(); }
}
// docs: end

@Event(version = 2)
record Paid(long cents, @Default("EUR") String currency) {
    @Upcast(from = 1)
    static ObjectNode inCents(ObjectNode old) { return old.put("cents", old.remove("euros").asLong() * 100); }
}

record TooMuch(long due) {}

@Aggregate("invoice")
class Invoice {
    long due = 500;

    @Command Paid pay(long cents) {
        // docs: refuse
        require(cents <= due, "only " + due + " due", new TooMuch(due)); // in the command
        // docs: end
        return new Paid(cents, "EUR");
    }

    @Evolve void on(Paid event) { due -= event.cents(); }
}

@Event(version = 2)
record Registered(@Personal("customer") String name, @Default("en") String language) {
    @Upcast(from = 1, personal = @Personal(value = "customer", field = "surname"))
    static ObjectNode renamed(ObjectNode old) { return old.set("name", old.remove("surname")); }
}

@Aggregate("user")
class User {
    String name = "";

    @Command Registered register(String name) { return new Registered(name, "en"); }

    @Evolve void on(Registered event) { name = event.name(); }
}

/** The examples of the pages on aggregates, clients, transactions, unique values, metadata, upcasting and tests. */
public class Aggregates {
    // docs: unique
    static final Unique USERNAME = new Unique("username", User.class);
    // docs: end
    static final List<Object> SEEN = new ArrayList<>();

    static void print(Object... values) { SEEN.addAll(List.of(values)); }

    static void withoutANode() {
        // docs: given
        given(Stock.class, new Added(3)).when(StockCommands.reserve(2)).then(new Reserved(2));
        given(Stock.class, new Added(3)).when(StockCommands.reserve(4)).thenRefused("only 3 left");
        // docs: end
        // docs: given-together
        var tea = given(Stock.class, new Added(3)).withId("tea");
        var cup = given(Stock.class).withId("cup");
        together(tea.part(StockCommands.reserve(1)), cup.part(StockCommands.reserve(1))).thenRefused("only 0 left");
        // docs: end
        assert given(Invoice.class).andStored("Paid", 1, "{\"euros\":2}").state().due == 300;
        assert given(User.class).andStored("Registered", 1, "{\"surname\":\"Lee\"}").state().name.equals("Lee");
    }

    static void withAClient(Client client) {
        // docs: send
        client.send("tea", StockCommands.add(3), new SendOptions().commandId("delivery-17"));
        try {
            client.send("tea", StockCommands.reserve(4));
        } catch (Refused refusal) {
            print(refusal.reason()); // only 3 left
        }
        print(client.query("tea", StockCommands.left())); // 3
        // docs: end
        // docs: read
        client.events(Stock.class, "tea").stream().forEach(event -> print(event.seq(), event.data()));
        client.feed(Stock.class).stream().forEach(event -> print(event.id(), event.resume()));
        // docs: end
        assert SEEN.subList(0, 5).equals(List.of("only 3 left", 3L, 1L, new Added(3), "tea")) : SEEN;
        SEEN.clear();
        // docs: together
        try {
            client.together(StockCommands.reserve(1).to("tea"), StockCommands.reserve(1).to("cup"));
        } catch (Refused refusal) {
            print(refusal.failedPart().orElseThrow().entity(), refusal.reason()); // stock/cup only 0 left
        }
        // docs: end
        // docs: metadata
        client.send("cup", StockCommands.add(1), new SendOptions().metadata(Map.of("user", "ann")));
        client.events(Stock.class, "cup").stream().forEach(event -> print(event.metadata().get("user")));
        // docs: end
        // docs: catch
        try { // in the caller
            client.send("i1", InvoiceCommands.pay(600));
        } catch (Refused refusal) {
            print(refusal.as(TooMuch.class).orElseThrow(() -> refusal).due());
        }
        // docs: end
        // docs: unique
        client.together(UserCommands.register("Ann").to("u1"), USERNAME.claim("Ann", "u1"));
        print(USERNAME.owner(client, "ann").orElseThrow()); // u1
        // docs: end
        assert SEEN.equals(List.of("stock/cup", "only 0 left", "ann", 500L, "u1")) : SEEN;
    }

    public static void main(String[] arguments) {
        withoutANode();
        try (TestNode node = TestNode.start(Stock.class, Invoice.class, User.class, USERNAME)) {
            withAClient(node.client());
        }
    }
}
