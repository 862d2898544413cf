// The examples of the pages on process managers, and of schedules.md.
package sagas;

import io.troupe.*;
import io.troupe.testing.*;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

record Placed(int total) {}
record Approved() {}
record Confirmed(String receipt) {}
record Cancelled() {}

@Aggregate("order")
class Order {
    @Command Placed place(int total) { return new Placed(total); }
    @Command Approved approve() { return new Approved(); }
    @Command Confirmed confirm(String receipt) { return new Confirmed(receipt); }
    @Command Cancelled cancel() { return new Cancelled(); }

    @Evolve void on(Placed event) {}
    @Evolve void on(Approved event) {}
    @Evolve void on(Confirmed event) {}
    @Evolve void on(Cancelled event) {}
}

interface Bank { String charge(int total, String idempotencyKey); }

interface Carrier { String book(String order, String idempotencyKey); }

@ProcessManager("checkout")
@Follows(Order.class)
record Checkout(Bank bank) {
    @On String placed(Stored<Placed> event, Saga saga) {
        String receipt;
        try {
            saga.waitFor(Order.class, event.id(), Approved.class, Duration.ofDays(30));
            receipt = saga.step("charge", String.class, step -> bank.charge(event.data().total(), step.key()));
        } catch (RunException.WaitTimeout | Refused e) {
            saga.send(event.id(), OrderCommands.cancel());
            return "cancelled";
        }
        saga.send(event.id(), OrderCommands.confirm(receipt));
        return "confirmed";
    }
}

@ProcessManager("shipping")
@Follows(Order.class)
record Shipping(Carrier carrier) {
    @On String confirmed(Stored<Confirmed> event, Saga saga) {
        saga.sleep("cool-off", Duration.ofHours(1));
        var limit = new StepOptions.Limit("carrier", "", 10, Duration.ofMillis(20));
        var options = new StepOptions().tries(5).timeout(Duration.ofSeconds(60)).limit(limit);
        try {
            return saga.step("book", String.class, options, step -> carrier.book(event.id(), step.key()));
        } catch (RunException.StepFailed e) {
            return "book by hand";
        }
    }
}

@ProcessManager("checking")
@Follows(Order.class)
class Checking {
    final List<String> checked = new ArrayList<>();

    @On void placed(Stored<Placed> event, Saga saga) {
        // docs: patched
        if (saga.patched("fraud-check")) saga.step("check", step -> check(event.id()));
        // docs: end
    }

    void check(String id) { checked.add(id); }
}

public class Sagas {
    public static void main(String[] args) {
        // docs: test
        var checkout = new Checkout((total, key) -> "r1");
        new SagaFixture(checkout)
                .event(Duration.ofDays(2), Order.class, "o1", new Approved())
                .when(Order.class, "o1", new Placed(500))
                .thenSent(OrderCommands.confirm("r1").to("o1"))
                .thenResult("confirmed");

        new SagaFixture(checkout).when(Order.class, "o1", new Placed(500)) // Nobody approves.
                .thenSent(OrderCommands.cancel().to("o1"));
        // docs: end

        var shipping = new Shipping((order, key) -> "label-" + order);
        new SagaFixture(shipping).when(Order.class, "o1", new Confirmed("r1")).thenResult("label-o1");
        new SagaFixture(shipping).step("book", step -> { throw new IOException("down"); })
                .when(Order.class, "o1", new Confirmed("r1")).thenResult("book by hand");

        var checking = new Checking();
        new SagaFixture(checking).unpatched("fraud-check").when(Order.class, "old", new Placed(500));
        new SagaFixture(checking).when(Order.class, "new", new Placed(500));
        assert checking.checked.equals(List.of("new"));

        try (TestNode node = TestNode.start(Order.class, checkout)) {
            Client client = node.client();
            // docs: result
            RunHandle handle = client.runOf(Checkout.class, client.send("o1", OrderCommands.place(500)));
            client.send("o1", OrderCommands.approve());
            assert handle.result(String.class).equals("confirmed");
            // docs: end
            // docs: schedule
            client.schedules().add("standing-order", "weekly mon 08:00", "o2", OrderCommands.place(500));
            // docs: end
            assert client.schedules().list().get(0).rule().equals("weekly mon 08:00 UTC");
        }
    }
}
