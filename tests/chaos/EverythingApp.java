import static io.troupe.Refused.require;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.*;
import java.io.FileOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import tools.jackson.databind.node.JsonNodeFactory;

/** everything_app.py in Java. It serves the wallets or, given a file, runs the consumers. */
public class EverythingApp {
    record Booked(long amount, @Default("0") long payments) {}
    record Due(String to, long amount) {}
    record Noted(@Personal("wallet") String address) {}
    record Named(@Personal("wallet") String name) {}
    record Carried(long balance, long payments, @Personal("wallet") String name) {}
    record Closed() {}

    @Aggregate("wallet")
    static class Wallet {
        static final long RATE = Long.parseLong(System.getenv("WALLET_RATE"));

        long balance;
        long payments;
        String name = "";
        long worth;

        @Command Booked book(long amount, @Default("0") long payments) {
            require(balance + amount >= 0, "too little money");
            return new Booked(amount, payments);
        }

        @Command Decision pay(String to, long amount) {
            return Decision.of(book(-amount, 1), new Due(to, amount));
        }

        @Command Decision payLater(String to, long amount, String name) {
            return Decision.of(
                    book(-amount, 1), Timer.after(name, Duration.ofMillis(500), WalletCommands.release(to, amount)));
        }

        @Command Decision mail(String url, String address) {
            return Decision.of(new Noted(address), Effect.post(url).body(address.getBytes(UTF_8)).tries(1));
        }

        @Command Decision close() {
            require(balance == 0 && payments == 0, "it is not empty");
            return Decision.of(new Closed(), Delete.ENTITY);
        }

        @Command Due release(String to, long amount) { return new Due(to, amount); }
        @Command Noted note(String address) { return new Noted(address); }
        @Command Named rename(String name) { return new Named(name); }
        @Command Carried carry() { return new Carried(balance, payments, name); }
        @Query boolean hasRate(long rate) { return worth == balance * rate; }

        @Evolve void on(Booked event) {
            balance += event.amount();
            worth += event.amount() * RATE;
            payments += event.payments();
        }

        @Evolve void on(Carried event) {
            balance = event.balance();
            worth = event.balance() * RATE;
            payments = event.payments();
            name = event.name();
        }

        @Evolve void on(Named event) { name = event.name(); }
        @Evolve void on(Due event) {}
        @Evolve void on(Noted event) {}
        @Evolve void on(Closed event) {}
    }

    @ProcessManager("payments")
    @Follows(Wallet.class)
    record Payments() {
        @On void due(Stored<Due> event, Saga saga) {
            long refund = 0;
            try {
                saga.send(event.data().to(), WalletCommands.book(event.data().amount(), 0));
            } catch (Refused e) {
                refund = event.data().amount();
            }
            saga.send(event.id(), WalletCommands.book(refund, -1));
        }
    }

    @Subscription("reader")
    @Follows(Wallet.class)
    record Reader(String path) {
        @On void changed(Stored<Changed> notice) {}

        @On void write(List<Stored<Object>> events) throws IOException {
            StringBuilder lines = new StringBuilder();
            events.forEach(event -> lines.append(JsonNodeFactory.instance.objectNode()
                    .put("place", event.eventId()).put("id", event.id()).put("seq", event.seq())
                    .put("data", event.data().toString())).append('\n'));
            try (var file = new FileOutputStream(path, true)) {
                file.write(lines.toString().getBytes(UTF_8));
            }
        }
    }

    @Projection(value = "view", setup = "CREATE TABLE seen (id TEXT, seq INT, data TEXT)", reset = "DROP TABLE seen")
    @Follows(Wallet.class)
    record View() {
        @On void forget(Stored<Deleted> event, Sql db) { db.update("DELETE FROM seen WHERE id = ?", event.id()); }

        @On void changed(Stored<Changed> notice, Sql db) {
            db.update("UPDATE seen SET data = '' WHERE id = ?", notice.id());
        }

        @On void row(Stored<Object> event, Sql db) {
            db.update("INSERT INTO seen VALUES (?, ?, ?)", event.id(), event.seq(), event.data().toString());
        }
    }

    public static void main(String[] args) {
        if (args.length > 0) {
            Worker.run(new Reader(args[0]), new JdbcProjection(new View(), "jdbc:sqlite:" + args[0] + ".db"));
        } else {
            Worker.run(Wallet.class, new Unique("name", Wallet.class), new Payments());
        }
    }
}
