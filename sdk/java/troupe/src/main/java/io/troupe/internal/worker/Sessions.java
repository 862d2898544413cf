package io.troupe.internal.worker;

import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.Threads;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.wire.Address;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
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
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/**
 * Keeps a session with each node of the cluster. Each address has a thread for a direct session, and each node one for
 * a forwarded session, which it opens while the direct one is missing.
 */
public final class Sessions {
    private static final Logger LOG = LoggerFactory.getLogger(Sessions.class);
    private static final int SILENCE_MS = 5000;
    private static final long STAY_MS = 500;
    private static final long HEAD_START_MS = 600;
    private static final long DRAIN_MS = 300_000;
    private static final int HELLO_BYTES_MAX = 1000 << 10;

    private final Settings settings;
    private final List<Address> seeds;
    private final Map<String, AggregateModel> models = new LinkedHashMap<>();
    private final long budgetBytes;
    private final Buffer hello;

    /** The sessions by node. The number is negated if the session is forwarded. */
    private final Map<Long, Session> open = new ConcurrentHashMap<>();

    /** The addresses and the numbers of nodes that have a thread. */
    private final Set<Object> dialed = new HashSet<>();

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
            seeds.forEach(address -> attend(address, () -> dial(address)));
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
            members.forEach((node, listed) -> {
                listed.ifPresent(address -> attend(address, () -> dial(address)));
                attend(node, () -> forward(node));
            });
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

    private synchronized void attend(Object goal, Runnable loop) {
        if (dialed.add(goal)) {
            settings.start("turns", loop);
        }
    }

    private synchronized boolean keepsDialing(Object goal) {
        if (isStopped || !seeds.contains(goal) && !members.containsKey(goal) && listedAt(goal).isEmpty()) {
            dialed.remove(goal);
        }
        return dialed.contains(goal);
    }

    private List<Long> listedAt(Object address) {
        return members.entrySet().stream()
                .filter(member -> member.getValue().equals(Optional.of(address)))
                .map(Map.Entry::getKey)
                .toList();
    }

    private void dial(Address address) {
        String logged = "";
        long node = 0;
        for (int attempts = 0; keepsDialing(address); attempts++) {
            List<Long> listed = listedAt(address);
            String token = settings.endpoint().token();
            try {
                if (!open.keySet().containsAll(listed.isEmpty() ? List.of(node) : listed)) {
                    node = connect(address, 0);
                    // If that node still has a session, this address has only led to it again.
                    attempts = open.containsKey(node) ? attempts : 0;
                    logged = "";
                }
            } catch (IOException | UncheckedIOException | TroupeException e) {
                checkHopeful(address, e, token);
                if (!logged.equals(Link.describe(e))) {
                    logged = Link.describe(e);
                    LOG.warn("{}: {}; retrying", address, logged);
                }
            }
            boolean isForwarded = listed.stream().anyMatch(one -> open.containsKey(-one));
            Threads.pause(isForwarded ? SILENCE_MS : Threads.backoffMs(attempts));
        }
    }

    /** Serves a node through the given addresses whenever it has no direct session. */
    private void forward(long node) {
        Set<Address> logged = new HashSet<>();
        for (int attempts = 4; keepsDialing(node); attempts++) {
            Threads.pause(Threads.backoffMs(attempts));
            Address address = seeds.get(attempts % seeds.size());
            String token = settings.endpoint().token();
            try {
                if (!open.containsKey(node) && !isStopped) {
                    connect(address, node);
                }
                logged.clear();
            } catch (IOException | UncheckedIOException | TroupeException e) {
                checkHopeful(address, e, token);
                if (logged.add(address)) {
                    LOG.warn("node {} through {}: {}; retrying", node, address, Link.describe(e));
                }
            }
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

    /** Opens a session, which is forwarded to the target unless that is 0, and serves it. Returns its node. */
    private long connect(Address address, long target) throws IOException {
        Link link = new Link(address, settings.endpoint(), SILENCE_MS);
        try {
            if (target != 0) {
                link.send(0, Session.message("forward", new Buffer().number(1, target), false));
                Answer answer = link.receive().first();
                if (answer.code() != Code.OK) {
                    throw new IOException(answer.error());
                }
                if (Threads.await(() -> isStopped || open.containsKey(target), HEAD_START_MS)) {
                    return target;
                }
            }
            JsonNode welcome = Json.parse(exchange(link, hello).payload());
            long node = welcome.path("node").asLong();
            if (!welcome.path("timers").asBoolean()) {
                throw new IOException("the node is too old for this package; upgrade it");
            }
            denied.remove(address);
            Session session = new Session(
                    this, link, welcome.path("session").asLong(), new Turns(models, settings.turnTimeoutMs()));
            long key = target == 0 ? node : -node;
            if (register(key, session)) {
                serve(address, key, session);
            } else {
                session.bye();
                link.receive();
            }
            return node;
        } finally {
            link.close();
        }
    }

    /** Returns false if the node has a direct session already. A direct session ends a forwarded one. */
    private synchronized boolean register(long key, Session session) {
        if (isStopped || open.containsKey(Math.abs(key))) {
            return false;
        }
        Optional.ofNullable(open.get(-key)).ifPresent(forwarded -> Threads.POOL.execute(forwarded::bye));
        open.put(key, session);
        return true;
    }

    private static Answer exchange(Link link, Buffer message) throws IOException {
        link.send(0, message);
        return link.receive().first().checked();
    }

    private void serve(Address address, long key, Session session) {
        LOG.info("serving {} at {}{}", String.join(", ", models.keySet()), address, key < 0 ? " for node " + -key : "");
        welcomed.complete(null);
        try {
            session.run();
        } catch (IOException | UncheckedIOException | TroupeException e) {
            if (!isStopped) {
                LOG.warn("{}: {}; reconnecting", address, Link.describe(e));
            }
        } finally {
            open.remove(key);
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
