package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.Threads;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.projections.Histories;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Cluster;
import io.troupe.internal.wire.Endpoint;
import io.troupe.internal.wire.Message;
import java.security.SecureRandom;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.slf4j.LoggerFactory;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/**
 * A client of a Troupe cluster. Share one among all threads: it batches their calls, connects on demand, and
 * retries on the next node with the same command id. A call that does not succeed throws {@link
 * TroupeException}.
 */
public final class Client implements AutoCloseable {
    static final long POLL_MS = 20_000;
    private static final SendOptions NO_OPTIONS = new SendOptions();

    final long timeoutMs;
    private final Cluster cluster;
    private final String idPrefix;
    private final AtomicLong idCount = new AtomicLong();

    private Client(Builder builder) {
        cluster = new Cluster(new Endpoint(builder.nodes, builder.token, builder.ca));
        timeoutMs = builder.timeoutMs;
        byte[] random = new byte[12];
        new SecureRandom().nextBytes(random);
        idPrefix = Base64.getUrlEncoder().encodeToString(random);
        Histories.add(cluster);
    }

    /** Creates a client from TROUPE_URL, TROUPE_TOKEN or TROUPE_TOKEN_FILE, and TROUPE_CA. */
    public static Client create() {
        return builder().build();
    }

    /** Begins a client whose settings override those of the environment. */
    public static Builder builder() {
        return new Builder();
    }

    /** Holds the settings of a client. */
    public static final class Builder {
        private String nodes;
        private String token;
        private String ca;
        private long timeoutMs = 30_000;

        private Builder() {}

        /** Sets the URLs of any nodes, separated by commas. */
        public Builder nodes(String urls) {
            nodes = Objects.requireNonNull(urls);
            return this;
        }

        /** Sets the token. An empty text means none. */
        public Builder token(String value) {
            token = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the CA of nodes with TLS, as a PEM file or a fingerprint. */
        public Builder ca(String value) {
            ca = Objects.requireNonNull(value);
            return this;
        }

        /** Limits each call with all its retries, instead of to 30 seconds. */
        public Builder timeout(Duration span) {
            timeoutMs = Arguments.positiveMs("timeout", span);
            return this;
        }

        /** Creates the client. */
        public Client build() {
            return new Client(this);
        }
    }

    /** Sends a command, and returns once its events are durable. Throws {@link Refused} if the entity refuses. */
    public <R> Sent<R> send(String id, CommandCall<R> command) {
        return send(id, command, NO_OPTIONS);
    }

    /** Sends a command with options. */
    public <R> Sent<R> send(String id, CommandCall<R> command, SendOptions options) {
        return Reflection.cast(commit(List.of(new Part<>(id, command, options.expected)), options)
                .get(0));
    }

    /** Sends a command without waiting. A callback that blocks delays the other results of its batch. */
    public <R> CompletableFuture<Sent<R>> sendAsync(String id, CommandCall<R> command) {
        return sendAsync(id, command, NO_OPTIONS);
    }

    /** Sends a command with options, without waiting. */
    public <R> CompletableFuture<Sent<R>> sendAsync(String id, CommandCall<R> command, SendOptions options) {
        Transaction single = new Transaction(List.of(new Part<>(id, command, options.expected)));
        Call call = single.call();
        String commandId = identify(call, options);
        return cluster.submit(call, limit(options.timeoutMs))
                .thenApplyAsync(
                        answer -> Reflection.cast(single.results(answer, commandId).get(0)), Threads.CALLBACKS);
    }

    /**
     * Sends up to 8 commands to different entities, of which all take effect or none. The results are in order.
     */
    public List<Sent<?>> together(Part<?>... parts) {
        return commit(List.of(parts), NO_OPTIONS);
    }

    /** Sends a transaction with options, which apply to all parts. */
    public List<Sent<?>> together(List<? extends Part<?>> parts, SendOptions options) {
        return commit(parts, forAllParts(options));
    }

    /** Sends a transaction without waiting, like {@link #sendAsync}. */
    public CompletableFuture<List<Sent<?>>> togetherAsync(Part<?>... parts) {
        return togetherAsync(List.of(parts), NO_OPTIONS);
    }

    /** Sends a transaction with options, without waiting. */
    public CompletableFuture<List<Sent<?>>> togetherAsync(List<? extends Part<?>> parts, SendOptions options) {
        Transaction transaction = new Transaction(parts);
        Call call = transaction.call();
        String commandId = identify(call, forAllParts(options));
        return cluster.submit(call, limit(options.timeoutMs))
                .thenApplyAsync(answer -> transaction.results(answer, commandId), Threads.CALLBACKS);
    }

    private static SendOptions forAllParts(SendOptions options) {
        Arguments.check(
                options.expected == null, "together: each part has its own sequence number; use Part.expecting");
        return options;
    }

    private List<Sent<?>> commit(List<? extends Part<?>> parts, SendOptions options) {
        Transaction transaction = new Transaction(parts);
        Call call = transaction.call();
        String commandId = identify(call, options);
        return transaction.results(cluster.call(call, limit(options.timeoutMs)), commandId);
    }

    private String identify(Call call, SendOptions options) {
        String id =
                options.commandId != null ? options.commandId : idPrefix + Long.toHexString(idCount.incrementAndGet());
        options.writeTo(call.fields(), id);
        return id;
    }

    /** Returns the reply to a query, which reflects every command acknowledged so far. */
    public <R> R query(String id, QueryCall<R> query) {
        return query(id, query, new ReadOptions());
    }

    /** Sends a query with options. */
    public <R> R query(String id, QueryCall<R> query, ReadOptions options) {
        return reply(query, cluster.call(queryCall(id, query, options), limit(options.timeoutMs)));
    }

    /** Sends a query without waiting, like {@link #sendAsync}. */
    public <R> CompletableFuture<R> queryAsync(String id, QueryCall<R> query) {
        return queryAsync(id, query, new ReadOptions());
    }

    /** Sends a query with options, without waiting. */
    public <R> CompletableFuture<R> queryAsync(String id, QueryCall<R> query, ReadOptions options) {
        return cluster.submit(queryCall(id, query, options), limit(options.timeoutMs))
                .thenApplyAsync(answer -> reply(query, answer), Threads.CALLBACKS);
    }

    private static Call queryCall(String id, QueryCall<?> query, ReadOptions options) {
        return options.applyTo(new Call(Call.Kind.QUERY, query.type(), id, query.name(), query.payload()));
    }

    private static <R> R reply(QueryCall<R> query, Answer answer) {
        return Reflection.cast(query.replyCodec().decode(answer.checked().payload(), false));
    }

    /** Returns a copy of an entity's current state. */
    public <A> A state(Class<A> aggregate, String id) {
        return state(aggregate, id, new ReadOptions());
    }

    /** Returns the current state with options. */
    public <A> A state(Class<A> aggregate, String id, ReadOptions options) {
        return state(aggregate, id, new Buffer(), options);
    }

    /** Returns an entity's state after the event with a sequence number. */
    public <A> A state(Class<A> aggregate, String id, long seq) {
        return state(aggregate, id, seq, new ReadOptions());
    }

    /** Returns the state after an event, with options. */
    public <A> A state(Class<A> aggregate, String id, long seq, ReadOptions options) {
        return state(aggregate, id, new Buffer().number(1, Arguments.atLeast("seq", seq, 1)), options);
    }

    /** Returns the state that an entity had at a time. */
    public <A> A state(Class<A> aggregate, String id, Instant time) {
        return state(aggregate, id, time, new ReadOptions());
    }

    /** Returns the state at a time, with options. */
    public <A> A state(Class<A> aggregate, String id, Instant time, ReadOptions options) {
        return state(aggregate, id, new Buffer().number(2, Math.max(1, time.toEpochMilli())), options);
    }

    /** Returns the current state of an entity whose aggregate has no class here. */
    public JsonNode state(String type, String id) {
        return state(type, id, new ReadOptions());
    }

    /** Returns the current state as JSON, with options. */
    public JsonNode state(String type, String id, ReadOptions options) {
        return state(type, id, new Buffer(), options);
    }

    private JsonNode state(String type, String id, Buffer moment, ReadOptions options) {
        Call call = options.applyTo(new Call(Call.Kind.STATE, type, id, "", moment.toArray()));
        return Json.parse(cluster.call(call, limit(options.timeoutMs)).checked().payload()).get("state");
    }

    private <A> A state(Class<A> aggregate, String id, Buffer moment, ReadOptions options) {
        JsonNode found = state(AggregateModel.withCode(aggregate).name(), id, moment, options);
        return aggregate.cast(Codecs.STATES.of(aggregate).decode(Json.bytes(found), false));
    }

    /** Begins a read of one entity's events. */
    public History events(Class<?> aggregate, String id) {
        return new History(this, new EventDecoder(List.of(aggregate), List.of()), id);
    }

    /** Begins a read of one entity's events as JsonNode. */
    public History events(String type, String id) {
        return new History(this, new EventDecoder(List.of(), List.of(type)), id);
    }

    /** Begins a read of the events of these aggregates, or of all events as JsonNode if none is given. */
    public Feed feed(Class<?>... aggregates) {
        return new Feed(this, new EventDecoder(List.of(aggregates), List.of()));
    }

    /** Begins a read of one type's events as JsonNode. */
    public Feed feed(String type) {
        return new Feed(this, new EventDecoder(List.of(), List.of(type)));
    }

    /** Lists the ids that begin with a prefix, which may be empty, in their byte order. */
    public Stream<String> entities(Class<?> aggregate, String prefix) {
        return entities(aggregate, prefix, "");
    }

    /** Lists those of the ids that come after an id, to resume an earlier list. */
    public Stream<String> entities(Class<?> aggregate, String prefix, String after) {
        String type = AggregateModel.of(aggregate).name();
        ObjectNode ask = Json.object().put("limit", 1000);
        if (!prefix.isEmpty()) {
            ask.put("prefix", prefix);
        }
        if (!after.isEmpty()) {
            ask.put("after", after);
        }
        Function<JsonNode, JsonNode> read =
                request -> json(new Call(Call.Kind.ENTITIES, type, "", "", Json.bytes(request)).apart(0));
        return Stream.iterate(
                        read.apply(ask),
                        Objects::nonNull,
                        page -> page.has("next") ? read.apply(ask.set("after", page.get("next"))) : null)
                .flatMap(page -> page.get("entities").findValuesAsString("id").stream());
    }

    /** Returns the rows of a named query of a view in the nodes, once the view has reached these positions. */
    public JsonNode view(String name, String query, Map<String, ?> parameters, Position... after) {
        Call call = new Call(Call.Kind.VIEW, name, "", query, Json.bytes(parameters)).apart(0);
        call.fields().text(14, Position.join(after));
        return json(call).get("rows");
    }

    /** Returns the handle of the run that a command has started in a process manager. */
    public RunHandle runOf(Class<?> processManager, Sent<?> sent) {
        ProcessManager marker = processManager.getAnnotation(ProcessManager.class);
        Arguments.check(marker != null, "%s is not a @ProcessManager", processManager.getName());
        Arguments.check(sent.events() > 0, "the command has stored no event, so it has started no run");
        return runOf(marker.value(), sent.position());
    }

    /** Returns the handle of a run by the name of its process manager and the position of its event. */
    public RunHandle runOf(String processManager, Position position) {
        Arguments.atLeast("the offset", position.offset(), 1);
        return new RunHandle(this, processManager, position);
    }

    /** Returns the cluster's schedules. */
    public Schedules schedules() {
        return new Schedules(this);
    }

    /** Lists the aggregate types that the cluster knows. */
    public JsonNode types() {
        return json(new Call(Call.Kind.TYPES, "", "", "", Buffer.EMPTY)).get("types");
    }

    /** Returns the status of the node that responds. */
    public JsonNode status() {
        return json(new Call(Call.Kind.STATUS, "", "", "", Buffer.EMPTY));
    }

    /** Closes the connections. Calls in flight fail. */
    @Override
    public void close() {
        Histories.remove(cluster);
        cluster.close();
    }

    private long limit(long ownMs) {
        return ownMs > 0 ? ownMs : timeoutMs;
    }

    private JsonNode json(Call call) {
        return Json.parse(cluster.call(call.json(), timeoutMs).checked().payload());
    }

    /** Calls one of the node's own services in protobuf. */
    Message service(Call.Kind kind, String type, String id, String name, Buffer ask) {
        return service(kind, type, id, name, ask, Map.of());
    }

    Message service(Call.Kind kind, String type, String id, String name, Buffer ask, Map<String, String> metadata) {
        Call call = new Call(kind, type, id, name, ask.toArray());
        if (kind == Call.Kind.COMMAND) {
            call.fields().text(6, UUID.randomUUID().toString()).text(22, Arguments.metadata(metadata));
        }
        return cluster.call(call, timeoutMs).checked().message();
    }

    /** Repeats a long poll, which is made for a wait in milliseconds, until it ends other than by TIMEOUT. */
    Answer poll(Function<Long, Call> make, long totalMs) {
        long deadlineMs = Threads.nowMs() + totalMs;
        while (true) {
            long waitMs = Math.max(1, Math.min(POLL_MS, deadlineMs - Threads.nowMs()));
            Answer answer = cluster.call(make.apply(waitMs).apart(waitMs), 500 + waitMs / 8);
            if (answer.code() != Code.TIMEOUT || Threads.nowMs() >= deadlineMs) {
                return answer;
            }
        }
    }

    /** Reads an EventPage. A reader that follows outlasts any outage. */
    Message page(Supplier<Call> make, boolean follows, long ownMs) {
        while (true) {
            Answer answer = cluster.call(make.get().json(), limit(ownMs));
            if (!follows || !answer.code().isRetryable() || answer.lasting()) {
                return answer.checked().message();
            }
            LoggerFactory.getLogger(Client.class).warn("cannot read events: {}; retrying", answer.error());
            Threads.pause(100);
        }
    }
}
