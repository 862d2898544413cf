package io.troupe;

import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import tools.jackson.databind.JsonNode;

/**
 * A query that is ready to be sent, and whose reply is an R. The generated {@code Commands} classes make it.
 */
public record QueryCall<R>(String type, String name, byte[] payload, Codec replyCodec) {

    /** Makes a query for an aggregate that has no class here. The fields are a record, a map or a JsonNode. */
    public static QueryCall<JsonNode> json(String type, String name, Object fields) {
        return new QueryCall<>(type, name, Json.bytes(fields), Json.TREE);
    }

    /** Returns this query with its reply read as another type. */
    public <T> QueryCall<T> replying(Class<T> reply) {
        return new QueryCall<>(type, name, payload, Codecs.MESSAGES.of(reply));
    }
}
