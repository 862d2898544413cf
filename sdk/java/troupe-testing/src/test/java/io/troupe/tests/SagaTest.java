package io.troupe.tests;

import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.troupe.Code;
import io.troupe.Refused;
import io.troupe.RunException;
import io.troupe.RunHandle;
import io.troupe.testing.SagaFixture;
import io.troupe.testing.TroupeExtension;
import io.troupe.tests.Purse.Noted;
import java.time.Duration;
import java.util.List;
import java.util.Map;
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
}
