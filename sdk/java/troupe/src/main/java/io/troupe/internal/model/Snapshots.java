package io.troupe.internal.model;

import com.fasterxml.jackson.databind.JsonNode;
import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.LinkedList;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.concurrent.ConcurrentHashMap;

/** Checks that a snapshot restores a state that behaves like the original, which equal JSON does not show. */
final class Snapshots {
    private static final int BYTES_MAX = 12 << 20;

    /** The classes that promise nothing beyond what the restored list, set or map does. */
    private static final Set<Class<?>> REPLACEABLE = Set.of(
            HashMap.class,
            HashSet.class,
            LinkedList.class,
            ConcurrentHashMap.class,
            Arrays.asList().getClass());

    private final Set<Object> mutable = Collections.newSetFromMap(new IdentityHashMap<>());

    private Snapshots() {}

    static byte[] take(Codec codec, Object state) {
        byte[] saved = codec.encode(state, true);
        Arguments.check(
                saved.length <= BYTES_MAX, "the state has %d bytes, and the limit is %d", saved.length, BYTES_MAX);
        new Snapshots().compare(state, codec.decode(saved, true), "");
        return saved;
    }

    /** Rejects a field that starts as the same mutable collection in every entity. */
    static void checkUnshared(Object first, Object second) {
        for (Field field : Reflection.fields(first.getClass())) {
            Object value = Reflection.get(field, first);
            Arguments.check(
                    !isContainer(value) || isReadOnly(value) || value != Reflection.get(field, second),
                    "all entities would share the collection in field %s; give each its own",
                    field.getName());
        }
    }

    private static boolean isContainer(Object value) {
        return value instanceof Collection<?> || value instanceof Map<?, ?>;
    }

    private static boolean isReadOnly(Object value) {
        String name = value.getClass().getName();
        return name.startsWith("java.util.ImmutableCollections")
                || name.startsWith("java.util.Collections$Empty")
                || name.startsWith("java.util.Collections$Singleton");
    }

    private void compare(Object kept, Object restored, String field) {
        if (kept == null
                || restored == null
                || kept instanceof Enum<?>
                || kept instanceof JsonNode
                || Codecs.isScalar(kept.getClass())) {
            require(Objects.deepEquals(kept, restored), field, "would be restored with another value");
            return;
        }
        boolean isValue = kept instanceof Record || kept instanceof Optional<?> || isReadOnly(kept);
        require(isValue || mutable.add(kept), field, "shares a mutable object with another field; copy it");
        require(
                kept.getClass() == restored.getClass() || REPLACEABLE.contains(kept.getClass()) || isReadOnly(kept),
                field,
                "would be restored with another class; declare the class that it holds");
        require(orderOf(kept) == orderOf(restored), field, "would be restored without its comparator");
        if (kept instanceof Optional<?> optional) {
            compare(optional.orElse(null), ((Optional<?>) restored).orElse(null), field);
        } else if (kept instanceof Map<?, ?> map) {
            compareItems(map.values(), ((Map<?, ?>) restored).values(), field);
        } else if (kept instanceof Collection<?> items) {
            compareItems(items, (Collection<?>) restored, field);
        } else {
            for (Field member : Reflection.fields(kept.getClass())) {
                compare(Reflection.get(member, kept), Reflection.get(member, restored), member.getName());
            }
        }
    }

    private void compareItems(Collection<?> kept, Collection<?> restored, String field) {
        require(kept.size() == restored.size(), field, "would be restored with other items");
        Iterator<?> others = restored.iterator();
        kept.forEach(item -> compare(item, others.next(), field));
    }

    private static Class<?> orderOf(Object value) {
        Object order = value instanceof SortedMap<?, ?> map
                ? map.comparator()
                : value instanceof SortedSet<?> set ? set.comparator() : null;
        return order == null ? null : order.getClass();
    }

    private static void require(boolean condition, String field, String problem) {
        if (!condition) {
            throw new IllegalArgumentException("field " + field + " " + problem);
        }
    }
}
