package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Default;
import io.troupe.Personal;
import io.troupe.internal.Arguments;
import io.troupe.internal.Contract;
import io.troupe.internal.wire.Buffer;
import java.lang.reflect.AnnotatedElement;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.ObjectNode;

/** The codec of a JSON object with known members: a record, a state, or the arguments of a command. */
public final class ObjectCodec extends Codec {

    /** Stands for an argument that is not sent, so that the aggregate applies its own default. */
    public static final Object OMITTED = new Object();

    final List<Member> members = new ArrayList<>();
    private final String title;
    private final Function<Object[], Object> constructor;
    private final Map<String, Integer> indexes = new LinkedHashMap<>();

    /** One member. Its default is kept as JSON, so that no two values share a mutable one. */
    record Member(
            String name,
            byte[] label,
            Codec codec,
            byte[] fallback,
            boolean omitsNull,
            Personal personal,
            UnaryOperator<Object> getter) {}

    public ObjectCodec(String title, Function<Object[], Object> constructor) {
        this.title = title;
        this.constructor = constructor;
    }

    /** Adds a member, with the name, default and marker that its annotations give. */
    public void add(String javaName, AnnotatedElement element, Supplier<Codec> type, UnaryOperator<Object> getter) {
        try {
            String name = Codecs.nameOf(element, javaName);
            Codec codec = type.get();
            Default given = element.getAnnotation(Default.class);
            Contract.Optional optional = element.getAnnotation(Contract.Optional.class);
            byte[] fallback = given == null ? null : codec.constant(given.value());
            Arguments.check(
                    indexes.put(name, members.size()) == null,
                    "another field, or the tag of its @Union, has the name %s",
                    name);
            members.add(new Member(
                    name,
                    new Buffer().put(Scalars.TEXT.encode(name)).put(':').toArray(),
                    codec,
                    optional == null ? fallback : optional.value().getBytes(UTF_8),
                    optional != null && !(codec instanceof NullableCodec),
                    element.getAnnotation(Personal.class),
                    getter));
        } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException(title + "." + javaName + ": " + e.getMessage(), e);
        }
    }

    public boolean has(String name) {
        return indexes.containsKey(name);
    }

    @Override
    Object read(Input in) {
        in.expect(JsonToken.START_OBJECT, "an object");
        Object[] values = new Object[members.size()];
        Arrays.fill(values, OMITTED);
        for (String name = in.nextMember(); name != null; name = in.nextMember()) {
            Integer index = indexes.get(name);
            try {
                if (index == null && in.strict()) {
                    throw new Mismatch("no such field; there are "
                            + (members.isEmpty() ? "none" : String.join(", ", indexes.keySet())));
                } else if (index == null) {
                    in.parser().skipChildren();
                } else if (values[index] != OMITTED) {
                    throw new Mismatch("given twice");
                } else {
                    values[index] = members.get(index).codec.read(in);
                }
            } catch (Mismatch e) {
                throw e.within("." + Buffer.cut(name, 64));
            }
        }
        for (int i = 0; i < values.length; i++) {
            if (values[i] == OMITTED) {
                Member member = members.get(i);
                if (member.fallback == null) {
                    throw new Mismatch("missing").within("." + member.name);
                }
                values[i] = member.fallback.length == 0 ? null : member.codec.decode(member.fallback, true);
            }
        }
        return construct(values);
    }

    Object construct(Object[] values) {
        try {
            return constructor.apply(values);
        } catch (IllegalArgumentException e) {
            throw new Mismatch(Objects.toString(e.getMessage(), "not a valid " + title));
        }
    }

    @Override
    void write(Object value, Output out) {
        out.open('{');
        int index = 0;
        for (Member member : members) {
            Object item = member.getter.apply(value);
            if (item != OMITTED && (item != null || !member.omitsNull)) {
                out.comma(index++);
                out.buffer.put(member.label);
                try {
                    member.codec.writeChecked(item, out);
                } catch (Mismatch e) {
                    throw e.within("." + member.name);
                }
            }
        }
        out.close('}');
    }

    @Override
    void findPersonal(String path, PersonalFields found) {
        found.search(title, members, path);
    }

    @Override
    public ObjectNode declare(Schema schema) {
        return schema.named(this, title, "messages", shape -> {
            ArrayNode fields = shape.putArray("fields");
            for (Member member : members) {
                ObjectNode field = member.codec.declare(schema).put("name", member.name);
                if (member.fallback != null) {
                    field.put("optional", true).put("default_json", new String(member.fallback, UTF_8));
                }
                fields.add(field);
            }
        });
    }
}
