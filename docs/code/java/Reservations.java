// The last example of payments.md: the shop's saga, which reserves an order's stock.
package reservations;

import static io.troupe.Refused.require;

import io.troupe.*;
import io.troupe.testing.TestNode;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.stream.Stream;

record Line(String sku, int quantity) {}
record Placed(List<Line> lines) {}
record Confirmed() {}
record Cancelled(String reason) {}

@Aggregate("order")
class Order {
    String status = "new";

    @Command(on = Command.Entities.NEW) Placed place(List<Line> lines) {
        require(!lines.isEmpty(), "an order needs a line");
        return new Placed(lines);
    }

    @Command Confirmed confirm() { return new Confirmed(); }
    @Command Cancelled cancel(String reason) { return new Cancelled(reason); }

    @Evolve void on(Placed event) { status = "placed"; }
    @Evolve void on(Confirmed event) { status = "confirmed"; }
    @Evolve void on(Cancelled event) { status = "cancelled: " + event.reason(); }
}

record Added(int quantity) {}
record Reserved(int quantity) {}

@Aggregate("stock")
class Stock {
    int available;

    @Command Added add(int quantity) { return new Added(quantity); }

    @Command Reserved reserve(int quantity) {
        require(0 < quantity && quantity <= available, "only " + available + " left");
        return new Reserved(quantity);
    }

    @Evolve void on(Added event) { available += event.quantity(); }
    @Evolve void on(Reserved event) { available -= event.quantity(); }
}

@ProcessManager("fulfilment")
@Follows(Order.class)
class Fulfilment {
    @On void placed(Stored<Placed> event, Saga saga) {
        var wanted = new LinkedHashMap<String, Integer>();
        for (Line line : event.data().lines()) wanted.merge(line.sku(), line.quantity(), Integer::sum);
        var skus = List.copyOf(wanted.keySet());
        int at = 0;
        try {
            for (; at < skus.size(); at += 7) { // A call has at most 8 parts, and the last call confirms the order too.
                var parts = new ArrayList<Part<?>>();
                for (String sku : skus.subList(at, Math.min(at + 7, skus.size()))) {
                    parts.add(StockCommands.reserve(wanted.get(sku)).to(sku));
                }
                if (at + 7 >= skus.size()) parts.add(OrderCommands.confirm().to(event.id()));
                saga.together(parts);
            }
        } catch (Refused refusal) { // Only an order of more than 7 articles has any to give back.
            for (String sku : skus.subList(0, at)) saga.send(sku, StockCommands.add(wanted.get(sku)));
            saga.send(event.id(), OrderCommands.cancel(refusal.reason()));
        }
    }
}

public class Reservations {
    public static void main(String[] args) {
        try (TestNode node = TestNode.start(Order.class, Stock.class, new Fulfilment())) {
            Client client = node.client();
            for (String sku : "abcdefgh".split("")) client.send(sku, StockCommands.add(2));
            check(client, "aahhh", "cancelled: only 2 left", "22222222");
            check(client, "abcdefghhh", "cancelled: only 2 left", "22222222");
            check(client, "abcdefghh", "confirmed", "11111110");
            check(client, "abcdefg", "confirmed", "00000000");
        }
    }

    /** Orders one piece for each letter, and asserts the order's status and the stock of the articles a to h. */
    static void check(Client client, String letters, String status, String stock) {
        var lines = Stream.of(letters.split("")).map(sku -> new Line(sku, 1)).toList();
        client.runOf(Fulfilment.class, client.send(letters, OrderCommands.place(lines))).await();
        assert client.state(Order.class, letters).status.equals(status) : letters;
        var left = Stream.of("abcdefgh".split("")).map(sku -> "" + client.state(Stock.class, sku).available).toList();
        assert String.join("", left).equals(stock) : left;
    }
}
