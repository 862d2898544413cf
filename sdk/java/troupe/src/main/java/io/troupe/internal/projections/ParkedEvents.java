package io.troupe.internal.projections;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Changed;
import io.troupe.Refused;
import io.troupe.Stored;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/** Keeps a projection's dead letters, and carries out an operator's orders about them. */
final class ParkedEvents {
    private static final int REPLY_BYTES = 200_000;
    // These tables map the members of the stored JSON to the fields of a StoredEvent.
    private static final Map<String, Integer> NUMBERS =
            Map.of("seq", 3, "shard", 4, "offset", 5, "version", 7, "timeMs", 9, "index", 13);
    private static final Map<String, Integer> TEXTS = Map.of("type", 1, "id", 2, "event", 6, "payload", 8);
    private static final Map<String, Integer> ENVELOPE =
            Map.of("dependsOn", 12, "by", 14, "traceparent", 15, "together", 17);

    private final Tables tables;
    private final Database db;

    ParkedEvents(Tables tables) {
        this.tables = tables;
        db = tables.db();
    }

    void add(Message event, String error, int attempts) {
        ObjectNode row =
                Json.object().put("error", error).put("attempts", attempts).put("parkedMs", System.currentTimeMillis());
        NUMBERS.forEach((name, field) -> row.put(name, event.number(field)));
        TEXTS.forEach((name, field) -> row.put(name, event.text(field)));
        ObjectNode envelope =
                row.putObject("envelope").put("commandId", HexFormat.of().formatHex(event.bytes(10)));
        ENVELOPE.forEach((name, field) -> envelope.put(name, event.text(field)));
        envelope.put("togetherEvents", event.number(18)).set("metadata", Json.parse(event.bytes(16)));
        if (event.number(20) != 0) {
            envelope.put("dataVersion", event.number(20));
        }
        event.texts(11).forEach(envelope.putArray("tags")::add);
        db.update(tables.sql("park"), event.number(4), event.number(5), event.number(13), Json.text(row));
    }

    private static Message eventOf(JsonNode row) {
        Buffer event = new Buffer();
        JsonNode envelope = row.get("envelope");
        NUMBERS.forEach((name, field) -> event.number(field, row.path(name).asLong()));
        TEXTS.forEach((name, field) -> event.text(field, row.path(name).asString()));
        ENVELOPE.forEach((name, field) -> event.text(field, envelope.path(name).asString()));
        event.bytes(10, HexFormat.of().parseHex(envelope.path("commandId").asString()))
                .number(18, envelope.path("togetherEvents").asLong())
                .number(20, envelope.path("dataVersion").asLong());
        envelope.path("tags").forEach(tag -> event.text(11, tag.asString()));
        return new Message(event.text(16, envelope.has("metadata") ? Json.text(envelope.get("metadata")) : "")
                .toArray());
    }

    private static Object[] keyOf(JsonNode row) {
        return Stream.of("shard", "offset", "index")
                .map(name -> row.path(name).asLong())
                .toArray();
    }

    private List<ObjectNode> read(String query, Object... values) {
        return db.column(tables.sql(query), values).stream()
                .map(text -> (ObjectNode) Json.parse(text.getBytes(UTF_8)))
                .toList();
    }

    /** Drops the parked events that notices have deleted or changed, because they hold their old payloads. */
    void dropOutdated(List<Message> delivered) {
        List<Stored<Object>> notices = delivered.stream()
                .filter(event -> event.text(6).startsWith("$"))
                .map(tables.model().consumer().decoder()::decode)
                .toList();
        for (ObjectNode row : notices.isEmpty() ? List.<ObjectNode>of() : read("events", Integer.MAX_VALUE)) {
            Stored<Void> parked = EventDecoder.header(eventOf(row));
            if (!parked.name().startsWith("$") && notices.stream().anyMatch(notice -> outdates(notice, parked))) {
                db.update(tables.sql("unpark"), keyOf(row));
            }
        }
    }

    private static boolean outdates(Stored<Object> notice, Stored<Void> parked) {
        return notice.type().equals(parked.type())
                && notice.id().equals(parked.id())
                && (notice.data() instanceof Changed changed
                        ? changed.seqs().contains(parked.seq())
                        : parked.position().offset() <= notice.position().offset());
    }

    Map<String, ?> obey(String verb, JsonNode arguments) {
        for (String name : List.of("limit", "shard", "offset", "index")) {
            Refused.require(
                    !arguments.has(name) || Json.text(arguments.get(name)).matches("\\d{1,16}"),
                    name + ": expected a number");
        }
        if (verb.equals("parked")) {
            return db.transaction(
                    () -> list(Math.min(1000, arguments.path("limit").asLong(100))));
        }
        boolean isOne = arguments.has("shard") || arguments.has("offset") || arguments.has("index");
        Refused.require(
                isOne
                        ? arguments.has("shard") && arguments.has("offset")
                        : verb.equals("redrive") || arguments.path("all").booleanValue(false),
                verb + " needs the `shard` and `offset` of one event, or `all`");
        Refused.require(
                !isOne || !db.transaction(() -> read("event", keyOf(arguments))).isEmpty(), "no such event is parked");
        List<List<Object>> keys =
                isOne ? List.of(List.of(keyOf(arguments))) : db.transaction(() -> db.execute(tables.sql("keys")));
        if (verb.equals("drop")) {
            return db.transaction(() -> {
                tables.steps("lock");
                return Map.of(
                        "dropped",
                        keys.stream()
                                .mapToInt(key -> db.update(tables.sql("unpark"), key.toArray()))
                                .sum());
            });
        }
        long applied = keys.stream().filter(key -> redrive(key.toArray())).count();
        return Map.of("applied", applied, "failed", keys.size() - applied);
    }

    private Map<String, ?> list(long limit) {
        List<JsonNode> shown = new ArrayList<>();
        int bytes = 0;
        for (ObjectNode row : read("events", limit)) {
            byte[] payload = row.get("payload").asString().getBytes(UTF_8);
            row.remove("envelope");
            row.set("payload", payload.length < REPLY_BYTES / 10 ? Json.parse(payload) : null);
            bytes += Json.bytes(row).length;
            if (bytes <= REPLY_BYTES) {
                shown.add(row);
            }
        }
        return Map.of("count", tables.parkedCount(), "parked", shown);
    }

    private boolean redrive(Object[] key) {
        try {
            return db.transaction(() -> {
                tables.steps("lock");
                String[] position = tables.position("position").split("\\.");
                for (ObjectNode row : read("event", key)) {
                    db.update(tables.sql("unpark"), key);
                    // The feed brings an event again that lies beyond the position.
                    if (row.get("offset").asLong()
                            <= Progress.offset(position, row.get("shard").asLong())) {
                        tables.run(List.of(eventOf(row)), List.of());
                    }
                }
                return true;
            });
        } catch (Tables.EventFailed e) {
            if (e.index < 0) {
                throw e;
            }
            return db.transaction(() -> {
                for (ObjectNode row : read("event", key)) {
                    row.put("error", Scripts.describe(e))
                            .put("attempts", row.get("attempts").asInt() + 1);
                    db.update(tables.sql("repark"), Json.text(row), key[0], key[1], key[2]);
                }
                return false;
            });
        }
    }
}
