package io.troupe.tests;

import static io.troupe.tests.Support.fails;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Inline;
import io.troupe.Name;
import io.troupe.Nullable;
import io.troupe.Personal;
import io.troupe.Refused;
import io.troupe.Union;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.json.Mismatch;
import io.troupe.internal.json.PersonalFields;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.JsonNode;

class JsonTest {
    @Union(tag = "type")
    sealed interface Shape {}

    @Name("dot")
    record Dot() implements Shape {}

    record Group(List<Shape> parts) implements Shape {}

    record Sample(
            @Name("big_id") long id, Set<String> tags, Map<Integer, @Nullable String> names, Optional<Shape> shape) {}

    record Positive(int value) {
        Positive {
            if (value < 1) {
                throw new IllegalArgumentException("must be positive");
            }
        }
    }

    private static Object read(Class<?> type, String json) {
        return Codecs.MESSAGES.of(type).decode(json.replace('\'', '"').getBytes(UTF_8), true);
    }

    private static void converts(Class<?> type, String given, String written) {
        assertEquals(
                written.replace('\'', '"'), new String(Codecs.MESSAGES.of(type).encode(read(type, given)), UTF_8));
    }

    @Test
    void writesWhatOtherLanguagesWrite() {
        converts(
                Sample.class,
                "{'big_id':9007199254740993,'tags':['b','a'],'names':{'-1':null},'shape':null}",
                "{'big_id':'9007199254740993','tags':['a','b'],'names':{'-1':null},'shape':null}");
        converts(Shape.class, "{'type':'Group','parts':[{'type':'dot'}]}", "{'parts':[{'type':'dot'}],'type':'Group'}");
        converts(BigDecimal.class, "12.50", "'12.50'");
        converts(long.class, "7.0", "7");
        converts(Instant.class, "'2030-01-31T17:30:00.12+05:30'", "'2030-01-31T12:00:00.120000+00:00'");
        converts(Duration.class, "'-PT26H0.5S'", "'-P1DT2H0.5S'");
        converts(String.class, "'\\u0001\\n😀'", "'\\u0001\\n😀'");
    }

    @Test
    void coercesNothing() {
        Map<Class<?>, String> invalid = Map.of(
                long.class,
                "1.9 1e16 true null '' 9223372036854775808",
                int.class,
                "2147483648",
                String.class,
                "7 null",
                boolean.class,
                "1 'true'",
                double.class,
                "'1.5' 1e999 1e-999 9007199254740993",
                UUID.class,
                "'1-2-3-4-5'",
                Instant.class,
                "0 '2030-01-31T12:00:00'",
                Positive.class,
                "{} {'value':0} {'value':1,'value':1} {'value':1,'other':1} {'value':1}1");
        invalid.forEach((type, texts) -> {
            for (String text : texts.split(" ")) {
                assertThrows(Mismatch.class, () -> read(type, text), type + " " + text);
            }
        });
    }

    @Test
    void readsKeysAndNumbersAsLongAsAPayload() {
        String digits = "1".repeat(250_000);
        assertTrue(((JsonNode) read(JsonNode.class, "{'" + digits + "':1}")).has(digits));
        for (String number : List.of(digits, "0." + digits)) {
            assertTrue(((JsonNode) read(JsonNode.class, number)).asString().equals(number));
        }
        assertEquals(1.0 / 9, read(double.class, "0." + digits));
    }

    @Test
    void namesTheFieldOfAMismatch() {
        fails(
                "field parts[0].type: expected one of dot, Group",
                () -> read(Shape.class, "{'type':'Group','parts':[{}]}"));
        fails("field tags: is null", () -> Json.text(new Sample(1, null, Map.of(), Optional.empty())));
    }

    @Test
    void writesNothingThatWouldComeBackChanged() {
        fails("nanoseconds", () -> Json.text(Instant.ofEpochSecond(0, 1)));
        fails("finite", () -> Json.text(Double.NaN));
        fails("surrogates", () -> Json.text("😀".substring(0, 1)));
    }

    @Test
    void aQuotedReasonDoesNotPassForAKind() {
        String reason = "no [TooLittle {\"balance\":5}]";
        Refused read = Refused.parse(new Refused(reason).encode(), new byte[0]);
        assertEquals(List.of("", reason), List.of(read.kind(), read.reason()));
    }

    @Test
    void aLongReasonKeepsItsKind() {
        String text = new Refused("ä".repeat(500), new Purse.Noted("a [b")).encode();
        assertTrue(text.getBytes(UTF_8).length <= 396);
        assertEquals(
                Optional.of(new Purse.Noted("a [b")),
                Refused.parse(text, new byte[0]).as(Purse.Noted.class));
    }

    @Union(tag = "by")
    sealed interface Way {}

    record Road(LinkedHashSet<String> stops) implements Way {}

    @Test
    void keepsADeclaredOrderAndTheTagOfALoneMember() {
        assertEquals(
                "{\"stops\":[\"b\",\"a\"],\"by\":\"Road\"}",
                Json.text(new Road(new LinkedHashSet<>(List.of("b", "a")))));
    }

    @Inline
    record Sku(long value) {
        Sku {
            new Positive((int) value);
        }
    }

    @Inline
    record Place(Sku sku, @Nullable String shelf) {}

    record Stock(Map<Sku, Place> places) {}

    @Inline
    record Email(@Personal("user") String value) {}

    @Test
    void anInlineRecordHasNoFieldNames() {
        converts(Stock.class, "{'places':{'7':[8,null]}}", "{'places':{'7':[8,null]}}");
        assertEquals(new Place(new Sku(8), "a"), read(Place.class, "[8,'a']"));
        for (String json : List.of("[8]", "[8,'a',1]", "[0,'a']", "[{'value':8},'a']")) {
            assertThrows(Mismatch.class, () -> read(Place.class, json), json);
        }
        assertThrows(IllegalArgumentException.class, () -> Codecs.MESSAGES.of(Email.class));
    }

    @Test
    void namesTheNullItemOfATuple() {
        fails("[0]: is null", () -> Json.text(new Place(null, "a")));
    }

    @Inline
    record Children(List<Parent> all) {}

    record Parent(Children children) {}

    @Test
    void anInlineRecordContainsItselfOnlyThroughANamedOne() {
        @Inline
        record Tree(List<Tree> children) {}
        fails("Tree contains itself", () -> Codecs.MESSAGES.of(Tree.class));
        assertEquals(List.of(), marked(Children.class));
    }

    private static List<String> marked(Class<?> event) {
        return PersonalFields.of(Codecs.MESSAGES.of(event)).stream()
                .map(mark -> mark.get("field").asString())
                .toList();
    }

    @Test
    void personalJsonNeedsAStandIn() {
        record Bare(@Personal("user") List<JsonNode> forms) {}
        record Filled(@Personal(value = "user", standIn = "{}") JsonNode form) {}
        fails("needs a standIn", () -> marked(Bare.class));
        assertEquals(List.of("form"), marked(Filled.class));
    }

    @Test
    void saysThatAStandInNeedsQuotes() {
        record Born(@Personal(value = "user", standIn = "1900-01-01") LocalDate on) {}
        fails("with quotes", () -> marked(Born.class));
    }
}
