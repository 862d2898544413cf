import static io.troupe.Refused.require;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Default;
import io.troupe.Evolve;
import io.troupe.Query;
import io.troupe.Refused;
import io.troupe.Reply;
import io.troupe.Worker;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** A worker for load and fault tests: cmd/examples/account without transfers. */
@Aggregate("account")
public class Account {
    record Standing(long balance) {}

    record AccountOpened() {}

    record MoneyDeposited(long amount, long balance, String ref) {}

    record AtmWithdrawn(long amount, long balance) {}

    record CheckWritten(long number, long amount, long balance) {}

    private boolean opened;
    private long balance;

    @Command
    Reply<Standing> open() {
        if (opened) {
            throw new Refused("account is open already").withReply(balance());
        }
        return Reply.of(balance(), new AccountOpened());
    }

    @Command
    Reply<Standing> deposit(@Default("0") long amount, @Default("") String ref) {
        check(amount);
        require(ref.getBytes(UTF_8).length <= 1024, "ref is longer than 1024 bytes");
        if (amount > Long.MAX_VALUE - balance) {
            throw new Refused("balance would be too large").withReply(balance());
        }
        return Reply.after(new MoneyDeposited(amount, balance + amount, ref), this::balance);
    }

    @Command
    Reply<Standing> writeCheck(long number, long amount) {
        return Reply.after(new CheckWritten(number, amount, without(amount)), this::balance);
    }

    @Command
    Reply<Standing> withdrawAtm(long amount) {
        return Reply.after(new AtmWithdrawn(amount, without(amount)), this::balance);
    }

    @Query
    Standing balance() {
        return new Standing(balance);
    }

    @Evolve
    void on(AccountOpened event) {
        opened = true;
    }

    @Evolve
    void on(MoneyDeposited event) {
        balance += event.amount();
    }

    @Evolve
    void on(AtmWithdrawn event) {
        balance -= event.amount();
    }

    @Evolve
    void on(CheckWritten event) {
        balance -= event.amount();
    }

    private void check(long amount) {
        require(opened, "account is not open");
        require(amount > 0, "amount must be above 0");
    }

    private long without(long amount) {
        check(amount);
        if (amount > balance) {
            throw new Refused("insufficient funds").withReply(balance());
        }
        return balance - amount;
    }

    /** Takes the options --node URL, --patience-ms N and --memory-mb N. */
    public static void main(String[] args) {
        Worker.Builder worker = Worker.builder(Account.class);
        List<String> nodes = new ArrayList<>();
        for (int i = 0; i < args.length; i += 2) {
            switch (args[i]) {
                case "--node" -> nodes.add(args[i + 1]);
                case "--patience-ms" -> worker.turnTimeout(Duration.ofMillis(Long.parseLong(args[i + 1])));
                case "--memory-mb" -> worker.memoryMb((int) Math.ceil(Double.parseDouble(args[i + 1])));
                default -> throw new IllegalArgumentException("unknown option " + args[i]);
            }
        }
        (nodes.isEmpty() ? worker : worker.nodes(String.join(",", nodes))).run();
    }
}
