package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.model.EventModel;
import io.troupe.internal.runs.Execution;
import io.troupe.internal.runs.Operation;
import io.troupe.internal.runs.Outcome;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeSet;
import java.util.function.Function;
import java.util.function.Supplier;
import tools.jackson.databind.JsonNode;

/**
 * Gives a process manager its operations, which block until they have an outcome. Those named {@code start}
 * return at once, so that several can be in flight.
 *
 * <p>After a crash, a deploy or a long wait, the method runs again and gets the recorded outcomes in their
 * first order. So it must decide only by its event and these outcomes. I/O, the clock and random numbers
 * belong into steps.
 */
public final class Saga {
    private static final String LABEL = "\\P{Cc}{1,128}";

    private final Execution execution;
    private final String metadata;

    /** Wraps an execution. Applications get their Saga from the worker or the test kit. */
    public Saga(Execution execution) {
        this(execution, null);
    }

    private Saga(Execution execution, String metadata) {
        this.execution = execution;
        this.metadata = metadata;
    }

    /** Returns a view whose commands have this metadata instead of the event's. */
    public Saga withMetadata(Map<String, String> entries) {
        return new Saga(execution, Arguments.metadata(entries));
    }

    /** Returns the cluster's time at the run's start or its latest outcome, which is the same in every replay. */
    public Instant now() {
        return execution.now();
    }

    /** Sends a command, which takes effect exactly once. Throws {@link Refused} if the entity refuses it. */
    public <R> Sent<R> send(String id, CommandCall<R> command) {
        return startSend(id, command).get();
    }

    /** Starts a command. */
    public <R> Pending<Sent<R>> startSend(String id, CommandCall<R> command) {
        return execution.start(() -> command(List.of(command.to(id)), results -> Reflection.cast(results.get(0))));
    }

    /** Sends up to 8 commands as one transaction. After {@link Refused}, none has taken effect. */
    public List<Sent<?>> together(Part<?>... parts) {
        return together(List.of(parts));
    }

    /** Sends a list of commands as one transaction. */
    public List<Sent<?>> together(List<? extends Part<?>> parts) {
        return execution.start(() -> command(parts, Function.identity())).get();
    }

    private <T> Operation<T> command(List<? extends Part<?>> parts, Function<List<Sent<?>>, T> select) {
        for (Part<?> part : parts) {
            Arguments.check(part.expected() == null, "a saga cannot expect a sequence number; let the command refuse");
        }
        Transaction transaction = new Transaction(parts);
        Part<?> first = transaction.first;
        byte[] payload = transaction.payload();
        Arguments.check(
                payload.length <= 256 << 10,
                "%s has %d bytes; the limit is 262144",
                transaction.name(),
                payload.length);
        Operation<T> operation = new Operation<>(
                Operation.Kind.COMMAND,
                transaction.name(),
                outcome -> select.apply(transaction.results(outcome.answer(), outcome.commandId())));
        operation
                .entity(first.command().type(), first.id())
                .fields()
                .bytes(8, payload)
                .text(15, Objects.toString(metadata, ""));
        return operation.flag(Operation.JSON, transaction.isJson()).flag(Operation.OWN_METADATA, metadata != null);
    }

    /** Runs an action until it returns, and records that. A replay skips it. Use each name once in a run. */
    public void step(String name, Step.Action action) {
        step(name, new StepOptions(), action);
    }

    /** Runs an action with options. Throws {@link RunException.StepFailed} after its tries or its timeout. */
    public void step(String name, StepOptions options, Step.Action action) {
        step(name, JsonNode.class, options, new ActionTask(action));
    }

    private record ActionTask(Step.Action action) implements Step.Task<JsonNode> {
        @Override
        public JsonNode call(Step step) throws Exception {
            action.run(step);
            return null;
        }
    }

    /** Runs a task until it returns, and records its result. A replay gets the result without a call. */
    public <T> T step(String name, Class<T> result, Step.Task<T> task) {
        return step(name, result, new StepOptions(), task);
    }

    /** Runs a task with options. */
    public <T> T step(String name, Class<T> result, StepOptions options, Step.Task<T> task) {
        return startStep(name, result, options, task).get();
    }

    /** Starts a step. */
    public <T> Pending<T> startStep(String name, Class<T> result, StepOptions options, Step.Task<T> task) {
        return execution.start(() -> {
            Codec codec = result == Void.class ? Json.TREE : Codecs.MESSAGES.of(result);
            Operation<T> operation = new Operation<>(Operation.Kind.STEP, label(name), outcome -> {
                if (outcome.kind() != Outcome.Kind.OK) {
                    throw new RunException.StepFailed(
                            name, outcome.kind() == Outcome.Kind.TIMEOUT, outcome.attempt(), outcome.error());
                }
                return Reflection.cast(StepResult.decode(codec, outcome.payload()));
            });
            operation.fields().number(10, options.timeoutMs).message(14, options.encode());
            Object function = task instanceof ActionTask wrapper ? wrapper.action : task;
            return operation
                    .flag(Operation.SHIELDED, options.shielded)
                    .running(task, function.getClass(), value -> StepResult.encode(codec, value));
        });
    }

    /** Sleeps by the cluster's clock. A long sleep needs no worker and no thread. */
    public void sleep(String name, Duration length) {
        startSleep(name, length).get();
    }

    /** Sleeps until a time. */
    public void sleepUntil(String name, Instant time) {
        execution.start(() -> sleeping(name, 0, Arguments.unixMs(time))).get();
    }

    /** Starts a sleep. */
    public Pending<Void> startSleep(String name, Duration length) {
        return execution.start(() -> sleeping(name, Arguments.delayMs(length), 0));
    }

    private static Operation<Void> sleeping(String name, long lengthMs, long untilMs) {
        Operation<Void> operation = new Operation<>(Operation.Kind.SLEEP, label(name), outcome -> null);
        operation.fields().number(10, lengthMs).number(17, untilMs);
        return operation;
    }

    /**
     * Waits until an entity has an event of a class or interface. An early event is not missed: the wait looks
     * after the run's own event for its entity, and at the whole history of another. A repeated wait gets the next
     * event.
     */
    public <E> Stored<E> waitFor(Class<?> aggregate, String id, Class<E> event) {
        return startWait(aggregate, id, event).get();
    }

    /** Waits for an event, and throws {@link RunException.WaitTimeout} if none comes in time. */
    public <E> Stored<E> waitFor(Class<?> aggregate, String id, Class<E> event, Duration timeout) {
        return startWait(aggregate, id, event, new WaitOptions().timeout(timeout)).get();
    }

    /** Starts a wait. It takes its event only when {@link Pending#get} is called, so a race's loser takes none. */
    public <E> Pending<Stored<E>> startWait(Class<?> aggregate, String id, Class<E> event) {
        return startWait(aggregate, id, event, new WaitOptions());
    }

    /** Starts a wait with options. */
    public <E> Pending<Stored<E>> startWait(Class<?> aggregate, String id, Class<E> event, WaitOptions options) {
        return execution.start(() -> {
            AggregateModel model = AggregateModel.of(aggregate);
            List<String> names = model.events().stream()
                    .filter(one -> event.isAssignableFrom(one.type()))
                    .map(EventModel::name)
                    .toList();
            Arguments.check(!names.isEmpty(), "%s is not an event of %s", event.getSimpleName(), model.name());
            return waiting(new EventDecoder(List.of(aggregate), List.of()), id, names, options);
        });
    }

    /** Starts a wait for any of the named events of an aggregate that has no class here. */
    public Pending<Stored<JsonNode>> startWait(String type, String id, List<String> events, WaitOptions options) {
        return execution.start(() -> {
            Arguments.check(!events.isEmpty(), "a wait needs the name of at least one event");
            events.forEach(name -> Arguments.matching("an event's name", name, Arguments.MESSAGE_NAME));
            return waiting(new EventDecoder(List.of(), List.of(type)), id, events, options);
        });
    }

    private <E> Operation<Stored<E>> waiting(EventDecoder source, String id, List<String> events, WaitOptions options) {
        String type = source.types().get(0);
        String names = String.join(",", new TreeSet<>(events));
        String subject = "the wait for " + names + " of " + type + "/" + id;
        Operation<Stored<E>> operation =
                new Operation<>(Operation.Kind.WAIT, names, outcome -> switch (outcome.kind()) {
                    case TIMEOUT -> throw new RunException.WaitTimeout(subject + " has timed out");
                    case DELETED -> throw new RunException.EntityDeleted(subject + " has ended: the entity is deleted");
                    case REFUSED -> throw new Refused(outcome.error());
                    default -> Reflection.cast(source.decode(outcome.event()));
                });
        operation.subject = subject;
        Long after = options.after != null ? options.after : execution.lastTaken(subject);
        operation.entity(type, id).fields().number(10, options.timeoutMs).number(18, after == null ? 0 : after);
        return operation.flag(Operation.AFTER_GIVEN, after != null);
    }

    /**
     * Starts a concurrent branch, which uses this Saga and follows its rules. The method and its branches take
     * turns, and switch only at operations. So they may share variables, and must hold no lock across an operation.
     * The run waits for all branches, so cancel the loser of a race.
     */
    public <T> Pending<T> startBranch(Supplier<T> body) {
        return execution.branch(body);
    }

    /**
     * Returns the operation that ends first, or throws its failure. The others go on unless they are cancelled.
     */
    public Pending<?> race(Pending<?>... operations) {
        return execution.race(List.of(operations));
    }

    /** Returns false if code without this call has already taken the run past this point, and otherwise true. */
    public boolean patched(String name) {
        return execution.patched(label(name));
    }

    private static String label(String name) {
        return Arguments.matching("the name of an operation", name, LABEL);
    }
}
