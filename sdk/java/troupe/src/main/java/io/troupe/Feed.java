package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.slf4j.LoggerFactory;

/** Reads the events of many entities, each entity's in order. Each setter changes and returns this object. */
public final class Feed {
    private final Client client;
    private final EventDecoder decoder;
    private final Buffer filter = new Buffer().flag(12, true);
    private String start = "";
    private volatile boolean stale;

    /** Holds some events, the position after them, and whether more are available now. */
    public record Page(List<Stored<Object>> events, String position, boolean more) {}

    Feed(Client client, EventDecoder decoder) {
        this.client = client;
        this.decoder = decoder;
        decoder.types().forEach(type -> filter.text(decoder.types().size() == 1 ? 2 : 11, type));
    }

    /** Resumes at the position of an earlier page, instead of the beginning. "end" skips the events so far. */
    public Feed from(String position) {
        // A retried long poll from "end" would miss what came in between, so the end is fixed here.
        if (position.strip().equals("end")) {
            start = read("end", 0, false).position();
            warnIfStale();
        } else {
            start = position.strip();
        }
        return this;
    }

    /** Selects the events with a tag. */
    public Feed tag(String tag) {
        filter.text(3, Arguments.matching("a tag", tag, ".+"));
        return this;
    }

    /** Selects the events of one entity, in a feed of one aggregate. */
    public Feed id(String id) {
        filter.text(7, Arguments.matching("an entity's id", id, "(?s).+"));
        return this;
    }

    /** Selects one part, from 0, of a feed that several readers share. */
    public Feed part(int part, int parts) {
        Arguments.check(part >= 0 && part < parts, "expected a part from 0 to %d, found %d", parts - 1, part);
        filter.number(8, part).number(9, parts);
        return this;
    }

    /** Selects the events of these shards, instead of all. */
    public Feed shards(int... shards) {
        for (int shard : shards) {
            filter.element(6, Arguments.atLeast("a shard", shard, 0));
        }
        return this;
    }

    /** Adds a {@link Deleted} event for each deleted entity. */
    public Feed deletions() {
        filter.flag(13, true);
        return this;
    }

    /** Limits a page to about so many events. */
    public Feed pageSize(int events) {
        filter.number(4, Arguments.atLeast("pageSize", events, 1));
        return this;
    }

    /** Returns the next page, and moves on. Without events it waits so long for some, up to 60 seconds. */
    public Page next(Duration wait) {
        Arguments.check(!wait.isNegative() && wait.toMillis() <= 60_000, "wait: expected 0 to 60 s, found %s", wait);
        Page page = read(start, wait.toMillis(), false);
        start = page.position;
        return page;
    }

    /** Returns the events so far. Logs a warning if their end {@link #isStale is stale}. */
    public Stream<Stored<Object>> stream() {
        return events(page -> {
            if (!page.more) {
                warnIfStale();
            }
            return page.more ? read(page.position, 0, false) : null;
        });
    }

    /** Tells whether the last read ended without reaching a shard's leader, so that newer events may exist. */
    public boolean isStale() {
        return stale;
    }

    /** Returns an endless stream that waits for new events, and resumes after any outage. */
    public Stream<Stored<Object>> follow() {
        return events(page -> read(page.position, Client.POLL_MS, true));
    }

    private Stream<Stored<Object>> events(UnaryOperator<Page> advance) {
        return Stream.iterate(new Page(List.of(), start, true), Objects::nonNull, advance)
                .flatMap(page -> page.events.stream());
    }

    private void warnIfStale() {
        if (stale) {
            LoggerFactory.getLogger(Feed.class)
                    .warn("the end of the feed may be out of date, because the node cannot reach the leader of every"
                            + " shard; see troupe cluster status");
        }
    }

    private Page read(String position, long waitMs, boolean follows) {
        byte[] ask =
                new Buffer().text(1, position).number(5, waitMs).put(filter).toArray();
        Message page = client.page(() -> new Call(Call.Kind.FEED, "", "", "", ask).apart(waitMs), follows, 0);
        List<Stored<Object>> events = page.messages(1).stream().map(decoder::decode).toList();
        for (int i = 0; i < events.size(); i++) {
            events.get(i).resume = i == events.size() - 1 ? page.text(2) : position;
        }
        stale = page.has(5);
        return new Page(events, page.text(2), page.has(4));
    }
}
