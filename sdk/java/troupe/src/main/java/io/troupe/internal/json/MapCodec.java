package io.troupe.internal.json;

import io.troupe.internal.Arguments;
import io.troupe.internal.wire.Buffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;

/** The codec of a map whose keys are integers, or are written as text. */
final class MapCodec extends Codec {
    private final Codec key;
    private final Codec item;
    private final Supplier<Map<Object, Object>> factory;

    MapCodec(Codec key, Codec item, Supplier<Map<Object, Object>> factory) {
        Codec bare = key instanceof InlineCodec inline ? inline.only() : key;
        Arguments.check(
                bare == Scalars.INT || bare == Scalars.LONG || key.isText() && !(key instanceof NullableCodec),
                "the keys of a map must be integers, or be written as text");
        this.key = key;
        this.item = item;
        this.factory = factory;
    }

    @Override
    Object read(Input in) {
        in.expect(JsonToken.START_OBJECT, "an object");
        Map<Object, Object> entries = factory.get();
        for (String name = in.nextMember(); name != null; name = in.nextMember()) {
            try {
                int before = entries.size();
                entries.put(
                        key == Scalars.TEXT ? name : in.read(key, JsonNodeFactory.instance.stringNode(name)),
                        item.read(in));
                if (entries.size() == before) {
                    throw new Mismatch("given twice");
                }
            } catch (Mismatch e) {
                throw e.within("[" + Buffer.cut(name, 64) + "]");
            }
        }
        return entries;
    }

    @Override
    void write(Object value, Output out) {
        record Entry(byte[] name, Object item) {}
        List<Entry> entries = new ArrayList<>();
        ((Map<?, ?>) value).forEach((name, one) -> entries.add(new Entry(out.aside(key, name), one)));
        // The order of Map.of differs from one JVM to the next, which would make a saga's replay differ.
        if (!out.keepsOrder
                && (value.getClass() == HashMap.class
                        || value.getClass() == Map.of().getClass())) {
            entries.sort(Comparator.comparing(Entry::name, Arrays::compareUnsigned));
        }
        out.open('{');
        int index = 0;
        for (Entry entry : entries) {
            out.comma(index++);
            if (entry.name[0] == '"') {
                out.buffer.put(entry.name).put(':');
            } else {
                out.buffer.put('"').put(entry.name).put('"').put(':');
            }
            try {
                item.writeChecked(entry.item, out);
            } catch (Mismatch e) {
                throw e.within(".*");
            }
        }
        out.close('}');
    }

    @Override
    Codec element() {
        return item.element();
    }

    @Override
    void findPersonal(String path, PersonalFields found) {
        found.follow(Json.object().nullNode(), item, path + ".*");
    }

    @Override
    public ObjectNode declare(Schema schema) {
        ObjectNode field = schema.holding(item).put("map", true);
        ObjectNode keys = key.declare(schema);
        return keys.equals(field("string")) ? field : field.set("key", keys);
    }
}
