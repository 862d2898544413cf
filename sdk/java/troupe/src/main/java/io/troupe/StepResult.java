package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Buffer;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/** The stored form of a step's result or refusal, which all languages share. */
final class StepResult {
    private static final int BYTES_MAX = 240 << 10;

    private StepResult() {}

    static byte[] encode(Codec codec, Object value) {
        ObjectNode stored = Json.object();
        if (value instanceof Refused refusal) {
            stored.put("refused", refusal.reason())
                    .set("reply", refusal.reply(JsonNode.class).orElse(null));
            if (!refusal.kind().isEmpty()) {
                stored.put("kind", refusal.kind()).set("fields", refusal.fields());
            }
        } else {
            stored.set("value", value == null ? null : Json.parse(codec.encode(value)));
        }
        byte[] json = Json.bytes(stored);
        Arguments.check(json.length <= BYTES_MAX, "it has %d bytes; the limit is %d", json.length, BYTES_MAX);
        return json;
    }

    static Object decode(Codec codec, byte[] json) {
        JsonNode stored = Json.parse(json);
        if (stored.has("refused")) {
            throw Refused.of(
                    stored.get("refused").asString(),
                    stored.path("kind").asString(),
                    stored.has("fields") ? Json.text(stored.get("fields")) : "{}",
                    stored.hasNonNull("reply") ? Json.bytes(stored.get("reply")) : Buffer.EMPTY);
        }
        Arguments.check(!stored.has("tagged"), "the recorded result names classes of another language");
        return stored.hasNonNull("value") ? codec.decode(Json.bytes(stored.get("value")), false) : null;
    }
}
