package io.troupe.testing;

import io.troupe.Changed;
import io.troupe.Deleted;
import io.troupe.Stored;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.model.EventModel;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.util.HashMap;
import java.util.Map;

/** Turns a test's events into the StoredEvents that a node would deliver. */
final class EventLog {
    private final ConsumerModel consumer;
    private final Map<String, Long> seqs = new HashMap<>();
    private long offset;
    String metadata = "";

    EventLog(ConsumerModel consumer) {
        this.consumer = consumer;
    }

    Buffer append(Class<?> aggregate, String id, Object event) {
        AggregateModel model = AggregateModel.of(aggregate);
        if (event instanceof Deleted || event instanceof Changed) {
            return append(model.name(), id, "$" + event.getClass().getSimpleName(), event);
        }
        EventModel kind = model.eventOf(event);
        Buffer stored = append(model.name(), id, kind.name(), event).number(7, kind.version());
        kind.tagsOf(event).forEach(tag -> stored.text(11, tag));
        return stored;
    }

    Buffer append(String type, String id, String name, Object data) {
        Buffer stored = new Buffer().text(1, type).text(2, id).number(3, seqs.merge(type + "|" + id, 1L, Long::sum));
        stored.number(5, ++offset).text(6, name).bytes(8, Json.bytes(data));
        return stored.text(16, metadata).number(9, AggregateFixture.START.toEpochMilli());
    }

    /**
     * Tells whether the event passes the consumer's tag. An event of a type that it does not follow is a mistake.
     */
    boolean isDelivered(Message event) {
        Stored<Void> header = EventDecoder.header(event);
        Checks.check(
                consumer.decoder().types().contains(header.type()),
                "%s does not follow %s",
                consumer.name(),
                header.type());
        return consumer.tag().isEmpty()
                || header.name().startsWith("$")
                || header.tags().contains(consumer.tag());
    }
}
