package io.troupe.internal.projections;

import io.troupe.Stored;
import io.troupe.internal.Failures;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Message;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/** Applies events to one generation of a projection's tables, with the statements that the node has given. */
record Tables(ProjectionModel model, Database db, JsonNode writer) {
    static final String REPLACED = "the projection's tables were replaced by a rebuild";

    /** Says that the tables are not where a delivery begins. The message is their position. */
    static final class Stale extends RuntimeException {
        Stale(String position) {
            super(position);
        }
    }

    /** Says that this generation is no longer live, or no longer being rebuilt. */
    static final class Replaced extends RuntimeException {
        Replaced() {
            super(REPLACED);
        }
    }

    /** Says that a method has failed at the event with an index, or with -1 that the event is not to blame. */
    static final class EventFailed extends RuntimeException {
        final int index;

        EventFailed(int index, Message event, Throwable cause) {
            super(EventDecoder.header(event) + ": " + Failures.describe(cause), cause);
            this.index = SqlFailure.isContention(cause) || SqlFailure.isOutage(cause) ? -1 : index;
        }
    }

    String sql(String name) {
        return writer.get(name).asString();
    }

    void steps(String name) {
        new Scripts(model, db).steps(writer.get(name));
    }

    String position(String query) {
        return db.column(sql(query)).stream().findFirst().orElseThrow(Replaced::new);
    }

    long parkedCount() {
        return Long.parseLong(db.column(sql("count")).get(0));
    }

    /** Applies a Delivery within the caller's transaction, and returns the number of parked events. */
    long apply(Message delivery, boolean sharesLock) {
        steps(sharesLock ? "share" : "lock");
        moved(position("position"), delivery);
        List<Message> events = delivery.message(2).messages(1);
        List<Message> parks = delivery.messages(6);
        if (events.size() > parks.size()) {
            run(events, parks.stream().map(park -> park.integer(1)).toList());
        }
        String position = position("lastPosition");
        if (position.isEmpty()) {
            db.execute(sql("unparkAll"));
        }
        ParkedEvents parked = new ParkedEvents(this);
        parks.forEach(park -> parked.add(events.get(park.integer(1)), park.text(2), park.integer(3)));
        parked.dropOutdated(events);
        db.update(sql("store"), moved(position, delivery));
        return parkedCount();
    }

    void run(List<Message> events, List<Integer> skipped) {
        steps("enter");
        ConsumerModel consumer = model.consumer();
        for (int i = 0; i < events.size(); i++) {
            Method handler = consumer.handlerOf(events.get(i));
            Stored<Object> event = null;
            try {
                if (handler != null && !skipped.contains(i)) {
                    event = consumer.decoder().decode(events.get(i));
                    model.apply(handler, event, db);
                    db.endEvent();
                }
            } catch (Exception | Error e) {
                // An event that this program cannot read is not parked, because the next release reads it.
                throw new EventFailed(
                        event == null && model.options().parks() || e instanceof OutOfMemoryError ? -1 : i,
                        events.get(i),
                        e);
            }
        }
        steps("leave");
    }

    /** Returns the position with the delivery's shards at its end, if they are at its beginning. */
    private static String moved(String position, Message delivery) {
        String[] stored = position.split("\\.");
        String[] from = delivery.text(4).split("\\.");
        String[] to = delivery.text(5).split("\\.");
        String[] parts = Arrays.copyOf(stored, Math.max(stored.length, to.length));
        for (long shard : delivery.numbers(3)) {
            if (Progress.offset(stored, shard) != Progress.offset(from, shard)) {
                throw new Stale(position);
            }
            int at = (int) shard + 1;
            if (at < parts.length) {
                parts[at] = at < to.length ? to[at] : "";
            }
        }
        String rest = Stream.of(parts)
                .skip(1)
                .map(part -> Objects.toString(part, ""))
                .collect(Collectors.joining("."))
                .replaceFirst("\\.+$", "");
        return rest.isEmpty() ? "" : "f2." + rest;
    }
}
