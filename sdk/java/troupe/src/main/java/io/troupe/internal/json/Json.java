package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Union;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.DecimalNode;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;

/** Reads and writes JSON of any shape as a tree, whose numbers keep all their digits. */
public final class Json extends Codec {
    public static final Codec TREE = new Json();
    private static final JsonNodeFactory NODES = JsonNodeFactory.instance;

    private Json() {}

    public static ObjectNode object() {
        return NODES.objectNode();
    }

    public static JsonNode parse(byte[] json) {
        return (JsonNode) TREE.decode(json, false);
    }

    /** Writes a value by its class at run time, and so the items of a collection or map. */
    public static byte[] bytes(Object value) {
        return TREE.encode(value);
    }

    public static String text(Object value) {
        return new String(bytes(value), UTF_8);
    }

    public static Map<String, String> metadata(byte[] json) {
        if (json.length == 0) {
            return Map.of();
        }
        Map<String, String> found = new LinkedHashMap<>();
        parse(json)
                .properties()
                .forEach(entry -> found.put(entry.getKey(), entry.getValue().asString()));
        return Collections.unmodifiableMap(found);
    }

    @Override
    JsonNode read(Input in) {
        JsonParser parser = in.parser();
        return switch (in.token()) {
            case START_OBJECT -> {
                ObjectNode object = object();
                for (String name = in.nextMember(); name != null; name = in.nextMember()) {
                    if (object.replace(name, read(in)) != null) {
                        throw new Mismatch("given twice").within("." + name);
                    }
                }
                yield object;
            }
            case START_ARRAY -> {
                ArrayNode array = NODES.arrayNode();
                while (parser.nextToken() != JsonToken.END_ARRAY) {
                    array.add(read(in));
                }
                yield array;
            }
            case VALUE_STRING -> NODES.stringNode(parser.getString());
            case VALUE_NUMBER_INT ->
                switch (parser.getNumberType()) {
                    case INT -> NODES.numberNode(parser.getIntValue());
                    case LONG -> NODES.numberNode(parser.getLongValue());
                    default -> NODES.numberNode(parser.getBigIntegerValue());
                };
            case VALUE_NUMBER_FLOAT ->
                parser.getString().equals("-0.0") ? NODES.numberNode(-0.0) : new DecimalNode(parser.getDecimalValue());
            case VALUE_TRUE, VALUE_FALSE -> NODES.booleanNode(parser.getBooleanValue());
            default -> NODES.nullNode();
        };
    }

    @Override
    void writeChecked(Object value, Output out) {
        write(value == null ? NODES.nullNode() : value, out);
    }

    @Override
    void write(Object value, Output out) {
        if (value instanceof JsonNode tree) {
            writeTree(tree, out);
        } else if (value instanceof Collection<?>) {
            new ListCodec(this, ArrayList::new, value instanceof Set<?>).write(value, out);
        } else if (value instanceof Map<?, ?>) {
            new MapCodec(Scalars.TEXT, this, HashMap::new).write(value, out);
        } else if (value instanceof Optional<?> optional) {
            writeChecked(optional.orElse(null), out);
        } else {
            Codecs.MESSAGES
                    .of(value instanceof Enum<?> constant ? constant.getDeclaringClass() : unionOf(value.getClass()))
                    .write(value, out);
        }
    }

    /** Returns the supertype with a Union annotation that a type belongs to, or else the type. */
    private static Class<?> unionOf(Class<?> type) {
        for (Class<?> base : type.getInterfaces()) {
            Class<?> found = base.isSealed() ? unionOf(base) : type;
            if (found.isAnnotationPresent(Union.class)) {
                return found;
            }
        }
        Class<?> base = type.getSuperclass();
        Class<?> found = base != null && base.isSealed() ? unionOf(base) : type;
        return found.isAnnotationPresent(Union.class) ? found : type;
    }

    private void writeTree(JsonNode tree, Output out) {
        int index = 0;
        switch (tree.getNodeType()) {
            case OBJECT -> {
                out.open('{');
                for (Map.Entry<String, JsonNode> member : tree.properties()) {
                    out.comma(index++);
                    out.quoted(member.getKey());
                    out.buffer.put(':');
                    writeTree(member.getValue(), out);
                }
                out.close('}');
            }
            case ARRAY -> {
                out.open('[');
                for (JsonNode item : tree) {
                    out.comma(index++);
                    writeTree(item, out);
                }
                out.close(']');
            }
            case STRING, BINARY -> out.quoted(tree.asString());
            case NUMBER -> {
                Scalars.checkFinite(tree.doubleValue(Double.POSITIVE_INFINITY));
                out.literal(tree.asString());
            }
            case BOOLEAN -> out.literal(tree.asString());
            case NULL -> out.literal("null");
            default -> throw new Mismatch("expected a JSON value, found a node of the type " + tree.getNodeType());
        }
    }

    @Override
    public ObjectNode declare(Schema schema) {
        return field("any");
    }
}
