// Personal fields, a command that deletes its entity, and a carry command (personal-data.md, removing.md).
package erasure;

import static io.troupe.testing.AggregateFixture.given;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Decision;
import io.troupe.Delete;
import io.troupe.Evolve;
import io.troupe.Personal;
import java.time.LocalDate;

// docs: markers
record Placed(
        String customerId,
        @Personal(value = "customer", by = "customerId") String address,
        @Personal(value = "customer", by = "customerId", standIn = "\"1900-01-01\"") LocalDate born) {}

// The address belongs to the customerId of the order's latest event that has one.
record Shipped(@Personal(value = "customer", by = "customerId") String address) {}

@Aggregate(value = "order", personalMetadata = @Personal(value = "customer", field = "ip", by = "customerId"))
class Order {
    String address = "";

    @Command Shipped ship() { return new Shipped(address); }

    @Evolve void on(Placed event) { address = event.address(); }
    @Evolve void on(Shipped event) {}
}
// docs: end

record Scrapped() {}

record CarriedOver(int reading) {}

@Aggregate("meter")
class Meter {
    int reading;

    // docs: delete
    @Command Decision scrap() { return Decision.of(new Scrapped(), Delete.ENTITY); }
    // docs: end

    // docs: carry
    @Command CarriedOver carryOver() { return new CarriedOver(reading); }

    @Evolve void on(CarriedOver event) { reading = event.reading(); }
    // docs: end

    @Evolve void on(Scrapped event) {}
}

public class Erasure {
    public static void main(String[] args) {
        given(Order.class, new Placed("42", "1 High St", LocalDate.of(1990, 5, 1)))
                .when(OrderCommands.ship())
                .then(new Shipped("1 High St"));
        given(Meter.class, new CarriedOver(7)).when(MeterCommands.carryOver()).then(new CarriedOver(7));
        // docs: delete-test
        given(Meter.class).when(MeterCommands.scrap()).then(new Scrapped(), Delete.ENTITY);
        // docs: end
    }
}
