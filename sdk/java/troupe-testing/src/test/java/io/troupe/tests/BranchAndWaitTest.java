package io.troupe.tests;

import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.troupe.Follows;
import io.troupe.On;
import io.troupe.Pending;
import io.troupe.ProcessManager;
import io.troupe.Refused;
import io.troupe.RunException;
import io.troupe.RunHandle;
import io.troupe.Saga;
import io.troupe.StepOptions;
import io.troupe.Stored;
import io.troupe.WaitOptions;
import io.troupe.testing.SagaFixture;
import io.troupe.testing.TroupeExtension;
import io.troupe.tests.Purse.Asked;
import io.troupe.tests.Purse.Noted;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class BranchAndWaitTest {
    private static final Duration DAY = Duration.ofDays(1);
    private final Courses courses = new Courses(new ConcurrentHashMap<>());
    private final SagaFixture kit = new SagaFixture(courses);

    @RegisterExtension
    final TroupeExtension bed = new TroupeExtension(Purse.class, courses);

    @ProcessManager(value = "courses", keep = "P30D")
    @Follows(Purse.class)
    record Courses(Map<String, Function<Saga, String>> byId) {
        @On
        String asked(Stored<Asked> event, Saga saga) {
            return byId.get(event.id()).apply(saga);
        }
    }

    private RunHandle start(String id, Function<Saga, String> course) {
        courses.byId.put(id, course);
        return bed.client().runOf(Courses.class, bed.client().send(id, PurseCommands.ask("go")));
    }

    private SagaFixture play() {
        return kit.when(Purse.class, "a", new Asked("go"));
    }

    @Test
    void aWaitStartsAfterAnyEventAndNeedsNoClass() {
        RunHandle run = start("a", saga -> {
            var own = saga.startWait(Purse.class, "a", Asked.class, new WaitOptions().after(0).timeout(DAY));
            String texts = own.get().data().what();
            for (var options : List.of(new WaitOptions().after(2), new WaitOptions().after(0), new WaitOptions())) {
                texts += saga.startWait("purse", "b", List.of("Noted", "Named"), options)
                        .get().data().get("text").asString();
            }
            return texts;
        });
        for (String text : List.of("1", "2", "3")) {
            bed.client().send("b", PurseCommands.note(text));
            kit.event(DAY, "purse", "b", "Noted", Map.of("text", text));
        }
        bed.node().advance(DAY);
        assertEquals("go312", run.result(String.class));
        play().thenResult("go312");
    }

    @Test
    void branchesInterleaveTheSameWayInAReplay() {
        AtomicInteger alive = new AtomicInteger();
        RunHandle run = start("a", saga -> {
            List<Integer> order = new ArrayList<>();
            var branches = IntStream.range(0, 8).mapToObj(i -> saga.startBranch(() -> {
                alive.incrementAndGet();
                try {
                    order.add(saga.step("step " + i, Integer.class, step -> i));
                    saga.send("p" + i, PurseCommands.note(order.toString()));
                    saga.sleep("rest " + i, DAY.multipliedBy(8 - i));
                    return order.add(i);
                } finally {
                    alive.decrementAndGet();
                }
            })).toList();
            branches.forEach(Pending::get);
            return order.subList(8, 16) + " " + branches.indexOf(saga.race(branches.get(0), branches.get(5)));
        });
        bed.node().awaitIdle();
        until("the branches' threads end when the run leaves the worker", () -> alive.get() == 0);
        bed.node().advance(DAY.multipliedBy(9));
        assertEquals("[7, 6, 5, 4, 3, 2, 1, 0] 5", run.result(String.class));
        play().thenResult("[7, 6, 5, 4, 3, 2, 1, 0] 5");
    }

    private static Object listen(Saga saga) {
        try {
            return saga.waitFor(Purse.class, "silent", Noted.class);
        } finally {
            saga.step("undo", step -> {});
            saga.send("a", PurseCommands.note("undone"));
        }
    }

    @Test
    void aCancelledBranchCancelsItsOwnAndCompensates() {
        RunHandle run = start("a", saga -> {
            var loser = saga.startBranch(() -> saga.startBranch(() -> listen(saga)).get());
            saga.race(loser, saga.startSleep("deadline", DAY));
            loser.cancel();
            assertThrows(RunException.Cancelled.class, loser::get);
            saga.sleep("rest", DAY);
            return "late";
        });
        bed.node().advance(DAY.multipliedBy(3));
        assertEquals("late", run.result(String.class));
        assertEquals(List.of("undone"), bed.client().state(Purse.class, "a").notes);
        play().thenSent(PurseCommands.note("undone").to("a")).thenResult("late");
    }

    @Test
    void aForgottenBranchDoesNotSwallowTheRunsCancellation() {
        RunHandle run = start("a", saga -> {
            saga.startBranch(() -> listen(saga));
            return "done";
        });
        run.awaitIdle();
        run.cancel();
        assertThrows(RunException.Cancelled.class, run::await);
        kit.cancelled(DAY);
        play().thenSent(PurseCommands.note("undone").to("a")).thenFailed("cancelled");
    }

    @Test
    void aBranchsRefusalFailsTheRunAndItsDefectHaltsIt() {
        fails("too little", start("a", saga -> {
            saga.startBranch(() -> saga.send("a", PurseCommands.add(-1)));
            return "done";
        })::await);
        kit.responding(PurseCommands.add(-1).to("a"), new Refused("too little"));
        play().thenFailed("too little");
        halts("NumberFormat", saga -> saga.startBranch(() -> Integer.parseInt("x")).toString());
        halts("deadlock", saga -> {
            List<Pending<String>> self = new ArrayList<>();
            self.add(saga.startBranch(() -> saga.step("first", String.class, step -> "") + self.get(0).get()));
            return "done";
        });
    }

    private void halts(String error, Function<Saga, String> course) {
        RunHandle run = start(error, course);
        until(error, () -> run.status().state().equals("halted") && run.status().reason().contains(error));
        fails(error, () -> new SagaFixture(courses).when(Purse.class, error, new Asked("go")));
    }

    private static Object book(Saga saga, String name) {
        saga.send("a", PurseCommands.note("booked"));
        saga.step("shielded " + name, new StepOptions().shielded(), step -> {});
        try {
            return saga.waitFor(Purse.class, "silent", Noted.class);
        } catch (RunException.Cancelled e) {
            saga.startBranch(() -> saga.step("undo " + name, String.class, step -> "")).get();
            saga.send("a", PurseCommands.note("undone"));
            throw e;
        }
    }

    @Test
    void aCancelledBranchFirstLearnsWhatItsCommandDid() {
        start("a", saga -> {
            saga.startBranch(() -> book(saga, "hotel")).cancel();
            var shared = saga.startSleep("shared", DAY);
            saga.startBranch(shared::get).cancel();
            return "done";
        }).await();
        assertEquals(List.of("booked", "undone"), bed.client().state(Purse.class, "a").notes);
        play().thenSent(PurseCommands.note("booked").to("a"), PurseCommands.note("undone").to("a"));
    }

    @Test
    void aFailedMethodCancelsItsBranches() {
        fails("no room", start("a", saga -> {
            saga.startBranch(() -> book(saga, "hotel"));
            throw new Refused("no room", new IllegalStateException());
        })::await);
        assertEquals(List.of("booked", "undone"), bed.client().state(Purse.class, "a").notes);
    }

    @Test
    void theRunsCancellationReachesEachBranchOnce() {
        CompletableFuture<Void> entered = new CompletableFuture<>();
        CompletableFuture<Void> heard = new CompletableFuture<>();
        RunHandle run = start("a", saga -> {
            var early = saga.startBranch(() -> listen(saga));
            var deadline = saga.startSleep("deadline", DAY);
            saga.startBranch(() -> {
                saga.step("busy", new StepOptions().shielded(), step -> {
                    entered.complete(null);
                    heard.get();
                });
                saga.step("charge", step -> {});
                return saga.send("a", PurseCommands.note("charged"));
            });
            try {
                return saga.race(early, deadline).toString();
            } finally {
                early.cancel();
                heard.complete(null);
            }
        });
        entered.join();
        run.cancel();
        assertThrows(RunException.Cancelled.class, run::await);
        assertEquals(List.of("undone"), bed.client().state(Purse.class, "a").notes);
    }

    @Test
    void anOperationThatStartsWhileTheCancellationIsInFlightIsCancelledToo() {
        CompletableFuture<Void> entered = new CompletableFuture<>();
        CompletableFuture<Void> cancelled = new CompletableFuture<>();
        RunHandle run = start("a", saga -> {
            saga.startBranch(() -> listen(saga));
            saga.send("a", PurseCommands.note("booked"));
            entered.complete(null);
            cancelled.join();
            return saga.waitFor(Purse.class, "never", Noted.class).id();
        });
        entered.join();
        run.cancel();
        cancelled.complete(null);
        assertThrows(RunException.Cancelled.class, run::await);
        assertEquals(List.of("booked", "undone"), bed.client().state(Purse.class, "a").notes);
    }

    @Test
    void theRunsCancellationSparesTheStepsOfABranchThatIsCompensating() {
        CompletableFuture<Void> entered = new CompletableFuture<>();
        CompletableFuture<Void> heard = new CompletableFuture<>();
        RunHandle run = start("a", saga -> {
            saga.startBranch(() -> {
                try {
                    return saga.waitFor(Purse.class, "silent", Noted.class);
                } finally {
                    saga.startBranch(() -> saga.step("undo", String.class, step -> {
                        entered.complete(null);
                        return "" + heard.get();
                    })).get();
                    saga.send("a", PurseCommands.note("undone"));
                }
            }).cancel();
            try {
                return saga.waitFor(Purse.class, "never", Noted.class).id();
            } finally {
                heard.complete(null);
            }
        });
        entered.join();
        run.cancel();
        assertThrows(RunException.Cancelled.class, run::await);
        assertEquals(List.of("undone"), bed.client().state(Purse.class, "a").notes);
    }

    @Test
    void aCompensationThatFailsAfterTheRunsCancellationIsLogged() throws IOException {
        courses.byId.put("a", saga -> saga.race(saga.startSleep("year", DAY.multipliedBy(365)), saga.startBranch(() -> {
            try {
                return listen(saga);
            } catch (RunException.Cancelled e) {
                throw new Refused("the refund is too late");
            }
        })).toString());
        kit.cancelled(DAY);
        play().thenFailed("cancelled");
        assertFalse(Support.logged("the refund is too late").isEmpty());
    }

    private void raceThenWait(String id, boolean readsLoser) {
        courses.byId.put("a", saga -> {
            var loser = saga.startBranch(() -> saga.waitFor(Purse.class, id, Noted.class));
            saga.race(loser, saga.startSleep("deadline", DAY));
            saga.sleep("rest", DAY.multipliedBy(5));
            if (readsLoser) {
                loser.get();
            }
            return saga.waitFor(Purse.class, id, Noted.class).id();
        });
        new SagaFixture(courses)
                .event(DAY.multipliedBy(2), Purse.class, id, new Noted("late"))
                .when(Purse.class, "a", new Asked("go"))
                .thenWaiting();
    }

    @Test
    void warnsWhenAWaitPassesOverAnEventThatARacesLoserTook() throws IOException {
        raceThenWait("heard", true);
        raceThenWait("ignored", false);
        assertEquals(List.of(), Support.logged("purse/heard passes over"));
        assertFalse(Support.logged("purse/ignored passes over event 1").isEmpty());
    }

    @Test
    void theKitGivesEventsTheirMetadata() {
        courses.byId.put("a", saga -> saga.waitFor(Purse.class, "b", Noted.class).metadata().get("user"));
        kit.withMetadata(Map.of("user", "ann")).event(DAY, Purse.class, "b", new Noted("x"));
        play().thenResult("ann");
    }
}
