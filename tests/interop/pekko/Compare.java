// Sends the same random commands to the two carts of docs/pekko, and fails at the first reply that differs.
// Arguments: the seed, and the number of commands. It prints how many got a summary, and each item's total quantity.
import io.troupe.Client;
import io.troupe.Refused;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.pekko.actor.typed.ActorSystem;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.cluster.sharding.typed.javadsl.ClusterSharding;
import org.apache.pekko.cluster.sharding.typed.javadsl.Entity;
import org.apache.pekko.cluster.typed.Cluster;
import org.apache.pekko.cluster.typed.Join;
import org.apache.pekko.pattern.StatusReply;

public final class Compare {
    static final int PER_CART = 50;
    static final List<String> ITEMS = List.of("tea", "caf\u00e9", "\"it's\" \\", "\ud83c\udf4e", "7");
    static final List<Integer> QUANTITIES = List.of(-1, 0, 1, 2, 3, 40, Integer.MAX_VALUE);

    final ActorSystem<Void> system = ActorSystem.create(Behaviors.empty(), "carts");
    final ClusterSharding sharding = ClusterSharding.get(system);
    final Client client = Client.create();
    final AtomicInteger accepted = new AtomicInteger();
    final Map<String, Long> totals = new ConcurrentHashMap<>();

    Object askPekko(String id, int kind, String item, int quantity) {
        var reply = sharding.entityRefFor(PekkoCart.KEY, id)
                .<StatusReply<PekkoCart.Summary>>ask(to -> switch (kind) {
                    case 0 -> new PekkoCart.Add(item, quantity, to);
                    case 1 -> new PekkoCart.Change(item, quantity, to);
                    case 2 -> new PekkoCart.Remove(item, to);
                    case 3 -> new PekkoCart.CheckOut(to);
                    default -> new PekkoCart.Get(to);
                }, Duration.ofMinutes(2)).toCompletableFuture().join();
        return reply.isError() ? reply.getError().getMessage()
                : new Cart.Summary(reply.getValue().items(), reply.getValue().checkedOut());
    }

    Object askTroupe(String id, int kind, String item, int quantity) {
        try {
            return switch (kind) {
                case 0 -> client.send(id, CartCommands.add(item, quantity)).reply();
                case 1 -> client.send(id, CartCommands.change(item, quantity)).reply();
                case 2 -> client.send(id, CartCommands.remove(item)).reply();
                case 3 -> client.send(id, CartCommands.checkOut()).reply();
                default -> client.query(id, CartCommands.summary());
            };
        } catch (Refused refused) {
            return refused.reason();
        }
    }

    Object askBoth(String id, int kind, String item, int quantity) {
        Object theirs = askPekko(id, kind, item, quantity);
        Object ours = askTroupe(id, kind, item, quantity);
        if (!ours.equals(theirs)) {
            throw new AssertionError(List.of(id, kind, item, quantity) + ": " + ours + ", but Pekko has " + theirs);
        }
        return ours;
    }

    void shop(String id, Random random) {
        for (int i = 0; i < PER_CART; i++) {
            Object reply = askBoth(id, random.nextInt(80) == 0 ? 3 : random.nextInt(3),
                    ITEMS.get(random.nextInt(ITEMS.size())), QUANTITIES.get(random.nextInt(QUANTITIES.size())));
            accepted.addAndGet(reply instanceof Cart.Summary ? 1 : 0);
        }
        ((Cart.Summary) askBoth(id, 4, "", 0)).items().forEach((item, n) -> totals.merge(item, (long) n, Long::sum));
    }

    void run(Random seeds, int commands) throws Exception {
        Cluster.get(system).manager().tell(Join.create(Cluster.get(system).selfMember().address()));
        sharding.init(Entity.of(PekkoCart.KEY, entity -> new PekkoCart(entity.getEntityId())));
        var pool = Executors.newFixedThreadPool(64);
        List<Future<?>> carts = new ArrayList<>();
        for (int n = 0; n < commands / PER_CART; n++) {
            String id = "c" + n;
            Random random = new Random(seeds.nextLong());
            carts.add(pool.submit(() -> shop(id, random)));
        }
        for (Future<?> cart : carts) {
            cart.get();
        }
        System.out.println(accepted);
        totals.values().stream().sorted().forEach(System.out::println);
    }

    public static void main(String[] args) {
        try {
            new Compare().run(new Random(Long.parseLong(args[0])), Integer.parseInt(args[1]));
        } catch (Exception error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }
}
