package io.troupe.internal.runs;

import io.troupe.Refused;
import io.troupe.Step;
import io.troupe.internal.Failures;
import io.troupe.internal.Threads;
import io.troupe.internal.Tracing;
import io.troupe.internal.model.EventDecoder;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Runs the attempts of steps, in a table by key that outlives runs and sessions. A step never has two running.
 */
final class Attempts {
    private static final Logger LOG = LoggerFactory.getLogger(Attempts.class);
    private static final long UNCLAIMED_MS = 600_000;

    private final String process;
    private final int threadCount;
    /** Each step's function has its own threads, so that a service that hangs holds up no other step. */
    private final Map<Class<?>, ExecutorService> pools = new HashMap<>();

    private final Failures failures = new Failures(LOG);
    private final Map<String, Attempt> byKey = new HashMap<>();
    private final AtomicInteger running = new AtomicInteger();
    private boolean isClosed;

    /** Has one of: the stored result, an error that leads to a retry, or a defect that halts the run. */
    record Ending(byte[] result, Throwable error, Throwable defect) {}

    private static final class Attempt {
        final CompletableFuture<Ending> ending = new CompletableFuture<>();
        Future<?> job;
        int number;
        volatile long touchedMs;
    }

    Attempts(String process, int threadCount) {
        this.process = process;
        this.threadCount = threadCount;
    }

    private ExecutorService newPool() {
        ThreadPoolExecutor pool = new ThreadPoolExecutor(
                threadCount,
                threadCount,
                1,
                TimeUnit.MINUTES,
                new LinkedBlockingQueue<>(),
                Threads.named("step-" + process));
        pool.allowCoreThreadTimeOut(true);
        return pool;
    }

    /** Starts an attempt, unless the table has one that runs, a result, or the failure of that very attempt. */
    synchronized CompletableFuture<Ending> request(Operation<?> step, String key, int number) {
        Attempt attempt = byKey.get(key);
        if (attempt == null
                || attempt.ending.isDone() && attempt.ending.join().error != null && attempt.number != number) {
            Attempt fresh = new Attempt();
            if (isClosed) {
                return fresh.ending;
            }
            fresh.job = pools.computeIfAbsent(step.function, function -> newPool()).submit(() -> {
                running.incrementAndGet();
                try {
                    end(key, fresh, step, traced(step, new Step(step.name, key, number)));
                } finally {
                    running.decrementAndGet();
                }
            });
            byKey.put(key, fresh);
            attempt = fresh;
        }
        attempt.number = number;
        attempt.touchedMs = Threads.nowMs();
        return attempt.ending;
    }

    private Ending traced(Operation<?> operation, Step step) {
        try {
            var endSpan = Tracing.start(process, EventDecoder.header(operation.execution.event), step);
            Ending ending = call(operation, step);
            endSpan.accept(ending.defect != null ? ending.defect : ending.error);
            return ending;
        } catch (RuntimeException | LinkageError brokenTracer) {
            return new Ending(null, null, brokenTracer);
        }
    }

    private static Ending call(Operation<?> operation, Step step) {
        Object value;
        try {
            value = operation.task().call(step);
        } catch (Refused refusal) {
            value = refusal;
        } catch (Exception | Error e) {
            Throwable defect = operation.execution.defect();
            return e == defect ? new Ending(null, null, e) : new Ending(null, e, null);
        }
        try {
            return new Ending(operation.encodeResult(value), null, null);
        } catch (RuntimeException e) {
            return new Ending(null, null, e);
        }
    }

    private void end(String key, Attempt attempt, Operation<?> step, Ending ending) {
        synchronized (this) {
            if (byKey.get(key) != attempt) {
                return;
            }
        }
        if (ending.error != null) {
            failures.log(process + ": an attempt of the " + step + " has failed", ending.error);
        }
        attempt.touchedMs = Threads.nowMs();
        attempt.ending.complete(ending);
    }

    synchronized void forget(String key) {
        Attempt attempt = byKey.remove(key);
        if (attempt != null && !attempt.ending.isDone()) {
            attempt.job.cancel(true);
        }
    }

    synchronized void expire() {
        long oldestMs = Threads.nowMs() - UNCLAIMED_MS;
        byKey.values().removeIf(attempt -> attempt.ending.isDone() && attempt.touchedMs < oldestMs);
    }

    boolean isRunning() {
        return running.get() > 0;
    }

    /** Interrupts all attempts, and reports none. */
    synchronized void close() {
        byKey.clear();
        isClosed = true;
        pools.values().forEach(ExecutorService::shutdownNow);
    }
}
