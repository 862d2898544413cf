package io.troupe;

import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Message;
import java.time.Instant;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Stream;

/** An event from the log, with what was stored beside its data. */
public final class Stored<E> {
    String resume = "";
    private final Message fields;
    private final E data;

    /** Wraps a StoredEvent of troupe.proto. Applications get events from a client, a worker or a test kit. */
    public Stored(Message fields, E data) {
        this.fields = fields;
        this.data = data;
    }

    /** Returns the event, upcast to its current version. */
    public E data() {
        return data;
    }

    /** Returns the aggregate's name. */
    public String type() {
        return fields.text(1);
    }

    /** Returns the entity's id. */
    public String id() {
        return fields.text(2);
    }

    /** Returns the event's number within its entity, from 1. */
    public long seq() {
        return fields.number(3);
    }

    /** Returns the place in the log, which the events of one command share. */
    public Position position() {
        return new Position(fields.integer(4), fields.number(5));
    }

    /** Returns the event's stored name. */
    public String name() {
        return fields.text(6);
    }

    /** Returns the version in which the event is stored. */
    public int version() {
        return Math.max(1, fields.integer(7));
    }

    /** Returns when the command was accepted. */
    public Instant time() {
        return Instant.ofEpochMilli(fields.number(9));
    }

    /** Returns the id of the command that stored the event, which need not be text. */
    public byte[] commandId() {
        return fields.bytes(10);
    }

    /** Returns the event's tags. */
    public List<String> tags() {
        return fields.texts(11);
    }

    /** Returns the causes that the command has named in {@link SendOptions#dependsOn}. */
    public List<Position> dependsOn() {
        return fields.has(12) ? Stream.of(fields.text(12).split(",")).map(Position::parse).toList() : List.of();
    }

    /**
     * Returns the position for {@link Feed#from} to save after this event of a feed. Resuming there repeats the
     * event's page unless it is the last of the page, so skip an event whose seq you have handled.
     */
    public String resume() {
        return resume;
    }

    /** Returns the event's index among those of its command. */
    public int index() {
        return fields.integer(13);
    }

    /** Returns the name of the token that sent the command, or an empty text. */
    public String by() {
        return fields.text(14);
    }

    /** Returns the command's W3C traceparent, or an empty text. */
    public String traceparent() {
        return fields.text(15);
    }

    /** Returns the command's metadata. */
    public Map<String, String> metadata() {
        return Json.metadata(fields.bytes(16));
    }

    /** Returns the id that the events of one transaction share, or an empty text. */
    public String together() {
        return fields.text(17);
    }

    /** Returns the number of events in that transaction, or 0. */
    public int togetherEvents() {
        return fields.integer(18);
    }

    /** Returns a text that identifies the event in its cluster. Within a shard, later ids are greater. */
    public String eventId() {
        return String.format(
                Locale.ROOT, "%04d-%016d-%04d", position().shard(), position().offset(), index());
    }

    @Override
    public String toString() {
        return type() + "/" + id() + " event " + seq() + " (" + name() + ")";
    }
}
