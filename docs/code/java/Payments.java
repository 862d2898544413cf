// The examples of payments.md: a card payment and a transfer, each with its compensation.
package payments;

import static io.troupe.Refused.require;

import io.troupe.*;
import io.troupe.testing.SagaFixture;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

record Placed(int total) {}
record Confirmed(String receipt) {}
record Cancelled(String reason) {}

@Aggregate("order")
class Order {
    boolean cancelled;

    @Command Placed place(int total) { return new Placed(total); }

    @Command Confirmed confirm(String receipt) {
        require(!cancelled, "the order is cancelled");
        return new Confirmed(receipt);
    }

    @Command Optional<Cancelled> cancel(String reason) {
        return cancelled ? Optional.empty() : Optional.of(new Cancelled(reason));
    }

    @Evolve void on(Placed event) {}
    @Evolve void on(Confirmed event) {}
    @Evolve void on(Cancelled event) { cancelled = true; }
}

class Bank {
    final Map<String, String> refunds = new ConcurrentHashMap<>();

    String charge(int total, String key) {
        require(total <= 1000, "declined");
        return "r1";
    }

    void refund(String receipt, String key) { refunds.put(key, receipt); }
}

@ProcessManager("payment")
@Follows(Order.class)
record Payment(Bank bank) {
    @On void placed(Stored<Placed> event, Saga saga) {
        var options = new StepOptions().shielded();
        String receipt;
        try {
            receipt = saga.step("charge", String.class, options, step -> bank.charge(event.data().total(), step.key()));
        } catch (Refused declined) {
            saga.send(event.id(), OrderCommands.cancel(declined.reason()));
            return;
        }
        try {
            saga.send(event.id(), OrderCommands.confirm(receipt));
        } catch (Refused e) { // The customer has cancelled meanwhile.
            saga.step("refund", options, step -> bank.refund(receipt, step.key()));
        }
    }
}

record Debited(String to, long amount) {}
record Credited(long amount) {}

@Aggregate("wallet")
class Wallet {
    long balance;

    @Command(on = Command.Entities.NEW) Credited open(long amount) { return new Credited(amount); }
    @Command(on = Command.Entities.EXISTING) Credited credit(long amount) { return new Credited(amount); }

    @Command Debited transfer(String to, long amount) {
        require(0 < amount && amount <= balance, "the balance is " + balance);
        return new Debited(to, amount);
    }

    @Evolve void on(Debited event) { balance -= event.amount(); }
    @Evolve void on(Credited event) { balance += event.amount(); }
}

@ProcessManager("transferring")
@Follows(Wallet.class)
class Transferring {
    @On void debited(Stored<Debited> event, Saga saga) {
        try {
            saga.send(event.data().to(), WalletCommands.credit(event.data().amount()));
        } catch (Refused e) {
            saga.send(event.id(), WalletCommands.credit(event.data().amount()));
        }
    }
}

public class Payments {
    public static void main(String[] args) {
        var payment = new Payment(new Bank());
        var confirm = OrderCommands.confirm("r1").to("o1");
        new SagaFixture(payment).when(Order.class, "o1", new Placed(5000))
                .thenSent(OrderCommands.cancel("declined").to("o1"));
        new SagaFixture(payment).when(Order.class, "o1", new Placed(500)).thenSent(confirm);
        assert payment.bank().refunds.isEmpty();
        new SagaFixture(payment).responding(confirm, new Refused("cancelled")).when(Order.class, "o1", new Placed(500));
        assert List.copyOf(payment.bank().refunds.values()).equals(List.of("r1"));

        var credit = WalletCommands.credit(5);
        new SagaFixture(new Transferring()).when(Wallet.class, "ann", new Debited("bob", 5)).thenSent(credit.to("bob"));
        new SagaFixture(new Transferring()).responding(credit.to("bob"), new Refused("no such wallet"))
                .when(Wallet.class, "ann", new Debited("bob", 5)).thenSent(credit.to("bob"), credit.to("ann"));
    }
}
