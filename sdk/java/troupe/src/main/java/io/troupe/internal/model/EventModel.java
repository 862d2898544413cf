package io.troupe.internal.model;

import io.troupe.Context;
import io.troupe.Event;
import io.troupe.Inline;
import io.troupe.Personal;
import io.troupe.Tagged;
import io.troupe.Upcast;
import io.troupe.internal.Arguments;
import io.troupe.internal.Contract;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.json.Mismatch;
import io.troupe.internal.json.PersonalFields;
import io.troupe.internal.json.Schema;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import tools.jackson.databind.node.ObjectNode;

/** An event's record, with its stored name, versions and evolve method. */
public final class EventModel {
    final Codec codec;
    private final Class<?> type;
    private final String name;
    private final int version;
    private final List<String> tags;
    private final Method evolve;
    private final TreeMap<Integer, Method> upcasters = new TreeMap<>();

    EventModel(Class<?> type, Method evolve) {
        Arguments.check(
                Reflection.isRecord(type),
                "%s: the event %s must be a record or a data class",
                Reflection.label(evolve),
                type.getName());
        Arguments.check(
                !type.isAnnotationPresent(Inline.class)
                        || evolve.getDeclaringClass().isAnnotationPresent(Contract.class),
                "the event %s cannot be @Inline",
                type.getName());
        this.type = type;
        this.evolve = evolve;
        name = Arguments.matching("an event's name", Codecs.nameOf(type, type.getSimpleName()), Arguments.MESSAGE_NAME);
        codec = Codecs.MESSAGES.of(type);
        Event options = type.getAnnotation(Event.class);
        version = options == null ? 1 : options.version();
        tags = options == null ? List.of() : List.of(options.tags());
        for (Method method : Reflection.methods(type, Upcast.class)) {
            Arguments.check(
                    method.getParameterCount() == 1 && method.getParameterTypes()[0].isAssignableFrom(ObjectNode.class),
                    "%s: an upcaster takes a %s",
                    Reflection.label(method),
                    ObjectNode.class.getName());
            Arguments.check(
                    upcasters.put(method.getAnnotation(Upcast.class).from(), method) == null,
                    "%s has two upcasters from one version",
                    name);
        }
        Arguments.check(
                oldest() >= 1
                        && (upcasters.isEmpty()
                                || upcasters.firstKey() == oldest() && upcasters.lastKey() == version - 1),
                "%s has version %d, but upcasters from %s; they must lead up to @Event(version) without gaps",
                name,
                version,
                upcasters.keySet());
    }

    public Class<?> type() {
        return type;
    }

    public String name() {
        return name;
    }

    public int version() {
        return version;
    }

    private int oldest() {
        return version - upcasters.size();
    }

    public byte[] encode(Object event) {
        try {
            return codec.encode(event);
        } catch (Mismatch e) {
            throw new IllegalArgumentException("event " + name + ": " + e.getMessage(), e);
        }
    }

    public List<String> tagsOf(Object event) {
        return event instanceof Tagged tagged
                ? Stream.concat(tags.stream(), tagged.eventTags().stream()).toList()
                : tags;
    }

    public Object decode(int storedVersion, byte[] payload) {
        if (storedVersion == version) {
            return codec.decode(payload, false);
        }
        Arguments.check(
                upcasters.containsKey(storedVersion),
                "%s is stored in version %d, and this program reads versions %d to %d",
                name,
                storedVersion,
                oldest(),
                version);
        Object tree = Json.parse(payload);
        for (Method upcaster : upcasters.tailMap(storedVersion).values()) {
            tree = Reflection.invoke(upcaster, null, tree);
        }
        return codec.decode(Json.bytes(tree), false);
    }

    void apply(Object state, Object event, Context context) {
        if (evolve.getParameterCount() == 1) {
            Reflection.invoke(evolve, state, event);
        } else {
            Reflection.invoke(evolve, state, event, context);
        }
    }

    ObjectNode declare(Schema schema) {
        return Json.object()
                .put("name", name)
                .put("version", version)
                .put("oldest", oldest())
                .put("message", schema.shapeOf(codec));
    }

    long upcastCode() {
        return upcasters.isEmpty() ? 0 : CodeDigest.shorten(CodeDigest.ofAggregate(type));
    }

    /** Returns the markers of all versions, because events are erased as they are stored. */
    List<ObjectNode> personalFields() {
        Map<Integer, List<ObjectNode>> byVersion = new TreeMap<>();
        try {
            byVersion.put(version, PersonalFields.of(codec));
        } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException("event " + name + ": " + e.getMessage(), e);
        }
        upcasters.forEach((from, method) -> {
            Personal[] given = method.getAnnotation(Upcast.class).personal();
            if (given.length != 1 || !given[0].value().isEmpty()) {
                byVersion.put(from, Stream.of(given).map(PersonalFields::named).toList());
            }
        });
        if (byVersion.values().stream().allMatch(List::isEmpty)) {
            return List.of();
        }
        Arguments.check(
                byVersion.size() > upcasters.size(),
                "%s has personal fields, so each @Upcast must list those of its version, or say personal = {}",
                name);
        List<ObjectNode> all = new ArrayList<>();
        byVersion.forEach((number, marks) -> {
            for (ObjectNode mark : marks.isEmpty() ? List.of(Json.object()) : marks) {
                all.add(mark.put("event", name).put("version", number));
            }
        });
        return all;
    }
}
