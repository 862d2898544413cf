package io.troupe.internal.consumers;

import io.troupe.internal.Threads;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import io.troupe.internal.worker.Settings;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;

/** A session of consumers.proto. One thread polls, which keeps the lease, and another does the work. */
public abstract class DeliverySession extends Follower {
    private static final int FAILED = 1;

    protected volatile boolean mustRejoin;
    private final AtomicInteger inFlight = new AtomicInteger();
    // With one thread, a call that has outlived its session ends before the next call begins.
    private final ExecutorService handler = Executors.newSingleThreadExecutor(Threads.named("deliveries"));
    private volatile long session;
    /** The session while it is polled, and otherwise 0. */
    private volatile long live;
    /** The session of the job that the handler's thread is doing. */
    private long working;

    protected DeliverySession(ConsumerModel model, Settings settings) {
        super(model, settings);
        identity.number(1, 1);
    }

    /** Joins with these fields and its own, and returns the Joined. */
    protected abstract Message enter(Buffer fields);

    /** Returns the fields of the Result for a Delivery. */
    protected abstract Buffer deliver(Message delivery);

    /** Takes these fields of each Work, so about once a second. */
    protected abstract void polled(boolean caughtUp, String gone);

    /** Returns the fields of the Result for an operator's Order. */
    protected Buffer obey(Message order) {
        return failed(name() + " cannot " + order.text(2), -1);
    }

    /** Returns a failed Result, which blames the event with an index unless that is -1. */
    protected static Buffer failed(String error, int index) {
        return new Buffer().number(2, FAILED).error(3, error).number(4, index + 1);
    }

    @Override
    protected void serve() {
        mustRejoin = false;
        long current = enter(new Buffer().put(identity).number(12, session)).number(1);
        session = current;
        live = current;
        try {
            poll(current);
        } finally {
            live = 0;
        }
    }

    /** Returns false once another worker may have been given the events of the current delivery. */
    protected boolean holdsDelivery() {
        return working == live && isConnected();
    }

    private void poll(long current) {
        long received = 0;
        while (!isStopped && !(mustRejoin && inFlight.get() == 0)) {
            Buffer poll = new Buffer().number(1, current).number(2, received);
            Message work = insist(() -> call("Poll", poll).apart(POLL_MS));
            warn(work.text(6));
            if (work.number(1) > received) {
                received = work.number(1);
                work.messages(2).forEach(delivery -> dispatch(current, delivery, this::deliver));
                work.messages(3).forEach(order -> dispatch(current, order, this::obey));
            }
            polled(work.has(4), work.text(5));
        }
    }

    private void dispatch(long owner, Message job, Function<Message, Buffer> work) {
        inFlight.incrementAndGet();
        if (isLeaving) {
            inFlight.decrementAndGet();
            return;
        }
        handler.execute(() -> {
            try {
                working = owner;
                if (owner == live) {
                    Buffer report = new Buffer()
                            .number(1, owner)
                            .message(2, work.apply(job).number(1, job.number(1)));
                    // An interrupted method may have returned without its writes.
                    if (owner == live) {
                        untilSessionEnds(() -> insist(() -> call("Report", report)));
                    }
                }
            } catch (RuntimeException | Error e) {
                settings.fail().accept(e);
            } finally {
                inFlight.decrementAndGet();
            }
        });
    }

    @Override
    protected void drain() {
        if (inFlight.get() > 0) {
            submit(call("Report", new Buffer().number(1, session).flag(4, true)));
            Threads.await(() -> inFlight.get() == 0, settings.graceMs(DRAIN_MS));
        }
        live = 0;
        handler.shutdownNow();
        if (session != 0) {
            submit(call("Report", new Buffer().number(1, session).flag(3, true)))
                    .join();
        }
    }
}
