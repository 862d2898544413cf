package io.troupe.internal.model;

import io.troupe.Changed;
import io.troupe.Deleted;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Saga;
import io.troupe.Stored;
import io.troupe.internal.Arguments;
import io.troupe.internal.Environment;
import io.troupe.internal.Reflection;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedType;
import java.lang.reflect.Method;
import java.security.SecureRandom;
import java.time.DateTimeException;
import java.time.Instant;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import tools.jackson.databind.JsonNode;

/** What a process manager, projection or subscription follows, and which method handles each event. */
public final class ConsumerModel {
    private static final long INSTANCE = new SecureRandom().nextLong() >>> 16;
    private static final long CAUSE_WAIT_MAX_MS = 86_400_000;

    private final Object target;
    private final Class<?> type;
    private final String name;
    private final long version;
    private final long causeWaitMs;
    private final Follows follows;
    private final EventDecoder decoder;
    private final Map<Class<?>, Method> handlers = new HashMap<>();
    private Method catchAll;

    /** Reads a consumer whose methods take the tool, if there is one, after the event. */
    public ConsumerModel(Object target, String name, int version, Class<?> tool) {
        this.target = target;
        this.name = Arguments.matching(
                "a consumer's name", name, tool == Saga.class ? Arguments.PROCESS_NAME : Arguments.KEY);
        this.version = Arguments.atLeast("version", version, 1);
        type = classOf(target);
        follows = type.getAnnotation(Follows.class);
        String causeWait = follows.causeWait();
        causeWaitMs = causeWait.isEmpty() ? 0 : Arguments.delayMs(Arguments.duration(name + ": causeWait", causeWait));
        Arguments.check(tool != Saga.class || causeWaitMs == 0, "%s: a process manager has no causeWait", name);
        decoder = new EventDecoder(List.of(follows.value()), List.of(follows.types()));
        Arguments.check(!decoder.types().isEmpty(), "%s: @Follows names no aggregate", name);
        Reflection.methods(type, On.class).forEach(method -> add(method, tool));
        Arguments.check(!handlers.isEmpty(), "%s has no @On method", name);
    }

    /** Returns the annotated class, of which the object may be a framework's proxy. */
    public static Class<?> classOf(Object target) {
        for (Class<?> type = target.getClass(); type != null; type = type.getSuperclass()) {
            if (type.isAnnotationPresent(Follows.class)) {
                return type;
            }
        }
        throw new IllegalArgumentException(
                "expected the class of an @Aggregate, or an instance of a class with @Follows; found "
                        + (target instanceof Class<?>
                                ? target
                                : "an instance of " + target.getClass().getName()));
    }

    public static <A extends Annotation> A options(Object target, Class<A> kind) {
        A found = classOf(target).getAnnotation(kind);
        Arguments.check(found != null, "%s is not a @%s", classOf(target).getName(), kind.getSimpleName());
        return found;
    }

    private void add(Method method, Class<?> tool) {
        String label = Reflection.label(method);
        Class<?>[] parameters = method.getParameterTypes();
        Arguments.check(
                parameters.length == 1 && tool == null || parameters.length == 2 && parameters[1] == tool,
                "%s must take the event%s",
                label,
                tool == null ? " and nothing else" : ", and then a parameter of the type " + tool.getSimpleName());
        Arguments.check(
                tool == Saga.class || method.getReturnType() == void.class,
                "%s must finish its writes and return void",
                label);
        AnnotatedType first = method.getAnnotatedParameterTypes()[0];
        AnnotatedType stored = tool == null && parameters[0] == List.class ? Reflection.argument(first, 0) : first;
        Arguments.check(Reflection.raw(stored.getType()) == Stored.class, "%s must take a Stored event", label);
        Class<?> wanted = Reflection.raw(Reflection.argument(stored, 0).getType());
        Set<Class<?>> found = new HashSet<>();
        decoder.models().values().forEach(model -> model.events().forEach(event -> found.add(event.type())));
        if (follows.types().length > 0) {
            found.add(JsonNode.class);
        }
        if (tool != Saga.class && (wanted == Deleted.class || wanted == Changed.class)) {
            found.add(wanted);
        }
        found.removeIf(event -> !wanted.isAssignableFrom(event));
        Arguments.check(
                !found.isEmpty(),
                "%s: %s is not an event of %s%s",
                label,
                wanted.getSimpleName(),
                decoder.types(),
                wanted.getName().startsWith("com.fasterxml.") ? "; use " + JsonNode.class.getName() : "");
        for (Class<?> event : found) {
            Arguments.check(
                    handlers.put(event, method) == null, "%s has two @On methods for %s", name, event.getSimpleName());
        }
        catchAll = wanted == Object.class ? method : catchAll;
    }

    public String name() {
        return name;
    }

    public String tag() {
        return follows.tag();
    }

    public EventDecoder decoder() {
        return decoder;
    }

    public Collection<Method> handlers() {
        return handlers.values();
    }

    /** Returns the method for a StoredEvent, or null. */
    public Method handlerOf(Message event) {
        Stored<Void> header = EventDecoder.header(event);
        String stored = header.name();
        AggregateModel model = decoder.models().get(header.type());
        if (stored.equals(EventDecoder.DELETED) || stored.equals(EventDecoder.CHANGED)) {
            return handlers.get(stored.equals(EventDecoder.DELETED) ? Deleted.class : Changed.class);
        }
        if (model == null) {
            return handlers.get(JsonNode.class);
        }
        for (EventModel known : model.events()) {
            if (known.name().equals(stored)) {
                return handlers.get(known.type());
            }
        }
        return catchAll;
    }

    public Object invoke(Method handler, Object event, Object tool) {
        return handler.getParameterCount() == 1
                ? Reflection.invoke(handler, target, event)
                : Reflection.invoke(handler, target, event, tool);
    }

    /** Returns the fields of a Join of consumers.proto that all kinds of consumers have. */
    public Buffer join(Set<String> served) {
        Buffer join = new Buffer();
        decoder.types().forEach(followed -> join.text(2, followed));
        join.text(3, follows.tag())
                .number(4, version)
                .text(5, type.getSimpleName())
                .text(6, CodeDigest.ofConsumer(type, name));
        join.text(11, Environment.releaseLabel()).flag(22, true).number(32, INSTANCE);
        join.number(17, Math.min(causeWaitMs, CAUSE_WAIT_MAX_MS));
        if (type.isAnnotationPresent(ProcessManager.class)) {
            join.fixed64(31, CodeDigest.likeness(Set.copyOf(handlers.values())));
        }
        join.flag(25, handlers.containsKey(Deleted.class)).flag(26, handlers.containsKey(Changed.class));
        for (AggregateModel model : decoder.models().values()) {
            byte[] declared = model.declareEvents();
            if (declared.length == 0) {
                continue;
            }
            Buffer reads = new Buffer().bytes(1, declared).flag(2, served.contains(model.name()));
            model.events().stream()
                    .filter(event -> !handlers.containsKey(event.type()))
                    .forEach(event -> reads.text(3, event.name()));
            join.message(23, reads);
        }
        try {
            return switch (follows.start()) {
                case "" -> join;
                case "now" -> join.flag(9, true);
                case "beginning" -> join.flag(30, true);
                default -> join.number(10, Arguments.unixMs(Instant.parse(follows.start())));
            };
        } catch (DateTimeException e) {
            throw new IllegalArgumentException(
                    name + ": start must be beginning, now or a time with its offset, found " + follows.start(), e);
        }
    }
}
