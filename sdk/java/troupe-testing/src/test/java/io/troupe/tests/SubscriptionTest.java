package io.troupe.tests;

import static io.troupe.tests.Support.PATIENCE;
import static io.troupe.tests.Support.contains;
import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.troupe;
import static io.troupe.tests.Support.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Deleted;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.Position;
import io.troupe.SendOptions;
import io.troupe.Stored;
import io.troupe.Subscription;
import io.troupe.Worker;
import io.troupe.testing.SubscriptionFixture;
import io.troupe.testing.TestNode;
import io.troupe.tests.Purse.Noted;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class SubscriptionTest {
    @Subscription("latest")
    @Follows(Purse.class)
    static class Latest {
        final Map<String, String> notes = new ConcurrentHashMap<>();
        final AtomicInteger count = new AtomicInteger();

        @On
        void noted(List<Stored<Noted>> events) {
            for (Stored<Noted> event : events) {
                if (event.data().text().equals("poison")) {
                    throw new IllegalStateException("poisoned");
                }
                notes.put(event.id(), event.data().text());
                count.incrementAndGet();
            }
        }

        @On
        void deleted(Stored<Deleted> event) {
            notes.remove(event.id());
        }
    }

    private final Latest latest = new Latest();

    @Test
    void theKitRepeatsEvents() {
        var kit = new SubscriptionFixture(latest)
                .given(Purse.class, "a", new Noted("x"))
                .given(Purse.class, "b", new Noted("y"), new Deleted());
        assertEquals(Map.of("a", "x"), kit.deliver(() -> latest.notes));
        fails("repeated events", () -> kit.deliver(latest.count::get));
    }

    @Test
    void stopsAtTheFailingEventOfABatch() {
        try (TestNode node = TestNode.start(Purse.class)) {
            Stream.of("1", "2", "poison", "4").forEach(text -> node.client().send("a", PurseCommands.note(text)));
            try (Worker worker =
                    Worker.builder(latest).nodes(node.url()).start().awaitReady(PATIENCE)) {
                until("it stops", () -> troupe(node.url(), "projection", "status", "latest", "--json")
                        .contains("\"stopped\""));
                contains("purse/a event 3", troupe(node.url(), "projection", "status", "latest"));
                troupe(node.url(), "projection", "skip", "latest");
                until("it goes on", () -> "4".equals(latest.notes.get("a")));
                node.client().send("a", PurseCommands.close());
                until("it forgets", latest.notes::isEmpty);
                assertTrue(worker.isReady());
            }
        }
    }

    @Subscription("stubborn")
    @Follows(Purse.class)
    static class Stubborn {
        final AtomicInteger calls = new AtomicInteger();
        volatile Thread thread;

        @On
        void noted(Stored<Noted> event) {
            thread = Thread.currentThread();
            if (calls.incrementAndGet() == 1) {
                fails("Interrupted", new CountDownLatch(1)::await);
            }
        }
    }

    @Test
    void aWorkerThatHasLeftWritesNoMore() throws InterruptedException {
        Stubborn stubborn = new Stubborn();
        try (TestNode node = TestNode.start(Purse.class)) {
            Stream.of("1", "2", "3").forEach(text -> node.client().send("a", PurseCommands.note(text)));
            Worker worker = Worker.builder(stubborn).nodes(node.url()).grace(Duration.ofMillis(1)).start();
            until("it hangs", () -> stubborn.calls.get() == 1);
            worker.close();
            stubborn.thread.join();
            assertEquals(1, stubborn.calls.get());
        }
    }

    @Subscription("hasty")
    @Follows(value = Purse.class, causeWait = "PT0S")
    static class Hasty extends Latest {}

    @Subscription("patient")
    @Follows(value = Purse.class, causeWait = "P100D")
    static class Patient extends Latest {}

    @Test
    void eachConsumerHasItsOwnWaitForAMissingCause() {
        Latest hasty = new Hasty();
        Latest patient = new Patient();
        try (TestNode node = TestNode.startWith(List.of("--shards", "2"), Purse.class, hasty, patient)) {
            int shard = node.client().send("a", PurseCommands.note("0")).position().shard();
            until("the first event arrives", () -> patient.count.get() > 0);
            var options = new SendOptions().dependsOn(new Position(1 - shard, 99_999));
            for (String text : List.of("1", "2")) {
                node.client().send("a", PurseCommands.note(text), options);
                until("it gives up the cause", () -> text.equals(hasty.notes.get("a")));
            }
            assertEquals("0", patient.notes.get("a"));
        }
    }
}
