package io.troupe.processor;

import io.troupe.Aggregate;
import io.troupe.Changed;
import io.troupe.Deleted;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Projection;
import io.troupe.Saga;
import io.troupe.Sql;
import io.troupe.Stored;
import io.troupe.Subscription;
import java.lang.annotation.Annotation;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import javax.lang.model.element.ExecutableElement;
import javax.lang.model.element.Modifier;
import javax.lang.model.element.TypeElement;
import javax.lang.model.type.MirroredTypesException;
import javax.lang.model.type.TypeKind;
import javax.lang.model.type.TypeMirror;
import javax.lang.model.util.ElementFilter;
import tools.jackson.databind.JsonNode;

/** Checks the declarations of one process manager, projection or subscription. */
record ConsumerCheck(Source source, TypeElement type) {
    static final List<Class<? extends Annotation>> KINDS =
            List.of(ProcessManager.class, Projection.class, Subscription.class);

    void run() {
        long kinds =
                KINDS.stream().filter(kind -> type.getAnnotation(kind) != null).count();
        if (!source.check(
                kinds == 1 && type.getAnnotation(Follows.class) != null,
                type,
                "a consumer needs @Follows, and one of @ProcessManager, @Projection and @Subscription")) {
            return;
        }
        List<TypeElement> events = new ArrayList<>();
        for (TypeElement followed : followed()) {
            source.check(followed.getAnnotation(Aggregate.class) != null, type, "%s is not an @Aggregate", followed);
            events.addAll(source.events(followed));
        }
        List<ExecutableElement> handlers = source.methods(type, On.class);
        source.check(!handlers.isEmpty(), type, "%s has no @On method", type);
        handlers.forEach(handler -> checkHandler(handler, events));
        for (ExecutableElement method : ElementFilter.methodsIn(type.getEnclosedElements())) {
            source.check(
                    eventOf(method) == null
                            || method.getModifiers().contains(Modifier.PRIVATE)
                            || Source.isStatic(method)
                            || handlers.stream().anyMatch(one -> one.toString().equals(method.toString())),
                    method,
                    "this method gets no events: add @On, or make it private if it is a helper");
        }
    }

    private List<TypeElement> followed() {
        try {
            type.getAnnotation(Follows.class).value();
            return List.of();
        } catch (MirroredTypesException e) {
            return e.getTypeMirrors().stream()
                    .map(Source::element)
                    .filter(Objects::nonNull)
                    .toList();
        }
    }

    /** Returns the type argument of the Stored in the first parameter, or null. */
    private TypeMirror eventOf(ExecutableElement method) {
        if (method.getParameters().isEmpty()) {
            return null;
        }
        TypeMirror first = method.getParameters().get(0).asType();
        if (type.getAnnotation(Subscription.class) != null
                && Source.is(first, List.class)
                && !Source.arguments(first).isEmpty()) {
            first = Source.arguments(first).get(0);
        }
        return Source.is(first, Stored.class) && !Source.arguments(first).isEmpty()
                ? Source.arguments(first).get(0)
                : null;
    }

    private void checkHandler(ExecutableElement method, List<TypeElement> events) {
        TypeMirror wanted = eventOf(method);
        boolean isSaga = type.getAnnotation(ProcessManager.class) != null;
        if (!source.check(
                wanted != null && wanted.getKind() != TypeKind.WILDCARD,
                method,
                "@On takes Stored<TheEvent> first, or Stored<Object> for all events")) {
            return;
        }
        source.check(
                Source.is(wanted, Object.class, JsonNode.class)
                        || !isSaga && Source.is(wanted, Deleted.class, Changed.class)
                        || events.stream()
                                .anyMatch(event ->
                                        source.environment().getTypeUtils().isSubtype(event.asType(), wanted)),
                method,
                "%s is not an event of an aggregate in @Follows, or a %s",
                wanted,
                JsonNode.class.getName());
        if (method.getReturnType().getKind() != TypeKind.VOID
                && source.check(isSaga, method, "this method must finish its writes and return void")) {
            new TypeCheck(source, false).check(method.getReturnType(), method);
        }
        source.check(
                type.getAnnotation(Projection.class) == null
                        || method.getParameters().size() == 2
                                && Source.is(method.getParameters().get(1).asType(), Sql.class),
                method,
                "a projection's method takes the event and an Sql, even if it writes through Spring");
        if (isSaga) {
            source.check(
                    method.getParameters().size() == 2
                            && Source.is(method.getParameters().get(1).asType(), Saga.class),
                    method,
                    "a process manager's method takes the event and a Saga");
            BodyCheck.run(source, method, BodyCheck.Role.SAGA, List.of());
        }
    }
}
