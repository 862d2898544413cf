package io.troupe.tests;

import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.troupe.Code;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Refused;
import io.troupe.RunException;
import io.troupe.RunHandle;
import io.troupe.Saga;
import io.troupe.StepOptions;
import io.troupe.Stored;
import io.troupe.Worker;
import io.troupe.testing.SagaFixture;
import io.troupe.testing.SagaFixture.Slow;
import io.troupe.testing.TroupeExtension;
import io.troupe.tests.Purse.Noted;
import java.time.Duration;
import java.time.Instant;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class SagaTest {
    private final Errands errands = new Errands();
    private final SagaFixture kit = new SagaFixture(new Errands());

    @RegisterExtension
    final TroupeExtension bed = new TroupeExtension(Purse.class, errands);

    private RunHandle start(String what) {
        return bed.client().runOf(Errands.class, bed.client().send(what, PurseCommands.ask(what)));
    }

    private static SagaFixture play(SagaFixture fixture, String what) {
        return fixture.when(Purse.class, what, new Purse.Asked(what));
    }

    @Test
    void aStepIsRetriedButNotReplayed() {
        play(kit, "retry").thenResult("3 true");
        RunHandle run = start("retry");
        run.awaitIdle();
        assertEquals("waiting", run.status().state());
        fails(Code.TIMEOUT, () -> run.result(String.class, Duration.ofMillis(1)));
        bed.node().advance(Duration.ofDays(30));
        assertEquals("3 true", run.result(String.class));
        assertEquals(3, errands.calls.get());
    }

    @Test
    void theKitPlaysARunThatOlderCodeHasBegun() {
        play(kit.unpatched("new"), "retry").thenResult("3 false");
    }

    @ProcessManager("hasty")
    @Follows(Purse.class)
    static class Hasty {
        @On
        String asked(Stored<Purse.Asked> event, Saga saga) {
            saga.step("call", new StepOptions().timeout(Duration.ofSeconds(10)), step -> {});
            return Duration.between(event.time(), saga.now()).toString();
        }
    }

    @Test
    void aSlowAttemptTakesSimulatedTime() {
        Slow failing = new Slow(Duration.ofSeconds(4), new IllegalStateException("down"));
        Slow working = new Slow(Duration.ofSeconds(5), null);
        play(new SagaFixture(new Hasty()).step("call", step -> step.attempt() < 2 ? failing : working), "a")
                .thenResult("PT9.1S");
        play(new SagaFixture(new Hasty()).step("call", step -> step.attempt() < 3 ? failing : working), "a")
                .thenFailed("down");
    }

    @Test
    void aStatusTellsWhenARunIsDueAndWhatItWaitsFor() {
        RunHandle run = start("listen");
        run.awaitIdle();
        Instant began = bed.client().events(Purse.class, "listen").stream().findFirst().orElseThrow().time();
        RunHandle.Status status = run.status();
        assertEquals(Optional.of(1L), status.due().map(due -> Duration.between(began, due).plusHours(12).toDays()));
        assertEquals(
                List.of("purse/listen", ""),
                status.operations().stream().map(RunHandle.Operation::entity).toList());
    }

    @Test
    void theLoserOfARaceTakesNoEvent() {
        RunHandle run = start("listen");
        bed.node().advance(Duration.ofDays(2));
        for (String text : List.of("a", "b")) {
            bed.client().send("listen", PurseCommands.note(text));
            kit.event(Duration.ofDays(2), Purse.class, "listen", new Noted(text));
        }
        assertEquals("ab", run.result(String.class));
        play(kit, "listen").thenResult("ab");
        play(new SagaFixture(errands), "listen").thenWaiting();
    }

    @Test
    void aSagaSeesTheIdOfItsCommand() {
        String seen = start("identify").result(String.class);
        Stored<Object> added = bed.client().events(Purse.class, "identify").backwards().findFirst().orElseThrow();
        assertEquals(HexFormat.of().formatHex(added.commandId()), seen);
    }

    @Test
    void aCancelledRunCompensatesOnce() {
        play(kit.cancelled(Duration.ofDays(1)), "compensate")
                .thenSent(PurseCommands.note("undone").to("compensate"))
                .thenFailed("cancelled");
        RunHandle run = start("compensate");
        bed.node().advance(Duration.ofDays(1));
        assertEquals(List.of(), bed.client().state(Purse.class, "compensate").notes);
        run.cancel();
        assertThrows(RunException.Cancelled.class, run::await);
        assertEquals(List.of("undone"), bed.client().state(Purse.class, "compensate").notes);
    }

    @Test
    void aCancellationInterruptsAStep() throws InterruptedException {
        RunHandle run = start("hang");
        errands.begun.await();
        run.cancel();
        errands.interrupted.await();
        assertThrows(RunException.Cancelled.class, run::await);
    }

    @Test
    void refusalsAreCaughtOrFailTheRun() {
        play(kit, "decline").thenResult("declined 4");
        assertEquals("declined 4", start("decline").result(String.class));
        for (String what : List.of("forget", "together")) {
            play(new SagaFixture(errands).responding(PurseCommands.add(-1).to(what), new Refused("too little")), what)
                    .thenFailed("too little");
            fails("failed: Refused: too little", start(what)::await);
        }
        fails(Code.NOT_FOUND, () -> bed.client().state("purse", "sink"));
    }

    @Test
    void mistakesHaltTheRun() {
        fails("a replay differs", () -> play(kit, "vary"));
        Map.of("nest", "not in a step", "twice", "used twice").forEach((what, error) -> {
            fails(error, () -> play(new SagaFixture(errands), what));
            RunHandle run = start(what);
            until(what + " halts", () -> {
                RunHandle.Status status = run.status();
                return status.state().equals("halted") && status.reason().contains(error);
            });
        });
    }

    @ProcessManager(value = "mail", threads = 1)
    @Follows(Purse.class)
    static class Mail {
        final CountDownLatch begun = new CountDownLatch(1);
        final CountDownLatch released = new CountDownLatch(1);

        @On
        void noted(Stored<Noted> event, Saga saga) {
            if (event.id().equals("slow")) {
                saga.step("mail", step -> {
                    begun.countDown();
                    released.await();
                });
            } else {
                saga.step("release", step -> released.countDown());
            }
        }
    }

    @ProcessManager(value = "post", threads = 1)
    @Follows(Purse.class)
    static class Post {
        final CountDownLatch begun = new CountDownLatch(1);
        final CountDownLatch released = new CountDownLatch(1);

        @On
        void noted(Stored<Noted> event, Saga saga) {
            if (event.id().equals("slow")) {
                saga.step("mail", step -> {
                    begun.countDown();
                    released.await();
                });
            } else {
                saga.step("release", step -> released.countDown());
            }
        }
    }

    private Worker serve(Object saga) {
        return Worker.builder(saga).nodes(bed.node().url()).start().awaitReady(Support.PATIENCE);
    }

    @Test
    void aStepThatHangsHoldsUpNoOther() throws InterruptedException {
        Mail mail = new Mail();
        try (Worker worker = serve(mail)) {
            var sent = bed.client().send("slow", PurseCommands.note("x"));
            mail.begun.await();
            bed.client().send("fast", PurseCommands.note("x"));
            bed.client().runOf(Mail.class, sent).await();
            assertEquals(true, worker.isReady());
        }
    }

    @Test
    void aRenamedSagaDoesNotRepeatItsHistory() {
        try (Worker old = serve(new Mail())) {
            bed.client().runOf(Mail.class, bed.client().send("a", PurseCommands.note("x"))).await();
            try (Worker next = serve(new Post())) {
                Support.until("it waits", () -> Support.troupe(bed.node().url(), "process", "list")
                        .contains("needs start"));
                assertEquals(false, old.onExit().isDone() || next.onExit().isDone());
            }
        }
    }
}
