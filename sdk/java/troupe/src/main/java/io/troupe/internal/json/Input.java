package io.troupe.internal.json;

import io.troupe.internal.wire.Buffer;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.databind.JsonNode;

/**
 * JSON that is being read. Commands are strict: unlike stored events and replies, they may have no unknown
 * field.
 */
record Input(JsonParser parser, boolean strict) {
    JsonToken token() {
        return parser.currentToken();
    }

    void expect(JsonToken token, String what) {
        if (token() != token) {
            throw expected(what);
        }
    }

    Mismatch expected(String what) {
        String found =
                switch (token()) {
                    case START_OBJECT -> "an object";
                    case START_ARRAY -> "a list";
                    case VALUE_STRING -> '"' + Buffer.cut(parser.getString(), 64) + '"';
                    default -> Buffer.cut(parser.getString(), 64);
                };
        return new Mismatch("expected " + what + ", found " + found);
    }

    /** Moves to the next member's value and returns its name, or null at the end of the object. */
    String nextMember() {
        String name = parser.nextName();
        if (name != null) {
            parser.nextToken();
        }
        return name;
    }

    Object read(Codec codec, JsonNode tree) {
        try (JsonParser inner = tree.traverse(ObjectReadContext.empty())) {
            inner.nextToken();
            return codec.read(new Input(inner, strict));
        }
    }
}
