package io.troupe.internal.json;

import java.util.HashMap;
import java.util.Map;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.ObjectNode;

/** The codec of an enum, or of the tag of a union's member. */
final class EnumCodec extends Codec {
    private final String title;
    private final Map<String, Object> byName;
    private final Map<Object, String> names = new HashMap<>();

    EnumCodec(String title, Map<String, Object> byName) {
        this.title = title;
        this.byName = byName;
        byName.forEach((name, constant) -> names.put(constant, name));
    }

    @Override
    Object read(Input in) {
        Object found =
                in.token() == JsonToken.VALUE_STRING ? byName.get(in.parser().getString()) : null;
        if (found == null) {
            throw in.expected("one of " + String.join(", ", byName.keySet()));
        }
        return found;
    }

    @Override
    void write(Object value, Output out) {
        out.quoted(names.get(value));
    }

    @Override
    boolean isText() {
        return true;
    }

    @Override
    public ObjectNode declare(Schema schema) {
        return schema.named(this, title, "enums", entry -> byName.keySet().forEach(entry.putArray("values")::add));
    }
}
