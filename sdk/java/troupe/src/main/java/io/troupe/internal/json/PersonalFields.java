package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Personal;
import io.troupe.internal.Arguments;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;
import tools.jackson.databind.node.StringNode;

/** Finds the fields of an event that are marked as personal, as Personal messages of work.proto. */
public final class PersonalFields {
    private final List<ObjectNode> marks = new ArrayList<>();
    private final List<List<ObjectCodec.Member>> open = new ArrayList<>();
    private final Set<Object> recursive = new HashSet<>();

    /** The steps from the event to the current value. */
    private final List<JsonNode> route = new ArrayList<>();

    /** The path of the component that is being searched, if it has a marker without a stand-in. */
    private String textPath;

    private PersonalFields() {}

    public static List<ObjectNode> of(Codec event) {
        PersonalFields found = new PersonalFields();
        event.findPersonal("", found);
        return found.marks;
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

    /** Searches a value that is one step further on the route. */
    void follow(JsonNode step, Codec codec, String path) {
        route.add(step);
        codec.findPersonal(path, this);
        route.remove(route.size() - 1);
    }

    void checkOpaque(String path) {
        Arguments.check(
                !path.equals(textPath),
                "%s: a JsonNode may hold more than text, so @Personal needs a standIn, such as \"{}\"",
                path);
    }

    /** A marker needs its route only within a union or tuple, where its path may reach other members too. */
    private void add(Personal personal, String path, String name) {
        ObjectNode mark = mark(personal, path);
        if (route.stream().anyMatch(step -> step.isInt() || step.isObject())) {
            mark.put("route", mark.arrayNode().addAll(route).add(name).toString());
        }
        marks.add(mark);
    }

    void search(String title, List<ObjectCodec.Member> members, String prefix) {
        if (open.contains(members)) {
            recursive.add(members);
            return;
        }
        open.add(members);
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
                    String hint = member.codec().isText() ? ", with quotes as in standIn = \"\\\"text\\\"\"" : "";
                    throw new IllegalArgumentException(
                            path + ": standIn must be JSON that fits the field" + hint + ": " + e.getMessage(), e);
                }
                add(personal, path, member.name());
            }
            textPath = personal != null && personal.standIn().isEmpty() ? path : null;
            follow(StringNode.valueOf(member.name()), member.codec(), path);
        }
        open.remove(members);
        Arguments.check(
                marks.size() == before || !recursive.contains(members),
                "%s contains itself, so its fields cannot be @Personal; mark the field that holds it",
                title);
    }
}
