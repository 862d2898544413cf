package io.troupe.internal.json;

import io.troupe.internal.wire.Buffer;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import tools.jackson.databind.node.ObjectNode;

/** Collects the shapes and enums of one declaration, a Type of work.proto. */
public final class Schema {
    private final ObjectNode declaration;
    private final Map<Codec, String> names = new HashMap<>();

    public Schema(ObjectNode declaration) {
        this.declaration = declaration;
    }

    /** Returns the name of a codec's shape, or an empty text if its values are not objects with known members. */
    public String shapeOf(Codec codec) {
        return codec instanceof ObjectCodec ? codec.declare(this).get("type").asString() : "";
    }

    ObjectNode named(Codec codec, String title, String list, Consumer<ObjectNode> define) {
        if (!names.containsKey(codec)) {
            String base = Buffer.cut(Codecs.capitalized(title).replaceAll("[^A-Za-z0-9]", "_"), 60);
            String name = base;
            for (int count = 2; names.containsValue(name); count++) {
                name = base + count;
            }
            names.put(codec, name);
            define.accept(declaration.withArrayProperty(list).addObject().put("name", name));
        }
        return Codec.field(names.get(codec));
    }

    /**
     * Returns the Field of a list or map. Items that have parts of their own, or may be null, are nested in it.
     */
    ObjectNode holding(Codec item) {
        ObjectNode field = item.declare(this);
        return field.size() == (field.has("format") ? 2 : 1)
                ? field
                : Codec.field("any").set("item", field);
    }
}
