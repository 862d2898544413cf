package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import tools.jackson.databind.JsonNode;

/** Gets the result of a process manager's run, shows its state, or cancels it. */
public final class RunHandle {
    private static final List<String> ENDED = List.of("failed", "cancelled", "skipped", "done");

    private final Client client;
    private final String process;
    private final Position position;

    /**
     * Describes a run. Its state is "queued", "running", "waiting", "halted", "done", "failed", "cancelled" or
     * "skipped". The reason says what it waits for, or why it has halted or failed. It is due when it wakes, is
     * retried or, if it has ended, expires.
     */
    public record Status(
            String state, String reason, boolean stuck, List<Operation> operations, Optional<Instant> due) {

        /** Describes a run that is not due. */
        public Status(String state, String reason, boolean stuck, List<Operation> operations) {
            this(state, reason, stuck, operations, Optional.empty());
        }
    }

    /** Describes a command, step, sleep, wait or patch of a run. A command or wait has its entity as TYPE/ID. */
    public record Operation(String kind, String name, String state, int attempts, String error, String entity) {

        /** Describes an operation without an entity. */
        public Operation(String kind, String name, String state, int attempts, String error) {
            this(kind, name, state, attempts, error, "");
        }
    }

    RunHandle(Client client, String process, Position position) {
        this.client = client;
        this.process = process;
        this.position = position;
    }

    /** Waits until the run has ended, or has only sleeps and waits outstanding. */
    public void awaitIdle() {
        client.poll(
                        waitMs -> new Call(
                                Call.Kind.QUERY,
                                "$consumers",
                                process,
                                "Wait",
                                new Buffer()
                                        .text(1, position.toString())
                                        .number(2, waitMs)
                                        .toArray()),
                        client.timeoutMs)
                .checked();
    }

    /** Waits for the run's end, and throws {@link RunException} unless it is done. */
    public void await() {
        result(JsonNode.class);
    }

    /** Waits for the run's end, and returns its result or null. Throws {@link RunException} unless it is done. */
    public <T> T result(Class<T> type) {
        return result(type, Duration.ofMillis(client.timeoutMs));
    }

    /** Waits for the result for so long, and then fails with TIMEOUT. */
    public <T> T result(Class<T> type, Duration timeout) {
        Message listing =
                ended(Arguments.positiveMs("timeout", timeout)).checked().message();
        List<byte[]> results = new ArrayList<>();
        checkKnown(listing);
        for (Message run : listing.messages(1)) {
            String state = run.text(10);
            String why = this + " has ended as " + state + ": " + run.text(11);
            if (!state.equals("done")) {
                throw state.equals("cancelled") ? new RunException.Cancelled(why) : new RunException(why);
            }
            if (!run.text(14).isEmpty()) {
                results.add(run.bytes(14));
            }
        }
        if (results.size() > 1) {
            throw new IllegalStateException("the events at " + position + " have started several runs with a result");
        }
        return results.isEmpty()
                ? null
                : Reflection.cast(Codecs.MESSAGES.of(type).decode(results.get(0), false));
    }

    /** Returns the run's state. Of several runs for one command, it takes the first unfinished one. */
    public Status status() {
        return listed().orElseGet(() -> {
            // The run has not begun, or it has ended and left nothing.
            Answer answer = ended(1);
            boolean isQueued = answer.code() == Code.TIMEOUT;
            if (!isQueued) {
                checkKnown(answer.checked().message());
            }
            return listed().orElse(new Status(isQueued ? "queued" : "done", answer.error(), false, List.of()));
        });
    }

    /** Throws {@link RunException.Cancelled} in the run unless it has ended, and does not wait. */
    public void cancel() {
        client.service(Call.Kind.COMMAND, "$runs", shard(), "Cancel", ask());
    }

    private void checkKnown(Message listing) {
        if (!listing.has(1) && listing.has(3)) {
            throw new TroupeException(
                    Code.NOT_FOUND, this + " is too old for its result to be known; raise @ProcessManager(keep)");
        }
    }

    private Optional<Status> listed() {
        return client.service(Call.Kind.QUERY, "$runs", shard(), "Runs", ask()).messages(1).stream()
                .map(RunHandle::statusOf)
                .min(Comparator.comparingInt(run -> ENDED.indexOf(run.state)));
    }

    private static Status statusOf(Message run) {
        List<Operation> operations = run.messages(19).stream()
                .map(op -> new Operation(op.text(1), op.text(2), op.text(5), op.integer(6), op.text(7),
                        op.text(3).isEmpty() ? "" : op.text(3) + "/" + op.text(4)))
                .toList();
        return new Status(run.text(10), run.text(11), run.has(12), operations, Schedules.time(run.number(15)));
    }

    private Answer ended(long timeoutMs) {
        return client.poll(
                waitMs -> new Call(
                        Call.Kind.QUERY,
                        "$runs",
                        shard(),
                        "Result",
                        ask().number(4, waitMs).toArray()),
                timeoutMs);
    }

    private String shard() {
        return Integer.toString(position.shard());
    }

    private Buffer ask() {
        return new Buffer().text(1, process).number(2, position.offset());
    }

    @Override
    public String toString() {
        return "the run of " + process + " at " + position;
    }
}
