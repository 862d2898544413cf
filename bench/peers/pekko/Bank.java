// The account as a sharded EventSourcedBehavior of Apache Pekko, behind Pekko HTTP. It prints its port, and ends
// with its standard input. It takes no snapshots and knows no command ids: less work than Troupe's, never more.
//
//   POST /account/ID/Open, /account/ID/Deposit     /total/N: the balances of a0 to aN-1     /compiled: JIT, in ms
//   /ask/CALLERS/SECONDS: deposits from within the JVM, without HTTP
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.actor.typed.ActorSystem;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.cluster.sharding.typed.javadsl.ClusterSharding;
import org.apache.pekko.cluster.sharding.typed.javadsl.Entity;
import org.apache.pekko.cluster.sharding.typed.javadsl.EntityTypeKey;
import org.apache.pekko.cluster.typed.Cluster;
import org.apache.pekko.cluster.typed.Join;
import org.apache.pekko.http.javadsl.Http;
import org.apache.pekko.http.javadsl.model.ContentTypes;
import org.apache.pekko.http.javadsl.model.HttpEntity;
import org.apache.pekko.http.javadsl.model.HttpRequest;
import org.apache.pekko.http.javadsl.model.HttpResponse;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.CommandHandler;
import org.apache.pekko.persistence.typed.javadsl.Effect;
import org.apache.pekko.persistence.typed.javadsl.EventHandler;
import org.apache.pekko.persistence.typed.javadsl.EventSourcedBehavior;
import org.apache.pekko.stream.javadsl.Source;

public final class Bank {
    public interface Order {}
    public record Open() implements Order {}
    public record Deposit(long amount, String ref) implements Order {}
    public record Balance() implements Order {}
    public record Command(Order order, ActorRef<Reply> replyTo) {}
    public record Reply(String refused, long balance) {}

    public interface Stored {}
    public record Opened(long balance) implements Stored {}
    public record Deposited(long amount, long balance, String ref) implements Stored {}
    public record State(boolean open, long balance) {}

    static final class Account extends EventSourcedBehavior<Command, Stored, State> {
        Account(String id) {
            super(PersistenceId.of(ACCOUNT.name(), id));
        }

        @Override
        public State emptyState() {
            return new State(false, 0);
        }

        @Override
        public CommandHandler<Command, Stored, State> commandHandler() {
            return (state, command) -> {
                if (command.order() instanceof Balance) {
                    return Effect().reply(command.replyTo(), new Reply(null, state.balance()));
                }
                String refused = refusal(state, command.order());
                if (refused != null) {
                    return Effect().reply(command.replyTo(), new Reply(refused, state.balance()));
                }
                return persist(command, command.order() instanceof Deposit deposit
                        ? new Deposited(deposit.amount(), state.balance() + deposit.amount(), deposit.ref())
                        : new Opened(0));
            };
        }

        private static String refusal(State state, Order order) {
            if (!(order instanceof Deposit deposit)) return state.open() ? "account is open already" : null;
            if (!state.open()) return "account is not open";
            if (deposit.amount() <= 0) return "amount must be above 0";
            if (deposit.ref().getBytes(StandardCharsets.UTF_8).length > 1024) return "ref is longer than 1024 bytes";
            return state.balance() > Long.MAX_VALUE - deposit.amount() ? "balance would be too large" : null;
        }

        private Effect<Stored, State> persist(Command command, Stored event) {
            return Effect().persist(event).thenReply(command.replyTo(), after -> new Reply(null, after.balance()));
        }

        @Override
        public EventHandler<State, Stored> eventHandler() {
            return (state, event) -> new State(true, event instanceof Deposited deposited ? deposited.balance() : 0);
        }
    }

    static final EntityTypeKey<Command> ACCOUNT = EntityTypeKey.create(Command.class, "account");
    static final ObjectReader DEPOSIT = new ObjectMapper().readerFor(Deposit.class);
    static final Duration PATIENCE = Duration.ofSeconds(60);

    final ActorSystem<Void> system = ActorSystem.create(Behaviors.empty(), "bank");
    final ClusterSharding sharding = ClusterSharding.get(system);

    CompletionStage<Reply> ask(String id, Order order) {
        return sharding.entityRefFor(ACCOUNT, id).ask(replyTo -> new Command(order, replyTo), PATIENCE);
    }

    // On the thread that has the reply: thenApply of a Scala future would go over the JDK's common pool.
    CompletionStage<HttpResponse> answer(String id, Order order) {
        return ask(id, order).thenApplyAsync(Bank::response, Runnable::run);
    }

    static HttpResponse json(int status, String text) {
        return HttpResponse.create().withStatus(status).withEntity(ContentTypes.APPLICATION_JSON, text);
    }

    static HttpResponse response(Reply reply) {
        return reply.refused() == null ? json(200, "{\"balance\":" + reply.balance() + "}")
                : json(422, "{\"refused\":\"" + reply.refused() + "\"}");
    }

    CompletionStage<HttpResponse> deposit(String id, HttpEntity.Strict body) {
        try {
            return answer(id, DEPOSIT.<Deposit>readValue(body.getData().toArray()));
        } catch (IOException notJson) {
            return CompletableFuture.completedFuture(json(400, "{}"));
        }
    }

    // A plain function costs less than the routing directives.
    CompletionStage<HttpResponse> serve(HttpRequest request) {
        String[] path = request.getUri().path().split("/");
        if (path.length == 4 && path[3].equals("Deposit")) {
            return request.entity() instanceof HttpEntity.Strict body ? deposit(path[2], body)
                    : request.entity().toStrict(PATIENCE.toMillis(), system).thenCompose(all -> deposit(path[2], all));
        }
        if (path.length == 4 && path[3].equals("Open")) {
            return answer(path[2], new Open());
        }
        if (path.length == 4 && path[1].equals("ask")) {
            return Callers.run(Integer.parseInt(path[2]), Double.parseDouble(path[3]),
                    id -> ask(id, new Deposit(1, Callers.REF))).thenApply(figures -> json(200, figures));
        }
        if (path.length == 3 && path[1].equals("total")) {
            return Source.range(0, Integer.parseInt(path[2]) - 1).mapAsyncUnordered(64, i -> ask("a" + i, new Balance()))
                    .runFold(0L, (sum, reply) -> sum + reply.balance(), system).thenApply(sum -> json(200, "" + sum));
        }
        return CompletableFuture.completedFuture(path.length == 2 && path[1].equals("compiled")
                ? json(200, "" + ManagementFactory.getCompilationMXBean().getTotalCompilationTime()) : json(404, "{}"));
    }

    public static void main(String[] words) throws IOException {
        try {
            Bank bank = new Bank();
            Cluster cluster = Cluster.get(bank.system);
            cluster.manager().tell(Join.create(cluster.selfMember().address()));
            bank.sharding.init(Entity.of(ACCOUNT, entity -> new Account(entity.getEntityId())));
            bank.ask("a0", new Balance()).toCompletableFuture().join();
            System.out.println(Http.get(bank.system).newServerAt("127.0.0.1", 0).bind(bank::serve)
                    .toCompletableFuture().join().localAddress().getPort());
            System.in.readAllBytes();
        } catch (RuntimeException | LinkageError error) {
            error.printStackTrace();
        } finally {
            Runtime.getRuntime().halt(0);
        }
    }
}
