package io.troupe.tests;

import io.troupe.Effect;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.ProcessManager;
import io.troupe.Refused;
import io.troupe.Saga;
import io.troupe.Stored;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;

/** Takes one of several courses, which the tests run both in the kit and on a node. */
@ProcessManager("errands")
@Follows(Purse.class)
class Errands {
    final AtomicInteger calls = new AtomicInteger();
    final CountDownLatch begun = new CountDownLatch(1);
    final CountDownLatch interrupted = new CountDownLatch(1);

    @On
    String asked(Stored<Purse.Asked> event, Saga saga) {
        String id = event.id();
        switch (event.data().what()) {
            case "retry" -> {
                int attempt = saga.step("flaky", Integer.class, step -> {
                    calls.incrementAndGet();
                    return 3 / (step.attempt() / 3);
                });
                saga.sleep("rest", Duration.ofDays(30));
                return attempt + " " + saga.patched("new");
            }
            case "listen" -> {
                var loser = saga.startWait(Purse.class, id, Purse.Noted.class);
                saga.race(loser, saga.startSleep("deadline", Duration.ofDays(1)));
                return next(saga, id) + next(saga, id);
            }
            case "compensate" -> {
                try {
                    saga.sleep("rest", Duration.ofDays(999));
                } finally {
                    saga.send(id, PurseCommands.note("undone"));
                }
            }
            case "decline" -> {
                try {
                    saga.step("bank", step -> Refused.require(false, "no", new Purse.TooLittle(4)));
                } catch (Refused e) {
                    return "declined "
                            + e.as(Purse.TooLittle.class).orElseThrow().balance();
                }
            }
            case "hang" ->
                saga.step("hang", step -> {
                    try {
                        begun.countDown();
                        new CountDownLatch(1).await();
                    } finally {
                        interrupted.countDown();
                    }
                });
            case "identify" -> {
                return saga.send(id, PurseCommands.add()).commandId();
            }
            case "forget" -> saga.startSend(id, PurseCommands.add(-1));
            case "together" ->
                saga.together(
                        PurseCommands.add(1).to("sink"), PurseCommands.add(-1).to(id));
            case "nest" -> saga.step("outer", step -> saga.send(id, PurseCommands.add()));
            case "vary" -> saga.send(id, PurseCommands.add(calls.incrementAndGet()));
            case "twice" -> {
                saga.step("same", step -> {});
                try {
                    saga.step("same", step -> {});
                } catch (RuntimeException e) {
                    return "hidden";
                }
            }
            default ->
                saga.send(
                        id,
                        Effect.post(event.data().what())
                                .json(List.of(1))
                                .outcome(PurseCommands.mailedOutcome("saga"))
                                .of(Purse.class));
        }
        return null;
    }

    private static String next(Saga saga, String id) {
        return saga.waitFor(Purse.class, id, Purse.Noted.class).data().text();
    }
}
