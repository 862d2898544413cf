package io.troupe.internal.json;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.JsonNode;
import io.troupe.internal.wire.Buffer;
import java.io.IOException;

/**
 * JSON that is being read. Commands are strict: unlike stored events and replies, they may have no unknown
 * field.
 */
record Input(JsonParser parser, boolean strict) {
    JsonToken token() {
        return parser.currentToken();
    }

    void expect(JsonToken token, String what) throws IOException {
        if (token() != token) {
            throw expected(what);
        }
    }

    Mismatch expected(String what) throws IOException {
        String found =
                switch (token()) {
                    case START_OBJECT -> "an object";
                    case START_ARRAY -> "a list";
                    case VALUE_STRING -> '"' + Buffer.cut(parser.getText(), 64) + '"';
                    default -> Buffer.cut(parser.getText(), 64);
                };
        return new Mismatch("expected " + what + ", found " + found);
    }

    /** Moves to the next member's value and returns its name, or null at the end of the object. */
    String nextMember() throws IOException {
        String name = parser.nextFieldName();
        if (name != null) {
            parser.nextToken();
        }
        return name;
    }

    Object read(Codec codec, JsonNode tree) throws IOException {
        try (JsonParser inner = tree.traverse()) {
            inner.nextToken();
            return codec.read(new Input(inner, strict));
        }
    }
}
