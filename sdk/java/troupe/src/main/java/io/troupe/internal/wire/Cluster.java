package io.troupe.internal.wire;

import io.troupe.Code;
import io.troupe.internal.Threads;
import io.troupe.internal.json.Json;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/**
 * Sends calls to a cluster, with retries and failover as docs/protocol.md specifies. Any thread may use it.
 */
public final class Cluster implements AutoCloseable {
    static final long TICK_MS = 50;
    private static final int CALL_BYTES_MAX = 384 << 10;

    final Endpoint endpoint;
    private final Map<Address, Lane> lanes = new ConcurrentHashMap<>();
    private final Routes routes = new Routes(this);
    private final ScheduledFuture<?> ticker;
    private final AtomicReference<Address> current;
    private volatile List<Address> nodes;
    private volatile boolean isClosed;

    public Cluster(Endpoint endpoint) {
        this.endpoint = endpoint;
        nodes = endpoint.seeds();
        current = new AtomicReference<>(nodes.get(ThreadLocalRandom.current().nextInt(nodes.size())));
        ticker = Threads.TIMER.scheduleWithFixedDelay(this::tick, TICK_MS, TICK_MS, TimeUnit.MILLISECONDS);
    }

    private void tick() {
        long silenceMs = nodes.size() > 1 || lanes.size() > 1 ? 1500 : 10_000;
        lanes.values().forEach(lane -> lane.tick(silenceMs));
    }

    /** Retries a call for so long. The future always gets an answer, which is that of the last attempt. */
    public CompletableFuture<Answer> submit(Call call, long timeoutMs) {
        call.deadlineMs = Threads.nowMs() + timeoutMs + call.waitMs;
        if (call.body.size() > CALL_BYTES_MAX) {
            call.answer.complete(Answer.failure(
                    Code.TOO_LARGE, "the call has " + call.body.size() + " bytes; the payload limit is 262144", false));
        } else {
            attempt(call, routes.begin(call));
        }
        return call.answer;
    }

    public Answer call(Call call, long timeoutMs) {
        try {
            return submit(call, timeoutMs).get();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            call.answer.complete(Answer.failure(Code.UNKNOWN, "the thread was interrupted", true));
            return call.answer.join();
        } catch (ExecutionException e) {
            throw new IllegalStateException(e);
        }
    }

    private void attempt(Call call, Lane direct) {
        call.token = endpoint.token();
        call.attemptMs =
                call.waitMs + (direct != null || nodes.size() > 1 ? 2000L << Math.min(call.attempts, 5) : 500_000);
        (direct != null ? direct : lane(current.get())).add(call);
    }

    Lane lane(Address node) {
        Lane lane = lanes.computeIfAbsent(node, key -> new Lane(this, key));
        if (isClosed) {
            lane.close();
        }
        return lane;
    }

    void answered(Call call, Lane lane, Answer answer) {
        if (call.attempts++ == 0 && call.isRouted) {
            routes.end(call);
        }
        Code code = answer.code();
        if (call.kind == Call.Kind.PING || call.answer.isDone()) {
            call.answer.complete(answer);
        } else if (code.isRetryable()) {
            retry(call, lane, answer);
        } else if (code == Code.UNAUTHENTICATED && !endpoint.freshToken().equals(call.token)) {
            attempt(call, null);
        } else if (call.isInDoubt && code.isDenied()) {
            call.answer.complete(Answer.failure(
                    Code.UNKNOWN,
                    "an earlier attempt may have been written, and its retry was denied access: " + answer.error(),
                    false));
        } else {
            if (answer.fields().has(14) && (call.isRouted || call.shard >= 0) && lane.node.port() != 0) {
                routes.learn(call, answer.fields().bytes(14));
            }
            call.answer.complete(answer);
        }
    }

    private void retry(Call call, Lane lane, Answer answer) {
        Code code = answer.code();
        call.lastError = answer.error().isEmpty() ? call.lastError : answer.error();
        if (code != Code.BUSY) {
            routes.forget(lane);
        }
        if (call.kind == Call.Kind.COMMAND && !call.isInDoubt && (code == Code.UNKNOWN || code == Code.TIMEOUT)) {
            // With `settled`, the earlier attempt cannot be accepted after this one has been refused.
            call.isInDoubt = true;
            call.body.flag(15, true);
        }
        if (answer.lasting() || call.attempts > (code == Code.BUSY ? 4 : 1)) {
            leave(lane.node);
        }
        long pauseMs = Math.max(Threads.backoffMs(call.attempts - 1), answer.retryAfterMs());
        boolean isHopeless = isClosed || answer.lasting() && ++call.lastingFailures >= nodes.size();
        if (isHopeless || Threads.nowMs() + pauseMs + TICK_MS > call.deadlineMs) {
            call.answer.complete(Answer.failure(
                    call.isInDoubt && code != Code.TIMEOUT ? Code.UNKNOWN : code, call.lastError, isHopeless));
        } else {
            Threads.TIMER.schedule(() -> attempt(call, null), pauseMs, TimeUnit.MILLISECONDS);
        }
    }

    void leave(Address node) {
        List<Address> known = nodes;
        current.updateAndGet(used -> used.equals(node) ? known.get((known.indexOf(node) + 1) % known.size()) : used);
    }

    /** Keeps the cluster's other nodes beside the given ones, as long as the token may ask for them. */
    public void discover() {
        submit(
                        new Call(Call.Kind.CLUSTER, "", "", "status", Buffer.EMPTY)
                                .json()
                                .apart(0),
                        10_000)
                .thenAccept(answer -> {
                    if (!isClosed && answer.code() != Code.FORBIDDEN) {
                        Threads.TIMER.schedule(this::discover, 5, TimeUnit.SECONDS);
                    }
                    JsonNode members = Json.parse(answer.payload()).path("nodes");
                    if (members.size() > 1) {
                        learn(members);
                    }
                });
    }

    private synchronized void learn(JsonNode members) {
        Set<Address> found = new LinkedHashSet<>(endpoint.seeds());
        for (JsonNode member : members) {
            try {
                if (!member.path("state").asString().equals("left")) {
                    found.add(endpoint.follow(member.path("rpc").asString()));
                }
            } catch (IllegalArgumentException unusable) {
                // The other nodes forward to this one.
            }
        }
        nodes = found.stream().filter(nodes::contains).toList();
        // Behind a load balancer the nodes' own addresses may be silent, and each would delay a failover.
        for (Address node : found) {
            if (!nodes.contains(node)) {
                lane(node).askRoute().thenAccept(answer -> add(node, answer));
            }
        }
    }

    private synchronized void add(Address node, Answer ping) {
        if (ping.code() == Code.OK) {
            nodes = Stream.concat(nodes.stream(), Stream.of(node)).distinct().toList();
        }
    }

    @Override
    public void close() {
        isClosed = true;
        ticker.cancel(false);
        lanes.values().forEach(Lane::close);
    }
}
