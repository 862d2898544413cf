package io.troupe.tests;

import static io.troupe.tests.Support.PATIENCE;
import static io.troupe.tests.Support.contains;
import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.troupe;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Aggregate;
import io.troupe.Code;
import io.troupe.Evolve;
import io.troupe.Worker;
import io.troupe.testing.TroupeExtension;
import io.troupe.tests.Purse.Added;
import io.troupe.tests.Purse.Noted;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class WorkerTest {
    @RegisterExtension
    final TroupeExtension bed = new TroupeExtension();

    @Aggregate("purse")
    static class Forgetful {
        @Evolve
        void on(Noted event) {}
    }

    /** Is the release that a test rehearses. */
    @Aggregate("purse")
    static class Doubling extends Purse {
        @Override
        void on(Added event) {
            cents += 2 * event.cents();
        }

        public static void main(String[] args) {
            Worker.run(Doubling.class, new Errands());
        }
    }

    private Worker serve(Class<?> aggregate) {
        return Worker.builder(aggregate)
                .nodes(bed.node().url())
                .memoryMb(1)
                .turnTimeout(PATIENCE)
                .start()
                .awaitReady(PATIENCE);
    }

    @Test
    void largeStatesSurviveEvictionAndANewWorker() {
        String text = "ä".repeat(4000);
        try (Worker worker = serve(Purse.class)) {
            IntStream.range(0, 600)
                    .mapToObj(i -> bed.client().sendAsync("p" + i % 2, PurseCommands.note(text)))
                    .toList()
                    .forEach(CompletableFuture::join);
            assertTrue(worker.isReady());
        }
        try (Worker worker = serve(Purse.class)) {
            for (String id : List.of("p0", "p1", "p0")) {
                assertEquals(Collections.nCopies(300, text), bed.client().state(Purse.class, id).notes);
            }
            assertTrue(worker.isReady());
        }
    }

    @Test
    void badReleasesAreRejectedOrFoundByARehearsal() {
        try (Worker worker = serve(Purse.class)) {
            bed.client().send("a", PurseCommands.add(3));
            contains(
                    "Added",
                    fails(Code.BAD_REQUEST, () -> serve(Forgetful.class)).getMessage());
            String report = troupe(
                    bed.node().url(),
                    "rehearse",
                    "--timeout",
                    "60s",
                    "--",
                    System.getProperty("java.home") + "/bin/java",
                    "-XX:TieredStopAtLevel=1",
                    "-cp",
                    System.getProperty("java.class.path"),
                    Doubling.class.getName());
            contains("cents was 3, and would be 6", report);
            assertTrue(worker.isReady());
        }
    }

    @Test
    void wrongPartsAreNamed() {
        fails("pass an instance", () -> serve(Errands.class));
        fails(
                "expected the class of an @Aggregate",
                () -> Worker.builder(new Purse()).nodes(bed.node().url()).start());
    }
}
