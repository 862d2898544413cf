package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Environment;
import io.troupe.internal.Failures;
import io.troupe.internal.Reflection;
import io.troupe.internal.Threads;
import io.troupe.internal.consumers.Batches;
import io.troupe.internal.consumers.Follower;
import io.troupe.internal.consumers.SubscriptionWorker;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.projections.ProjectionWorker;
import io.troupe.internal.runs.ProcessModel;
import io.troupe.internal.runs.RunWorker;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Endpoint;
import io.troupe.internal.worker.Heartbeat;
import io.troupe.internal.worker.Sessions;
import io.troupe.internal.worker.Settings;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Serves aggregates, process managers, projections and subscriptions to a cluster. A worker stores nothing, so
 * it may be killed at any time.
 *
 * <p>Its parts are the classes of aggregates, instances of process managers and subscriptions, and any {@link
 * JdbcProjection}, {@link Unique} and {@link Mapper}.
 */
public final class Worker implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(Worker.class);

    private final Sessions sessions;
    private final List<Follower> followers = new ArrayList<>();
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private final CompletableFuture<Void> ready = new CompletableFuture<>();
    private ScheduledFuture<?> heartbeat;
    private volatile boolean isClosing;

    private Worker(Builder options) {
        String rehearsal = Environment.get("TROUPE_REHEARSAL");
        List<AggregateModel> models = new ArrayList<>();
        List<Object> consumers = new ArrayList<>();
        for (Object part : options.parts) {
            if (part instanceof Class<?> type) {
                Arguments.check(
                        !type.isAnnotationPresent(Follows.class),
                        "pass an instance of %s, not its class",
                        type.getSimpleName());
                models.add(AggregateModel.withCode(type));
            } else if (part instanceof Unique unique) {
                models.add(unique.model());
            } else if (part instanceof Mapper mapper) {
                models.add(mapper.model());
            } else if (rehearsal.isEmpty()) {
                consumers.add(part);
            }
        }
        Arguments.check(
                !models.isEmpty() || !consumers.isEmpty(),
                "the worker has nothing to %s",
                rehearsal.isEmpty() ? "serve" : "rehearse");
        Set<String> served = new HashSet<>();
        models.forEach(model -> Arguments.check(served.add(model.name()), "two aggregates are named %s", model.name()));
        long timeoutMs = options.turnTimeout.toMillis();
        Arguments.check(
                timeoutMs >= 100 && timeoutMs <= 3_600_000,
                "expected a turn timeout from 100 ms to 1 h, found %d ms",
                timeoutMs);
        Endpoint endpoint = rehearsal.isEmpty()
                ? new Endpoint(options.nodes, options.token, options.ca)
                : new Endpoint(rehearsal, "", "");
        Settings settings = new Settings(endpoint, options.name, timeoutMs, options.grace, served, this::fail);
        sessions = new Sessions(settings, models, options.memoryBytes);
        Set<List<Object>> names = new HashSet<>();
        for (Object consumer : consumers) {
            Follower follower = follower(consumer, settings);
            Arguments.check(
                    names.add(List.of(follower.name(), follower instanceof RunWorker)),
                    "two consumers are named %s",
                    follower.name());
            followers.add(follower);
        }
    }

    private static Follower follower(Object consumer, Settings settings) {
        if (consumer instanceof JdbcProjection projection) {
            return new ProjectionWorker(projection.model(), settings);
        }
        Class<?> type = ConsumerModel.classOf(consumer);
        Arguments.check(
                !type.isAnnotationPresent(Projection.class),
                "%s needs its database; wrap it in a JdbcProjection",
                type.getSimpleName());
        return type.isAnnotationPresent(ProcessManager.class)
                ? new RunWorker(ProcessModel.of(consumer), settings)
                : new SubscriptionWorker(new Batches(consumer), settings);
    }

    /**
     * Runs a worker with the settings of the environment until the JVM is told to stop. Throws if it is rejected.
     */
    public static void run(Object... parts) {
        builder(parts).run();
    }

    /** Begins a worker whose settings override those of the environment. */
    public static Builder builder(Object... parts) {
        return new Builder(List.of(parts));
    }

    /** Holds the settings of a worker. */
    public static final class Builder {
        private final List<Object> parts;
        private String nodes;
        private String token;
        private String ca;
        private String name;
        private Duration turnTimeout = Environment.duration("TROUPE_PATIENCE", Duration.ofSeconds(3));
        private Duration grace = Environment.duration("TROUPE_GRACE", null);
        private long memoryBytes = Math.min(256L << 20, Runtime.getRuntime().maxMemory() / 4);

        private Builder(List<Object> parts) {
            this.parts = parts;
        }

        /** Sets the URLs of any nodes, separated by commas, instead of TROUPE_URL. */
        public Builder nodes(String urls) {
            nodes = Objects.requireNonNull(urls);
            return this;
        }

        /** Sets the token, instead of TROUPE_TOKEN. An empty text means none. */
        public Builder token(String value) {
            token = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the CA as a PEM file or a fingerprint, instead of TROUPE_CA. */
        public Builder ca(String value) {
            ca = Objects.requireNonNull(value);
            return this;
        }

        /** Sets the name that {@code troupe status} shows. */
        public Builder name(String value) {
            name = Objects.requireNonNull(value);
            return this;
        }

        /** Sets how long a node waits for a result before it turns to another worker, instead of 3 seconds. */
        public Builder turnTimeout(Duration span) {
            turnTimeout = Objects.requireNonNull(span);
            return this;
        }

        /** Sets how long work in flight may take at a stop, instead of 5 seconds, and 30 for steps. */
        public Builder grace(Duration span) {
            Arguments.atLeast("grace", span.toMillis(), 0);
            grace = span;
            return this;
        }

        /** Sets the budget for cached states, instead of 256 MiB or a quarter of the heap if that is less. */
        public Builder memoryMb(int megabytes) {
            memoryBytes = Arguments.atLeast("memoryMb", megabytes, 1) << 20;
            return this;
        }

        /** Starts the worker in daemon threads, and returns at once. */
        public Worker start() {
            if (name == null) {
                name = "java@" + Buffer.cut(Environment.hostName(), 48) + ":"
                        + ProcessHandle.current().pid();
            }
            Worker worker = new Worker(this);
            worker.begin();
            return worker;
        }

        /** Runs the worker until the JVM is told to stop. Throws if a node rejects its types or its token. */
        public void run() {
            try (Worker worker = start()) {
                Runtime.getRuntime().addShutdownHook(new Thread(worker::close, "troupe-stop"));
                worker.ended.join();
            } catch (CompletionException e) {
                throw Reflection.rethrow(e.getCause());
            }
        }
    }

    private synchronized void begin() {
        heartbeat = Threads.TIMER.scheduleWithFixedDelay(this::beat, 0, 250, TimeUnit.MILLISECONDS);
        // Consumers start after the first Welcome, because a release that is rejected must not handle any event.
        sessions.start()
                .thenCompose(welcomed -> {
                    followers.forEach(Follower::start);
                    return CompletableFuture.allOf(
                            followers.stream().map(Follower::joined).toArray(CompletableFuture<?>[]::new));
                })
                .thenRun(() -> {
                    beat();
                    ready.complete(null);
                });
    }

    private void beat() {
        if (!sessions.isBlocked()) {
            Heartbeat.send(isReady());
        }
    }

    private void fail(Throwable error) {
        if (!isClosing && ended.completeExceptionally(error)) {
            LOG.error("the worker has ended: {}", Failures.describe(error));
            ready.completeExceptionally(error);
            Threads.POOL.execute(this::close);
        }
    }

    /** Waits until a node has accepted the types and all consumers have joined. Otherwise it stops, and throws. */
    public Worker awaitReady(Duration timeout) {
        if (!Threads.await(ready::isDone, timeout.toMillis())) {
            close();
            throw new TroupeException(Code.UNAVAILABLE, "no node has accepted this worker within " + timeout);
        }
        try {
            ready.join();
            return this;
        } catch (CompletionException e) {
            throw Reflection.rethrow(e.getCause());
        }
    }

    /** Tells whether the worker has a session, and each consumer has heard from the cluster within 5 seconds. */
    public boolean isReady() {
        return whyNotReady().isEmpty();
    }

    /** Returns the reason for which {@link #isReady} is false. */
    public Optional<String> whyNotReady() {
        if (isClosing) {
            return Optional.of(ended.handle((stopped, error) -> error == null
                    ? "the worker has stopped"
                    : "the worker has ended: " + Failures.describe(error)).getNow("the worker is stopping"));
        }
        if (!sessions.isServing()) {
            return Optional.of("the worker has no session with a node");
        }
        return followers.stream()
                .filter(one -> !one.isConnected())
                .findFirst()
                .map(one -> one.name() + " has not heard from the cluster for 5 s");
    }

    /**
     * Returns a future that completes when the worker has stopped, or fails with the reason for which it has
     * ended.
     */
    public CompletableFuture<Void> onExit() {
        return ended.copy();
    }

    /** Finishes the work in flight, hands busy entities to other workers, and stops. */
    @Override
    public synchronized void close() {
        if (isClosing) {
            return;
        }
        isClosing = true;
        long beganMs = Threads.nowMs();
        try {
            // Consumers stop first, because what they have in flight may need this worker's aggregates.
            followers.stream()
                    .map(one -> CompletableFuture.runAsync(one::stop, Threads.POOL))
                    .toList()
                    .forEach(CompletableFuture::join);
        } finally {
            sessions.stop(Threads.nowMs() - beganMs);
            heartbeat.cancel(false);
            ended.complete(null);
        }
    }
}
