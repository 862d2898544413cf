import java.util.HashMap;
import java.util.Map;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.cluster.sharding.typed.javadsl.EntityTypeKey;
import org.apache.pekko.pattern.StatusReply;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.CommandHandler;
import org.apache.pekko.persistence.typed.javadsl.Effect;
import org.apache.pekko.persistence.typed.javadsl.EventHandler;
import org.apache.pekko.persistence.typed.javadsl.EventSourcedBehavior;

public class PekkoCart extends EventSourcedBehavior<PekkoCart.Command, PekkoCart.Event, PekkoCart.Summary> {
    public interface Command { ActorRef<StatusReply<Summary>> replyTo(); }
    // docs: add
    public record Add(String item, int quantity, ActorRef<StatusReply<Summary>> replyTo) implements Command {}
    // docs: end
    public record Change(String item, int quantity, ActorRef<StatusReply<Summary>> replyTo) implements Command {}
    public record Remove(String item, ActorRef<StatusReply<Summary>> replyTo) implements Command {}
    public record CheckOut(ActorRef<StatusReply<Summary>> replyTo) implements Command {}
    public record Get(ActorRef<StatusReply<Summary>> replyTo) implements Command {}

    public interface Event {}
    public record ItemAdded(String item, int quantity) implements Event {}
    public record QuantityChanged(String item, int quantity, int before) implements Event {}
    public record ItemRemoved(String item, int before) implements Event {}
    public record CheckedOut() implements Event {}

    public record Summary(Map<String, Integer> items, boolean checkedOut) {
        Summary with(String item, Integer quantity) {
            Map<String, Integer> next = new HashMap<>(items);
            next.compute(item, (key, old) -> quantity);
            return new Summary(next, checkedOut);
        }
    }

    static final EntityTypeKey<Command> KEY = EntityTypeKey.create(Command.class, "cart");

    PekkoCart(String id) { super(PersistenceId.of(KEY.name(), id)); }

    @Override public Summary emptyState() { return new Summary(Map.of(), false); }

    @Override public CommandHandler<Command, Event, Summary> commandHandler() {
        var builder = newCommandHandlerBuilder();
        builder.forAnyState().onCommand(Get.class, this::show);
        builder.forState(Summary::checkedOut).onAnyCommand(command -> refuse(command, "the cart is checked out"));
        builder.forAnyState()
                .onCommand(Add.class, this::add)
                .onCommand(Change.class, this::change)
                .onCommand(Remove.class, this::remove)
                .onCommand(CheckOut.class, this::checkOut);
        return builder.build();
    }

    // docs: add
    Effect<Event, Summary> add(Summary cart, Add add) {
        if (cart.items().containsKey(add.item())) return refuse(add, add.item() + " is in the cart already");
        if (add.quantity() <= 0) return refuse(add, "the quantity must be above 0");
        return persist(add, new ItemAdded(add.item(), add.quantity()));
    }
    // docs: end

    Effect<Event, Summary> change(Summary cart, Change change) {
        if (!cart.items().containsKey(change.item())) return refuse(change, change.item() + " is not in the cart");
        if (change.quantity() <= 0) return refuse(change, "the quantity must be above 0");
        return persist(change, new QuantityChanged(change.item(), change.quantity(), cart.items().get(change.item())));
    }

    Effect<Event, Summary> remove(Summary cart, Remove remove) {
        if (!cart.items().containsKey(remove.item())) return show(cart, remove);
        return persist(remove, new ItemRemoved(remove.item(), cart.items().get(remove.item())));
    }

    Effect<Event, Summary> checkOut(Summary cart, CheckOut checkOut) {
        if (cart.items().isEmpty()) return refuse(checkOut, "the cart is empty");
        return persist(checkOut, new CheckedOut());
    }

    Effect<Event, Summary> persist(Command command, Event event) {
        return Effect().persist(event).thenReply(command.replyTo(), StatusReply::success);
    }

    Effect<Event, Summary> show(Summary cart, Command command) {
        return Effect().reply(command.replyTo(), StatusReply.success(cart));
    }

    Effect<Event, Summary> refuse(Command command, String reason) {
        return Effect().reply(command.replyTo(), StatusReply.error(reason));
    }

    @Override public EventHandler<Summary, Event> eventHandler() {
        return newEventHandlerBuilder().forAnyState()
                .onEvent(ItemAdded.class, (cart, event) -> cart.with(event.item(), event.quantity()))
                .onEvent(QuantityChanged.class, (cart, event) -> cart.with(event.item(), event.quantity()))
                .onEvent(ItemRemoved.class, (cart, event) -> cart.with(event.item(), null))
                .onEvent(CheckedOut.class, (cart, event) -> new Summary(cart.items(), true))
                .build();
    }
}
