// As shop.py.
import static io.troupe.Refused.require;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import io.troupe.*;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;

record Placed() {}
record Approved() {}
record Noted(String text) {}

@Aggregate("java_order")
class Order {
    boolean approved;

    @Command Placed place() { return new Placed(); }
    @Command Approved approve() { return new Approved(); }
    @Command Noted note(String text) { return new Noted(text); }

    @Command Noted hurry() {
        require(approved, "not approved");
        return new Noted("hurried");
    }

    @Evolve void on(Placed event) {}
    @Evolve void on(Approved event) { approved = true; }
    @Evolve void on(Noted event) {}
}

@ProcessManager("java_fulfilment")
@Follows(Order.class)
record Fulfilment(boolean hangs) {
    static final Duration SOON = Duration.ofMinutes(2);

    String call(String order, String step, String key) throws Exception {
        String point = order + " " + step, receipt = UUID.randomUUID().toString();
        if (hangs && point.equals("retrying ship")) throw new IOException("no response");
        Files.writeString(Path.of("java.steps"), point + " " + key + " " + receipt + "\n", CREATE, APPEND);
        if (hangs && Set.of("charging charge", "charged ship", "declined ship").contains(point)) {
            new CountDownLatch(1).await();
        }
        require(!point.equals("declined charge"), "declined");
        return receipt;
    }

    @On String placed(Stored<Placed> event, Saga saga) {
        String order = event.id(), receipt;
        try {
            saga.send(order, OrderCommands.hurry());
        } catch (Refused expected) {
            // The order is not approved yet.
        }
        saga.send(order + ".parcel", OrderCommands.note("reserved"));
        saga.together(OrderCommands.note("packed").to(order), OrderCommands.note("packed").to(order + ".box"));
        if (order.equals("waiting")) saga.waitFor(Order.class, order, Approved.class);
        try {
            if (order.equals("expiring")) saga.waitFor(Order.class, order, Approved.class, SOON);
        } catch (RunException.WaitTimeout expected) {
            // Nobody approves this order.
        }
        if (order.equals("sleeping")) saga.sleep("cool-off", SOON);
        try {
            receipt = saga.step("charge", String.class, step -> call(order, "charge", step.key()));
        } catch (Refused refusal) {
            receipt = refusal.getMessage();
        }
        if (hangs && order.equals("failing")) throw new IllegalStateException("a defect");
        saga.step("ship", String.class, step -> call(order, "ship", step.key()));
        saga.send(order, OrderCommands.note(receipt));
        return receipt;
    }
}

public class Shop {
    public static void main(String[] args) {
        Worker.run(Order.class, new Fulfilment(System.getenv("SHOP_HANG") != null));
    }
}
