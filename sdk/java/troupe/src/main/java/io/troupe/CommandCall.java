package io.troupe;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import java.util.Arrays;
import java.util.Objects;
import tools.jackson.databind.JsonNode;

/**
 * A command that is ready to be sent, and whose reply is an R. The generated {@code Commands} classes make it.
 */
public record CommandCall<R>(String type, String name, byte[] payload, Codec replyCodec) {

    /** Makes a command for an aggregate that has no class here. The fields are a record, a map or a JsonNode. */
    public static CommandCall<JsonNode> json(String type, String name, Object fields) {
        return new CommandCall<>(type, name, Json.bytes(fields), Json.TREE);
    }

    /** Returns this command with its reply read as another type. */
    public <T> CommandCall<T> replying(Class<T> reply) {
        return new CommandCall<>(type, name, payload, Codecs.MESSAGES.of(reply));
    }

    /** Addresses this command to an entity, as a part of a transaction. */
    public Part<R> to(String id) {
        return new Part<>(id, this, null);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof CommandCall<?> call
                && type.equals(call.type)
                && name.equals(call.name)
                && Arrays.equals(payload, call.payload);
    }

    @Override
    public int hashCode() {
        return Objects.hash(type, name, Arrays.hashCode(payload));
    }

    @Override
    public String toString() {
        return type + "." + name + new String(payload, UTF_8);
    }
}
