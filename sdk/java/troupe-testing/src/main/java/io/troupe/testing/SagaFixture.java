package io.troupe.testing;

import io.troupe.Part;
import io.troupe.Step;
import io.troupe.internal.Arguments;
import io.troupe.internal.json.Json;
import io.troupe.internal.runs.ProcessModel;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/**
 * Tests one run of a process manager without a node, in simulated time. Commands are accepted and steps really
 * run, unless the test says otherwise. The run is then replayed, and must do the same.
 */
public final class SagaFixture {
    private final ProcessModel process;
    private final EventLog log;
    final Map<Part<?>, Object> responses = new HashMap<>();
    final Map<String, Step.Task<?>> steps = new HashMap<>();
    final List<Signal> signals = new ArrayList<>();
    final List<String> unpatched = new ArrayList<>();
    long cancelAfterMs = Long.MAX_VALUE;
    private SimulatedRun run;

    record Signal(long afterMs, Supplier<Buffer> append) {}

    /** Is returned by a replaced task whose attempt takes simulated time. The outcome is a result or an exception. */
    public record Slow(Duration takes, Object outcome) {}

    /** Begins a test of an instance of a {@link io.troupe.ProcessManager}. */
    public SagaFixture(Object processManager) {
        process = ProcessModel.of(processManager);
        log = new EventLog(process.consumer());
    }

    /**
     * Gives a command a reply, or makes it fail if the response is a {@link io.troupe.Refused}. The run must send it.
     */
    public SagaFixture responding(Part<?> command, Object response) {
        checkUnstarted();
        responses.put(command, response);
        return this;
    }

    /** Replaces the task of a step, which the run must start. */
    public SagaFixture step(String name, Step.Task<?> task) {
        checkUnstarted();
        steps.put(name, task);
        return this;
    }

    /** Lets an entity have an event so long after the run's start. */
    public SagaFixture event(Duration after, Class<?> aggregate, String id, Object event) {
        checkUnstarted();
        signals.add(new Signal(after.toMillis(), () -> log.append(aggregate, id, event)));
        return this;
    }

    /** Lets an entity whose aggregate has no class here have an event, with data such as a Map. */
    public SagaFixture event(Duration after, String type, String id, String name, Object data) {
        checkUnstarted();
        signals.add(new Signal(after.toMillis(), () -> log.append(type, id, name, data)));
        return this;
    }

    /** Sets the metadata of the events. */
    public SagaFixture withMetadata(Map<String, String> entries) {
        checkUnstarted();
        log.metadata = Arguments.metadata(entries);
        return this;
    }

    /** Makes {@code saga.patched} false for these names, as in a run that older code has begun. */
    public SagaFixture unpatched(String... names) {
        checkUnstarted();
        unpatched.addAll(List.of(names));
        return this;
    }

    /** Cancels the run so long after its start. */
    public SagaFixture cancelled(Duration after) {
        checkUnstarted();
        cancelAfterMs = after.toMillis();
        return this;
    }

    /** Runs the process manager for an event, until it ends or nothing can wake it. Throws what would halt it. */
    public SagaFixture when(Class<?> aggregate, String id, Object event) {
        checkUnstarted();
        Buffer stored = log.append(aggregate, id, event);
        Message trigger = new Message(stored.toArray());
        Checks.check(
                log.isDelivered(trigger) && process.handles(trigger),
                "%s does not handle %s",
                process.consumer().name(),
                event);
        run = new SimulatedRun(this, process, stored);
        run.play();
        responses
                .keySet()
                .forEach(command ->
                        Checks.check(run.sent.contains(command), "the run has not sent %s, but %s", command, run.sent));
        Checks.check(steps.isEmpty(), "the run has no step %s", steps.keySet());
        return this;
    }

    /** Asserts exactly these commands in order, including refused ones and the parts of transactions. */
    public SagaFixture thenSent(Part<?>... commands) {
        Checks.same("the commands", List.of(commands), played().sent);
        return this;
    }

    /** Asserts that the run is done, with a result or null. */
    public SagaFixture thenResult(Object expected) {
        Checks.check(!end().has(13), "the run has failed: %s", end().text(11));
        Checks.same("the result", Json.text(expected), end().has(8) ? end().text(8) : "null");
        return this;
    }

    /** Asserts that the run has not caught a failure whose message contains a text. */
    public SagaFixture thenFailed(String part) {
        Checks.check(
                end().has(13) && end().text(11).contains(part),
                "expected a failure with \"%s\", found \"%s\"",
                part,
                end().text(11));
        return this;
    }

    /** Asserts that the run still waits for an event. */
    public SagaFixture thenWaiting() {
        Checks.check(played().end == null, "the run has ended");
        return this;
    }

    private Message end() {
        Checks.check(played().end != null, "the run still waits for an event");
        return run.end;
    }

    private SimulatedRun played() {
        Checks.check(run != null, "nothing has run; call when() first");
        return run;
    }

    private void checkUnstarted() {
        Checks.check(run == null, "the run is over; call when() once, after the setup");
    }
}
