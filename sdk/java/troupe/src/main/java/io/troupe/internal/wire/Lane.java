package io.troupe.internal.wire;

import io.troupe.Code;
import io.troupe.internal.Threads;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * The calls that share a connection to one node. One thread connects and writes, and another reads.
 *
 * <p>A response waits for all calls of its message, so only calls of one type share a message. Each type has
 * four messages in flight, not counting slow ones, and the calls that queue up meanwhile form the next. The
 * callbacks of a response often make new calls, so the writer waits up to a millisecond for them. Otherwise the first
 * of these calls would take a whole message.
 */
final class Lane {
    private static final int CALLS_MAX = 64;
    private static final int MESSAGE_BYTES = 512 << 10;
    private static final int FLIGHTS_MAX = 250;
    /** Long polls leave the other flights to calls that are answered at once. */
    private static final int POLLS_MAX = 200;

    private static final int PROMPT_FLIGHTS = 4;

    final Address node;
    private final Cluster cluster;
    private final Map<String, Group> groups = new HashMap<>();
    private final Map<Integer, Flight> flights = new HashMap<>();
    private volatile Link link;
    private Thread writer;
    private int lastId;
    private int quietTicks;
    private long heardMs;
    private boolean isClosed;
    private boolean awaitsCallbacks;

    private static final class Group {
        final Deque<Call> queue = new ArrayDeque<>();
        int promptFlights;
    }

    private static final class Flight {
        final List<Call> calls = new ArrayList<>();
        int id;
        int ticks;
        long limitMs;

        /** The group whose window this flight occupies, or null. */
        Group group;

        void release() {
            if (group != null) {
                group.promptFlights--;
                group = null;
            }
        }
    }

    Lane(Cluster cluster, Address node) {
        this.cluster = cluster;
        this.node = node;
    }

    /** Returns the current connection, or null. */
    Link link() {
        return link;
    }

    void add(Call call) {
        if (!enqueue(call)) {
            fail(List.of(call), Code.UNAVAILABLE, "the client was closed", false);
        }
    }

    /** Asks this very node for its route, without a retry. */
    CompletableFuture<Answer> askRoute() {
        Call ping = new Call(Call.Kind.PING, "", "", "route", Buffer.EMPTY).apart(0);
        ping.attemptMs = 2000;
        ping.deadlineMs = Threads.nowMs() + ping.attemptMs;
        add(ping);
        return ping.answer;
    }

    private synchronized boolean enqueue(Call call) {
        if (isClosed) {
            return false;
        }
        String key = call.waitMs > 0 ? "|poll" : call.isApart ? "|" : call.type;
        Group group = groups.computeIfAbsent(key, type -> new Group());
        group.queue.add(call);
        if (writer == null) {
            writer = Threads.start("send " + node, this::write);
        } else if (group.queue.size() == 1 && group.promptFlights < PROMPT_FLIGHTS) {
            notifyAll();
        }
        return true;
    }

    private void write() {
        Buffer batch = new Buffer();
        while (awaitWork()) {
            Link used = link;
            try {
                if (used == null) {
                    used = connect();
                }
                batch.truncate(0);
                Flight flight = take(used, batch);
                if (flight != null) {
                    used.send(flight.id, batch);
                }
            } catch (IOException e) {
                broke(used, e);
            }
        }
    }

    private Link connect() throws IOException {
        Link opened = new Link(node, cluster.endpoint, 0);
        link = opened;
        Threads.start("receive", () -> read(opened));
        return opened;
    }

    /** Returns false if the writer must end. Without a connection it does not wait, as the node may never return. */
    private synchronized boolean awaitWork() {
        try {
            while (!isClosed && readyGroup() == null) {
                if (link == null) {
                    writer = null;
                    return false;
                }
                wait();
            }
            if (!isClosed && awaitsCallbacks && readyGroup().queue.size() < CALLS_MAX) {
                wait(1);
                awaitsCallbacks = false;
            }
        } catch (InterruptedException e) {
            isClosed = true;
        }
        if (isClosed) {
            close(); // The writer may have connected after the lane was closed.
        }
        return !isClosed;
    }

    private Group readyGroup() {
        for (Group group : groups.values()) {
            if (!group.queue.isEmpty()
                    && group.promptFlights < PROMPT_FLIGHTS
                    && flights.size() < (group.queue.element().waitMs > 0 ? POLLS_MAX : FLIGHTS_MAX)) {
                return group;
            }
        }
        return null;
    }

    private synchronized Flight take(Link used, Buffer batch) {
        Group group = readyGroup();
        if (group == null || used != link) {
            return null;
        }
        Flight flight = new Flight();
        long now = Threads.nowMs();
        boolean isApart = group.queue.element().isApart;
        while (!group.queue.isEmpty()
                && flight.calls.size() < (isApart ? 1 : CALLS_MAX)
                && batch.size() < MESSAGE_BYTES) {
            Call call = group.queue.remove();
            flight.calls.add(call);
            flight.limitMs = Math.max(flight.limitMs, call.attemptMs + 1000);
            // The node gives up a little before the caller does, who then learns why.
            long timeoutMs = Math.max(1, Math.min(call.attemptMs, (call.deadlineMs - now) * 9 / 10));
            int start = batch.begin(1);
            batch.number(1, flight.calls.size())
                    .put(call.body)
                    .number(10, timeoutMs)
                    .end(start);
        }
        if (!isApart) {
            flight.group = group;
            group.promptFlights++;
        }
        lastId = lastId % Integer.MAX_VALUE + 1;
        flight.id = lastId;
        flights.put(flight.id, flight);
        return flight;
    }

    private void read(Link used) {
        try {
            while (true) {
                Link.Response response = used.receive();
                List<Call> calls = land(response);
                List<Message> answers = response.answers();
                // A message that the node rejects as a whole has one answer for all calls.
                for (int i = 0; i < calls.size(); i++) {
                    cluster.answered(calls.get(i), this, new Answer(answers.get(answers.size() == 1 ? 0 : i)));
                }
                if (calls.size() > 1) {
                    Threads.CALLBACKS.execute(this::callbacksRan);
                }
            }
        } catch (IOException | RuntimeException e) {
            broke(used, e);
        }
    }

    private synchronized List<Call> land(Link.Response response) throws IOException {
        Flight flight = flights.get(response.id());
        if (flight == null) {
            return List.of();
        }
        int count = response.answers().size();
        if (count != flight.calls.size() && (count != 1 || response.first().code() == Code.OK)) {
            throw new IOException("the node sent " + count + " responses to " + flight.calls.size() + " calls");
        }
        flights.remove(flight.id);
        flight.release();
        awaitsCallbacks |= flight.calls.size() > 1;
        if (readyGroup() != null) {
            notifyAll();
        }
        return flight.calls;
    }

    private synchronized void callbacksRan() {
        awaitsCallbacks = false;
        if (readyGroup() != null) {
            notifyAll();
        }
    }

    /**
     * Enforces deadlines, and probes a silent node. Silence is counted in ticks, so a paused JVM blames no node.
     */
    synchronized void tick(long silenceMs) {
        long now = Threads.nowMs();
        boolean isOverdue = false;
        for (Flight flight : flights.values()) {
            if (++flight.ticks > 1) {
                flight.release();
            }
            isOverdue |= flight.ticks * Cluster.TICK_MS > flight.limitMs;
            List<Call> late = flight.calls.stream()
                    .filter(call -> now > call.deadlineMs && !call.answer.isDone())
                    .toList();
            if (!late.isEmpty()) {
                Threads.TIMER.execute(() -> late.forEach(
                        call -> call.answer.complete(Answer.failure(Code.TIMEOUT, call.lastError, false))));
            }
        }
        List<Call> expired = new ArrayList<>();
        groups.values().forEach(group -> group.queue.removeIf(call -> now > call.deadlineMs && expired.add(call)));
        groups.values().removeIf(group -> group.queue.isEmpty() && group.promptFlights == 0);
        fail(expired, Code.UNAVAILABLE, "the call could not be sent in time", false);
        if (readyGroup() != null) {
            notifyAll();
        }
        Link used = link;
        if (used == null) {
            return;
        }
        quietTicks = flights.isEmpty() || heardMs != used.heardMs() ? 0 : quietTicks + 1;
        heardMs = used.heardMs();
        if (isOverdue || quietTicks * Cluster.TICK_MS > silenceMs) {
            broke(used, new IOException("the node does not respond"));
        } else if (quietTicks == silenceMs / Cluster.TICK_MS / 2) {
            Threads.tryExecute(() -> ping(used));
        }
    }

    private void ping(Link used) {
        try {
            used.send(0, new Buffer().message(1, new Call(Call.Kind.PING, "", "", "", Buffer.EMPTY).body));
        } catch (IOException e) {
            broke(used, e);
        }
    }

    private synchronized void broke(Link used, Exception why) {
        if (used != link) {
            return;
        }
        if (used != null) {
            used.close();
        }
        link = null;
        cluster.leave(node);
        List<Call> sent = flights.values().stream()
                .sorted(Comparator.comparingInt(flight -> flight.id))
                .flatMap(flight -> flight.calls.stream())
                .toList();
        List<Call> queued =
                groups.values().stream().flatMap(group -> group.queue.stream()).toList();
        flights.clear();
        groups.clear();
        fail(sent, Code.UNKNOWN, Link.describe(why), false);
        fail(queued, Code.UNAVAILABLE, Link.describe(why), Link.isUntrusted(why));
        notifyAll();
    }

    private void fail(List<Call> calls, Code code, String why, boolean lasting) {
        if (!calls.isEmpty()) {
            Answer answer = Answer.failure(code, node + ": " + why, lasting);
            Threads.TIMER.execute(() -> calls.forEach(call -> cluster.answered(call, this, answer)));
        }
    }

    synchronized void close() {
        isClosed = true;
        broke(link, new IOException("the client was closed"));
    }
}
