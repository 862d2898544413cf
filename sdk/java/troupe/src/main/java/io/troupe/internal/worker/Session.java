package io.troupe.internal.worker;

import io.troupe.Code;
import io.troupe.internal.Threads;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Link;
import io.troupe.internal.wire.Message;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A worker's session with one node. One thread reads, executes and responds, with two work calls in flight.
 */
final class Session {
    private static final int PIECE_BYTES = 512 << 10;

    /**
     * What a socket surely buffers. The node stops reading while its responses are unread, so a longer message is
     * written by another thread.
     */
    private static final int INLINE_BYTES = 16 << 10;

    private static final int BYE = 2;

    private final Sessions owner;
    private final Link link;
    private final long id;
    private final Turns turns;

    /** For each work call: its message in flight, followed by the remaining pieces of its results. */
    private final List<Deque<Buffer>> outboxes = List.of(new ArrayDeque<>(), new ArrayDeque<>());

    private final AtomicInteger longWrites = new AtomicInteger();
    private Buffer results = new Buffer();
    private volatile long busySinceMs = Long.MAX_VALUE;
    private boolean isOver;

    Session(Sessions owner, Link link, long id, Turns turns) {
        this.owner = owner;
        this.link = link;
        this.id = id;
        this.turns = turns;
    }

    static Buffer message(String name, Buffer payload, boolean isJson) {
        Buffer batch = new Buffer();
        int start = batch.begin(1);
        batch.number(1, 1)
                .text(4, name)
                .message(5, payload)
                .number(8, Call.Kind.WORK.ordinal())
                .flag(9, isJson)
                .end(start);
        return batch;
    }

    /** Serves until the node has confirmed the end, or throws. */
    void run() throws IOException {
        for (int call = 0; call < outboxes.size(); call++) {
            queueResults(call, 0);
            send(call);
        }
        for (Link.Response response = link.receive(); response.id() != BYE; response = link.receive()) {
            take(response.id(), response.first());
        }
    }

    private synchronized void take(int call, Answer answer) throws IOException {
        if (isOver) {
            return;
        }
        if (answer.code() == Code.BUSY) {
            Threads.pause(Math.max(10, answer.retryAfterMs()));
        } else {
            Message batch = answer.checked().message();
            outboxes.get(call).remove();
            if (outboxes.get(call).isEmpty()) {
                busySinceMs = Threads.nowMs();
                turns.execute(batch, owner.budgetPerSession(), results);
                busySinceMs = Long.MAX_VALUE;
                owner.heard(batch);
                queueResults(call, batch.number(1));
            }
        }
        send(call);
    }

    private void queueResults(int call, long batch) {
        int at = 0;
        do {
            int end = Math.min(results.size(), at + PIECE_BYTES);
            Buffer work = new Buffer().number(1, id).number(2, batch).bytes(3, results.copy(at, end));
            outboxes.get(call)
                    .add(message("work", work.flag(4, end < results.size()).flag(5, owner.isLeaving()), false));
            at = end;
        } while (at < results.size());
        if (at > PIECE_BYTES) {
            results = new Buffer();
        }
        results.truncate(0);
    }

    private void send(int call) throws IOException {
        Buffer message = outboxes.get(call).element();
        if (message.size() <= INLINE_BYTES && longWrites.get() == 0) {
            link.send(call, message);
            return;
        }
        longWrites.incrementAndGet();
        Threads.POOL.execute(() -> {
            try {
                link.send(call, message);
            } catch (IOException e) {
                link.close();
            } finally {
                longWrites.decrementAndGet();
            }
        });
    }

    boolean isBlocked() {
        return busySinceMs < Threads.nowMs() - 1000;
    }

    /** Says goodbye after the current batch, so that the node suspects no turn of having crashed the worker. */
    synchronized void bye() {
        isOver = true;
        try {
            link.send(BYE, message("bye", new Buffer().number(1, id), false));
        } catch (IOException e) {
            link.close();
        }
    }

    void close() {
        link.close();
    }
}
