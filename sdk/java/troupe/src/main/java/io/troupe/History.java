package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import java.util.List;
import java.util.Objects;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/** Reads one entity's events. Its streams load pages as they are consumed. */
public final class History {
    private final Client client;
    private final EventDecoder decoder;
    private final String id;
    private long fromSeq;
    private ReadOptions reading = new ReadOptions();

    History(Client client, EventDecoder decoder, String id) {
        this.client = client;
        this.decoder = decoder;
        this.id = id;
    }

    /** Starts at the event with this sequence number. */
    public History from(long seq) {
        fromSeq = Arguments.atLeast("from", seq, 1);
        return this;
    }

    /** Sets the options for the read of each page. */
    public History options(ReadOptions options) {
        reading = options;
        return this;
    }

    /** Returns the events so far, the oldest first. */
    public Stream<Stored<Object>> stream() {
        return read(fromSeq, new Buffer(), 0);
    }

    /** Returns the events so far, the newest first. */
    public Stream<Stored<Object>> backwards() {
        return read(
                fromSeq == 0 ? Long.MAX_VALUE : fromSeq,
                new Buffer().number(2, 200).flag(4, true),
                0);
    }

    /** Returns an endless stream that waits for new events, and resumes after any outage. */
    public Stream<Stored<Object>> follow() {
        Arguments.check(!reading.stale, "follow: a stale read does not wait for events; remove stale()");
        return read(fromSeq, new Buffer(), Client.POLL_MS);
    }

    private Stream<Stored<Object>> read(long first, Buffer options, long waitMs) {
        record Cursor(List<Message> events, long next, boolean more) {}
        UnaryOperator<Cursor> advance = cursor -> {
            byte[] ask = new Buffer()
                    .number(1, cursor.next)
                    .number(3, waitMs)
                    .put(options)
                    .toArray();
            Message page = client.page(
                    () -> reading.writeTo(new Call(Call.Kind.EVENTS, decoder.types().get(0), id, "", ask))
                            .apart(waitMs),
                    waitMs > 0,
                    reading.timeoutMs);
            return new Cursor(page.messages(1), page.has(1) ? page.number(3) : cursor.next, waitMs > 0 || page.has(4));
        };
        return Stream.iterate(
                        new Cursor(List.of(), first, true),
                        Objects::nonNull,
                        cursor -> cursor.more ? advance.apply(cursor) : null)
                .flatMap(cursor -> cursor.events.stream())
                .map(decoder::decode);
    }
}
