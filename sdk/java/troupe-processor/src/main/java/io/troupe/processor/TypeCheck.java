package io.troupe.processor;

import io.troupe.Name;
import io.troupe.internal.json.Codecs;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import javax.lang.model.element.AnnotationMirror;
import javax.lang.model.element.Element;
import javax.lang.model.element.ElementKind;
import javax.lang.model.element.Modifier;
import javax.lang.model.element.TypeElement;
import javax.lang.model.element.VariableElement;
import javax.lang.model.type.ArrayType;
import javax.lang.model.type.TypeKind;
import javax.lang.model.type.TypeMirror;
import javax.lang.model.util.ElementFilter;
import tools.jackson.databind.JsonNode;

/** Reports the types that cannot be written as JSON and read back. */
final class TypeCheck {
    private static final Map<String, String> INSTEAD = Map.of(
            "float",
            "double",
            "short",
            "int",
            "byte",
            "int",
            "char",
            "String",
            "java.util.Date",
            "Instant",
            "java.time.LocalDateTime",
            "Instant",
            "java.time.ZonedDateTime",
            "OffsetDateTime",
            "java.math.BigInteger",
            "long or BigDecimal",
            "java.lang.Object",
            "JsonNode",
            "com.fasterxml.jackson.databind.JsonNode",
            "tools.jackson.databind.JsonNode of Jackson 3");

    private final Source source;
    private final boolean isState;
    private final Set<TypeElement> seen = new HashSet<>();
    private final Set<Element> blamed = new HashSet<>();

    /** The innermost element being checked that has a line in the sources. */
    private Element place;

    TypeCheck(Source source, boolean isState) {
        this.source = source;
        this.isState = isState;
    }

    void check(TypeMirror type, Element where) {
        Element outer = place;
        place = outer == null || source.isCompiled(where) ? where : outer;
        boolean isSupported =
                switch (type.getKind()) {
                    case INT, LONG, DOUBLE, BOOLEAN, ERROR -> true;
                    case ARRAY -> ((ArrayType) type).getComponentType().getKind() == TypeKind.BYTE;
                    case DECLARED -> isSupported(type, where);
                    default -> false;
                };
        report(
                isSupported,
                where,
                "%s cannot be written as JSON; use %s",
                type,
                INSTEAD.getOrDefault(type.toString(), "a record, a sealed interface, an enum, or a List, Set or Map"));
        for (AnnotationMirror annotation : where.getAnnotationMirrors()) {
            String name = annotation.getAnnotationType().toString();
            boolean isRepeated = name.endsWith(".JsonProperty") && where.getAnnotation(Name.class) != null;
            report(
                    isRepeated || !name.matches("com\\.fasterxml\\..*\\.Json(Property|Ignore|Alias)"),
                    where,
                    "Troupe does not read @%s; to rename a field, add @Name",
                    name);
        }
        place = outer;
    }

    /** Shows the first error within a library's class at the user's own element that leads there. */
    private void report(boolean isFine, Element where, String format, Object... values) {
        if (!isFine && (where == place || source.isCompiled(where))) {
            source.check(false, where, format, values);
        } else if (!isFine && blamed.add(place)) {
            source.check(false, place, "%s cannot be written as JSON: %s", place, format.formatted(values));
        }
    }

    private boolean isSupported(TypeMirror type, Element where) {
        TypeElement element = Source.element(type);
        if (element.getKind() == ElementKind.ENUM || Source.is(type, JsonNode.class)) {
            return true;
        }
        try {
            Class<?> known =
                    Class.forName(element.getQualifiedName().toString(), false, ClassLoader.getPlatformClassLoader());
            Source.arguments(type).forEach(argument -> check(argument, where));
            return Codecs.isScalar(known)
                    || (known == Optional.class || Codecs.isContainer(known))
                            && !Source.arguments(type).isEmpty();
        } catch (ClassNotFoundException ownType) {
            return Source.leaves(type).stream().allMatch(this::isOwnSupported);
        }
    }

    private boolean isOwnSupported(TypeElement type) {
        boolean isPlain = isState
                && type.getKind() == ElementKind.CLASS
                && !type.getModifiers().contains(Modifier.ABSTRACT);
        if (!type.getTypeParameters().isEmpty() || type.getKind() != ElementKind.RECORD && !isPlain) {
            return false;
        }
        if (seen.add(type)) {
            boolean isConstructible = ElementFilter.constructorsIn(type.getEnclosedElements()).stream()
                            .anyMatch(one -> one.getParameters().isEmpty())
                    && (!type.getNestingKind().isNested() || Source.isStatic(type));
            report(
                    !isPlain || isConstructible,
                    type,
                    "%s is part of a state, so it needs a constructor without parameters, and must be static if nested",
                    type);
            for (VariableElement field : Source.fields(type)) {
                report(
                        !field.getModifiers().contains(Modifier.TRANSIENT),
                        field,
                        "every field of a state is saved, so none can be transient");
                check(field.asType(), field);
            }
        }
        return true;
    }
}
