// The workers of the row saga.java, which do what those of checkout.py do.
import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Evolve;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Saga;
import io.troupe.Stored;
import io.troupe.Worker;
import java.io.IOException;

record Placed(String wallet) {}
record Confirmed(String receipt) {}
record Charged(long amount) {}

@Aggregate("order")
class Order {
    String receipt = "";

    @Command Placed place(String wallet) { return new Placed(wallet); }
    @Command Confirmed confirm(String receipt) { return new Confirmed(receipt); }
    @Evolve void on(Placed event) {}
    @Evolve void on(Confirmed event) { receipt = event.receipt(); }
}

@Aggregate("wallet")
class Wallet {
    long spent;

    @Command Charged charge(long amount) { return new Charged(amount); }
    @Evolve void on(Charged event) { spent += event.amount(); }
}

@ProcessManager("checkout")
@Follows(Order.class)
public class Checkout {
    @On void placed(Stored<Placed> event, Saga saga) {
        saga.send(event.data().wallet(), WalletCommands.charge(1));
        String receipt = saga.step("receipt", String.class, step -> "receipt-" + event.id());
        saga.send(event.id(), OrderCommands.confirm(receipt));
    }

    public static void main(String[] args) throws IOException {
        System.out.println("started");
        System.in.readAllBytes(); // The measurement begins when saga.py closes the pipe.
        Worker.run(args[0].equals("saga") ? new Object[] {new Checkout()} : new Object[] {Order.class, Wallet.class});
    }
}
