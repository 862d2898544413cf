package io.troupe.internal.worker;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.Threads;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.wire.Address;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Link;
import io.troupe.internal.wire.Message;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Keeps a session with each node of the cluster. Each address has a thread that connects while a session is
 * missing.
 */
public final class Sessions {
    private static final Logger LOG = LoggerFactory.getLogger(Sessions.class);
    private static final int SILENCE_MS = 5000;
    private static final long STAY_MS = 500;
    private static final long DRAIN_MS = 300_000;
    private static final int HELLO_BYTES_MAX = 1000 << 10;

    private final Settings settings;
    private final List<Address> seeds;
    private final Map<String, AggregateModel> models = new LinkedHashMap<>();
    private final long budgetBytes;
    private final Buffer hello;
    private final Map<Long, Session> open = new ConcurrentHashMap<>();
    private final Set<Address> dialed = new HashSet<>();
    private final Set<Address> denied = ConcurrentHashMap.newKeySet();
    private final CompletableFuture<Void> welcomed = new CompletableFuture<>();
    private volatile Map<Long, Optional<Address>> members = Map.of();
    private volatile long stayUntilMs = Long.MIN_VALUE;
    private volatile boolean isLeaving;
    private volatile boolean isStopped;

    public Sessions(Settings settings, List<AggregateModel> served, long budgetBytes) {
        this.settings = settings;
        this.budgetBytes = budgetBytes;
        seeds = settings.endpoint().seeds();
        ObjectNode fields = Json.object()
                .put("name", settings.name())
                .put("patience_ms", settings.turnTimeoutMs())
                .put("language", "java");
        for (AggregateModel model : served) {
            models.put(model.name(), model);
            fields.withArrayProperty("types").add(model.declare());
        }
        hello = Session.message("hello", new Buffer().put(Json.bytes(fields)), true);
        Arguments.check(
                hello.size() <= HELLO_BYTES_MAX,
                "the declarations take %d bytes, and the limit is %d",
                hello.size(),
                HELLO_BYTES_MAX);
    }

    /** Begins to connect. The future completes when a node has accepted the types. */
    public CompletableFuture<Void> start() {
        if (models.isEmpty()) {
            welcomed.complete(null);
        } else {
            seeds.forEach(this::attend);
        }
        return welcomed;
    }

    public boolean isServing() {
        return models.isEmpty() || !open.isEmpty();
    }

    public boolean isBlocked() {
        return open.values().stream().anyMatch(Session::isBlocked);
    }

    boolean isLeaving() {
        return isLeaving;
    }

    long budgetPerSession() {
        return budgetBytes / Math.max(1, open.size());
    }

    void heard(Message turns) {
        if (turns.has(5)) {
            stayUntilMs = Threads.nowMs() + STAY_MS;
        }
        if (turns.has(4)) {
            members = turns.messages(4).stream().collect(Collectors.toMap(node -> node.number(1), this::addressOf));
            members.values().forEach(address -> address.ifPresent(this::attend));
        }
    }

    private Optional<Address> addressOf(Message node) {
        try {
            return Optional.of(settings.endpoint().follow(node.text(2)));
        } catch (IllegalArgumentException e) {
            if (!open.containsKey(node.number(1))) {
                LOG.warn("node {} cannot be reached: {}", node.number(1), e.getMessage());
            }
            return Optional.empty();
        }
    }

    private synchronized void attend(Address address) {
        if (dialed.add(address)) {
            settings.start("dial", () -> dial(address));
        }
    }

    private synchronized boolean keepsDialing(Address address) {
        if (isStopped || !seeds.contains(address) && !members.containsValue(Optional.of(address))) {
            dialed.remove(address);
        }
        return dialed.contains(address);
    }

    /** An address that is not exactly one node's may be a load balancer, and so lead to any node. */
    private boolean mayLeadToMissingNode(Address address) {
        Map<Long, Optional<Address>> known = members;
        List<Long> advertisers = known.keySet().stream()
                .filter(node -> known.get(node).equals(Optional.of(address)))
                .toList();
        return open.isEmpty() || !open.keySet().containsAll(advertisers.size() == 1 ? advertisers : known.keySet());
    }

    private void dial(Address address) {
        String logged = "";
        int attempts = 0;
        while (keepsDialing(address)) {
            if (!mayLeadToMissingNode(address)) {
                attempts = 0;
                logged = "";
                Threads.pause(50);
                continue;
            }
            String token = settings.endpoint().token();
            try {
                connect(address);
                denied.remove(address);
            } catch (IOException | UncheckedIOException | TroupeException e) {
                checkHopeful(address, e, token);
                if (!logged.equals(Link.describe(e))) {
                    logged = Link.describe(e);
                    LOG.warn("{}: {}; retrying", address, logged);
                }
            }
            Threads.pause(Threads.backoffMs(attempts++));
        }
    }

    /** Throws if a node rejects the types, or if all given nodes reject the token or are not trusted. */
    private void checkHopeful(Address address, Exception failure, String token) {
        Code code = failure instanceof TroupeException known ? known.code() : Code.UNAVAILABLE;
        if (code.isDenied() && token.equals(settings.endpoint().freshToken())
                || Link.isUntrusted(failure) && !welcomed.isDone()) {
            denied.add(address);
        }
        // A node that is too old for workers rejects the kind of call. It may be about to be upgraded.
        boolean isRejected = code == Code.TOO_LARGE
                || code == Code.BAD_REQUEST && !failure.getMessage().startsWith("field kind");
        if (isRejected || denied.containsAll(seeds)) {
            throw new TroupeException(code, "cannot work for " + address + ": " + failure.getMessage());
        }
    }

    private void connect(Address address) throws IOException {
        Link link = new Link(address, settings.endpoint(), SILENCE_MS);
        boolean isKept = false;
        try {
            Buffer presence =
                    new Buffer().message(1, new Call(Call.Kind.CLUSTER, "", "", "presence", Buffer.EMPTY).fields());
            if (!open.isEmpty()
                    && open.containsKey(exchange(link, presence).message().number(2))) {
                return;
            }
            JsonNode welcome = Json.parse(exchange(link, hello).payload());
            long node = welcome.path("node").asLong();
            if (!welcome.path("timers").asBoolean()) {
                throw new IOException("the node is too old for this package; upgrade it");
            }
            Session session = new Session(
                    this, link, welcome.path("session").asLong(), new Turns(models, settings.turnTimeoutMs()));
            isKept = register(node, session);
            if (isKept) {
                LOG.info("serving {} at {}", String.join(", ", models.keySet()), address);
                settings.start("turns-" + node, () -> serve(address, node, session));
                welcomed.complete(null);
            } else {
                session.bye();
                link.receive();
            }
        } finally {
            if (!isKept) {
                link.close();
            }
        }
    }

    private synchronized boolean register(long node, Session session) {
        return !isStopped && open.putIfAbsent(node, session) == null;
    }

    private static Answer exchange(Link link, Buffer message) throws IOException {
        link.send(0, message);
        return link.receive().first().checked();
    }

    private void serve(Address address, long node, Session session) {
        try {
            session.run();
        } catch (IOException | UncheckedIOException | TroupeException e) {
            if (!isStopped) {
                LOG.warn("{}: {}; reconnecting", address, Link.describe(e));
            }
        } finally {
            session.close();
            open.remove(node);
        }
    }

    /** Serves on while the nodes move busy entities to other workers, and then ends all sessions. */
    public void stop(long spentMs) {
        isLeaving = true;
        Threads.await(() -> Threads.nowMs() > stayUntilMs, settings.graceMs(DRAIN_MS) - spentMs);
        synchronized (this) {
            isStopped = true;
        }
        open.values().forEach(session -> Threads.POOL.execute(session::bye));
        Threads.await(open::isEmpty, 1000);
        open.values().forEach(Session::close);
    }
}
