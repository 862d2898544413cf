package io.troupe.internal.model;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ValueNode;

/** Checks that a snapshot restores a state that behaves like the original, which equal JSON does not show. */
final class Snapshots {
    private static final int BYTES_MAX = 12 << 20;
    private static final String SHARES = "shares a mutable object with another field; copy it";

    /** The classes that promise nothing beyond what the restored list, set or map does. */
    private static final Set<Class<?>> REPLACEABLE = Set.of(LinkedList.class, Arrays.asList().getClass());
    /** The classes whose order depends on the size that their table once had, which a snapshot does not keep. */
    private static final Set<Class<?>> HASHED = Set.of(HashMap.class, HashSet.class, ConcurrentHashMap.class);

    private final Set<Object> mutable = Collections.newSetFromMap(new IdentityHashMap<>());
    private final boolean allowsHashed;

    private Snapshots(boolean allowsHashed) {
        this.allowsHashed = allowsHashed;
    }

    static byte[] take(Codec codec, Object state) {
        byte[] saved = codec.encode(state, true);
        Arguments.check(
                saved.length <= BYTES_MAX, "the state has %d bytes, and the limit is %d", saved.length, BYTES_MAX);
        new Snapshots(false).compare(state, codec.decode(saved, true), "");
        return saved;
    }

    /** Returns a constructor that replaces each field's HashMap or HashSet by one in the order of insertion. */
    static Function<Object[], Object> ordered(Codec codec, Function<Object[], Object> constructor) {
        Object sample = constructor.apply(null);
        try {
            new Snapshots(true).compare(sample, codec.decode(codec.encode(sample, true), true), "");
        } catch (IllegalArgumentException unfit) {
            // Another field may refer to the original. Such a state gets no snapshot, so its order never changes.
            return constructor;
        }
        List<Field> hashed = Reflection.fields(sample.getClass()).stream()
                .filter(field -> Reflection.get(field, sample) != null
                        && HASHED.contains(Reflection.get(field, sample).getClass())
                        && !(Reflection.get(field, sample) instanceof ConcurrentHashMap<?, ?>))
                .toList();
        return constructor.andThen(state -> {
            for (Field field : hashed) {
                Object old = Reflection.get(field, state);
                Reflection.set(
                        field,
                        state,
                        old instanceof Map<?, ?> map ? new LinkedHashMap<>(map) : new LinkedHashSet<>((Set<?>) old));
            }
            return state;
        });
    }

    /** Rejects a field that starts with the same mutable object in every entity, at any depth. */
    static void checkUnshared(Object first, Object second) {
        Set<Object> ofFirst = Collections.newSetFromMap(new IdentityHashMap<>());
        mutableIn(first).forEach(ofFirst::add);
        for (Field field : Reflection.fields(first.getClass())) {
            Arguments.check(
                    mutableIn(Reflection.get(field, second)).noneMatch(ofFirst::contains),
                    "all entities would share a mutable object in field %s; give each its own",
                    field.getName());
        }
    }

    private static Stream<Object> mutableIn(Object value) {
        if (value instanceof byte[] bytes && bytes.length > 0) {
            return Stream.of(value);
        }
        if (value instanceof Optional<?> optional) {
            return mutableIn(optional.orElse(null));
        }
        if (value == null
                || value instanceof Enum<?>
                || value instanceof ValueNode
                || Codecs.isScalar(value.getClass())) {
            return Stream.empty();
        }
        boolean isMutable = !isReadOnly(value);
        Stream<?> parts;
        if (value instanceof Map<?, ?> map) {
            parts = map.values().stream();
        } else if (value instanceof Collection<?> || value instanceof JsonNode) {
            parts = StreamSupport.stream(((Iterable<?>) value).spliterator(), false);
        } else {
            isMutable = hasVariable(value);
            parts = Reflection.fields(value.getClass()).stream().map(field -> Reflection.get(field, value));
        }
        return Stream.concat(Stream.ofNullable(isMutable ? value : null), parts.flatMap(Snapshots::mutableIn));
    }

    private static boolean isContainer(Object value) {
        return value instanceof Collection<?> || value instanceof Map<?, ?>;
    }

    private static boolean hasVariable(Object value) {
        return Reflection.fields(value.getClass()).stream().anyMatch(field -> !Modifier.isFinal(field.getModifiers()));
    }

    private static boolean hasAccessOrder(Object value) {
        if (value.getClass() != LinkedHashMap.class) {
            return false;
        }
        Map<Integer, Integer> probe = Reflection.cast(((LinkedHashMap<?, ?>) value).clone());
        probe.clear();
        List.of(1, 2, 1).forEach(key -> probe.put(key, key));
        return probe.keySet().iterator().next() == 2;
    }

    private static boolean isReadOnly(Object value) {
        String name = value.getClass().getName();
        return name.startsWith("java.util.ImmutableCollections")
                || name.startsWith("java.util.Collections$Empty")
                || name.startsWith("kotlin.collections.Empty")
                || name.startsWith("kotlin.collections.builders.")
                || name.startsWith("java.util.Collections$Singleton");
    }

    private void compare(Object kept, Object restored, String field) {
        if (kept == null
                || restored == null
                || kept instanceof Enum<?>
                || kept instanceof JsonNode
                || Codecs.isScalar(kept.getClass())) {
            require(Objects.deepEquals(kept, restored), field, "would be restored with another value");
            if (kept instanceof JsonNode || kept instanceof byte[]) {
                require(mutableIn(kept).allMatch(mutable::add), field, SHARES);
            }
            return;
        }
        boolean isValue = isContainer(kept) ? isReadOnly(kept) : !hasVariable(kept);
        require(isValue || mutable.add(kept), field, SHARES);
        boolean isHashed = HASHED.contains(kept.getClass());
        require(
                isHashed ? allowsHashed : !hasAccessOrder(kept),
                field,
                "would be restored with another order; use a plain LinkedHashMap or LinkedHashSet");
        require(
                kept.getClass() == restored.getClass()
                        || isHashed
                        || REPLACEABLE.contains(kept.getClass())
                        || isReadOnly(kept),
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
