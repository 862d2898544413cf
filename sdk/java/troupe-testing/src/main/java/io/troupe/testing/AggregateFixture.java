package io.troupe.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Code;
import io.troupe.CommandCall;
import io.troupe.Delete;
import io.troupe.Effect;
import io.troupe.QueryCall;
import io.troupe.Refused;
import io.troupe.Timer;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.Entity;
import io.troupe.internal.model.EventModel;
import io.troupe.internal.model.Verdict;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.TreeMap;
import java.util.stream.Stream;

/**
 * Tests an aggregate without a node: {@code given(Show.class, events).when(command).then(events)}. Calls and
 * events pass through JSON as in a worker, and after each command a replay and a snapshot must give the same
 * state.
 */
public final class AggregateFixture<A> {
    static final Instant START = Instant.parse("2030-01-01T00:00:00Z");
    private static final int FIRINGS_MAX = 10_000;

    private final Class<A> type;
    private final AggregateModel model;
    private final List<Past> history = new ArrayList<>();
    private final Map<String, Timer> timers = new TreeMap<>();
    private final Deque<Effect> effects = new ArrayDeque<>();
    private final List<Object> changes = new ArrayList<>();
    private Entity entity;
    private Instant now = START;
    private String metadata = "";
    private Object reply;
    private Refused refusal;
    private boolean isRefusalChecked;
    private boolean isDeleted;
    private int commands;

    private record Past(EventModel model, int version, byte[] payload, long timeMs) {}

    private AggregateFixture(Class<A> type) {
        this.type = type;
        model = AggregateModel.withCode(type);
        entity = replay("test");
    }

    /** Begins with the entity "test", which has these events, on 1 January 2030. */
    public static <A> AggregateFixture<A> given(Class<A> aggregate, Object... events) {
        AggregateFixture<A> fixture = new AggregateFixture<>(aggregate);
        Stream.of(events).forEach(fixture::remember);
        return fixture.withId("test");
    }

    /** Adds an event as an earlier release has stored it, to test upcasters and defaults. */
    public AggregateFixture<A> andStored(String name, int version, String json) {
        history.add(new Past(model.event(name), version, json.getBytes(UTF_8), now.toEpochMilli()));
        return withId(entity.id());
    }

    /** Sets the entity's id. */
    public AggregateFixture<A> withId(String id) {
        entity = replay(id);
        return this;
    }

    /** Sets the metadata of the following commands. */
    public AggregateFixture<A> withMetadata(Map<String, String> entries) {
        metadata = Arguments.metadata(entries);
        return this;
    }

    /** Sets the clock, without firing timers. */
    public AggregateFixture<A> at(Instant time) {
        now = time;
        return this;
    }

    /** Sends a command. If it is refused, {@link #thenRefused} must follow. */
    public AggregateFixture<A> when(CommandCall<?> command) {
        Checks.same("a command of", model.name(), command.type());
        beginStep();
        send(command);
        return this;
    }

    /** Moves the clock, and fires the timers on the way, each at its own time. */
    public AggregateFixture<A> whenTimePasses(Duration span) {
        beginStep();
        Instant end = now.plusMillis(Arguments.atLeast("the time to pass", span.toMillis(), 0));
        for (int fired = 0; ; fired++) {
            Timer due = timers.values().stream()
                    .filter(timer -> !timer.time().isAfter(end))
                    .min(Comparator.comparing(Timer::time))
                    .orElse(null);
            if (due == null) {
                now = end;
                return this;
            }
            Checks.check(fired < FIRINGS_MAX, "timers have fired %d times without an end", fired);
            timers.remove(due.name());
            now = due.time().isAfter(now) ? due.time() : now;
            send(due.command());
        }
    }

    /** Ends the oldest pending effect with a final response, and sends its outcome command. */
    public AggregateFixture<A> whenEffectEnds(int status, String body) {
        beginStep();
        Checks.check(!effects.isEmpty(), "no effect is pending");
        Effect effect = effects.remove();
        List<Long> done = new Message(effect.encode()).numbers(5);
        boolean ok = done.isEmpty() ? status / 100 == 2 : done.contains((long) status);
        Map<String, Object> fields = new HashMap<>(AggregateModel.OUTCOME_FIELDS);
        fields.putAll(Map.of("ok", ok, "status", status, "body", body, "error", ok ? "" : "status " + status));
        effect.outcome().ifPresent(command -> send(model.filled(command, fields)));
        return this;
    }

    /** Asserts exactly these events, timers, effects and deletion since the last {@code when}, in order. */
    public AggregateFixture<A> then(Object... expected) {
        checkAccepted();
        Checks.same("the changes", comparable(List.of(expected)), comparable(changes));
        return this;
    }

    /** Asserts the last command's reply. */
    public AggregateFixture<A> thenReply(Object expected) {
        checkAccepted();
        Checks.same("the reply", Json.text(expected), Json.text(reply));
        return this;
    }

    /** Asserts a refusal whose reason contains a text. */
    public AggregateFixture<A> thenRefused(String part) {
        Checks.check(
                refused().reason().contains(part),
                "expected a refusal with \"%s\", found \"%s\"",
                part,
                refusal.reason());
        return this;
    }

    /** Asserts a refusal with a kind and its fields. */
    public AggregateFixture<A> thenRefused(Object details) {
        Checks.check(
                refused().as(details.getClass()).equals(Optional.of(details)),
                "expected the refusal %s, found %s",
                details,
                refusal.encode());
        return this;
    }

    /** Returns the reply to a query. */
    public <R> R query(QueryCall<R> query) {
        Checks.same("a query of", model.name(), query.type());
        checkNoHiddenRefusal();
        if (entity.seq() == 0) {
            throw new TroupeException(Code.NOT_FOUND, entity + " has no events");
        }
        Verdict verdict = decide(new Buffer().number(1, 1).text(2, query.name()).bytes(3, query.payload()));
        if (verdict.failure() != null) {
            throw verdict.failure();
        }
        return Reflection.cast(query.replyCodec().decode(verdict.reply(), false));
    }

    /** Returns the pending timers by name, each with its time. */
    public List<Timer> timers() {
        checkNoHiddenRefusal();
        return List.copyOf(timers.values());
    }

    /** Returns the pending effects, oldest first. */
    public List<Effect> effects() {
        checkNoHiddenRefusal();
        return List.copyOf(effects);
    }

    /** Returns a copy of the state. */
    public A state() {
        checkNoHiddenRefusal();
        return type.cast(replay(entity.id()).state());
    }

    private void beginStep() {
        checkNoHiddenRefusal();
        changes.clear();
        reply = null;
        refusal = null;
        isRefusalChecked = false;
        commands++;
    }

    private void checkNoHiddenRefusal() {
        if (refusal != null && !isRefusalChecked) {
            checkAccepted();
        }
    }

    private void checkAccepted() {
        Checks.check(commands > 0, "no command was sent; call when() first");
        if (refusal != null) {
            throw new AssertionError("the command was refused: " + refusal.reason(), refusal);
        }
    }

    private Refused refused() {
        Checks.check(refusal != null, "expected a refusal, found the changes %s", changes);
        isRefusalChecked = true;
        return refusal;
    }

    private Verdict decide(Buffer ask) {
        if (isDeleted) {
            throw new TroupeException(Code.NOT_FOUND, entity + " is deleted");
        }
        return entity.decide(new Message(ask.toArray()), now.toEpochMilli(), true);
    }

    private void send(CommandCall<?> command) {
        long seed = new Random(commands * 31L + entity.seq()).nextLong();
        Verdict verdict = decide(new Buffer()
                .text(2, command.name())
                .bytes(3, command.payload())
                .number(5, seed)
                .text(6, metadata));
        if (verdict.failure() instanceof Refused refused) {
            refusal = refused;
            return;
        }
        if (verdict.failure() != null) {
            throw verdict.failure();
        }
        reply = command.replyCodec() == null || verdict.reply().length == 0
                ? null
                : command.replyCodec().decode(verdict.reply(), false);
        Iterator<byte[]> payloads = verdict.payloads().iterator();
        for (Object change : verdict.changes()) {
            if (model.isEvent(change)) {
                EventModel event = model.eventOf(change);
                Past past = new Past(event, event.version(), payloads.next(), now.toEpochMilli());
                history.add(past);
                changes.add(event.decode(past.version, past.payload));
            } else {
                plan(change);
            }
        }
        if (isDeleted) {
            timers.clear();
        }
        Checks.same(
                "a replay to give the state",
                new String(entity.snapshot(), UTF_8),
                new String(replay(entity.id()).snapshot(), UTF_8));
    }

    private void plan(Object change) {
        changes.add(change);
        isDeleted |= change == Delete.ENTITY;
        if (change instanceof Effect effect) {
            effects.add(effect);
        } else if (change instanceof Timer timer && timer.command() == null) {
            timers.remove(timer.name());
        } else if (change instanceof Timer timer) {
            timers.put(
                    timer.name(),
                    timer.time() != null ? timer : Timer.at(timer.name(), now.plus(timer.delay()), timer.command()));
        }
    }

    private void remember(Object event) {
        EventModel kind = model.eventOf(event);
        history.add(new Past(kind, kind.version(), kind.encode(event), now.toEpochMilli()));
    }

    private Entity replay(String id) {
        Entity fresh = new Entity(model, id, 0, null);
        history.forEach(past -> fresh.apply(past.model, past.version, past.payload, past.timeMs));
        return fresh;
    }

    /** Compares events as they are stored, since a record with an array has no useful equals. */
    private List<Object> comparable(List<Object> values) {
        return values.stream()
                .map(one ->
                        model.isEvent(one) ? Map.entry(model.eventOf(one).name(), Json.parse(Json.bytes(one))) : one)
                .toList();
    }
}
