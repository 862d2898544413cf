import static io.troupe.Refused.require;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Evolve;
import io.troupe.Query;
import io.troupe.Reply;
import java.util.HashMap;
import java.util.Map;

@Aggregate("cart")
public class Cart {
    record ItemAdded(String item, int quantity) {}
    record QuantityChanged(String item, int quantity, int before) {}
    record ItemRemoved(String item, int before) {}
    record CheckedOut() {}
    record Summary(Map<String, Integer> items, boolean checkedOut) {}

    Map<String, Integer> items = new HashMap<>();
    boolean checkedOut;

    // docs: add
    @Command Reply<Summary> add(String item, int quantity) {
        require(!checkedOut, "the cart is checked out");
        require(!items.containsKey(item), item + " is in the cart already");
        require(quantity > 0, "the quantity must be above 0");
        return Reply.after(new ItemAdded(item, quantity), this::summary);
    }
    // docs: end

    @Command Reply<Summary> change(String item, int quantity) {
        require(!checkedOut, "the cart is checked out");
        require(items.containsKey(item), item + " is not in the cart");
        require(quantity > 0, "the quantity must be above 0");
        return Reply.after(new QuantityChanged(item, quantity, items.get(item)), this::summary);
    }

    @Command Reply<Summary> remove(String item) {
        require(!checkedOut, "the cart is checked out");
        if (!items.containsKey(item)) return Reply.of(summary());
        return Reply.after(new ItemRemoved(item, items.get(item)), this::summary);
    }

    @Command Reply<Summary> checkOut() {
        require(!checkedOut, "the cart is checked out");
        require(!items.isEmpty(), "the cart is empty");
        return Reply.after(new CheckedOut(), this::summary);
    }

    @Query Summary summary() { return new Summary(items, checkedOut); }

    // docs: add
    @Evolve void on(ItemAdded event) { items.put(event.item(), event.quantity()); }
    // docs: end
    @Evolve void on(QuantityChanged event) { items.put(event.item(), event.quantity()); }
    @Evolve void on(ItemRemoved event) { items.remove(event.item()); }
    @Evolve void on(CheckedOut event) { checkedOut = true; }
}
