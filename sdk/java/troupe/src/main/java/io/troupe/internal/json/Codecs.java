package io.troupe.internal.json;

import io.troupe.Inline;
import io.troupe.Name;
import io.troupe.Union;
import io.troupe.internal.Arguments;
import io.troupe.internal.Kotlin;
import io.troupe.internal.Reflection;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.AnnotatedType;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.lang.reflect.RecordComponent;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.EnumMap;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/** Derives codecs from Java types. */
public final class Codecs {

    /** The codecs of commands, events and replies. */
    public static final Codecs MESSAGES = new Codecs(false);

    /** The codecs of states, which may also hold plain classes and null. */
    public static final Codecs STATES = new Codecs(true);

    private static final List<Supplier<Collection<Object>>> COLLECTIONS =
            List.of(ArrayList::new, LinkedHashSet::new, TreeSet::new, ArrayDeque::new, LinkedList::new);
    private static final List<Supplier<Map<Object, Object>>> MAPS = List.of(LinkedHashMap::new, TreeMap::new);

    private final boolean isState;
    private final Map<Class<?>, Codec> made = new HashMap<>();

    private Codecs(boolean isState) {
        this.isState = isState;
    }

    /** Tells whether a class of the JDK is written as a number, boolean or text. */
    public static boolean isScalar(Class<?> type) {
        return Scalars.BY_CLASS.containsKey(type);
    }

    /** Tells whether a class of the JDK is a collection or map that can be read back. */
    public static boolean isContainer(Class<?> type) {
        return factory(COLLECTIONS, type) != null || factory(MAPS, type) != null;
    }

    private static <T> Supplier<T> factory(List<Supplier<T>> factories, Class<?> type) {
        boolean holdsItems = Collection.class.isAssignableFrom(type) || Map.class.isAssignableFrom(type);
        return factories.stream()
                .filter(one -> holdsItems && type.isInstance(one.get()))
                .findFirst()
                .orElse(null);
    }

    /** Returns the codec of a type, which any annotation named Nullable on it or on its owner makes nullable. */
    public Codec of(AnnotatedType type, AnnotatedElement owner) {
        return of(type, owner, Kotlin.nulls(owner));
    }

    /** Returns the codec of a type that Kotlin may have declared nullable too. */
    public Codec of(AnnotatedType type, AnnotatedElement owner, Kotlin.Nulls nulls) {
        Class<?> raw = Reflection.raw(type.getType());
        if (raw == Optional.class) {
            return new NullableCodec(bare(Reflection.argument(type, 0), nulls.argument(0)), true);
        }
        boolean isNullable = Stream.of(type.getAnnotations(), owner.getAnnotations())
                .flatMap(Stream::of)
                .anyMatch(one -> one.annotationType().getSimpleName().equals("Nullable"));
        Arguments.check(!isNullable || !raw.isPrimitive(), "%s cannot be null", raw);
        return isNullable || nulls.isAllowed() || isState && !raw.isPrimitive() && raw != JsonNode.class
                ? new NullableCodec(bare(type, nulls), false)
                : bare(type, nulls);
    }

    private Codec bare(AnnotatedType type, Kotlin.Nulls nulls) {
        Class<?> raw = Reflection.raw(type.getType());
        if (!isContainer(raw)) {
            return of(raw);
        }
        AnnotatedType first = Reflection.argument(type, 0);
        if (Collection.class.isAssignableFrom(raw)) {
            Supplier<Collection<Object>> factory = factory(COLLECTIONS, raw);
            if (factory.get() instanceof TreeSet<?>
                    && !Comparable.class.isAssignableFrom(Reflection.raw(first.getType()))) {
                Arguments.check(isState, "a comparator cannot be stored; use a List, or Comparable items");
                // This keeps the stored order until like() applies the field's comparator.
                factory = () -> new TreeSet<>((added, present) -> added.equals(present) ? 0 : 1);
            }
            boolean isUnordered = raw == Set.class || raw == HashSet.class;
            return new ListCodec(of(first, first, nulls.argument(0)), factory, isUnordered);
        }
        AnnotatedType second = Reflection.argument(type, 1);
        return new MapCodec(bare(first, nulls.argument(0)), of(second, second, nulls.argument(1)), factory(MAPS, raw));
    }

    public synchronized Codec of(Class<?> type) {
        Codec known = type == JsonNode.class ? Json.TREE : Scalars.BY_CLASS.getOrDefault(type, made.get(type));
        if (known != null) {
            return known;
        }
        Set<Class<?>> complete = Set.copyOf(made.keySet());
        try {
            define(type);
            return made.get(type);
        } catch (RuntimeException e) {
            made.keySet().retainAll(complete);
            throw e;
        }
    }

    /** Registers each codec before those of its members are made, because a member may refer to it. */
    private void define(Class<?> type) {
        Arguments.check(
                !type.getName().startsWith("com.fasterxml.jackson.databind."),
                "%s is of Jackson 2; use %s of Jackson 3",
                type.getName(),
                JsonNode.class.getName());
        Arguments.check(
                type.getTypeParameters().length == 0,
                "%s is generic, and cannot be read back here; use a record without type parameters",
                type.getName());
        if (type.isEnum()) {
            defineEnum(type);
        } else if (type.isAnnotationPresent(Inline.class) && isState) {
            // The field of a state may be null, which could not be told from a null in place of the record.
            made.put(type, MESSAGES.of(type));
        } else if (type.isAnnotationPresent(Inline.class)) {
            defineRecord(type, null, codec -> made.put(type, new InlineCodec(codec)));
            ((InlineCodec) made.get(type)).check(type);
        } else if (Reflection.isRecord(type)) {
            defineRecord(type, null, codec -> made.put(type, codec));
        } else if (type.isSealed() && Modifier.isAbstract(type.getModifiers())) {
            String tag = type.isAnnotationPresent(Union.class)
                    ? type.getAnnotation(Union.class).tag()
                    : "kind";
            UnionCodec union = new UnionCodec(tag);
            made.put(type, union);
            for (Class<?> member : Reflection.leaves(type)) {
                defineRecord(member, tag, codec -> union.add(nameOf(member, member.getSimpleName()), member, codec));
            }
        } else {
            Arguments.check(
                    isState && !Reflection.isPlatform(type) && !Modifier.isAbstract(type.getModifiers()),
                    "%s cannot be written as JSON; use a record, an enum or a type that the manual lists",
                    type.getTypeName());
            defineClass(type);
        }
    }

    private void defineEnum(Class<?> type) {
        Map<String, Object> byName = new LinkedHashMap<>();
        for (Field field : type.getFields()) {
            if (field.isEnumConstant()) {
                field.setAccessible(true);
                String name = nameOf(field, field.getName());
                Arguments.check(
                        byName.put(name, Reflection.get(field, null)) == null, "two constants are named %s", name);
            }
        }
        made.put(type, new EnumCodec(type.getSimpleName(), byName));
    }

    private void defineRecord(Class<?> type, String tag, Consumer<ObjectCodec> register) {
        Arguments.check(Reflection.isRecord(type), "%s must be a record or a data class", type.getName());
        Kotlin.Data data = Kotlin.isData(type) ? Kotlin.data(type) : null;
        List<String> names = data != null
                ? data.names()
                : Stream.of(type.getRecordComponents()).map(RecordComponent::getName).toList();
        List<Field> fields = Reflection.fields(type).stream()
                .sorted(Comparator.comparingInt(field -> names.indexOf(field.getName())))
                .toList();
        Function<Object[], Object> constructor = data != null && data.instance() != null
                ? values -> data.instance()
                : Reflection.constructor(type, fields.stream().map(Field::getType).toArray(Class<?>[]::new));
        ObjectCodec codec = new ObjectCodec(
                type.getSimpleName(),
                tag == null ? constructor : values -> constructor.apply(Arrays.copyOf(values, names.size())));
        register.accept(codec);
        for (int i = 0; i < names.size(); i++) {
            Field field = fields.get(i);
            AnnotatedElement declared = data != null ? data.parameters().get(i) : type.getRecordComponents()[i];
            codec.add(
                    field.getName(),
                    declared,
                    () -> of(field.getAnnotatedType(), field, Kotlin.nulls(declared)),
                    value -> Reflection.get(field, value));
        }
        if (tag != null) {
            Arguments.check(!type.isAnnotationPresent(Inline.class), "%s is in a union, so it cannot be @Inline", type);
            String name = nameOf(type, type.getSimpleName());
            codec.add(
                    tag,
                    String.class,
                    () -> new EnumCodec(type.getSimpleName() + capitalized(tag), Map.of(name, name)),
                    value -> name);
        }
    }

    private void defineClass(Class<?> type) {
        for (Class<?> base = type; base != Object.class; base = base.getSuperclass()) {
            Arguments.check(!Reflection.isPlatform(base), "%s extends %s, whose fields cannot be saved", type, base);
        }
        List<Field> fields = Reflection.fields(type);
        Function<Object[], Object> constructor = Reflection.constructor(type);
        ObjectCodec codec = new ObjectCodec(type.getSimpleName(), values -> {
            Object instance = constructor.apply(null);
            for (int i = 0; i < values.length; i++) {
                Reflection.set(fields.get(i), instance, like(Reflection.get(fields.get(i), instance), values[i]));
            }
            return instance;
        });
        made.put(type, codec);
        for (Field field : fields) {
            codec.add(
                    field.getName(),
                    field,
                    () -> of(field.getAnnotatedType(), field),
                    value -> Reflection.get(field, value));
        }
    }

    /** Gives a restored map or set the order of the field's initial value. */
    private static Object like(Object initial, Object value) {
        if (initial instanceof TreeMap<?, ?> sorted && value instanceof Map<?, ?> entries) {
            Map<Object, Object> copy = Reflection.cast(new TreeMap<>(sorted.comparator()));
            copy.putAll(entries);
            return copy;
        }
        if (initial instanceof TreeSet<?> sorted && value instanceof Set<?> items) {
            Set<Object> copy = Reflection.cast(new TreeSet<>(sorted.comparator()));
            copy.addAll(items);
            return copy;
        }
        if (initial instanceof EnumMap<?, ?> keyed && value instanceof Map<?, ?> entries) {
            Map<Object, Object> copy = Reflection.cast(keyed.clone());
            copy.clear();
            copy.putAll(entries);
            return copy;
        }
        if (initial instanceof EnumSet<?> constants && value instanceof Set<?> items) {
            Set<Object> copy = Reflection.cast(constants.clone());
            copy.clear();
            copy.addAll(items);
            return copy;
        }
        return value;
    }

    public static String nameOf(AnnotatedElement element, String fallback) {
        return element.isAnnotationPresent(Name.class)
                ? element.getAnnotation(Name.class).value()
                : fallback;
    }

    public static String capitalized(String name) {
        return Character.toUpperCase(name.charAt(0)) + name.substring(1);
    }
}
