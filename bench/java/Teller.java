// The worker of sdk/java/examples/Account.java with its callers in the same JVM, as in an application on Pekko.
// For each line "CALLERS SECONDS" it makes deposits, checks the balances, and prints a line of JSON.
import io.troupe.Client;
import io.troupe.Worker;
import java.time.Duration;
import java.util.Scanner;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.IntStream;

public final class Teller {
    public static void main(String[] args) {
        try (Worker worker = Worker.builder(Account.class).start(); Client client = Client.create()) {
            worker.awaitReady(Duration.ofMinutes(1));
            var ids = IntStream.range(0, Callers.ENTITIES).mapToObj(i -> "a" + i).toList();
            ids.forEach(id -> client.send(id, AccountCommands.open()));
            LongAdder sent = new LongAdder();
            for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
                String figures = Callers.run(input.nextInt(), Double.parseDouble(input.next()), id -> {
                    sent.increment();
                    return client.sendAsync(id, AccountCommands.deposit(1, Callers.REF));
                }).join();
                long total = ids.stream().mapToLong(id -> client.query(id, AccountCommands.balance()).balance()).sum();
                if (total != sent.sum()) {
                    throw new IllegalStateException(sent + " deposits were sent, and the balances add up to " + total);
                }
                System.out.println(figures);
            }
        }
    }
}
