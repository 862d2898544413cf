// The examples of saga-signals.md: sagas that wait for people and for time.
package signals;

import static io.troupe.Refused.require;

import io.troupe.*;
import io.troupe.testing.*;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;

record Opened() {}

// docs: signals
sealed interface Signal {}
record Arrived(String name) implements Signal {}
record Closed() implements Signal {}
// docs: end

@Aggregate("party")
class Party {
    @Command(on = Command.Entities.NEW) Opened open() { return new Opened(); }
    @Command Arrived arrive(String name) { return new Arrived(name); }
    @Command Closed close() { return new Closed(); }

    @Evolve void on(Opened event) {}
    @Evolve void on(Arrived event) {}
    @Evolve void on(Closed event) {}
}

@ProcessManager("greeter")
@Follows(Party.class)
class Greeter {
    @On String opened(Stored<Opened> event, Saga saga) {
        var greetings = new ArrayList<String>();
        // Each wait continues after the last match.
        while (saga.waitFor(Party.class, event.id(), Signal.class).data() instanceof Arrived guest) {
            greetings.add("Hello, " + guest.name());
        }
        return String.join("\n", greetings);
    }
}

record Requested(int amount) {}
record Decided(boolean approved) {}

@Aggregate("expense")
class Expense {
    boolean decided;

    @Command(on = Command.Entities.NEW) Requested request(int amount) { return new Requested(amount); }

    @Command(on = Command.Entities.EXISTING) Decided decide(boolean approved) {
        require(!decided, "the expense is decided already");
        return new Decided(approved);
    }

    @Command Optional<Decided> expire() { return decided ? Optional.empty() : Optional.of(new Decided(false)); }

    @Evolve void on(Requested event) {}
    @Evolve void on(Decided event) { decided = true; }
}

@ProcessManager("approval")
@Follows(Expense.class)
record Approval(Consumer<String> approver) {
    @On String requested(Stored<Requested> event, Saga saga) {
        saga.step("ask", step -> approver.accept("Please approve " + event.data().amount() + " for " + event.id()));
        Stored<Decided> decision;
        try {
            decision = saga.waitFor(Expense.class, event.id(), Decided.class, Duration.ofDays(3));
        } catch (RunException.WaitTimeout e) {
            if (saga.send(event.id(), ExpenseCommands.expire()).events() > 0) return "expired";
            decision = saga.waitFor(Expense.class, event.id(), Decided.class); // It came in the last moment.
        }
        return decision.data().approved() ? "approved" : "rejected";
    }
}

record SignedUp(String email) {}

@Aggregate("member")
class Member {
    @Command(on = Command.Entities.NEW) SignedUp signUp(String email) { return new SignedUp(email); }

    @Evolve void on(SignedUp event) {}
}

interface Mailer { void send(String to, String text, String idempotencyKey); }

@ProcessManager("reminders")
@Follows(Member.class)
record Reminders(Mailer mailer) {
    @On void signedUp(Stored<SignedUp> event, Saga saga) {
        for (int month = 1; month <= 12; month++) {
            saga.sleep("a month", Duration.ofDays(30));
            String text = "You joined " + 30 * month + " days ago";
            saga.step("remind-" + month, step -> mailer.send(event.data().email(), text, step.key()));
        }
    }
}

record Armed(Instant at) {}
record Moved(Instant at) {}

@Aggregate("alarm")
class Alarm {
    @Command(on = Command.Entities.NEW) Armed arm(Instant at) { return new Armed(at); }
    @Command(on = Command.Entities.EXISTING) Moved move(Instant at) { return new Moved(at); }

    @Evolve void on(Armed event) {}
    @Evolve void on(Moved event) {}
}

@ProcessManager("ringing")
@Follows(Alarm.class)
class Ringing {
    @On Instant armed(Stored<Armed> event, Saga saga) {
        Instant at = event.data().at();
        while (true) {
            try {
                at = saga.waitFor(Alarm.class, event.id(), Moved.class, Duration.between(saga.now(), at)).data().at();
            } catch (RunException.WaitTimeout e) {
                return saga.now();
            }
        }
    }
}

public class Signals {
    public static void main(String[] args) {
        var asked = new CopyOnWriteArrayList<String>();
        var mails = new CopyOnWriteArrayList<String>();
        var reminders = new Reminders((to, text, key) -> mails.add(to + ": " + text));
        try (TestNode node = TestNode.start(Party.class, Expense.class, Member.class, Alarm.class,
                new Greeter(), new Approval(asked::add), reminders, new Ringing())) {
            greetsEachGuest(node.client());
            approvesRejectsAndExpires(node, asked);
            ringsAtTheLatestTime(node);
            remindsForAYear(node, mails);
        }
        // The fixture's commands store no events, so to the run the decision has come before the expiry.
        new SagaFixture(new Approval(text -> {})).event(Duration.ofDays(4), Expense.class, "e1", new Decided(true))
                .when(Expense.class, "e1", new Requested(5))
                .thenSent(ExpenseCommands.expire().to("e1"))
                .thenResult("approved");
    }

    static void greetsEachGuest(Client client) {
        RunHandle run = client.runOf(Greeter.class, client.send("p1", PartyCommands.open()));
        client.send("p1", PartyCommands.arrive("Ann"));
        client.send("p1", PartyCommands.arrive("Bob"));
        client.send("p1", PartyCommands.close());
        assert run.result(String.class).equals("Hello, Ann\nHello, Bob");
    }

    static void approvesRejectsAndExpires(TestNode node, List<String> asked) {
        Client client = node.client();
        List<RunHandle> runs = List.of("e1", "e2", "e3").stream()
                .map(id -> client.runOf(Approval.class, client.send(id, ExpenseCommands.request(5)))).toList();
        node.advance(Duration.ofHours(71));
        assert asked.size() == 3 && asked.contains("Please approve 5 for e1") : asked;
        client.send("e1", ExpenseCommands.decide(true));
        client.send("e2", ExpenseCommands.decide(false));
        node.advance(Duration.ofHours(2));
        var results = runs.stream().map(run -> run.result(String.class)).toList();
        assert results.equals(List.of("approved", "rejected", "expired")) : results;
    }

    static void ringsAtTheLatestTime(TestNode node) {
        Client client = node.client();
        Instant now = node.awaitIdle();
        Instant later = now.plus(Duration.ofHours(5));
        RunHandle run = client.runOf(Ringing.class, client.send("a1", AlarmCommands.arm(now.plusSeconds(3600))));
        client.send("a1", AlarmCommands.move(later));
        node.advance(Duration.ofHours(4));
        assert run.status().state().equals("waiting") : run.status();
        node.advance(Duration.ofHours(2));
        Instant rang = run.result(Instant.class);
        assert !rang.isBefore(later) && rang.isBefore(later.plusSeconds(60)) : rang;

        RunHandle overdue = client.runOf(Ringing.class, client.send("a2", AlarmCommands.arm(now)));
        assert overdue.result(Instant.class).isAfter(later);
    }

    static void remindsForAYear(TestNode node, List<String> mails) {
        node.client().send("m1", MemberCommands.signUp("ann@example.org"));
        node.advance(Duration.ofDays(31));
        assert mails.equals(List.of("ann@example.org: You joined 30 days ago")) : mails;
        node.advance(Duration.ofDays(400));
        assert mails.size() == 12 && mails.get(11).endsWith("360 days ago") : mails;
    }
}
