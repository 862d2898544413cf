package io.troupe.internal.json;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.function.Supplier;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.ObjectNode;

/** The codec of a list, set or queue. */
final class ListCodec extends Codec {
    private final Codec item;
    private final Supplier<Collection<Object>> factory;
    private final boolean isUnordered;

    ListCodec(Codec item, Supplier<Collection<Object>> factory, boolean isUnordered) {
        this.item = item;
        this.factory = factory;
        this.isUnordered = isUnordered;
    }

    @Override
    Object read(Input in) {
        in.expect(JsonToken.START_ARRAY, "a list");
        Collection<Object> items = factory.get();
        for (int index = 0; in.parser().nextToken() != JsonToken.END_ARRAY; index++) {
            try {
                items.add(item.read(in));
            } catch (Mismatch e) {
                throw e.within("[" + index + "]");
            }
        }
        return items;
    }

    @Override
    void write(Object value, Output out) {
        out.open('[');
        List<byte[]> sorted = new ArrayList<>();
        int index = 0;
        for (Object one : (Collection<?>) value) {
            try {
                if (isUnordered && !out.keepsOrder) {
                    sorted.add(out.aside(item, one));
                } else {
                    out.comma(index);
                    item.writeChecked(one, out);
                }
            } catch (Mismatch e) {
                throw e.within("[" + index + "]");
            }
            index++;
        }
        sorted.sort(Arrays::compareUnsigned);
        for (int i = 0; i < sorted.size(); i++) {
            out.comma(i);
            out.buffer.put(sorted.get(i));
        }
        out.close(']');
    }

    @Override
    Codec element() {
        return item.element();
    }

    @Override
    void findPersonal(String path, PersonalFields found) {
        found.follow(Json.object().arrayNode(), item, path);
    }

    @Override
    public ObjectNode declare(Schema schema) {
        return schema.holding(item).put("repeated", true);
    }
}
