package io.troupe.tests;

import static io.troupe.testing.AggregateFixture.given;
import static io.troupe.testing.AggregateFixture.together;
import static io.troupe.tests.Support.fails;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.troupe.Aggregate;
import io.troupe.Code;
import io.troupe.Command;
import io.troupe.Effect;
import io.troupe.Evolve;
import io.troupe.Refused;
import io.troupe.Reply;
import io.troupe.Timer;
import io.troupe.Unique;
import io.troupe.tests.Purse.Added;
import io.troupe.tests.Purse.Noted;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.EnumMap;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.Set;
import java.util.SortedSet;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class AggregateFixtureTest {
    @Aggregate("sloppy")
    static class Sloppy {
        private static final AtomicInteger CLOCK = new AtomicInteger();

        Map<String, Integer> counts = new TreeMap<>(Comparator.reverseOrder());
        List<String> first = new ArrayList<>();
        List<String> second = new ArrayList<>();
        Queue<String> queue;
        Set<String> seen = new HashSet<>();
        SortedSet<Noted> sorted = new TreeSet<>(Comparator.comparing(Noted::text));
        List<byte[]> blobs = new ArrayList<>();
        Map<String, Integer> recent;
        Set<Code> codes = EnumSet.of(Code.OK);
        Map<Code, Long> byCode = new EnumMap<>(Map.of(Code.OK, 1L));

        @Command
        Noted act(String how) {
            if (how.equals("mutate")) {
                counts.entrySet().forEach(entry -> entry.setValue(9));
            }
            return how.equals("null") ? null : new Noted(how);
        }

        @Command
        Reply<Noted> replyOnly() {
            return Reply.of(new Noted(""));
        }

        @Command
        Timer foreign() {
            return Timer.after("t", Duration.ZERO, PurseCommands.add());
        }

        @Evolve
        void on(Noted event) {
            seen.add(event.text());
            sorted.add(event);
            switch (event.text()) {
                case "hash" -> recent = new HashMap<>();
                case "lru" -> recent = new LinkedHashMap<>(4, 1, true);
                case "blob" -> blobs.addAll(Collections.nCopies(2, new byte[1]));
                case "alias" -> second = first;
                case "heap" -> queue = new PriorityQueue<>();
                case "clock" -> counts.put("clock", CLOCK.incrementAndGet());
                default -> counts.put(event.text(), 1);
            }
        }
    }

    @Test
    void checksEventsAndReplies() {
        var purse = given(Purse.class, new Added(5, "EUR"))
                .when(PurseCommands.add())
                .then(new Added(1, "EUR"))
                .thenReply(6);
        assertEquals(6, purse.query(PurseCommands.total()));
        fails("expected the changes", () -> purse.then(new Added(2, "EUR")));
        fails("expected the reply", () -> purse.thenReply(5));
        fails("expected a refusal", () -> purse.thenRefused(""));
    }

    @Test
    void aRefusalCannotGoUnnoticed() {
        var purse = given(Purse.class).when(PurseCommands.add(-1));
        fails("was refused", purse::then);
        fails("was refused", () -> purse.when(PurseCommands.add()));
        fails("expected the refusal", () -> purse.thenRefused(new Purse.TooLittle(1)));
        purse.thenRefused(new Purse.TooLittle(0)).when(PurseCommands.close()).thenRefused(new Refused.EntityNotFound());
    }

    @Test
    void upcastsAndFillsInDefaults() {
        assertEquals(
                300, given(Purse.class).andStored("Added", 1, "{\"euros\":3}").state().cents);
        fails("version 3", () -> given(Purse.class).andStored("Added", 3, "{}"));
    }

    @Test
    void firesTimersAndEndsEffects() {
        given(Purse.class)
                .when(PurseCommands.remind(Duration.ofDays(2)))
                .whenTimePasses(Duration.ofDays(1))
                .then()
                .whenTimePasses(Duration.ofDays(1))
                .then(new Noted("due"))
                .when(PurseCommands.mail("https://example.com"))
                .whenEffectEnds(402, "no")
                .then(new Noted("mail false no"));
    }

    @Test
    void tellsWhichTimersHaveFired() {
        var purse = given(Purse.class).when(PurseCommands.remind(Duration.ofDays(2)));
        purse.whenTimePasses(Duration.ofDays(2)).thenFired(PurseCommands.note("due"));
        fails("expected the fired commands", purse::thenFired);
        purse.whenTimePasses(Duration.ofDays(2)).thenFired();
    }

    @Aggregate("courier")
    static class Courier {
        @Command(alone = false)
        Noted join() {
            return new Noted("joined");
        }

        @Command
        Effect post(String what) {
            return Effect.post("https://example.com").outcome(CourierCommands.postedOutcome(what));
        }

        @Command
        Noted posted(String what, boolean ok, String error, int tries) {
            return new Noted(what + " " + ok + " " + error + " " + tries);
        }

        @Evolve
        void on(Noted event) {}
    }

    @Test
    void endsAChosenEffectWithAnError() {
        var kit = given(Courier.class);
        List.of("a", "b", "c").forEach(what -> kit.when(CourierCommands.post(what)));
        Effect second = kit.effects().get(1);
        kit.whenEffectEnds(second, 0, "", "timed out", 3).then(new Noted("b false timed out 3"));
        fails("expected the pending effect", () -> kit.whenEffectEnds(second, 200, "", "", 1));
        kit.whenEffectEnds(503, "").then(new Noted("a false the answer has the status 503 1"));
        kit.whenEffectEnds(0, "").then(new Noted("c false no answer 1"));
    }

    @Test
    void aTransactionChangesAllFixturesOrNone() {
        var a = given(Purse.class, new Added(5, "EUR")).withId("a");
        var b = given(Purse.class).withId("b");
        var moved = together(b.part(PurseCommands.add(2)), a.part(PurseCommands.add(-2)))
                .then(new Added(2, "EUR"), new Added(-2, "EUR"));
        a.thenReply(3);
        fails("expected the changes", () -> moved.then(new Added(2, "EUR")));
        fails("further changes", () -> moved.then(new Added(2, "EUR"), new Added(-2, "EUR"), new Noted("")));
        var refused = together(a.part(PurseCommands.add(9)), b.part(PurseCommands.add(-9)));
        fails("was refused", a::state);
        assertEquals(Optional.of(b), refused.thenRefused("too little").refusedBy());
        assertEquals(List.of(3L, 2L), List.of(a.query(PurseCommands.total()), b.state().cents));
        together(b.part(PurseCommands.add(-9)), a.part(PurseCommands.add(-9))).thenRefused(new Purse.TooLittle(3));
    }

    @Test
    void aTransactionKeepsTheRulesOfANode() {
        var courier = given(Courier.class);
        fails("alone = false", () -> courier.when(CourierCommands.join()));
        fails("1 to 8 parts", () -> together());
        fails("two parts", () -> together(courier.part(CourierCommands.join()), courier.part(CourierCommands.join())));
        Unique names = new Unique("username", null);
        var name = given(names);
        together(courier.part(CourierCommands.join()), name.part(names.claim("Ann", "a").command()));
        courier.then(new Noted("joined"));
        together(courier.part(CourierCommands.join()), name.part(names.claim("Ann", "b").command()))
                .thenRefused("taken");
    }

    @Test
    void showsWhatIsPending() {
        var kit = given(Purse.class)
                .when(PurseCommands.remind(Duration.ofDays(2)))
                .when(PurseCommands.mail("https://example.com"));
        assertEquals("2030-01-03T00:00:00Z", kit.timers().get(0).time().toString());
        assertEquals(1, kit.effects().size());
    }

    @Test
    void onlyThePartsOfATransactionShareACommandId() {
        var a = given(Purse.class).withId("a").when(PurseCommands.sign()).then(new Noted("command-1"));
        together(a.part(PurseCommands.sign()), given(Purse.class).part(PurseCommands.sign()))
                .then(new Noted("command-2"), new Noted("command-2"));
    }

    @Test
    void drawsVersionFourUuids() {
        var kit = given(Purse.class).when(PurseCommands.draw()).when(PurseCommands.draw());
        assertEquals(2, kit.state().notes.stream()
                .filter(id -> id.matches(".{14}4.{4}[89ab].{16}")).distinct().count());
    }

    @Test
    void findsSlipsInCommandsAndStates() {
        given(Sloppy.class, new Noted("a")).when(SloppyCommands.act("b")).then(new Noted("b"));
        Map.of(
                        "mutate",
                        "changed the state",
                        "null",
                        "returned null",
                        "alias",
                        "shares a mutable",
                        "heap",
                        "another class",
                        "clock",
                        "a replay")
                .forEach((how, error) ->
                        fails(error, () -> given(Sloppy.class, new Noted("a")).when(SloppyCommands.act(how))));
        fails("stores nothing", () -> given(Sloppy.class).when(SloppyCommands.replyOnly()));
        fails("cannot send a command of purse", () -> given(Sloppy.class).when(SloppyCommands.foreign()));
    }

    @Test
    void aSnapshotChangesNoOrder() {
        Sloppy state = given(Sloppy.class, new Noted("b"), new Noted("a")).state();
        assertEquals(List.of("b", "a"), List.copyOf(state.seen));
        assertEquals(new Noted("a"), state.sorted.first());
        fails("another order", () -> given(Sloppy.class).when(SloppyCommands.act("hash")));
        fails("another order", () -> given(Sloppy.class).when(SloppyCommands.act("lru")));
        fails("shares a mutable", () -> given(Sloppy.class).when(SloppyCommands.act("blob")));
    }

    @Aggregate("sharing")
    static class Sharing {
        record Box(List<String> items) {}

        private static final Box EMPTY = new Box(new ArrayList<>());

        Box box = EMPTY;

        @Command
        Noted note(String text) {
            return new Noted(text);
        }

        @Evolve
        void on(Noted event) {
            box.items().add(event.text());
        }
    }

    @Test
    void entitiesShareNothingAtAnyDepth() {
        fails("share a mutable object in field box", () -> given(Sharing.class));
    }
}
