package io.troupe.internal.consumers;

import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Threads;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Cluster;
import io.troupe.internal.wire.Message;
import io.troupe.internal.worker.Settings;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Runs one process manager, projection or subscription in a worker. This base class joins, and retries calls.
 */
public abstract class Follower {
    protected static final long POLL_MS = 1000;
    protected static final long DRAIN_MS = 5000;
    private static final Logger LOG = LoggerFactory.getLogger(Follower.class);

    protected final ConsumerModel model;
    protected final Settings settings;
    protected final Buffer identity;
    protected volatile boolean isLeaving;
    protected volatile boolean isStopped;
    private final CompletableFuture<Void> joined = new CompletableFuture<>();
    private volatile Cluster cluster;
    private volatile long heardMs = Long.MIN_VALUE;
    private volatile String logged = "";

    protected Follower(ConsumerModel model, Settings settings) {
        this.model = model;
        this.settings = settings;
        identity = model.join(settings.served()).text(7, settings.name()).number(8, settings.turnTimeoutMs());
    }

    /** Joins, and works until the session ends. It is called again after NOT_FOUND. */
    protected abstract void serve();

    /** Finishes the work in flight, and leaves. */
    protected abstract void drain();

    public String name() {
        return model.name();
    }

    public CompletableFuture<Void> joined() {
        return joined;
    }

    public boolean isConnected() {
        return heardMs > Threads.nowMs() - 5000;
    }

    public synchronized void start() {
        if (isLeaving) {
            return;
        }
        cluster = new Cluster(settings.endpoint());
        cluster.discover();
        settings.start(name(), () -> {
            while (!isLeaving) {
                untilSessionEnds(this::serve);
            }
        });
    }

    public synchronized void stop() {
        isLeaving = true;
        if (cluster == null) {
            return;
        }
        try {
            drain();
        } finally {
            isStopped = true;
            cluster.close();
        }
    }

    public void untilSessionEnds(Runnable work) {
        try {
            work.run();
        } catch (TroupeException e) {
            if (e.code() != Code.NOT_FOUND && !isStopped) {
                throw e;
            }
            LOG.debug("{}: {}", name(), e.getMessage());
            Threads.pause(Threads.backoffMs(2));
        }
    }

    protected Call call(String verb, Buffer payload) {
        return new Call(Call.Kind.QUERY, "$consumers", name(), verb, payload.toArray());
    }

    protected Message join(Buffer fields) {
        Message response = insist(() -> call("Join", fields).apart(5000));
        warn(response.text(9));
        joined.complete(null);
        return response;
    }

    public CompletableFuture<Answer> submit(Call call) {
        return cluster.submit(call, 2000);
    }

    /** Repeats a call until it succeeds, and throws if a retry cannot help. */
    public Message insist(Supplier<Call> make) {
        return insistOn(make).message();
    }

    protected Answer insistOn(Supplier<Call> make) {
        for (int failures = 0; ; failures++) {
            Answer answer = submit(make.get()).join();
            if (succeeded(answer)) {
                return answer;
            }
            Threads.pause(Threads.backoffMs(failures));
        }
    }

    /** Returns false if the call should be repeated, and throws if that cannot help. */
    protected boolean succeeded(Answer answer) {
        if (answer.code() == Code.OK) {
            heardMs = Threads.nowMs();
            return true;
        }
        if (isStopped || !answer.code().isRetryable() && answer.code() != Code.INTERNAL) {
            throw answer.exception();
        }
        warn(answer.error() + "; retrying");
        return false;
    }

    /** Logs a warning, unless it is empty or the same as the last. */
    public void warn(String text) {
        if (!text.isEmpty() && !text.equals(logged)) {
            logged = text;
            LOG.warn("{}: {}", name(), text);
        }
    }
}
