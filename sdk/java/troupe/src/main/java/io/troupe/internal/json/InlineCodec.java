package io.troupe.internal.json;

import io.troupe.internal.Arguments;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.ObjectNode;

/** The codec of a record with {@link io.troupe.Inline}. */
final class InlineCodec extends Codec {
    private final ObjectCodec record;
    private final List<ObjectCodec.Member> members;

    InlineCodec(ObjectCodec record) {
        this.record = record;
        members = record.members;
    }

    /** Checks the members, once the record has all of them. */
    void check(Class<?> type) {
        Arguments.check(
                !members.isEmpty()
                        && members.stream().allMatch(one -> one.personal() == null && one.fallback() == null),
                "%s is @Inline, so it needs fields without @Personal or @Default; mark the field that holds it",
                type.getSimpleName());
        Arguments.check(
                !(only() instanceof NullableCodec),
                "%s is @Inline, so its only field cannot be null; mark the field that holds it",
                type.getSimpleName());
        Arguments.check(
                !holds(this, new HashSet<>()), "%s contains itself, so it cannot be @Inline", type.getSimpleName());
    }

    /** Looks only through inline records, because a declaration refers to any other record by its name. */
    private boolean holds(Codec wanted, Set<Codec> seen) {
        return seen.add(this)
                && members.stream()
                        .map(member -> member.codec().element())
                        .anyMatch(one -> one == wanted || one instanceof InlineCodec next && next.holds(wanted, seen));
    }

    /** Returns the codec of the only field, or null for a tuple. */
    Codec only() {
        return members.size() == 1 ? members.get(0).codec() : null;
    }

    @Override
    Object read(Input in) {
        if (only() != null) {
            return record.construct(new Object[] {only().read(in)});
        }
        in.expect(JsonToken.START_ARRAY, "a list");
        Object[] values = new Object[members.size()];
        int count = 0;
        for (; in.parser().nextToken() != JsonToken.END_ARRAY && count < values.length; count++) {
            try {
                values[count] = members.get(count).codec().read(in);
            } catch (Mismatch e) {
                throw e.within("[" + count + "]");
            }
        }
        if (count < values.length || in.token() != JsonToken.END_ARRAY) {
            throw new Mismatch("expected a list of " + values.length + " items");
        }
        return record.construct(values);
    }

    @Override
    void write(Object value, Output out) {
        if (only() != null) {
            only().writeChecked(members.get(0).getter().apply(value), out);
            return;
        }
        out.open('[');
        int index = 0;
        for (ObjectCodec.Member member : members) {
            out.comma(index);
            try {
                member.codec().writeChecked(member.getter().apply(value), out);
            } catch (Mismatch e) {
                throw e.within("[" + index + "]");
            }
            index++;
        }
        out.close(']');
    }

    @Override
    boolean isText() {
        return only() != null && only().isText();
    }

    @Override
    void findPersonal(String path, PersonalFields found) {
        if (only() != null) {
            only().findPersonal(path, found);
            return;
        }
        for (int i = 0; i < members.size(); i++) {
            found.follow(Json.object().numberNode(i), members.get(i).codec(), path);
        }
    }

    @Override
    public ObjectNode declare(Schema schema) {
        if (only() != null) {
            return only().declare(schema);
        }
        ObjectNode field = field("any").put("repeated", true);
        members.forEach(member -> field.withArrayProperty("tuple").add(member.codec().declare(schema)));
        return field;
    }
}
