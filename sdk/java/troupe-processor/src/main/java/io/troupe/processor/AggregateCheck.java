package io.troupe.processor;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Decision;
import io.troupe.Delete;
import io.troupe.Effect;
import io.troupe.Event;
import io.troupe.Evolve;
import io.troupe.Query;
import io.troupe.Reply;
import io.troupe.Timer;
import io.troupe.Upcast;
import io.troupe.internal.Arguments;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import javax.lang.model.element.ElementKind;
import javax.lang.model.element.ExecutableElement;
import javax.lang.model.element.Modifier;
import javax.lang.model.element.TypeElement;
import javax.lang.model.element.VariableElement;
import javax.lang.model.type.TypeKind;
import javax.lang.model.type.TypeMirror;
import tools.jackson.databind.node.ObjectNode;

/** Checks the declarations of one aggregate. */
final class AggregateCheck {
    private final Source source;
    private final TypeElement type;
    private final TypeCheck messages;
    private final List<TypeElement> events;

    AggregateCheck(Source source, TypeElement type) {
        this.source = source;
        this.type = type;
        messages = new TypeCheck(source, false);
        events = source.events(type);
    }

    void run() {
        source.check(
                type.getAnnotation(Aggregate.class).value().matches(Arguments.TYPE_NAME),
                type,
                "an aggregate's name must match %s",
                Arguments.TYPE_NAME);
        source.check(
                type.getKind() == ElementKind.CLASS && !type.getModifiers().contains(Modifier.PRIVATE),
                type,
                "an aggregate must be a class that is not private");
        new TypeCheck(source, true).check(type.asType(), type);
        Set<String> names = new HashSet<>();
        for (TypeElement event : events) {
            source.check(
                    names.add(Source.storedName(event)),
                    type,
                    "two @Evolve methods take an event named %s",
                    Source.storedName(event));
            checkVersions(event);
        }
        source.methods(type, Evolve.class).forEach(this::checkEvolve);
        Set<String> methods = new HashSet<>();
        for (ExecutableElement command : source.methods(type, Command.class)) {
            checkHandler(command, methods);
            checkResult(command.getReturnType(), command);
        }
        for (ExecutableElement query : source.methods(type, Query.class)) {
            checkHandler(query, methods);
            messages.check(query.getReturnType(), query);
        }
    }

    private void checkHandler(ExecutableElement method, Set<String> methods) {
        source.check(
                methods.add(method.getSimpleName().toString()),
                method,
                "commands and queries cannot be overloaded; use @Default, or another name");
        Source.payload(method).forEach(parameter -> messages.check(parameter.asType(), parameter));
        BodyCheck.run(source, method, BodyCheck.Role.DECIDE, events);
    }

    private void checkResult(TypeMirror result, ExecutableElement command) {
        boolean hasArgument = Source.arguments(result).size() == 1;
        if (hasArgument && Source.is(result, Reply.class)) {
            messages.check(Source.arguments(result).get(0), command);
        } else if (hasArgument && Source.is(result, List.class, Optional.class)) {
            checkChange(Source.arguments(result).get(0), command);
        } else {
            checkChange(result, command);
        }
    }

    private void checkChange(TypeMirror change, ExecutableElement command) {
        if (Source.is(change, Decision.class, Timer.class, Effect.class, Delete.class)
                || change.getKind() == TypeKind.ERROR) {
            return;
        }
        if (source.check(
                areRecords(change), command, "a command returns events, a Decision or a Reply, not %s", change)) {
            for (TypeElement event : Source.leaves(change)) {
                source.check(
                        events.contains(event),
                        command,
                        "%s has no @Evolve method; add one, or return a Reply if it is not an event",
                        event.getSimpleName());
            }
        }
    }

    private static boolean areRecords(TypeMirror type) {
        return Source.element(type) != null
                && Source.leaves(type).stream().allMatch(one -> one.getKind() == ElementKind.RECORD);
    }

    private void checkEvolve(ExecutableElement method) {
        List<? extends VariableElement> parameters = method.getParameters();
        source.check(
                method.getReturnType().getKind() == TypeKind.VOID && !Source.isStatic(method),
                method,
                "@Evolve changes the fields, so it must return void and not be static");
        if (source.check(
                Source.payload(method).size() == 1
                        && parameters.size() <= 2
                        && areRecords(parameters.get(0).asType()),
                method,
                "@Evolve takes a record or a sealed interface of records, and optionally a Context")) {
            messages.check(parameters.get(0).asType(), method);
        }
        BodyCheck.run(source, method, BodyCheck.Role.EVOLVE, events);
    }

    private void checkVersions(TypeElement event) {
        int version = event.getAnnotation(Event.class) == null
                ? 1
                : event.getAnnotation(Event.class).version();
        List<ExecutableElement> upcasters = source.methods(event, Upcast.class);
        Set<Integer> covered = new HashSet<>();
        for (ExecutableElement method : upcasters) {
            int from = method.getAnnotation(Upcast.class).from();
            source.check(
                    from >= Math.max(1, version - upcasters.size()) && from < version && covered.add(from),
                    method,
                    "the upcasters must lead up to @Event(version = %d) without gaps",
                    version);
            source.check(
                    Source.isStatic(method)
                            && Source.is(method.getReturnType(), ObjectNode.class)
                            && method.getParameters().size() == 1
                            && Source.is(method.getParameters().get(0).asType(), ObjectNode.class),
                    method,
                    "an upcaster is static, and takes and returns a tools.jackson.databind.node.ObjectNode");
            BodyCheck.run(source, method, BodyCheck.Role.EVOLVE, events);
        }
    }
}
