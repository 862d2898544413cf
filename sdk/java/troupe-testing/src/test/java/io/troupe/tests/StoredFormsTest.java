package io.troupe.tests;

import static io.troupe.tests.Support.fails;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.annotation.JsonNaming;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import io.troupe.Default;
import io.troupe.Inline;
import io.troupe.Name;
import io.troupe.Nullable;
import io.troupe.Personal;
import io.troupe.Refused;
import io.troupe.Union;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.json.Mismatch;
import io.troupe.internal.json.PersonalFields;
import io.troupe.internal.json.Schema;
import java.io.IOException;
import java.lang.reflect.Method;
import java.math.BigDecimal;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.util.Arrays;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/** Holds what is stored and declared to what 0.24.0 made of the same values. Never record stored-forms.tsv anew. */
class StoredFormsTest {
    enum Level {
        LOW,
        @Name("high")
        HIGH;

        @Override
        public String toString() {
            return "level " + ordinal();
        }
    }

    @Union(tag = "by")
    sealed interface Payment {}

    record Cash(long cents, double rate, BigDecimal fee, @Default("null") JsonNode memo) implements Payment {}

    @Name("card \u001f/é😀")
    record Card(@Personal("user") String holder) implements Payment {}

    @Inline
    record Pair(long id, @Nullable String label) {}

    record Defaults(@Default("7") int zebra, @Name("an_apple") @Default("x") String apple, @Default("[]") Set<Level> m,
            @Default("null") Optional<Payment> payment, @Default("1.50") BigDecimal price) {}

    record Containers(Set<String> set, LinkedHashSet<String> ordered, Map<Long, Pair> byId, TreeMap<Level, UUID> by) {}

    /** Has annotations for the application's own ObjectMapper, which have never applied to what is stored. */
    @JsonNaming(PropertyNamingStrategies.SnakeCaseStrategy.class)
    record Annotated(@JsonSerialize(using = ToStringSerializer.class) int totalCents) {}

    static class State {
        private final Map<String, Long> totals = new TreeMap<>();
        Set<String> seen;
        Deque<Instant> times;
        JsonNode extra;
        int count;

        @Override
        public String toString() {
            return Arrays.asList(totals, seen, times, extra, count).toString();
        }
    }

    static final List<Class<?>> TYPES = List.of(
            int.class, long.class, double.class, boolean.class, String.class, byte[].class, BigDecimal.class,
            UUID.class, URI.class, LocalDate.class, LocalTime.class, Instant.class, OffsetDateTime.class,
            Duration.class, JsonNode.class, Level.class, Payment.class, Pair.class, Defaults.class, Containers.class,
            Annotated.class, State.class);

    /** Returns the value that is read and its JSON, or an error. "schema" and "step" ask for those forms. */
    static String convert(String name, String given) throws ReflectiveOperationException {
        Class<?> type = TYPES.stream().filter(one -> one.getSimpleName().equals(name)).findAny().orElseThrow();
        Codec codec = (type == State.class ? Codecs.STATES : Codecs.MESSAGES).of(type);
        if (given.equals("schema")) {
            ObjectNode declared = Json.object();
            declared.set("field", codec.declare(new Schema(declared)));
            return Json.text(List.of(declared, PersonalFields.of(codec)));
        }
        try {
            Object value = codec.decode(given.replaceFirst("^step ", "").getBytes(UTF_8), false);
            if (given.startsWith("step ")) {
                return step(codec, value) + "\t" + step(codec, new Refused("no", new Annotated(1)).withReply(value));
            }
            String shown = value instanceof byte[] bytes ? Arrays.toString(bytes) : value.toString();
            return shown + "\t" + new String(codec.encode(value, type == State.class), UTF_8);
        } catch (Mismatch e) {
            return e.getMessage().replaceFirst("(?s)(?<=^malformed JSON).*", "");
        }
    }

    private static String step(Codec codec, Object value) throws ReflectiveOperationException {
        Method encode = Class.forName("io.troupe.StepResult").getDeclaredMethod("encode", Codec.class, Object.class);
        encode.setAccessible(true);
        return new String((byte[]) Reflection.invoke(encode, null, codec, value), UTF_8);
    }

    /** Each line has a type, a stored JSON text, and what 0.24.0 returned from {@link #convert}. */
    @Test
    void readsAndWritesWhatEarlierReleasesDid() throws IOException {
        assertAll(Files.readAllLines(Path.of("src/test/resources/stored-forms.tsv")).stream()
                .map(line -> line.split("\t", 3))
                .map(row -> () -> assertEquals(row[2], convert(row[0], row[1]), row[0] + " " + row[1])));
    }

    @Test
    void readsAValueWithAThousandLevels() {
        assertEquals(1, Json.parse(("[".repeat(1000) + "]".repeat(1000)).getBytes(UTF_8)).size());
    }

    @Test
    void writesTheNodesThatAnUpcasterAdds() {
        ObjectNode tree = Json.object().put("a", new BigDecimal("1.50")).put("b", new BigDecimal("1E+3"))
                .put("c", 0.1f).put("d", 1e21).put("e", new byte[] {-1, -2}).put("f", (String) null);
        assertEquals("{\"a\":1.50,\"b\":1E+3,\"c\":0.1,\"d\":1.0E21,\"e\":\"//4=\",\"f\":null}", Json.text(tree));
    }

    @Test
    void aTreeOfJackson2IsRefusedWithTheRemedy() {
        record Form(com.fasterxml.jackson.databind.JsonNode fields) {}
        String remedy = "use tools.jackson.databind.JsonNode";
        fails(remedy, () -> Codecs.MESSAGES.of(Form.class));
        fails(remedy, () -> Json.text(com.fasterxml.jackson.databind.node.JsonNodeFactory.instance.objectNode()));
    }
}
