// Calls Python, TypeScript and C aggregates through generated classes, and follows their events.
import com.shop.Account;
import com.shop.Basket;
import com.shop.Notebook;
import com.shop.Odd;
import com.shop.Parcel;
import io.troupe.Client;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Saga;
import io.troupe.Stored;
import io.troupe.Worker;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

public class Caller {
    static final OffsetDateTime AT = OffsetDateTime.parse("2030-01-31T00:00:00Z");

    @ProcessManager("fees")
    @Follows({Parcel.class, Account.class})
    record Fees(CompletableFuture<Long> deposited) {
        @On
        void shipped(Stored<Parcel.Shipped> event, Saga saga) {
            saga.send("fees", Account.deposit((long) event.data().from().length(), null));
        }

        @On
        void paid(Stored<Account.MoneyDeposited> event, Saga saga) {
            deposited.complete(event.data().amount());
        }
    }

    static void check(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }

    static void python(Client client) {
        UUID sku = new UUID(1, 2);
        var price = new BigDecimal("12.50");
        var filled = new Basket.Item(sku, price, Basket.ItemSize.M, List.of(), null, Map.of());
        check(filled, client.send("b", Basket.add(new Basket.Item(sku, price, null, null, null, null), AT)).reply());
        var stock = Map.of(-7L, List.of(LocalDate.of(2030, 2, 1)));
        var item = new Basket.Item(sku, price, Basket.ItemSize.S, List.of(filled), new Basket.Place(3, "c"), stock);
        check(item, client.send("b", Basket.add(item, AT, 1L << 60)).reply());
        check((1L << 60) + 1, client.query("b", Basket.total()).n());
    }

    public static void main(String[] args) {
        Fees fees = new Fees(new CompletableFuture<>());
        try (Client client = Client.create();
                Worker worker = Worker.builder(fees).start()) {
            worker.awaitReady(Duration.ofMinutes(2));
            python(client);
            client.send("fees", Account.open());
            var reply = client.send("p", Parcel.ship("ann", new Parcel.ShipPayCard(42), AT)).reply();
            check(new Parcel.ShipReplyPayCard(42), reply.pay());
            check(1L << 60, reply.weight());
            check(true, reply.note() == null);
            check(3L, fees.deposited().join());
            Object old = client.events(Notebook.class, "old").stream().iterator().next().data();
            check("s", ((Notebook.NoteCreated) old).subject());
            client.send("java", Odd.deleteIt(Odd.None_.VALUE, -2));
            check(new Odd.Echo(Odd.None_.VALUE, -2, "\"\"\"\\" + Character.toString(0x1f600), null, null, null, null),
                    client.events(Odd.class, "java").stream().iterator().next().data());
        }
        try {
            Worker.builder(Basket.class).start().close();
            throw new AssertionError("a worker served a generated class");
        } catch (IllegalArgumentException e) {
            check(true, e.getMessage().contains("has no code"));
        }
    }
}
