package io.troupe;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.Entity;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import tools.jackson.databind.JsonNode;

/**
 * Makes a function available to {@code --mapper} of inlets and outlets. Pass it to the worker.
 *
 * <p>The function gets a message or an event. It returns a {@link Part} for an inlet, a record, map or
 * ObjectNode for an outlet, or null to leave the input out. It may be called several times for one input.
 */
public record Mapper(String name, Function<JsonNode, ?> function) {
    AggregateModel model() {
        return new AggregateModel(State.class, name, function, List.of());
    }

    /** To a node, a mapper is an aggregate without events. */
    static final class State {
        @Command
        Reply<Map<String, String>> map(String json, Context context) {
            Function<JsonNode, ?> function =
                    Reflection.cast(((Entity) context).model().definition());
            Object result = function.apply(Json.parse(json.getBytes(UTF_8)));
            if (result instanceof Part<?> part) {
                Arguments.check(part.expected() == null, "a mapper's command cannot expect a sequence number");
                result = Json.object()
                        .put("entity", part.entity())
                        .put("command", part.command().name())
                        .set("data", Json.parse(part.command().payload()));
            }
            Arguments.check(!(result instanceof CommandCall<?>), "a mapper's command needs its entity: add .to(id)");
            String mapped = Json.text(result);
            Arguments.check(
                    mapped.startsWith("{") || mapped.equals("null"), "a mapper returns a Part, an object or null");
            return Reply.of(Map.of("json", mapped));
        }
    }
}
