package io.troupe.internal.model;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.CommandCall;
import io.troupe.Effect;
import io.troupe.Evolve;
import io.troupe.Query;
import io.troupe.Timer;
import io.troupe.internal.Arguments;
import io.troupe.internal.Contract;
import io.troupe.internal.Environment;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.json.PersonalFields;
import io.troupe.internal.json.Schema;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.stream.Stream;
import tools.jackson.databind.node.ObjectNode;

/** What an aggregate's class declares: its state, commands, queries and events. */
public final class AggregateModel {

    /** The fields that a node adds to an effect's outcome command, with a value of each type. */
    public static final Map<String, Object> OUTCOME_FIELDS =
            Map.of("ok", true, "status", 200, "body", "", "error", "", "tries", 1, "key", "");

    private static final ClassValue<AggregateModel> MODELS = new ClassValue<>() {
        @Override
        protected AggregateModel computeValue(Class<?> type) {
            String name = nameOf(type);
            return new AggregateModel(
                    type,
                    name,
                    null,
                    Stream.of(type.getAnnotation(Aggregate.class).personalMetadata())
                            .map(mark -> PersonalFields.named(mark).put("event", "$metadata"))
                            .toList());
        }
    };

    final Codec state;
    final Field[] fields;
    final Function<Object[], Object> constructor;
    private final Class<?> type;
    private final String name;
    private final Object definition;
    private final List<ObjectNode> personal;
    private final Map<String, Handler> commands = new LinkedHashMap<>();
    private final Map<String, Handler> queries = new LinkedHashMap<>();
    private final Map<String, EventModel> events = new LinkedHashMap<>();
    private final Map<Class<?>, EventModel> byClass = new HashMap<>();

    /** Reads a class. A ready-made aggregate has a definition, whose code counts as the aggregate's. */
    public AggregateModel(Class<?> type, String name, Object definition, List<ObjectNode> marks) {
        this.type = type;
        this.name = Arguments.matching("an aggregate's name", name, Arguments.TYPE_NAME);
        this.definition = definition;
        Function<Object[], Object> own = Reflection.constructor(type);
        state = Codecs.STATES.of(type);
        constructor = Snapshots.ordered(state, own);
        fields = Reflection.fields(type).toArray(Field[]::new);
        personal = new ArrayList<>(marks);
        Reflection.methods(type, Command.class).forEach(method -> addHandler(commands, method));
        Reflection.methods(type, Query.class).forEach(method -> addHandler(queries, method));
        Reflection.methods(type, Evolve.class).forEach(this::addEvents);
        Arguments.check(
                Arrays.equals(state.encode(constructor.apply(null)), state.encode(constructor.apply(null))),
                "two new instances of %s differ; set random values and times from events",
                type.getSimpleName());
        Snapshots.checkUnshared(own.apply(null), own.apply(null));
    }

    private void addHandler(Map<String, Handler> table, Method method) {
        Handler handler = new Handler(type, method);
        Arguments.check(table.put(handler.name, handler) == null, "%s has two methods for %s", name, handler.name);
    }

    private void addEvents(Method evolve) {
        Arguments.check(
                evolve.getReturnType() == void.class && evolve.getParameterCount() > 0,
                "%s must take an event, change the fields and return void",
                Reflection.label(evolve));
        for (Class<?> leaf : Reflection.leaves(evolve.getParameterTypes()[0])) {
            EventModel event = new EventModel(leaf, evolve);
            Arguments.check(
                    events.put(event.name(), event) == null, "%s has two @Evolve methods for %s", name, event.name());
            byClass.put(leaf, event);
            personal.addAll(event.personalFields());
        }
    }

    public static AggregateModel of(Class<?> type) {
        return MODELS.get(type);
    }

    /** Returns the model of a class whose code or state is needed. */
    public static AggregateModel withCode(Class<?> type) {
        Arguments.check(
                !type.isAnnotationPresent(Contract.class),
                "%s was written by troupe generate, so it has no code and no state; call it or follow its events",
                type.getSimpleName());
        return of(type);
    }

    public static String nameOf(Class<?> type) {
        Arguments.check(type.isAnnotationPresent(Aggregate.class), "%s is not an @Aggregate", type.getName());
        return type.getAnnotation(Aggregate.class).value();
    }

    public String name() {
        return name;
    }

    public Object definition() {
        return definition;
    }

    public Collection<EventModel> events() {
        return events.values();
    }

    public Handler handler(String called, boolean isCommand) {
        Handler found = (isCommand ? commands : queries).get(called);
        if (found == null) {
            throw new IllegalArgumentException(name + " has no " + (isCommand ? "command " : "query ") + called);
        }
        return found;
    }

    public EventModel event(String stored) {
        EventModel found = events.get(stored);
        if (found == null) {
            throw new IllegalArgumentException(name + " has no event " + stored + " in this program");
        }
        return found;
    }

    public boolean isEvent(Object value) {
        return value != null && byClass.containsKey(value.getClass());
    }

    public EventModel eventOf(Object value) {
        EventModel found = byClass.get(value.getClass());
        if (found == null) {
            throw new IllegalArgumentException(
                    value.getClass().getName() + " is not an event of " + name + "; an event needs an @Evolve method");
        }
        return found;
    }

    void check(Timer timer) {
        if (timer.command() != null) {
            ownHandler(timer.command()).arguments.decode(timer.command().payload(), true);
        }
    }

    public void check(Effect effect) {
        effect.outcome().ifPresent(command -> ownHandler(command)
                .arguments
                .decode(filled(command, OUTCOME_FIELDS).payload(), true));
    }

    /** Returns an effect's outcome command as the node sends it. */
    public CommandCall<?> filled(CommandCall<?> command, Map<String, Object> values) {
        ObjectNode payload = (ObjectNode) Json.parse(command.payload());
        values.forEach((field, value) -> {
            Arguments.check(
                    !payload.has(field),
                    "the node fills in %s of %s; use the generated method that ends in Outcome",
                    field,
                    command.name());
            if (ownHandler(command).arguments.has(field)) {
                payload.set(field, Json.parse(Json.bytes(value)));
            }
        });
        return new CommandCall<>(name, command.name(), Json.bytes(payload), null);
    }

    /** Finds the command of a timer or effect, which a base class may have built under its own name. */
    private Handler ownHandler(CommandCall<?> command) {
        boolean isOwn = command.type().equals(name)
                || Stream.<Class<?>>iterate(type, Objects::nonNull, Class::getSuperclass)
                        .anyMatch(base -> base.isAnnotationPresent(Aggregate.class)
                                && nameOf(base).equals(command.type()));
        Arguments.check(
                isOwn,
                "a timer or effect of %s cannot send a command of %s; use a process manager",
                name,
                command.type());
        Handler handler = handler(command.name(), true);
        Arguments.check(handler.isAlone, "%s has alone = false, but the node would send it alone", handler.name);
        return handler;
    }

    /** Returns the part of a Type of work.proto that says how events are read, or nothing for protobuf. */
    public byte[] declareEvents() {
        if (type.isAnnotationPresent(Contract.class)) {
            return String.join("", type.getAnnotation(Contract.class).value()).getBytes(StandardCharsets.UTF_8);
        }
        ObjectNode declared = Json.object().put("name", name);
        Schema schema = new Schema(declared);
        events().forEach(event -> declared.withArrayProperty("events").add(event.declare(schema)));
        return Json.bytes(declared);
    }

    /** Returns a Type of work.proto. */
    public ObjectNode declare() {
        String code = CodeDigest.ofAggregate(
                definition == null ? type : definition.getClass().getNestHost());
        long snapshotVersion = definition != null
                ? 1
                : Arguments.atLeast(
                        "snapshotVersion", type.getAnnotation(Aggregate.class).snapshotVersion(), 1);
        ObjectNode declared = Json.object()
                .put("name", name)
                .put("code", code)
                .put("label", Environment.releaseLabel())
                .put("snapshot_version", snapshotVersion);
        Schema schema = new Schema(declared);
        for (EventModel event : events()) {
            declared.withArrayProperty("events")
                    .add(event.declare(schema)
                            .put("evolve_code", CodeDigest.shorten(code))
                            .put("upcast_code", event.upcastCode()));
        }
        Stream.concat(commands.values().stream(), queries.values().stream()).forEach(handler -> {
            declared.withArrayProperty(handler.isCommand ? "commands" : "queries")
                    .addObject()
                    .put("name", handler.name)
                    .put("message", schema.shapeOf(handler.arguments))
                    .put("reply", schema.shapeOf(handler.reply));
            if (!handler.isAlone) {
                declared.withArrayProperty("never_alone").add(handler.name);
            }
        });
        declared.putArray("personal").addAll(personal);
        return declared;
    }
}
