package io.troupe.testing;

import io.troupe.CommandCall;
import io.troupe.Part;
import io.troupe.Refused;
import io.troupe.Step;
import io.troupe.Stored;
import io.troupe.internal.Arguments;
import io.troupe.internal.Failures;
import io.troupe.internal.Reflection;
import io.troupe.internal.Threads;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.runs.Execution;
import io.troupe.internal.runs.Operation;
import io.troupe.internal.runs.Outcome;
import io.troupe.internal.runs.ProcessModel;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import tools.jackson.databind.JsonNode;

/** Plays the node's part for one run of a {@link SagaFixture}, and then for its replay. */
final class SimulatedRun implements Execution.Port {
    private static final long START_MS = AggregateFixture.START.toEpochMilli();
    private static final int ATTEMPTS_MAX = 100;
    private static final int OPERATIONS_MAX = 4000;
    private static final long NEVER = Long.MAX_VALUE;

    final List<Part<?>> sent = new ArrayList<>();
    Message end;
    private final SagaFixture script;
    private final ProcessModel process;
    private final Message start;
    private final List<Map.Entry<Long, Buffer>> signals = new ArrayList<>();
    private final Map<Integer, Due> pending = new TreeMap<>();
    private final Deque<Outcome> outcomes = new ArrayDeque<>();
    private final Deque<byte[]> journal = new ArrayDeque<>();
    private Execution execution;
    private long nowMs;
    private long cancelMs;
    private boolean isReplay;
    private Throwable defect;

    /** An operation's outcome, and its time since the run's start. */
    private record Due(Message operation, long atMs, Outcome.Kind kind, Buffer fields) {
        boolean isInterruptible() {
            return operation.has(1) && (operation.integer(9) & Operation.SHIELDED) == 0;
        }
    }

    SimulatedRun(SagaFixture script, ProcessModel process, Buffer trigger) {
        this.script = script;
        this.process = process;
        cancelMs = script.cancelAfterMs;
        start = new Message(new Buffer()
                .message(4, new Buffer().message(1, trigger))
                .number(14, START_MS)
                .toArray());
        signals.add(Map.entry(0L, trigger));
        script.signals.stream()
                .sorted(Comparator.comparingLong(SagaFixture.Signal::afterMs))
                .forEach(one -> signals.add(Map.entry(
                        one.afterMs(),
                        one.append().get().number(9, START_MS + one.afterMs()))));
    }

    void play() {
        execute();
        isReplay = true;
        execute();
    }

    private void execute() {
        execution = new Execution(process, start, this);
        script.unpatched.forEach(execution::unpatch);
        execution.run();
        if (defect != null) {
            throw Reflection.rethrow(defect);
        }
    }

    @Override
    public void post(List<Buffer> messages) {
        for (Buffer one : messages) {
            Message message = new Message(one.toArray());
            Operation.Kind kind = Operation.Kind.values()[message.integer(1)];
            if (isReplay) {
                Checks.check(
                        Arrays.equals(journal.poll(), one.toArray()),
                        "a replay differs at %s %s %s; decide only by the event and by what operations return",
                        kind,
                        message.text(7),
                        message.text(8));
            } else {
                journal.add(one.toArray());
                begin(kind, message);
            }
        }
    }

    private void begin(Operation.Kind kind, Message message) {
        int index = message.integer(3);
        Checks.check(index < OPERATIONS_MAX, "a run may have %d operations", OPERATIONS_MAX);
        switch (kind) {
            case COMMAND -> pending.put(index, command(message));
            case STEP -> pending.put(index, step(message));
            case WAIT -> pending.put(index, await(message));
            case SLEEP ->
                pending.put(
                        index,
                        new Due(
                                message,
                                message.has(17) ? message.number(17) - START_MS : deadline(message),
                                Outcome.Kind.OK,
                                new Buffer()));
            case CANCEL -> pending.remove(index);
            case END -> end = message;
            default -> {}
        }
    }

    private long deadline(Message operation) {
        return operation.has(10) ? nowMs + operation.number(10) : NEVER;
    }

    private Due command(Message message) {
        boolean isSingle = !message.text(7).equals("$Together");
        List<Part<?>> parts = new ArrayList<>();
        if (isSingle) {
            parts.add(partAt(message, 5));
        } else {
            message.message(8).messages(1).forEach(call -> parts.add(partAt(call, 2)));
        }
        sent.addAll(parts);
        Buffer answers = new Buffer();
        for (int i = 0; i < parts.size(); i++) {
            Object response = script.responses.get(parts.get(i));
            Object value = response instanceof Refused refusal
                    ? refusal.reply(JsonNode.class).orElse(null)
                    : response;
            byte[] reply = value == null ? Buffer.EMPTY : Json.bytes(value);
            Buffer own = isSingle
                    ? new Buffer().put(reply)
                    : new Buffer().message(1, new Buffer().number(1, i).bytes(6, reply));
            if (response instanceof Refused refusal) {
                return new Due(
                        message,
                        nowMs,
                        Outcome.Kind.REFUSED,
                        new Buffer().message(4, own).text(6, refusal.encode()));
            }
            answers.put(own);
        }
        return new Due(message, nowMs, Outcome.Kind.OK, new Buffer().message(4, answers));
    }

    /** Reads a type, an id, a name and a payload from consecutive fields. */
    private static Part<?> partAt(Message message, int field) {
        return new CommandCall<>(message.text(field), message.text(field + 2), message.bytes(field + 3), null)
                .to(message.text(field + 1));
    }

    private Due step(Message message) {
        String name = message.text(7);
        Operation<?> operation = execution.operation(message.integer(3));
        Step.Task<?> task = Objects.requireNonNullElse(script.steps.remove(name), operation.task());
        Message options = message.message(14);
        long backoffMs = options.has(2) ? options.number(2) : 100;
        long atMs = nowMs;
        Buffer failure = new Buffer();
        for (int attempt = 1; ; attempt++) {
            Step step = new Step(name, "key-" + name, attempt);
            Object value;
            try {
                value = Threads.POOL.submit(() -> task.call(step)).get();
            } catch (ExecutionException e) {
                value = e.getCause();
            } catch (InterruptedException e) {
                throw new AssertionError(e);
            }
            if (value instanceof SagaFixture.Slow slow) {
                atMs += Arguments.positiveMs("Slow", slow.takes());
                value = slow.outcome();
            }
            if (value instanceof Error || execution.defect() != null) {
                throw Reflection.rethrow(value instanceof Error error ? error : execution.defect());
            }
            if (atMs > deadline(message)) {
                return new Due(message, deadline(message), Outcome.Kind.TIMEOUT, failure.number(8, attempt));
            }
            if (!(value instanceof Throwable error) || value instanceof Refused) {
                return new Due(message, atMs, Outcome.Kind.OK, new Buffer().bytes(4, result(operation, value)));
            }
            failure = new Buffer().error(6, Failures.describe(error)).number(8, attempt);
            if (attempt == options.integer(1)) {
                return new Due(message, atMs, Outcome.Kind.FAILED, failure);
            }
            atMs += backoffMs;
            backoffMs = Math.min(2 * backoffMs, options.has(3) ? options.number(3) : 30_000);
            if (atMs >= deadline(message)) {
                return new Due(message, deadline(message), Outcome.Kind.TIMEOUT, failure);
            }
            if (attempt >= ATTEMPTS_MAX && !options.has(1) && !message.has(10)) {
                throw new AssertionError("step " + name + " keeps failing, and would be retried forever", error);
            }
        }
    }

    private static byte[] result(Operation<?> step, Object value) {
        try {
            return step.encodeResult(value);
        } catch (IllegalStateException e) {
            throw new AssertionError(e.getMessage(), e);
        }
    }

    private Due await(Message message) {
        boolean seesTrigger = (message.integer(9) & Operation.AFTER_GIVEN) != 0;
        for (Map.Entry<Long, Buffer> signal : signals.subList(seesTrigger ? 0 : 1, signals.size())) {
            Stored<Void> event =
                    EventDecoder.header(new Message(signal.getValue().toArray()));
            boolean isDeletion = event.name().equals(EventDecoder.DELETED);
            boolean isWanted = isDeletion
                    || event.seq() > message.number(18)
                            && List.of(message.text(7).split(",")).contains(event.name());
            if (isWanted
                    && event.type().equals(message.text(5))
                    && event.id().equals(message.text(6))
                    && signal.getKey() < deadline(message)) {
                return new Due(
                        message,
                        signal.getKey(),
                        isDeletion ? Outcome.Kind.DELETED : Outcome.Kind.OK,
                        new Buffer().message(4, new Buffer().message(1, signal.getValue())));
            }
        }
        return new Due(message, deadline(message), Outcome.Kind.TIMEOUT, new Buffer());
    }

    @Override
    public Outcome poll() {
        return null;
    }

    @Override
    public Outcome take() {
        if (isReplay) {
            return outcomes.poll();
        }
        if (pending.values().stream().allMatch(due -> due.atMs > cancelMs)
                && pending.values().stream().anyMatch(Due::isInterruptible)) {
            pending.replaceAll((index, due) -> due.isInterruptible()
                    ? new Due(due.operation, cancelMs, Outcome.Kind.CANCELLED, new Buffer())
                    : due);
            cancelMs = NEVER;
        }
        Due next = Collections.min(pending.values(), Comparator.comparingLong(Due::atMs));
        int index = next.operation.integer(3);
        if (next.atMs == NEVER) {
            return null;
        }
        pending.remove(index);
        nowMs = Math.max(nowMs, next.atMs);
        outcomes.add(new Outcome(new Message(next.fields
                .number(3, index)
                .number(5, next.kind.ordinal())
                .number(14, START_MS + nowMs)
                .toArray())));
        return outcomes.getLast();
    }

    @Override
    public void halt(Throwable error) {
        defect = error;
    }
}
