package io.troupe.internal.model;

import io.troupe.Changed;
import io.troupe.Deleted;
import io.troupe.Stored;
import io.troupe.internal.Arguments;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Message;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/** Decodes stored events: as records if their aggregate's class is known, and otherwise as JsonNode. */
public final class EventDecoder {
    public static final String DELETED = "$Deleted";
    public static final String CHANGED = "$Changed";

    private final Map<String, AggregateModel> models = new LinkedHashMap<>();
    private final List<String> types;

    public EventDecoder(List<Class<?>> aggregates, List<String> names) {
        aggregates.stream().map(AggregateModel::of).forEach(model -> models.put(model.name(), model));
        names.forEach(name -> Arguments.matching("an aggregate's name", name, Arguments.TYPE_NAME));
        types = Stream.concat(models.keySet().stream(), names.stream())
                .distinct()
                .toList();
    }

    public List<String> types() {
        return types;
    }

    public Map<String, AggregateModel> models() {
        return models;
    }

    /** Returns a StoredEvent without its data. */
    public static Stored<Void> header(Message event) {
        return new Stored<>(event, null);
    }

    public Stored<Object> decode(Message event) {
        Stored<Void> header = header(event);
        try {
            return new Stored<>(event, data(header, event.bytes(8), (int) event.number(20)));
        } catch (RuntimeException e) {
            throw new IllegalStateException(header + " cannot be read: " + e.getMessage(), e);
        }
    }

    /** Unless it is 0, {@code dataVersion} is the version to which the node has upcast the payload. */
    private Object data(Stored<Void> header, byte[] payload, int dataVersion) {
        AggregateModel model = models.get(header.type());
        String name = header.name();
        if (name.equals(DELETED)) {
            return new Deleted();
        }
        if (name.equals(CHANGED)) {
            return Codecs.MESSAGES.of(Changed.class).decode(payload, false);
        }
        if (payload.length > 3 && payload[2] == 'u' && payload[3] == 'n') {
            JsonNode tree = Json.parse(payload);
            Arguments.check(tree.size() > 1 || !tree.path("unreadable").isString(), "%s", tree.path("unreadable"));
        }
        if (model == null) {
            return Json.parse(payload);
        }
        EventModel known = model.event(name);
        boolean isUpcast = dataVersion != 0 && dataVersion <= known.version();
        return known.decode(isUpcast ? dataVersion : header.version(), payload);
    }
}
