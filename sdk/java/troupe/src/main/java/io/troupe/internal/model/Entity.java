package io.troupe.internal.model;

import io.troupe.Code;
import io.troupe.Command;
import io.troupe.Context;
import io.troupe.Refused;
import io.troupe.Reply;
import io.troupe.TroupeException;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Json;
import io.troupe.internal.json.Mismatch;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.lang.reflect.Field;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collection;
import java.util.Map;
import java.util.Random;
import java.util.SplittableRandom;
import tools.jackson.databind.JsonNode;

/**
 * One entity's state, which runs commands and applies events. The worker and the test kit share it. After any
 * exception the state may be half changed, and must be dropped.
 */
public final class Entity implements Context {
    private static final int CHECKED_CALLS = 256;
    private static final int CHECKED_BYTES_MAX = 64 << 10;

    private final AggregateModel model;
    private final String id;
    private final Object state;
    private long seq;
    private long timeMs;
    private Message command;
    private Random random;
    private int measuredBytes;
    private long grownBytes;

    /** Starts from a snapshot, or from a new state if that is null. */
    public Entity(AggregateModel model, String id, long seq, byte[] snapshot) {
        this.model = model;
        this.id = id;
        this.seq = seq;
        state = snapshot == null ? model.constructor.apply(null) : model.state.decode(snapshot, true);
        measuredBytes = snapshot == null ? 0 : snapshot.length;
    }

    public AggregateModel model() {
        return model;
    }

    public Object state() {
        return state;
    }

    public byte[] show() {
        return model.state.encode(state);
    }

    public byte[] snapshot() {
        return Snapshots.take(model.state, state);
    }

    /** Estimates the heap that the state takes. It is measured ever more rarely as it grows. */
    public long weight() {
        if (grownBytes > Math.max(512, measuredBytes)) {
            try {
                measuredBytes = model.state.encode(state, true).length;
            } catch (IllegalArgumentException unwritable) {
                measuredBytes = (int) Math.min(1 << 28, measuredBytes + grownBytes);
            }
            grownBytes = 0;
        }
        return 400 + 6L * measuredBytes;
    }

    /** Applies an event as it is read from its payload, so that the state is the same after a restart. */
    public void apply(EventModel event, int version, byte[] payload, long eventTimeMs) {
        seq++;
        timeMs = eventTimeMs;
        grownBytes += payload.length;
        event.apply(state, event.decode(version, payload), this);
    }

    /**
     * Runs an Ask of work.proto, and applies its events. Every call is checked for assigned fields and resized
     * collections. The whole state is compared if the caller is thorough, and otherwise in a sample of the calls.
     */
    public Verdict decide(Message ask, long nowMs, boolean isThorough) {
        Handler handler = model.handler(ask.text(2), !ask.has(1));
        Verdict verdict = new Verdict();
        timeMs = nowMs;
        Object[] arguments;
        try {
            arguments = (Object[]) handler.arguments.decode(ask.bytes(3), true);
        } catch (Mismatch | Refused e) {
            verdict.failure =
                    e instanceof Refused refusal ? refusal : new TroupeException(Code.BAD_REQUEST, e.getMessage());
            return verdict;
        }
        boolean isSampled = ++handler.calls < CHECKED_CALLS || handler.calls % CHECKED_CALLS == 0;
        boolean isDeep = isThorough || isSampled && measuredBytes + grownBytes < CHECKED_BYTES_MAX;
        long before = fingerprint(isDeep);
        Object result = null;
        try {
            command = handler.isCommand ? ask : null;
            checkExistence(handler);
            result = handler.invoke(state, arguments, this);
        } catch (Refused refusal) {
            verdict.failure = refusal;
            verdict.reply = refusal.reply(JsonNode.class).map(Json::bytes).orElse(Buffer.EMPTY);
        } finally {
            command = null;
            random = null;
        }
        checkUnchanged(handler, before, isDeep);
        if (verdict.failure == null && handler.isCommand) {
            accept(handler, result, verdict, isDeep);
        } else if (verdict.failure == null) {
            verdict.reply = handler.reply.encode(result);
        }
        return verdict;
    }

    private void checkExistence(Handler handler) {
        if (handler.entities == Command.Entities.NEW && seq > 0) {
            throw new Refused(this + " already exists", new Refused.EntityExists());
        }
        if (handler.entities == Command.Entities.EXISTING && seq == 0) {
            throw new Refused(this + " does not exist", new Refused.EntityNotFound());
        }
    }

    private void accept(Handler handler, Object result, Verdict verdict, boolean isDeep) {
        Reply<?> reply = handler.reply == null ? null : (Reply<?>) result;
        // Everything is written before the first event is applied, since it may share parts with the state.
        verdict.add(model, reply == null ? result : reply.changes());
        if (reply != null && !reply.isAfterEvents()) {
            Object value = reply.value().get();
            if (reply.changes().isEmpty() && model.isEvent(value)) {
                throw new IllegalStateException("Reply.of(event) stores nothing; write Reply.of(value, event)");
            }
            verdict.reply = handler.reply.encode(value);
        }
        for (Verdict.Recorded event : verdict.events) {
            apply(event.model(), event.model().version(), event.payload(), timeMs);
        }
        if (reply != null && reply.isAfterEvents()) {
            long before = fingerprint(isDeep);
            verdict.reply = handler.reply.encode(reply.value().get());
            checkUnchanged(handler, before, isDeep);
        }
    }

    private void checkUnchanged(Handler handler, long before, boolean isDeep) {
        if (fingerprint(isDeep) != before) {
            throw new IllegalStateException(Reflection.label(handler.method)
                    + " changed the state, which only @Evolve may do; return an event");
        }
    }

    private long fingerprint(boolean isDeep) {
        long hash = 0;
        for (Field field : model.fields) {
            Object value = Reflection.get(field, state);
            if (field.getType().isPrimitive()) {
                hash = hash * 1_000_003 + (value instanceof Long number ? number : value.hashCode());
            } else {
                int size = value instanceof Collection<?> items
                        ? items.size()
                        : value instanceof Map<?, ?> map ? map.size() : 0;
                hash = hash * 1_000_003 + System.identityHashCode(value) + size;
            }
        }
        try {
            return isDeep ? hash * 1_000_003 + Arrays.hashCode(model.state.encode(state, true)) : hash;
        } catch (IllegalArgumentException unwritable) {
            return hash;
        }
    }

    @Override
    public String id() {
        return id;
    }

    @Override
    public long seq() {
        return seq;
    }

    @Override
    public Instant time() {
        return Instant.ofEpochMilli(timeMs);
    }

    @Override
    public byte[] commandId() {
        return command().bytes(4);
    }

    @Override
    public Map<String, String> metadata() {
        return Json.metadata(command().bytes(6));
    }

    @Override
    public Random random() {
        if (random == null) {
            // Random keeps only 48 bits of a seed, with which ids would repeat within 20 million commands.
            SplittableRandom source = new SplittableRandom(command().number(5));
            random = new Random(0) {
                private static final long serialVersionUID = 1;

                @Override
                protected int next(int bits) {
                    return (int) (source.nextLong() >>> Long.SIZE - bits);
                }
            };
        }
        return random;
    }

    private Message command() {
        if (command == null) {
            throw new IllegalStateException(
                    "only a command has a command id, metadata and random numbers; put them into its event");
        }
        return command;
    }

    @Override
    public String toString() {
        return model.name() + "/" + id;
    }
}
