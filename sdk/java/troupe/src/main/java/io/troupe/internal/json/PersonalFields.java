package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.node.ObjectNode;
import io.troupe.Personal;
import io.troupe.internal.Arguments;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;

/** Finds the fields of an event that are marked as personal, as Personal messages of work.proto. */
public final class PersonalFields {
    private final List<Place> marks = new ArrayList<>();
    private final List<Place> places = new ArrayList<>();
    private final List<List<ObjectCodec.Member>> open = new ArrayList<>();
    private final Set<Object> recursive = new HashSet<>();

    /** A value in the event, with its marker or null. An opaque place stands for any path below its own. */
    private record Place(String path, Personal personal, boolean isOpaque) {
        boolean isReachedBy(String marked) {
            String[] own = path.split("\\.");
            String[] other = marked.split("\\.");
            return (isOpaque ? own.length < other.length : own.length == other.length)
                    && IntStream.range(0, own.length)
                            .allMatch(i -> own[i].equals(other[i]) || own[i].equals("*") || other[i].equals("*"));
        }
    }

    private PersonalFields() {}

    public static List<ObjectNode> of(Codec event) {
        PersonalFields found = new PersonalFields();
        event.findPersonal("", found);
        found.marks.forEach(found::checkReach);
        return found.marks.stream()
                .distinct()
                .map(one -> mark(one.personal, one.path))
                .toList();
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

    void addUnmarked(String path) {
        places.add(new Place(path, null, false));
    }

    void addOpaque(String path) {
        places.add(new Place(path, null, true));
    }

    /** The node erases every value at a marker's path, in all members of a union and all items of a tuple. */
    private void checkReach(Place marked) {
        Arguments.check(
                places.stream().allMatch(one -> marked.personal.equals(one.personal) || !one.isReachedBy(marked.path)),
                "%s: another member of the union or tuple has a value at this path without the same @Personal, which an"
                        + " erasure would destroy too; give the fields different names, or the same marker",
                marked.path);
        Arguments.check(
                !marked.personal.standIn().isEmpty() || !places.contains(new Place(marked.path, null, true)),
                "%s: a JsonNode may hold more than text, so @Personal needs a standIn, such as \"{}\"",
                marked.path);
    }

    /** The node looks for the id beside the marked field and at the top of events, but not in between. */
    private void checkBy(String path, String by) {
        List<Boolean> hasId = open.stream()
                .map(members -> members.stream().anyMatch(one -> one.name().equals(by)))
                .toList();
        int nearest = hasId.lastIndexOf(true);
        Arguments.check(
                nearest <= 0 || nearest == open.size() - 1,
                "%s: by cannot name the field \"%s\" of an enclosing record, so an erasure would miss the value;"
                        + " put the id beside it, or mark the whole field beside the id, with a standIn",
                path,
                by);
    }

    void search(String title, List<ObjectCodec.Member> members, String prefix) {
        if (open.contains(members)) {
            recursive.add(members);
            addOpaque(prefix);
            return;
        }
        open.add(members);
        int before = marks.size();
        for (ObjectCodec.Member member : members) {
            String path = prefix.isEmpty() ? member.name() : prefix + "." + member.name();
            Personal personal = member.personal();
            Place place = new Place(path, personal, false);
            places.add(place);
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
                checkBy(path, personal.by());
                marks.add(place);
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
