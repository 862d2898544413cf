// The examples of worker-projections.md, subscriptions.md, outlets.md and inlets.md.
package consumers;

import io.troupe.*;
import io.troupe.testing.*;
import java.time.Duration;
import java.util.*;
import tools.jackson.databind.ObjectMapper;

record Placed(int total) {}

record Paid(int amount) {}

@Aggregate("order")
class Order {
    @Command Placed place(int total) { return new Placed(total); }
    @Command Paid pay(int amount) { return new Paid(amount); }
    @Evolve void on(Placed event) {}
    @Evolve void on(Paid event) {}
}

@Projection(value = "orders", reset = "DROP TABLE orders",
        setup = "CREATE TABLE orders (id TEXT PRIMARY KEY, total INT)")
@Follows(Order.class)
class Orders {
    @On void placed(Stored<Placed> event, Sql db) {
        db.update("INSERT INTO orders VALUES (?, ?)", event.id(), event.data().total());
    }
}

@Subscription("totals")
@Follows(Order.class)
record Totals(Map<String, Integer> cache) {
    @On void placed(List<Stored<Placed>> events) {
        events.forEach(event -> cache.put(event.id(), event.data().total()));
    }
    @On void deleted(Stored<Deleted> event) { cache.remove(event.id()); }
}

public class Consumers {
    public static void main(String[] args) throws Exception {
        // docs: project
        try (var fixture = new ProjectionFixture(new Orders(), "jdbc:sqlite::memory:")) {
            Sql db = fixture.given(Order.class, "o1", new Placed(250)).sql();
            assert db.query("SELECT * FROM orders").equals(List.of(List.of("o1", 250)));
        }
        // docs: end

        // docs: deliver
        var cache = new HashMap<String, Integer>();
        var fixture = new SubscriptionFixture(new Totals(cache)).given(Order.class, "o1", new Placed(250));
        assert fixture.deliver(() -> cache.get("o1")) == 250;
        // docs: end

        // docs: payments
        var payments = new Mapper("payments", message -> {
            var value = message.get("value");
            if (!value.get("status").asString().equals("paid")) return null;
            return OrderCommands.pay(value.get("cents").asInt()).to(value.get("order").asString());
        });
        // docs: end

        // docs: public
        var publicOrders = new Mapper("public_orders", event -> switch (event.get("event").asString()) {
            case "Placed" -> Map.of("event", "OrderReceived", "data", Map.of("total", event.at("/data/total")));
            case "$Deleted" -> Map.of();
            default -> null;
        });
        // docs: end

        var json = new ObjectMapper();
        var paid = json.valueToTree(Map.of("value", Map.of("status", "paid", "order", "o1", "cents", 5)));
        assert payments.function().apply(paid) instanceof Part<?>;
        var placed = json.valueToTree(Map.of("event", "Placed", "data", Map.of("total", 5)));
        assert json.valueToTree(publicOrders.function().apply(placed)).at("/data/total").asInt() == 5;

        var orders = new JdbcProjection(new Orders(), "jdbc:sqlite:consumers.db");
        try (TestNode node = TestNode.start(Order.class, orders)) {
            var client = node.client();
            // docs: wait
            var sent = client.send("o1", OrderCommands.place(250));
            orders.await(sent.position(), Duration.ofSeconds(10));
            // docs: end
        }
    }
}
