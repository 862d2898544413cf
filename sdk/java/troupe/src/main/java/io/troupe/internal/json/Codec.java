package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.Arguments;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonParser;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.node.ObjectNode;

/** Reads, writes and declares the values of one type. No value is rounded, guessed or turned into null. */
public abstract class Codec {
    /**
     * Stored values may be nested more deeply than the 500 levels that Jackson allows by default. A node limits the
     * size of a whole payload, but not that of a key, number or string in it, so the parser must not either.
     */
    private static final JsonFactory FACTORY = JsonFactory.builder()
            .streamReadConstraints(StreamReadConstraints.builder()
                    .maxNestingDepth(1000)
                    .maxNameLength(Integer.MAX_VALUE)
                    .maxNumberLength(Integer.MAX_VALUE)
                    .maxStringLength(Integer.MAX_VALUE)
                    .build())
            .build();

    private static final byte[] NO_FIELDS = {'{', '}'};

    /** Reads the value that begins at the current token, and stops at its last token. */
    abstract Object read(Input in);

    abstract void write(Object value, Output out);

    /** Returns a Field of work.proto without its name, and adds the shapes that it refers to. */
    public abstract ObjectNode declare(Schema schema);

    /** Tells whether values are JSON strings. */
    boolean isText() {
        return false;
    }

    /** Reports the personal fields within a value at this path. */
    void findPersonal(String path, PersonalFields found) {
        if (this == Json.TREE) {
            found.checkOpaque(path);
        }
    }

    /** Returns the codec of the innermost values of lists, maps and optional values. */
    Codec element() {
        return this;
    }

    void writeChecked(Object value, Output out) {
        if (value == null) {
            throw new Mismatch("is null; give it a value, or mark it @Nullable");
        }
        write(value, out);
    }

    public final Object decode(byte[] json, boolean strict) {
        try (JsonParser parser = FACTORY.createParser(ObjectReadContext.empty(), json.length == 0 ? NO_FIELDS : json)) {
            if (parser.nextToken() == null) {
                throw new Mismatch("malformed JSON: there is no value");
            }
            Object value = read(new Input(parser, strict));
            if (parser.nextToken() != null) {
                throw new Mismatch("malformed JSON: more follows after the value");
            }
            return value;
        } catch (JacksonException e) {
            throw new Mismatch("malformed JSON: " + e.getOriginalMessage());
        }
    }

    public final byte[] encode(Object value) {
        return encode(value, false);
    }

    public final byte[] encode(Object value, boolean keepsOrder) {
        Output out = new Output(keepsOrder);
        writeChecked(value, out);
        return out.buffer.toArray();
    }

    /** Converts the value in an annotation to JSON. It is JSON already, except that text has no quotes. */
    final byte[] constant(String given) {
        boolean isBare = isText() && !(this instanceof NullableCodec && given.equals("null"));
        Arguments.check(
                !isBare || !given.matches("\".*\"|null"),
                "write text without quotes, and null only if it is @Nullable; found %s",
                given);
        return encode(decode(isBare ? Scalars.TEXT.encode(given) : given.getBytes(UTF_8), true));
    }

    static ObjectNode field(String type) {
        return Json.object().put("type", type);
    }
}
