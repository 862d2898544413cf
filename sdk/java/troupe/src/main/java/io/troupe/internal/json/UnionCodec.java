package io.troupe.internal.json;

import io.troupe.internal.Arguments;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.ObjectNode;

/** The codec of a sealed interface of records, which a tag field tells apart. */
final class UnionCodec extends Codec {
    private final String tag;
    private final Map<String, Codec> byTag = new LinkedHashMap<>();
    private final Map<Class<?>, Codec> byClass = new HashMap<>();

    UnionCodec(String tag) {
        this.tag = tag;
    }

    void add(String name, Class<?> type, Codec codec) {
        Arguments.check(byTag.put(name, codec) == null, "two members of a union are named %s", name);
        byClass.put(type, codec);
    }

    @Override
    Object read(Input in) {
        in.expect(JsonToken.START_OBJECT, "an object");
        JsonNode tree = (JsonNode) Json.TREE.read(in);
        Codec member = byTag.get(tree.path(tag).stringValue(null));
        if (member == null) {
            throw new Mismatch("expected one of " + String.join(", ", byTag.keySet())).within("." + tag);
        }
        return in.read(member, tree);
    }

    @Override
    void write(Object value, Output out) {
        byClass.get(value.getClass()).write(value, out);
    }

    @Override
    void findPersonal(String path, PersonalFields found) {
        byTag.forEach((name, member) -> found.follow(Json.object().put(tag, name), member, path));
    }

    @Override
    public ObjectNode declare(Schema schema) {
        ObjectNode field = field("any");
        ArrayNode choices = field.putArray("choices");
        byTag.values().forEach(member -> choices.add(member.declare(schema)));
        return field;
    }
}
