package io.troupe.internal;

import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BooleanSupplier;
import org.slf4j.LoggerFactory;

/** Starts the package's threads, which are all daemons, and waits for them. */
public final class Threads {

    /** Runs short tasks that never block. */
    public static final ScheduledExecutorService TIMER = Executors.newSingleThreadScheduledExecutor(named("timer"));

    /** Runs tasks that may block. */
    public static final ExecutorService POOL = Executors.newCachedThreadPool(named("pool"));

    /** Completes the program's futures. It adds a thread for each callback that waits for another future. */
    public static final Executor CALLBACKS = new ForkJoinPool(
            Math.max(2, Runtime.getRuntime().availableProcessors()),
            ForkJoinPool.defaultForkJoinWorkerThreadFactory,
            null,
            true);

    private Threads() {}

    /** Runs a task in the pool, and returns false if the system allows no further thread. */
    public static boolean tryExecute(Runnable task) {
        try {
            POOL.execute(task);
            return true;
        } catch (OutOfMemoryError e) {
            LoggerFactory.getLogger(Threads.class).warn("cannot start a thread: {}", e.getMessage());
            return false;
        }
    }

    public static ThreadFactory named(String name) {
        return Thread.ofPlatform().name("troupe-" + name).daemon().factory();
    }

    public static Thread start(String name, Runnable task) {
        Thread thread = named(name).newThread(task);
        thread.start();
        return thread;
    }

    public static long nowMs() {
        return System.nanoTime() / 1_000_000;
    }

    /** Returns 10 ms, doubled for each failure up to 500 ms, with jitter so that clients spread out. */
    public static long backoffMs(int failures) {
        long most = Math.min(10L << Math.min(failures, 6), 500);
        return ThreadLocalRandom.current().nextLong(most / 2, most + 1);
    }

    /** Sleeps. An interrupt ends the sleep, and stays set. */
    public static void pause(long ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Polls a condition during a start or stop, and returns whether it came true in time. */
    public static boolean await(BooleanSupplier condition, long timeoutMs) {
        long start = nowMs();
        while (!condition.getAsBoolean()) {
            if (nowMs() - start >= timeoutMs || Thread.currentThread().isInterrupted()) {
                return false;
            }
            pause(5);
        }
        return true;
    }
}
