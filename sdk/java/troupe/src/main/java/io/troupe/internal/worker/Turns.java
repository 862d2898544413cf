package io.troupe.internal.worker;

import io.troupe.Code;
import io.troupe.internal.Failures;
import io.troupe.internal.Threads;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.Entity;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Executes the turns of one session, and caches their states. This is the worker's hot path, and it does no
 * I/O.
 */
final class Turns {
    private static final Logger LOG = LoggerFactory.getLogger(Turns.class);
    private static final Failures FAILURES = new Failures(LOG);
    private static final int STATE = 3;

    private final Map<String, AggregateModel> models;
    private final long timeoutMs;
    private final Map<Long, Cached> states = new LinkedHashMap<>(1024, .75f, true);
    private long usedBytes;
    private long deadlineMs;

    /** Keeps the compiler from dropping the reads that fetch states. */
    private int prefetched;

    private static final class Cached {
        Entity entity;
        long weight;
    }

    Turns(Map<String, AggregateModel> models, long timeoutMs) {
        this.models = models;
        this.timeoutMs = timeoutMs;
    }

    /** Writes the Results for a Turns message. A slow batch ends early, and the node sends the rest again. */
    void execute(Message batch, long budgetBytes, Buffer out) {
        if (batch.has(3)) {
            batch.numbers(3).forEach(this::drop);
        }
        long beganMs = Threads.nowMs();
        deadlineMs = beganMs + timeoutMs / 16;
        List<Message> turns = batch.messages(2);
        // The lookups of this loop do not depend on each other, so their cache misses overlap.
        for (Message turn : turns) {
            Cached cached = states.get(turn.number(1));
            prefetched += cached == null ? 0 : cached.entity.state().getClass().hashCode();
        }
        for (Message turn : turns) {
            int start = out.begin(1);
            turn(turn, out);
            out.end(start);
            if (Threads.nowMs() > deadlineMs) {
                break;
            }
        }
        if (Threads.nowMs() - beganMs > timeoutMs) {
            LOG.warn(
                    "a turn took longer than the turn timeout of {} ms; for a debugger, set TROUPE_PATIENCE=600",
                    timeoutMs);
        }
        // A state that is still being replayed has no weight yet, or two large states would keep evicting each other.
        for (Iterator<Cached> oldest = states.values().iterator(); usedBytes > budgetBytes && oldest.hasNext(); ) {
            Cached cached = oldest.next();
            if (cached.weight > 0 && oldest.hasNext()) {
                usedBytes -= cached.weight;
                oldest.remove();
            }
        }
    }

    private void turn(Message turn, Buffer out) {
        long key = turn.number(1);
        Cached cached = turn.has(2) ? begin(key, turn) : states.get(key);
        if (cached == null || cached.entity.seq() != turn.number(4)) {
            drop(key);
            out.flag(3, true);
            return;
        }
        Entity entity = cached.entity;
        if (!replay(entity, turn.messages(6), out) || !decide(entity, turn.messages(7), turn.number(8), out)) {
            drop(key);
            return;
        }
        if (turn.has(9) && turn.number(9) <= entity.seq() || turn.has(11) && turn.number(11) <= entity.seq()) {
            try {
                out.bytes(2, entity.snapshot());
            } catch (RuntimeException e) {
                FAILURES.log(entity + ": cannot take a snapshot", e);
            }
        }
        if (turn.has(7)) {
            long weight = entity.weight();
            usedBytes += weight - cached.weight;
            cached.weight = weight;
        }
    }

    private Cached begin(long key, Message turn) {
        drop(key);
        try {
            Cached cached = new Cached();
            cached.entity = new Entity(
                    models.get(turn.text(2)),
                    turn.text(3),
                    turn.number(4),
                    turn.has(4) && !turn.has(10) ? turn.bytes(5) : null);
            states.put(key, cached);
            return cached;
        } catch (RuntimeException e) {
            FAILURES.log(turn.text(2) + "/" + turn.text(3) + ": the snapshot cannot be read", e);
            return null;
        }
    }

    private boolean replay(Entity entity, List<Message> events, Buffer out) {
        for (Message event : events) {
            long seq = entity.seq() + 1;
            try {
                entity.apply(
                        entity.model().event(event.text(1)),
                        Math.max(1, event.integer(2)),
                        event.bytes(3),
                        event.number(5));
            } catch (OutOfMemoryError e) {
                throw e;
            } catch (Exception | Error e) {
                FAILURES.log(entity + ": event " + seq + " cannot be applied", e);
                out.error(4, "event " + seq + ": " + Failures.describe(e));
                return false;
            }
        }
        return true;
    }

    private boolean decide(Entity entity, List<Message> asks, long timeMs, Buffer out) {
        // A command between two reads of the state is run whole, because the node compares them.
        boolean isWhole = asks.size() == 3 && asks.get(2).integer(1) == STATE;
        for (int i = 0; i < asks.size() && (i == 0 || isWhole || Threads.nowMs() <= deadlineMs); i++) {
            Message ask = asks.get(i);
            int start = out.begin(1);
            try {
                if (ask.integer(1) == STATE) {
                    out.bytes(3, entity.show());
                } else {
                    entity.decide(ask, timeMs, false).writeTo(out);
                }
                out.end(start);
            } catch (OutOfMemoryError e) {
                throw e;
            } catch (Exception | Error e) {
                FAILURES.log(entity + ": " + (ask.has(2) ? ask.text(2) : "showing the state") + " failed", e);
                out.truncate(start);
                out.number(1, Code.INTERNAL.ordinal())
                        .error(4, Failures.describe(e))
                        .end(start);
                return false;
            }
        }
        return true;
    }

    private void drop(long key) {
        Cached cached = states.remove(key);
        usedBytes -= cached == null ? 0 : cached.weight;
    }
}
