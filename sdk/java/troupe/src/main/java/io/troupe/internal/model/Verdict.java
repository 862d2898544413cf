package io.troupe.internal.model;

import io.troupe.Decision;
import io.troupe.Delete;
import io.troupe.Effect;
import io.troupe.Refused;
import io.troupe.Timer;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.wire.Buffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** What a command or query has decided. */
public final class Verdict {
    final List<Object> changes = new ArrayList<>(2);
    final List<Recorded> events = new ArrayList<>(2);
    byte[] reply = Buffer.EMPTY;
    TroupeException failure;

    record Recorded(EventModel model, byte[] payload, List<String> tags) {}

    /** Returns the events, timers, effects and deletion, in the command's order. */
    public List<Object> changes() {
        return changes;
    }

    public byte[] reply() {
        return reply;
    }

    public List<byte[]> payloads() {
        return events.stream().map(Recorded::payload).toList();
    }

    /** Returns the refusal or the bad request, or null. */
    public TroupeException failure() {
        return failure;
    }

    void add(AggregateModel model, Object change) {
        if (model.isEvent(change)) {
            EventModel event = model.eventOf(change);
            events.add(new Recorded(event, event.encode(change), event.tagsOf(change)));
            changes.add(change);
        } else if (change instanceof Decision decision) {
            add(model, decision.changes());
        } else if (change instanceof List<?> list) {
            list.forEach(item -> add(model, item));
        } else if (change instanceof Optional<?> optional) {
            optional.ifPresent(item -> add(model, item));
        } else {
            Arguments.check(change != null, "a command returned null; to store nothing, return Optional.empty()");
            if (change instanceof Timer timer) {
                model.check(timer);
            } else if (change instanceof Effect effect) {
                model.check(effect);
            } else {
                Arguments.check(
                        change == Delete.ENTITY,
                        "%s is not an event of %s; an event needs an @Evolve method",
                        change.getClass().getName(),
                        model.name());
            }
            changes.add(change);
        }
    }

    /** Writes the fields of an Outcome of work.proto. */
    public void writeTo(Buffer out) {
        if (reply.length > 0) {
            out.bytes(3, reply);
        }
        if (failure != null) {
            out.number(1, failure.code().ordinal())
                    .error(4, failure instanceof Refused refusal ? refusal.encode() : failure.getMessage());
            return;
        }
        for (Recorded event : events) {
            int start = out.begin(2);
            out.text(1, event.model.name()).bytes(3, event.payload);
            for (String tag : event.tags) {
                out.text(4, tag);
            }
            out.end(start);
        }
        if (changes.size() == events.size()) {
            return;
        }
        if (changes.contains(Delete.ENTITY)) {
            out.message(2, new Buffer().text(1, EventDecoder.DELETED));
        }
        for (Object change : changes) {
            if (change instanceof Timer timer) {
                out.message(5, encode(timer));
            } else if (change instanceof Effect effect) {
                out.bytes(6, effect.encode());
            }
        }
    }

    private static Buffer encode(Timer timer) {
        Buffer out = new Buffer().text(1, timer.name());
        if (timer.command() == null) {
            return out;
        }
        out.text(4, timer.command().name()).bytes(5, timer.command().payload());
        return timer.time() != null
                ? out.number(2, Arguments.unixMs(timer.time()))
                : out.number(3, timer.delay().isZero() ? 0 : Arguments.delayMs(timer.delay()));
    }
}
