import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Evolve;
import io.troupe.Follows;
import io.troupe.On;
import io.troupe.Pending;
import io.troupe.ProcessManager;
import io.troupe.Refused;
import io.troupe.RunException;
import io.troupe.Saga;
import io.troupe.StepOptions;
import io.troupe.Stored;
import io.troupe.Worker;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;

/** The program of the row `evicted`; see ../README.md. */
public class Replay {

    /** These steps end once the other has been called. */
    static final Map<String, String> AFTER = Map.of("slow", "long", "long", "release");

    static final Map<String, CountDownLatch> CALLED = new ConcurrentHashMap<>();
    static final Duration MOMENT = Duration.ofMillis(10);

    /** Is the thread of the newest execution. An evicted one may still have outcomes, which it must not print. */
    static Thread newest;

    record Started() {}

    record Noted(String text) {}

    @Aggregate("job")
    static class Job {
        @Command
        Started start() {
            return new Started();
        }

        @Command
        Noted note(String text) {
            Refused.require(!text.equals("no"), "no");
            return new Noted(text);
        }

        @Evolve
        void on(Started event) {}

        @Evolve
        void on(Noted event) {}
    }

    /** Blocks until the runner responds. */
    static synchronized void report(String line) throws IOException {
        if (line.equals("start")) {
            newest = Thread.currentThread();
        }
        if (line.startsWith("call") || newest == Thread.currentThread()) {
            System.out.println(line);
            System.in.read();
        }
    }

    static CountDownLatch called(String id, String step) {
        return CALLED.computeIfAbsent(id + " " + step, key -> new CountDownLatch(1));
    }

    static Pending<String> work(Saga saga, String name, String id) {
        return saga.startStep(
                name, String.class, name.equals("broken") ? new StepOptions().tries(1) : new StepOptions(), step -> {
                    report("call " + name);
                    called(id, name).countDown();
                    if (AFTER.containsKey(name)) {
                        called(id, AFTER.get(name)).await();
                    } else if (name.equals("broken")) {
                        throw new IOException(name);
                    }
                    return name;
                });
    }

    @ProcessManager("flow")
    @Follows(Job.class)
    static class Flow {
        @On
        void started(Stored<Started> event, Saga saga) throws IOException {
            String id = event.id();
            report("start");
            saga.send(id, JobCommands.note("begin"));
            report("saw note 1");
            var slow = work(saga, "slow", id);
            Object winner = saga.race(slow, work(saga, "fast", id)).get();
            report("saw race " + winner);
            var lasting = work(saga, "long", id);
            report("saw " + slow.get());
            var signal = saga.startWait(Job.class, id + "-signal", Noted.class);
            var quote = work(saga, "quote", id);
            String places = saga.race(signal, quote) == quote ? "2 1" : "1 2";
            report("saw " + quote.get());
            var sending = saga.startSend(id + "-signal", JobCommands.note("signal"));
            report("saw wait " + signal.get().data().text());
            sending.get();
            report("saw gather " + places);
            saga.sleep("pause", MOMENT);
            report("saw sleep");
            try {
                saga.waitFor(Job.class, "silent", Noted.class, MOMENT);
            } catch (RunException.WaitTimeout e) {
                report("saw wait timeout");
            }
            try {
                saga.step("hang", new StepOptions().timeout(MOMENT), step -> new CountDownLatch(1).await());
            } catch (RunException.StepFailed e) {
                report("saw step " + (e.timedOut() ? "timeout" : "failure"));
            }
            try {
                saga.send(id, JobCommands.note("no"));
            } catch (Refused e) {
                report("saw refused " + e.reason());
            }
            try {
                work(saga, "broken", id).get();
            } catch (RunException.StepFailed e) {
                report("saw failed " + e.step());
            }
            report("saw " + work(saga, "release", id).get());
            report("saw " + lasting.get());
            saga.send(id, JobCommands.note(winner + " " + places));
            report("saw note 2");
            report("end");
        }
    }

    public static void main(String[] args) {
        Worker.builder(Job.class, new Flow())
                .turnTimeout(Duration.ofSeconds(60))
                .run();
    }
}
