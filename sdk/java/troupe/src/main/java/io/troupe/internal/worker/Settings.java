package io.troupe.internal.worker;

import io.troupe.internal.Threads;
import io.troupe.internal.wire.Endpoint;
import java.time.Duration;
import java.util.Set;
import java.util.function.Consumer;

/**
 * What all parts of one worker share. The grace may be null, and a part passes a fatal error to the last
 * function.
 */
public record Settings(
        Endpoint endpoint,
        String name,
        long turnTimeoutMs,
        Duration grace,
        Set<String> served,
        Consumer<Throwable> fail) {
    public long graceMs(long fallbackMs) {
        return grace == null ? fallbackMs : grace.toMillis();
    }

    /** Starts a thread whose failure ends the worker. */
    public Thread start(String threadName, Runnable task) {
        return Threads.start(threadName, () -> {
            try {
                task.run();
            } catch (RuntimeException | Error e) {
                fail.accept(e);
            }
        });
    }
}
