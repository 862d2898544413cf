import static org.axonframework.modelling.command.AggregateCreationPolicy.CREATE_IF_MISSING;
import static org.axonframework.modelling.command.AggregateLifecycle.apply;

import java.util.List;
import org.axonframework.commandhandling.CommandHandler;
import org.axonframework.eventsourcing.EventSourcingHandler;
import org.axonframework.modelling.command.*;

public class Order {
    public record Line(String sku, int quantity, long price) {}
    public record Place(@TargetAggregateIdentifier String id, String customer, List<Line> lines) {}
    public record Confirm(@TargetAggregateIdentifier String id) {}
    public record Pay(@TargetAggregateIdentifier String id, long amount) {}
    public record Cancel(@TargetAggregateIdentifier String id, String reason) {}
    public record Placed(String id, String customer, List<Line> lines, long total) {}
    public record Confirmed() {}
    public record Paid(long amount) {}
    public record Cancelled(String reason) {}

    @AggregateIdentifier private String id;
    private String status = "new";
    private long total;

    @CommandHandler
    @CreationPolicy(CREATE_IF_MISSING)
    void handle(Place place) {
        var lines = place.lines();
        require(status.equals("new"), "the order is placed already");
        require(!lines.isEmpty() && lines.size() <= 400, "needs 1 to 400 lines");
        require(lines.stream().allMatch(l -> l.quantity() > 0), "the quantity must be above 0");
        long sum = lines.stream().mapToLong(l -> l.quantity() * l.price()).sum();
        apply(new Placed(place.id(), place.customer(), lines, sum));
    }

    @CommandHandler
    void handle(Confirm confirm) {
        require(status.equals("placed"), "the order is " + status);
        apply(new Confirmed());
    }

    @CommandHandler
    void handle(Pay pay) {
        require(status.equals("confirmed"), "the order is " + status);
        require(pay.amount() == total, "the total is " + total);
        apply(new Paid(pay.amount()));
    }

    @CommandHandler
    void handle(Cancel cancel) {
        require(status.equals("placed"), "the order is " + status);
        apply(new Cancelled(cancel.reason()));
    }

    @EventSourcingHandler
    void on(Placed placed) {
        id = placed.id();
        status = "placed";
        total = placed.total();
    }

    @EventSourcingHandler void on(Confirmed confirmed) { status = "confirmed"; }
    @EventSourcingHandler void on(Paid paid) { status = "paid"; }
    @EventSourcingHandler void on(Cancelled cancelled) { status = "cancelled"; }

    private static void require(boolean condition, String reason) {
        if (!condition) throw new IllegalStateException(reason);
    }
}
