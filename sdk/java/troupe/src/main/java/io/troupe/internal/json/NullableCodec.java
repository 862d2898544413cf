package io.troupe.internal.json;

import io.troupe.internal.Arguments;
import java.util.Optional;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.ObjectNode;

/** The codec of a value that may be null in JSON, which is null or an empty Optional in Java. */
final class NullableCodec extends Codec {
    private final Codec inner;
    private final boolean isOptional;

    NullableCodec(Codec inner, boolean isOptional) {
        Arguments.check(
                !(inner instanceof NullableCodec), "JSON has only one null, so use either Optional or @Nullable");
        this.inner = inner;
        this.isOptional = isOptional;
    }

    @Override
    Object read(Input in) {
        Object value = in.token() == JsonToken.VALUE_NULL ? null : inner.read(in);
        return isOptional ? Optional.ofNullable(value) : value;
    }

    @Override
    void writeChecked(Object value, Output out) {
        if (isOptional && value == null) {
            throw new Mismatch("is null; write Optional.empty()");
        }
        write(value, out);
    }

    @Override
    void write(Object value, Output out) {
        Object present = isOptional ? ((Optional<?>) value).orElse(null) : value;
        if (present == null) {
            out.literal("null");
        } else {
            inner.write(present, out);
        }
    }

    @Override
    boolean isText() {
        return inner.isText();
    }

    @Override
    Codec element() {
        return inner.element();
    }

    @Override
    void findPersonal(String path, PersonalFields found) {
        inner.findPersonal(path, found);
    }

    @Override
    public ObjectNode declare(Schema schema) {
        return inner.declare(schema).put("nullable", true);
    }
}
