import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Decision;
import io.troupe.Default;
import io.troupe.Delete;
import io.troupe.Effect;
import io.troupe.Evolve;
import io.troupe.Follows;
import io.troupe.Inline;
import io.troupe.JdbcProjection;
import io.troupe.Name;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Projection;
import io.troupe.Query;
import io.troupe.Refused;
import io.troupe.Reply;
import io.troupe.RunException;
import io.troupe.Saga;
import io.troupe.Sql;
import io.troupe.Stored;
import io.troupe.Subscription;
import io.troupe.Timer;
import io.troupe.Worker;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import tools.jackson.databind.JsonNode;

/** The program of the protocol rows; see ../README.md. */
public class Protocol {
    record Line(String sku, long price, @Default("1") long count) {}

    enum Colour {
        @Name("red")
        RED,
        @Name("green")
        GREEN
    }

    sealed interface Method {}

    @Name("card")
    record Card(String last4) implements Method {}

    @Name("cash")
    record Cash() implements Method {}

    @Inline
    record Pair(String first, long second) {}

    record Values(
            @Default("[]") List<String> text,
            @Default("[]") List<Boolean> flag,
            @Default("[]") List<Long> integer,
            @Default("[]") List<Long> int64,
            @Default("[]") List<Double> real,
            @Default("[]") List<BigDecimal> decimal,
            @Default("[]") List<byte[]> binary,
            @Default("[]") List<UUID> uuid,
            @Default("[]") List<Instant> instant,
            @Default("[]") List<LocalDate> day,
            @Default("[]") List<LocalTime> clock,
            @Default("[]") List<Duration> duration,
            @Default("[]") List<Colour> colour,
            @Default("[]") List<Optional<Long>> maybe,
            @Default("[]") List<List<Long>> sequence,
            @Default("[]") List<Set<String>> distinct,
            @Default("[]") List<Pair> pair,
            @Default("[]") List<Map<String, Long>> named,
            @Default("[]") List<Map<Long, String>> numbered,
            @Default("[]") List<Line> line,
            @Default("[]") List<Method> method,
            @Default("[]") List<JsonNode> anything) {}

    record Kept(Values values) {}

    @Aggregate("sample")
    static class Sample {
        Values values;

        @Command
        Kept put(Values values) {
            return new Kept(values);
        }

        @Query
        Values get() {
            return values;
        }

        @Evolve
        void on(Kept event) {
            values = event.values();
        }
    }

    @ProcessManager("copy")
    @Follows(Sample.class)
    static class Copy {
        @On
        void kept(Stored<Kept> event, Saga saga) {
            if (!event.id().startsWith("copy-")) {
                saga.send("copy-" + event.id(), SampleCommands.put(event.data().values()));
            }
        }
    }

    sealed interface WalletEvent {}

    record Changed(long amount) implements WalletEvent {}

    record Noted(String text) implements WalletEvent {}

    record Requested(String to, long amount) implements WalletEvent {}

    record Applied() implements WalletEvent {}

    record Funds(long balance) {}

    record InsufficientFunds(long balance) {}

    @Aggregate("wallet")
    static class Wallet {
        long balance;
        List<String> notes = new ArrayList<>();

        @Command
        Reply<Funds> deposit(long amount) {
            return Reply.after(new Changed(amount), this::get);
        }

        @Command
        Reply<Funds> withdraw(long amount) {
            Refused.require(amount <= balance, "only " + balance + " left", new InsufficientFunds(balance));
            return Reply.after(new Changed(-amount), this::get);
        }

        @Command
        Noted note(String text, int times) {
            return new Noted(text.repeat(times));
        }

        @Command
        Decision fail() {
            throw new IllegalStateException("a defect");
        }

        @Command(alone = false)
        Decision guard() {
            return Decision.of();
        }

        @Command
        Delete close() {
            return Delete.ENTITY;
        }

        @Command
        Timer remind(String name, long seconds) {
            return Timer.after(name, Duration.ofSeconds(seconds), WalletCommands.note(name, 1));
        }

        @Command
        Timer forget(String name) {
            return Timer.clear(name);
        }

        @Command
        Effect notify(String url, String ref) {
            return Effect.request("PUT", url)
                    .header("X-Suite", "yes")
                    .json(Map.of("ref", ref))
                    .tries(2)
                    .handled(402)
                    .outcome(WalletCommands.notifiedOutcome(ref));
        }

        @Command
        Noted notified(String ref, boolean ok, int status, int tries, String body) {
            return new Noted(ref + (ok ? " done " : " failed ") + status + " " + tries + " " + body);
        }

        @Command
        Requested transfer(String to, long amount) {
            return new Requested(to, amount);
        }

        @Command
        Applied apply() {
            return new Applied();
        }

        @Query
        Funds get() {
            return new Funds(balance);
        }

        @Evolve
        void on(WalletEvent event) {
            if (event instanceof Changed changed) {
                balance += changed.amount();
            } else if (event instanceof Noted noted) {
                notes.add(noted.text());
            }
        }
    }

    static void append(String variable, String format, Object... values) throws IOException {
        Files.writeString(
                Path.of(System.getenv(variable)),
                format.formatted(values),
                StandardOpenOption.CREATE,
                StandardOpenOption.APPEND);
    }

    @ProcessManager("transfer")
    @Follows(Wallet.class)
    static class Transfer {
        @On
        void requested(Stored<Requested> event, Saga saga) {
            long amount = event.data().amount();
            var parts = List.of(
                    WalletCommands.deposit(amount).to(event.data().to()),
                    WalletCommands.withdraw(amount).to(event.id()));
            String text;
            try {
                text = "moved, " + ((Funds) saga.together(parts).get(1).reply()).balance() + " left";
            } catch (Refused refusal) {
                text = "refused part " + parts.indexOf(refusal.failedPart().orElseThrow());
            }
            saga.send(event.id(), WalletCommands.note(text, 1));
        }
    }

    @ProcessManager("approval")
    @Follows(Wallet.class)
    static class Approval {
        @On
        String applied(Stored<Applied> event, Saga saga) {
            String checker = saga.step("check", String.class, step -> {
                append("CALLS", "[\"%s\",%d,\"%s\"]%n", event.id(), step.attempt(), step.key());
                if (step.attempt() == 1) {
                    throw new IOException("the first attempt fails");
                }
                return System.getenv("WORKER");
            });
            String text;
            try {
                text = saga.waitFor(Wallet.class, event.id(), Noted.class)
                        .data()
                        .text();
            } catch (RunException.Cancelled e) {
                saga.send(event.id(), WalletCommands.note("cancelled", 1));
                throw e;
            }
            if (text.equals("overdraw")) {
                saga.send(event.id(), WalletCommands.withdraw(1));
            } else if (text.equals("throw")) {
                throw new IllegalStateException("a defect");
            }
            return text + " " + checker;
        }
    }

    @Projection(
            value = "changes",
            setup = "CREATE TABLE changes (id TEXT, seq INT, amount INT)",
            reset = "DROP TABLE changes")
    @Follows(Wallet.class)
    static class Changes {
        @On
        void changed(Stored<Changed> event, Sql db) {
            db.update(
                    "INSERT INTO changes VALUES (?, ?, ?)",
                    event.id(),
                    event.seq(),
                    event.data().amount());
        }
    }

    @Subscription("deliveries")
    @Follows(Wallet.class)
    static class Deliveries {
        @On
        void changed(List<Stored<Changed>> events) throws IOException {
            for (Stored<Changed> event : events) {
                append(
                        "DELIVERED",
                        "[\"%s\",%d,%d]%n",
                        event.id(),
                        event.seq(),
                        event.data().amount());
            }
        }
    }

    public static void main(String[] args) {
        var changes = new JdbcProjection(new Changes(), "jdbc:sqlite:" + System.getenv("DATABASE"));
        Worker.builder(
                        Sample.class,
                        Wallet.class,
                        new Copy(),
                        new Transfer(),
                        new Approval(),
                        changes,
                        new Deliveries())
                .name(System.getenv("WORKER"))
                .run();
    }
}
