package io.troupe.processor;

import com.sun.source.util.Trees;
import io.troupe.Context;
import io.troupe.Evolve;
import io.troupe.Name;
import io.troupe.internal.json.Codecs;
import java.lang.annotation.Annotation;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import javax.annotation.processing.ProcessingEnvironment;
import javax.lang.model.element.Element;
import javax.lang.model.element.ElementKind;
import javax.lang.model.element.ExecutableElement;
import javax.lang.model.element.Modifier;
import javax.lang.model.element.TypeElement;
import javax.lang.model.element.VariableElement;
import javax.lang.model.type.DeclaredType;
import javax.lang.model.type.TypeKind;
import javax.lang.model.type.TypeMirror;
import javax.lang.model.util.ElementFilter;
import javax.tools.Diagnostic;

/** Looks things up in the code that is being compiled, and reports errors in it. */
record Source(ProcessingEnvironment environment) {
    boolean check(boolean condition, Element where, String format, Object... values) {
        if (!condition) {
            environment.getMessager().printMessage(Diagnostic.Kind.ERROR, format.formatted(values), where);
        }
        return condition;
    }

    /** Returns false for an element of a library. Only javac can tell. */
    boolean isCompiled(Element element) {
        try {
            return Trees.instance(environment).getPath(element) != null;
        } catch (IllegalArgumentException anotherCompiler) {
            return true;
        }
    }

    /** Returns the annotated methods, including inherited ones. */
    List<ExecutableElement> methods(TypeElement type, Class<? extends Annotation> annotation) {
        Map<String, ExecutableElement> found = new LinkedHashMap<>();
        Stream.concat(members(type).stream(), environment.getElementUtils().getAllMembers(type).stream())
                .filter(member -> member.getAnnotation(annotation) != null)
                .forEach(method -> found.putIfAbsent(method.toString(), (ExecutableElement) method));
        return List.copyOf(found.values());
    }

    /** Returns the records that an aggregate's evolve methods take. */
    List<TypeElement> events(TypeElement aggregate) {
        return methods(aggregate, Evolve.class).stream()
                .filter(method -> !method.getParameters().isEmpty())
                .flatMap(method -> leaves(method.getParameters().get(0).asType()).stream())
                .toList();
    }

    static List<Element> members(TypeElement type) {
        return Stream.iterate(type, Objects::nonNull, one -> element(one.getSuperclass()))
                .<Element>flatMap(one -> one.getEnclosedElements().stream())
                .toList();
    }

    static List<VariableElement> fields(TypeElement type) {
        return ElementFilter.fieldsIn(members(type)).stream()
                .filter(field -> !isStatic(field))
                .toList();
    }

    static boolean isStatic(Element member) {
        return member.getModifiers().contains(Modifier.STATIC);
    }

    static List<TypeElement> leaves(TypeMirror type) {
        TypeElement element = element(type);
        if (element == null) {
            return List.of();
        }
        return element.getKind() == ElementKind.ENUM
                        || element.getPermittedSubclasses().isEmpty()
                ? List.of(element)
                : element.getPermittedSubclasses().stream()
                        .flatMap(one -> leaves(one).stream())
                        .distinct()
                        .toList();
    }

    /** Returns the class or interface of a type, or null. */
    static TypeElement element(TypeMirror type) {
        return type.getKind() == TypeKind.DECLARED ? (TypeElement) ((DeclaredType) type).asElement() : null;
    }

    static boolean is(TypeMirror type, Class<?>... classes) {
        return element(type) != null
                && Stream.of(classes)
                        .anyMatch(one -> element(type).getQualifiedName().contentEquals(one.getName()));
    }

    static List<? extends TypeMirror> arguments(TypeMirror type) {
        return type instanceof DeclaredType declared ? declared.getTypeArguments() : List.of();
    }

    static String storedName(Element element) {
        Name given = element.getAnnotation(Name.class);
        String own = element.getSimpleName().toString();
        return given != null ? given.value() : element.getKind() == ElementKind.METHOD ? Codecs.capitalized(own) : own;
    }

    static List<? extends VariableElement> payload(ExecutableElement method) {
        return method.getParameters().stream()
                .filter(one -> !is(one.asType(), Context.class))
                .toList();
    }
}
