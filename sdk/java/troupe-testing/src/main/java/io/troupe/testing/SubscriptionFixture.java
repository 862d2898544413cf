package io.troupe.testing;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.consumers.Batches;
import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Message;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Tests a subscription without a node, and checks that repeated events do no harm. Begin with an empty store.
 */
public final class SubscriptionFixture {
    private final Batches batches;
    private final EventLog log;
    private final List<Message> events = new ArrayList<>();

    /** Begins a test of an instance of a {@link io.troupe.Subscription}. */
    public SubscriptionFixture(Object subscription) {
        batches = new Batches(subscription);
        log = new EventLog(batches.model());
    }

    /** Sets the metadata of the following events. */
    public SubscriptionFixture withMetadata(Map<String, String> entries) {
        log.metadata = Arguments.metadata(entries);
        return this;
    }

    /** Adds events of an entity, which may include {@link io.troupe.Deleted} and {@link io.troupe.Changed}. */
    public SubscriptionFixture given(Class<?> aggregate, String id, Object... added) {
        Stream.of(added)
                .map(event -> new Message(log.append(aggregate, id, event).toArray()))
                .filter(log::isDelivered)
                .forEach(events::add);
        return this;
    }

    /**
     * Delivers the events, and returns the plain data that the function then reads from the store. It delivers
     * them again from several points, and fails if that changes the data.
     */
    public <T> T deliver(Supplier<T> read) {
        deliverFrom(0);
        String first = Json.text(read.get());
        for (int count = 1; count < 2 * events.size(); count *= 2) {
            deliverFrom(Math.max(0, events.size() - count));
            Checks.same("repeated events to leave the store at", first, Json.text(read.get()));
        }
        return read.get();
    }

    private void deliverFrom(int index) {
        batches.apply(events.subList(index, events.size()), error -> {
            throw Reflection.rethrow(error);
        });
    }
}
