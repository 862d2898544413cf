package io.troupe.internal.runs;

import io.troupe.Position;
import io.troupe.Stored;
import io.troupe.TroupeException;
import io.troupe.internal.Failures;
import io.troupe.internal.Threads;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One session of runs.proto: the runs that one thread of one node has given to this worker. One thread polls,
 * one sends, and each run has its own.
 */
final class RunSession {
    private static final Logger LOG = LoggerFactory.getLogger(RunSession.class);
    private static final Failures FAILURES = new Failures(LOG);
    private static final int SEND_BYTES = 300 << 10;
    private static final int START = 0;
    private static final int OUTCOME = 1;
    private static final int ATTEMPT = 2;
    private static final int FORGET = 3;
    private static final int EVICT = 4;
    private static final Outcome WAKE_UP = new Outcome(null);

    final long id;
    volatile List<Long> shards;
    volatile boolean isOver;
    private final RunWorker worker;
    private final Map<Long, Run> runs = new ConcurrentHashMap<>();
    private final Map<Trigger, Run> byTrigger = new ConcurrentHashMap<>();

    /** Holds fields of a Send. */
    private final BlockingQueue<Buffer> outbox = new LinkedBlockingQueue<>();

    private final AtomicInteger unconfirmed = new AtomicInteger();
    private final AtomicInteger rotation = new AtomicInteger();
    private final AtomicLong sends = new AtomicLong();

    private record Trigger(Position position, int index) {}

    RunSession(RunWorker worker, long id, List<Long> shards) {
        this.worker = worker;
        this.id = id;
        this.shards = shards;
    }

    /** Runs one of the two loops. When either ends, so does the session. */
    void guard(Runnable loop) {
        try {
            worker.untilSessionEnds(loop);
        } catch (TroupeException e) {
            if (e.code().isDenied()) {
                throw e;
            }
            LOG.warn("{} gives up a session: {}", worker.name(), e.getMessage());
            Threads.pause(1000);
        } finally {
            close();
        }
    }

    void poll() {
        long received = 0;
        while (!isOver) {
            Buffer poll = new Buffer().number(1, id).number(2, received);
            Message work = worker.insist(() -> call("Poll", poll).apart(1000));
            worker.warn(work.text(4));
            List<Long> changed = work.numbers(3);
            if (!changed.isEmpty()) {
                shards = changed;
            }
            if (work.number(1) > received) {
                received = work.number(1);
                work.messages(2).forEach(this::handle);
            }
        }
    }

    void send() {
        try {
            for (Buffer first = outbox.take(); !isOver; first = outbox.take()) {
                Buffer send = nextSend().flag(4, worker.isLeaving()).put(first);
                int count = 1;
                for (; outbox.peek() != null && send.size() + outbox.peek().size() <= SEND_BYTES; count++) {
                    send.put(outbox.remove());
                }
                worker.insist(() -> call("Send", send).apart(0));
                unconfirmed.addAndGet(-count);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private Buffer nextSend() {
        return new Buffer().number(1, id).number(2, sends.incrementAndGet());
    }

    /** Addresses the session's shards in turn, since one may have no leader. */
    private Call call(String verb, Buffer payload) {
        List<Long> known = shards;
        return RunWorker.callShard(known.get(Math.floorMod(rotation.getAndIncrement(), known.size())), verb, payload);
    }

    void enqueue(Buffer fields) {
        unconfirmed.incrementAndGet();
        outbox.add(fields);
    }

    boolean isBusy() {
        return !isOver && (runs.values().stream().anyMatch(run -> run.execution.isBusy()) || unconfirmed.get() > 0);
    }

    CompletableFuture<Answer> leave() {
        close();
        return worker.submit(call("Send", nextSend().flag(5, true)));
    }

    void close() {
        isOver = true;
        outbox.add(new Buffer());
        runs.values().forEach(Run::drop);
    }

    private void handle(Message message) {
        int kind = message.integer(1);
        Run run = runs.get(message.number(2));
        if (kind == START) {
            new Run(message).start();
        } else if (kind == FORGET) {
            worker.attempts.forget(message.text(7));
        } else if (kind == OUTCOME && run != null) {
            run.inbox.add(new Outcome(message));
        } else if (kind == ATTEMPT && run != null) {
            run.attempt(message.integer(3), message.text(7), message.integer(8));
        } else if (kind == EVICT && run != null) {
            if (message.has(6)) {
                worker.warn(run.stopsAt() + ": " + message.text(6));
            }
            run.drop();
        }
    }

    private final class Run implements Execution.Port {
        final BlockingQueue<Outcome> inbox = new LinkedBlockingQueue<>();
        final long number;
        final Message event;
        final Trigger trigger;
        final Execution execution;
        volatile boolean isDropped;

        Run(Message start) {
            number = start.number(2);
            event = start.message(4).message(1);
            Stored<Void> header = EventDecoder.header(event);
            trigger = new Trigger(header.position(), header.index());
            execution = new Execution(worker.process, start, this);
        }

        void start() {
            if (!worker.process.handles(event)) {
                post(List.of(new Buffer().number(1, Operation.Kind.END.ordinal())));
                return;
            }
            Optional.ofNullable(byTrigger.put(trigger, this)).ifPresent(Run::drop);
            runs.put(number, this);
            Thread.startVirtualThread(() -> {
                if (!isDropped) {
                    execution.run();
                    drop();
                }
            });
        }

        void attempt(int index, String key, int attempt) {
            worker.attempts.request(execution.operation(index), key, attempt).thenAccept(ending -> {
                if (ending.defect() != null) {
                    halt(ending.defect());
                    return;
                }
                Buffer message = new Buffer()
                        .number(1, Operation.Kind.ATTEMPTED.ordinal())
                        .number(3, index)
                        .number(12, attempt);
                post(List.of(
                        ending.error() == null
                                ? message.bytes(8, ending.result())
                                : message.error(11, Failures.describe(ending.error()))));
            });
        }

        void drop() {
            isDropped = true;
            inbox.add(WAKE_UP);
            runs.remove(number);
            byTrigger.remove(trigger, this);
        }

        String stopsAt() {
            return "stops at " + trigger.position + ", " + EventDecoder.header(event);
        }

        @Override
        public void post(List<Buffer> messages) {
            if (!isDropped) {
                messages.forEach(message -> enqueue(new Buffer().message(3, message.number(2, number))));
            }
        }

        @Override
        public Outcome poll() {
            Outcome next = inbox.poll();
            return isDropped ? null : next;
        }

        @Override
        public Outcome take() throws InterruptedException {
            Outcome next = isDropped ? null : inbox.take();
            return isDropped ? null : next;
        }

        @Override
        public void halt(Throwable defect) {
            FAILURES.log(worker.name() + " " + stopsAt(), defect);
            post(List.of(new Buffer().number(1, Operation.Kind.HALT.ordinal()).error(11, Failures.describe(defect))));
            drop();
        }
    }
}
