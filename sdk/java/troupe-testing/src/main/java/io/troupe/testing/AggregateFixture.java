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
import io.troupe.Unique;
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
import java.util.Arrays;
import java.util.Comparator;
import java.util.Deque;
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
    private final List<CommandCall<?>> fired = new ArrayList<>();
    private Entity entity;
    private Instant now = START;
    private String metadata = "";
    private Object reply;
    private Refused refusal;
    private boolean isRefusalChecked;
    private boolean isDeleted;
    private int commands;
    private int commandIds;

    private record Past(EventModel model, int version, byte[] payload, long timeMs) {}

    /** A fixture with its command in a transaction. */
    public record Member(AggregateFixture<?> fixture, CommandCall<?> command) {}

    /** Asserts the result of a transaction. Each fixture also has the assertions for its own part. */
    public record Together(List<AggregateFixture<?>> fixtures, Optional<AggregateFixture<?>> refusedBy) {

        /** Asserts exactly these events, timers, effects and deletions, in the order of the parts. */
        public Together then(Object... expected) {
            int at = 0;
            for (AggregateFixture<?> one : fixtures) {
                int end = Math.min(at + one.changes.size(), expected.length);
                one.then(Arrays.copyOfRange(expected, at, end));
                at = end;
            }
            Checks.same("further changes", List.of(expected).subList(at, expected.length), List.of());
            return this;
        }

        /** Asserts a refusal whose reason contains a text. */
        public Together thenRefused(String part) {
            fixtures.forEach(one -> one.thenRefused(part));
            return this;
        }

        /** Asserts a refusal with a kind and its fields. */
        public Together thenRefused(Object details) {
            fixtures.forEach(one -> one.thenRefused(details));
            return this;
        }
    }

    private AggregateFixture(Class<A> type, AggregateModel model) {
        this.type = type;
        this.model = model;
        entity = replay("test");
    }

    /** Begins with the entity "test", which has these events, on 1 January 2030. */
    public static <A> AggregateFixture<A> given(Class<A> aggregate, Object... events) {
        AggregateFixture<A> fixture = new AggregateFixture<>(aggregate, AggregateModel.withCode(aggregate));
        Stream.of(events).forEach(fixture::remember);
        return fixture.withId("test");
    }

    /** Begins with a unique value that has no owner. */
    public static AggregateFixture<?> given(Unique values) {
        return new AggregateFixture<>(Object.class, values.model());
    }

    /**
     * Sends up to 8 commands as one transaction: if one is refused, no fixture changes. Of several refusals, it takes
     * the one that a node reports, which is the first by type and id.
     */
    public static Together together(Member... parts) {
        Arguments.check(
                parts.length >= 1 && parts.length <= 8, "together: expected 1 to 8 parts, found %d", parts.length);
        List<AggregateFixture<?>> all = Stream.of(parts).<AggregateFixture<?>>map(Member::fixture).toList();
        int commandId = all.stream().mapToInt(one -> one.commandIds).max().orElseThrow() + 1;
        Map<byte[], Member> ordered = new TreeMap<>(Arrays::compareUnsigned);
        for (Member part : parts) {
            AggregateFixture<?> one = part.fixture;
            Checks.same("a command of", one.model.name(), part.command.type());
            Checks.check(
                    parts.length > 1 || one.model.handler(part.command.name(), true).isAlone,
                    "%s has alone = false, so a node responds with BAD_REQUEST; use together()",
                    part.command.name());
            Arguments.check(
                    ordered.put(Buffer.utf8(one.model.name() + "\0" + one.entity.id()), part) == null,
                    "together: two parts are for %s; merge them, or use withId()",
                    one.entity);
            one.beginStep();
            one.commandIds = commandId;
        }
        // Each part decides on a copy first, because an accepted command applies its events.
        for (Member part : ordered.values()) {
            AggregateFixture<?> one = part.fixture;
            if (parts.length > 1 && one.decide(one.replay(one.entity.id()), part.command).failure() != null) {
                one.send(part.command);
                all.forEach(other -> other.refusal = one.refusal);
                return new Together(all, Optional.of(one));
            }
        }
        Stream.of(parts).forEach(part -> part.fixture.send(part.command));
        return new Together(all, all.stream().filter(one -> one.refusal != null).findFirst());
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
        together(part(command));
        return this;
    }

    /** Returns a part for {@link #together}. */
    public Member part(CommandCall<?> command) {
        return new Member(this, command);
    }

    /** Moves the clock, and fires the timers on the way, each at its own time. */
    public AggregateFixture<A> whenTimePasses(Duration span) {
        beginStep();
        Instant end = now.plusMillis(Arguments.atLeast("the time to pass", span.toMillis(), 0));
        while (true) {
            Timer due = timers.values().stream()
                    .filter(timer -> !timer.time().isAfter(end))
                    .min(Comparator.comparing(Timer::time))
                    .orElse(null);
            if (due == null) {
                now = end;
                return this;
            }
            Checks.check(fired.size() < FIRINGS_MAX, "timers have fired %d times without an end", fired.size());
            timers.remove(due.name());
            now = due.time().isAfter(now) ? due.time() : now;
            fired.add(due.command());
            commandIds++;
            send(due.command());
        }
    }

    /** Ends the oldest pending effect with a final response, and sends its outcome command. */
    public AggregateFixture<A> whenEffectEnds(int status, String body) {
        Checks.check(!effects().isEmpty(), "no effect is pending");
        return whenEffectEnds(effects.element(), status, body, "", 1);
    }

    /** Ends one of the pending effects. The status 0 means no response, and an empty error the one that is usual. */
    public AggregateFixture<A> whenEffectEnds(Effect effect, int status, String body, String error, int tries) {
        beginStep();
        Checks.check(effects.remove(effect), "expected the pending effect %s, found %s", effect, effects);
        List<Long> done = new Message(effect.encode()).numbers(5);
        boolean ok = done.isEmpty() ? status / 100 == 2 : done.contains((long) status);
        String usual = ok ? "" : status == 0 ? "no answer" : "the answer has the status " + status;
        Map<String, Object> fields = Map.of(
                "ok", ok, "status", status, "body", body, "error", error.isEmpty() ? usual : error, "tries", tries,
                "key", "effect-" + ++commandIds);
        effect.outcome().ifPresent(command -> send(model.filled(command, fields)));
        return this;
    }

    /** Asserts exactly these events, timers, effects and deletion since the last {@code when}, in order. */
    public AggregateFixture<A> then(Object... expected) {
        checkAccepted();
        Checks.same("the changes", comparable(List.of(expected)), comparable(changes));
        return this;
    }

    /** Asserts that timers have sent exactly these commands since the last {@code when}, in order. */
    public AggregateFixture<A> thenFired(CommandCall<?>... expected) {
        Checks.check(commands > 0, "no time has passed; call whenTimePasses() first");
        Checks.same("the fired commands", List.of(expected), fired);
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
        Verdict verdict = decide(entity, new Buffer().number(1, 1).text(2, query.name()).bytes(3, query.payload()));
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
        fired.clear();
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

    private Verdict decide(Entity target, Buffer ask) {
        if (isDeleted) {
            throw new TroupeException(Code.NOT_FOUND, entity + " is deleted");
        }
        return target.decide(new Message(ask.toArray()), now.toEpochMilli(), true);
    }

    private Verdict decide(Entity target, CommandCall<?> command) {
        long seed = new Random(commands * 31L + entity.seq()).nextLong();
        return decide(target, new Buffer()
                .text(2, command.name())
                .bytes(3, command.payload())
                .text(4, "command-" + commandIds)
                .number(5, seed)
                .text(6, metadata));
    }

    private void send(CommandCall<?> command) {
        Verdict verdict = decide(entity, command);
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
