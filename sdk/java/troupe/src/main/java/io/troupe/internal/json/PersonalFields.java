package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.node.ObjectNode;
import io.troupe.Personal;
import io.troupe.internal.Arguments;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;

/** Finds the fields of an event that are marked as personal, as Personal messages of work.proto. */
public final class PersonalFields {
    private final Set<ObjectNode> marks = new LinkedHashSet<>();
    private final Set<Object> open = new HashSet<>();
    private final Set<Object> recursive = new HashSet<>();

    private PersonalFields() {}

    public static List<ObjectNode> of(Codec event) {
        PersonalFields found = new PersonalFields();
        event.findPersonal("", found);
        return List.copyOf(found.marks);
    }

    /** Returns a marker that names its field itself. */
    public static ObjectNode named(Personal personal) {
        Arguments.check(!personal.field().isEmpty(), "@Personal needs a field here");
        return mark(personal, personal.field());
    }

    private static ObjectNode mark(Personal personal, String path) {
        return Json.object()
                .put("field", path)
                .put("subject", Arguments.matching("the subject of @Personal", personal.value(), Arguments.TYPE_NAME))
                .put("by", personal.by())
                .put("stand_in", personal.standIn());
    }

    void search(String title, List<ObjectCodec.Member> members, String prefix) {
        if (!open.add(members)) {
            recursive.add(members);
            return;
        }
        int before = marks.size();
        for (ObjectCodec.Member member : members) {
            String path = prefix.isEmpty() ? member.name() : prefix + "." + member.name();
            Personal personal = member.personal();
            if (personal != null) {
                Arguments.check(
                        personal.field().isEmpty(),
                        "%s: @Personal marks the component itself, so remove its field",
                        path);
                try {
                    if (!personal.standIn().isEmpty()) {
                        member.codec().decode(personal.standIn().getBytes(UTF_8), true);
                    }
                } catch (Mismatch e) {
                    throw new IllegalArgumentException(
                            path + ": standIn must be JSON that fits the field: " + e.getMessage(), e);
                }
                marks.add(mark(personal, path));
            }
            member.codec().findPersonal(path, this);
        }
        open.remove(members);
        Arguments.check(
                marks.size() == before || !recursive.contains(members),
                "%s contains itself, so its fields cannot be @Personal; mark the field that holds it",
                title);
    }
}
