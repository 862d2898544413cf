package io.troupe.internal.runs;

import io.troupe.Code;
import io.troupe.internal.Threads;
import io.troupe.internal.consumers.Follower;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import io.troupe.internal.worker.Settings;
import java.security.SecureRandom;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;
import java.util.stream.LongStream;

/** Serves one process manager: it joins, keeps a session for every shard, and stops gracefully. */
public final class RunWorker extends Follower {
    private static final int OPENS_AT_ONCE = 8;
    private static final int ENDED_MAX = 1024;
    private static final long STEP_GRACE_MS = 30_000;
    private static final long AFTER_STEP_MS = 3000;

    final ProcessModel process;
    final Attempts attempts;
    private final long id = new SecureRandom().nextLong(1, 1L << 53);
    private final Map<Long, RunSession> sessions = new ConcurrentHashMap<>();
    private final Deque<Long> ended = new ArrayDeque<>();
    private volatile boolean hasLeft;

    public RunWorker(ProcessModel process, Settings settings) {
        super(process.consumer(), settings);
        this.process = process;
        attempts = new Attempts(name(), process.threads());
        identity.flag(29, true);
    }

    static Call callShard(long shard, String verb, Buffer payload) {
        return new Call(Call.Kind.QUERY, "$runs", Long.toString(shard), verb, payload.toArray()).toShard((int) shard);
    }

    boolean isLeaving() {
        return isLeaving;
    }

    @Override
    protected void serve() {
        Message joined = join(identity);
        if (!joined.has(6)) {
            submit(call("Report", new Buffer().number(1, joined.number(1)).flag(3, true)));
            warn("waits for the cluster's feature `runs`; finish the upgrade of the nodes");
            Threads.pause(POLL_MS);
            return;
        }
        while (!hasLeft) {
            List<Long> missing = missingShards(joined.integer(7));
            if (missing.isEmpty() || !open(missing, joined.number(8))) {
                attempts.expire();
                Threads.pause(50);
            }
        }
    }

    private List<Long> missingShards(int count) {
        sessions.values().removeIf(session -> session.isOver && ended.add(session.id));
        while (ended.size() > ENDED_MAX) {
            ended.remove();
        }
        Set<Long> covered = new HashSet<>();
        sessions.values().forEach(session -> covered.addAll(session.shards));
        return LongStream.range(0, count)
                .boxed()
                .filter(shard -> !covered.contains(shard))
                .collect(Collectors.toCollection(ArrayList::new));
    }

    /**
     * Asks for a few shards at once: one response covers many, and a shard without a leader must not block others.
     */
    private boolean open(List<Long> missing, long release) {
        Collections.shuffle(missing);
        Buffer ask = new Buffer()
                .text(1, name())
                .number(2, id)
                .message(3, identity)
                .number(4, release)
                .flag(6, isLeaving);
        ended.forEach(session -> ask.number(5, session));
        List<CompletableFuture<Answer>> answers = missing.stream()
                .limit(OPENS_AT_ONCE)
                .map(shard -> submit(callShard(shard, "Open", ask).apart(0)).thenApply(answer -> adopt(shard, answer)))
                .toList();
        return answers.stream()
                        .map(CompletableFuture::join)
                        .filter(this::succeeded)
                        .count()
                > 0;
    }

    private Answer adopt(long shard, Answer answer) {
        if (answer.code() != Code.OK || hasLeft) {
            return answer;
        }
        Message opened = answer.message();
        RunSession session = new RunSession(
                this, opened.number(1), opened.numbers(2).isEmpty() ? List.of(shard) : opened.numbers(2));
        RunSession known = sessions.putIfAbsent(session.id, session);
        if (known != null) {
            known.shards = session.shards;
        } else {
            settings.start(name() + "-poll", () -> session.guard(session::poll));
            settings.start(name() + "-send", () -> session.guard(session::send));
        }
        return answer;
    }

    @Override
    protected void drain() {
        sessions.values().forEach(session -> session.enqueue(new Buffer()));
        long beganMs = Threads.nowMs();
        AtomicLong untilMs = new AtomicLong(beganMs + settings.graceMs(DRAIN_MS));
        Threads.await(
                () -> {
                    if (attempts.isRunning()) {
                        untilMs.accumulateAndGet(Threads.nowMs() + AFTER_STEP_MS, Math::max);
                        return false;
                    }
                    return Threads.nowMs() > untilMs.get()
                            || sessions.values().stream().noneMatch(RunSession::isBusy);
                },
                settings.graceMs(STEP_GRACE_MS));
        attempts.close();
        boolean haveStepsEnded = Threads.await(() -> !attempts.isRunning(), AFTER_STEP_MS);
        hasLeft = true;
        if (haveStepsEnded) {
            sessions.values().stream().map(RunSession::leave).toList().forEach(CompletableFuture::join);
        } else {
            warn("stops while a step ignores its interrupt; another worker gets that step when the lease has expired");
            sessions.values().forEach(RunSession::close);
        }
    }
}
