package io.troupe.internal.runs;

import io.troupe.Pending;
import io.troupe.Refused;
import io.troupe.RunException;
import io.troupe.Saga;
import io.troupe.internal.Arguments;
import io.troupe.internal.Failures;
import io.troupe.internal.Reflection;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.lang.reflect.Method;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One execution of a process manager's method. It cannot tell a replay from the first time.
 *
 * <p>The method takes an outcome only while it blocks, one at a time and in the port's order. Its course
 * therefore depends on that order alone, and not on when the outcomes arrive. The same holds with branches:
 * one thread runs at a time, and all branches that can go on do so, oldest first, before the next outcome.
 */
public final class Execution implements Runnable {
    private static final Logger LOG = LoggerFactory.getLogger(Execution.class);
    private static final int RESULT_BYTES_MAX = 128 << 10;
    private static final int BRANCHES_MAX = 1000;
    private static final Outcome BRANCH_ENDED = new Outcome(new Message(Buffer.EMPTY));
    private static final Outcome INTERRUPTED =
            new Outcome(new Message(new Buffer().number(5, Outcome.Kind.CANCELLED.ordinal()).toArray()));
    private static final int FAILED = 1;
    private static final int CANCELLED = 2;

    /** Carries out the operations. It is the node or the test kit. */
    public interface Port {

        /** Takes ToNode messages that lack their run. */
        void post(List<Buffer> messages);

        /** Returns the next outcome if there is one, or null. */
        Outcome poll();

        /** Waits for the next outcome. Returns null if the run was dropped. */
        Outcome take() throws InterruptedException;

        void halt(Throwable defect);
    }

    /** Ends the thread of a dropped run. It is an Error so that {@code catch (Exception e)} lets it pass. */
    private static final class Dropped extends Error {
        Dropped() {
            super("the run has left this worker; do not catch this error", null, false, false);
        }
    }

    final Message event;
    private final ProcessModel process;
    private final Port port;
    private final int storedOperations;
    private final List<String> storedPatches;
    private final List<Operation<?>> operations = Collections.synchronizedList(new ArrayList<>());
    private final List<Buffer> unsent = new ArrayList<>();
    private final Set<String> steps = new HashSet<>();
    private final Map<String, Boolean> patches = new HashMap<>();
    private final Map<String, Operation<?>> lastWaits = new HashMap<>();
    private final List<Operation<?>> branches = new ArrayList<>();
    private final Map<Operation<?>, Branch> unfinished = new LinkedHashMap<>();

    private final Branch method = new Branch();

    /** The branch whose turn it is. */
    private Branch current = method;

    private Thread thread;
    private int endings;
    private long nowMs;
    private int seen;
    private boolean isCancelled;
    private boolean isDropped;
    private boolean hasWarnedOfLoser;
    private volatile Throwable defect;
    private volatile boolean isBusy = true;

    /** Prepares the execution for a START message of runs.proto. */
    public Execution(ProcessModel process, Message start, Port port) {
        this.process = process;
        this.port = port;
        event = start.message(4).message(1);
        storedOperations = start.integer(3);
        storedPatches = List.of(start.text(7).split("\n"));
        nowMs = start.number(14);
    }

    @Override
    public void run() {
        thread = Thread.currentThread();
        try {
            Buffer end = message(Operation.Kind.END)
                    .put(callMethod())
                    .number(4, seen)
                    .number(10, process.keepMs());
            checkUsable();
            unsent.add(end);
            port.post(unsent);
        } catch (Exception | Error e) {
            if (!isDropped) {
                port.halt(defect != null ? defect : e);
            }
        } finally {
            isDropped = true;
            List.copyOf(unfinished.values()).forEach(this::resume);
            thread = null;
        }
    }

    /** Runs the method to its end, and returns the fields of END that say how it has ended. */
    private Buffer callMethod() {
        ConsumerModel model = process.consumer();
        Method handler = model.handlerOf(event);
        try {
            Object result = model.invoke(handler, model.decoder().decode(event), new Saga(this));
            awaitOwed();
            reviewUnobserved();
            if (result == null) {
                return new Buffer();
            }
            byte[] json = process.results().get(handler).encode(result);
            Arguments.check(
                    json.length <= RESULT_BYTES_MAX,
                    "the run's result has %d bytes; the limit is %d",
                    json.length,
                    RESULT_BYTES_MAX);
            return new Buffer().bytes(8, json);
        } catch (Refused | RunException e) {
            checkUsable();
            cancelChildren(e);
            awaitOwed();
            int ending = e instanceof RunException.Cancelled ? CANCELLED : FAILED;
            if (ending == FAILED) {
                LOG.warn("{}: {} ends with {}", model.name(), EventDecoder.header(event), Failures.describe(e));
            }
            return new Buffer().error(11, Failures.describe(e)).number(13, ending);
        }
    }

    private void awaitOwed() {
        checkUsable();
        blockUntil(() -> unfinished.isEmpty() && operations.stream().noneMatch(Operation::isOwed));
    }

    /** Keeps a forgotten get() from hiding a failure, or from skipping a sleep or wait. */
    private void reviewUnobserved() {
        for (Operation<?> operation : Stream.concat(operations.stream(), branches.stream()).toList()) {
            if (operation.isObserved || operation.kind == Operation.Kind.PATCH) {
                continue;
            }
            if (operation.hasRaced) {
                warnIfFailed(operation);
            } else if (operation.isWork()) {
                if (!method.hasHeardCancel) {
                    await(operation);
                }
            } else {
                LOG.warn(
                        "{}: nothing has waited for the {}; call get() or cancel()",
                        process.consumer().name(),
                        operation);
            }
        }
    }

    private void warnIfFailed(Operation<?> loser) {
        if (loser.isWork() && loser.outcome != null && loser.outcome.kind() != Outcome.Kind.CANCELLED) {
            try {
                loser.decoder.apply(loser.outcome);
            } catch (RuntimeException e) {
                LOG.warn("{}: the {} was given up, and failed: {}", process.consumer().name(), loser, e.toString());
            }
        }
    }

    /** Starts an operation. A mistake in it halts the run, even if the method catches the exception. */
    public <T> Operation<T> start(Supplier<Operation<T>> make) {
        checkUsable();
        try {
            Operation<T> operation = make.get();
            adopt(operation.flag(Operation.SHIELDED, operation.kind == Operation.Kind.STEP && current.isUndoing()));
            Arguments.check(
                    operation.kind != Operation.Kind.STEP || steps.add(operation.name),
                    "%s is used twice in one run; in a loop, put the item into the name",
                    operation);
            if (isCancelDue() && operation.isInterruptible()) {
                operation.outcome = INTERRUPTED;
                return operation;
            }
            operation.index = operations.size();
            operations.add(operation);
            unsent.add(message(operation.kind)
                    .number(3, operation.index)
                    .number(9, operation.flags)
                    .put(operation.fields()));
            return operation;
        } catch (RuntimeException e) {
            throw halting(e);
        }
    }

    private void adopt(Operation<?> operation) {
        operation.execution = this;
        operation.owner = current;
        current.started.add(operation);
    }

    /** The method and each branch get a cancellation once, whether it is the run's or their own. */
    private boolean isCancelDue() {
        return !current.hasHeardCancel && (current.isCancelled || isCancelled && !current.compensates);
    }

    /** Starts a branch, and runs it until it first blocks. */
    public <T> Pending<T> branch(Supplier<T> body) {
        checkUsable();
        if (unfinished.size() >= BRANCHES_MAX) {
            throw halting(new IllegalStateException("a run may have " + BRANCHES_MAX + " branches at once"));
        }
        Branch branch = new Branch();
        Operation<T> handle = new Operation<>(
                Operation.Kind.BRANCH, "#" + (branches.size() + 1), outcome -> Reflection.cast(branch.get()));
        handle.branch = branch;
        branch.compensates = isCancelled && !isCancelDue();
        branch.undoesForParent = current.isUndoing();
        branch.isCancelled = current.isCancelled && isCancelDue();
        handle.isObserved = branch.isCancelled;
        Thread.startVirtualThread(() -> runBranch(branch, handle, body));
        adopt(handle);
        branches.add(handle);
        unfinished.put(handle, branch);
        resume(branch);
        checkUsable();
        return handle;
    }

    private void runBranch(Branch branch, Operation<?> handle, Supplier<?> body) {
        awaitTurn(branch.resumed, branch);
        try {
            branch.result = body.get();
        } catch (Refused | RunException e) {
            branch.failure = e;
            cancelChildren(e);
            if ((branch.isCancelled || isCancelled) && !(e instanceof RunException.Cancelled)) {
                LOG.warn("{}: the cancelled {} ends with {}", process.consumer().name(), handle, e.toString());
            }
        } catch (Throwable e) {
            halting(e);
        }
        handle.outcome = branch.failure instanceof RunException.Cancelled ? INTERRUPTED : BRANCH_ENDED;
        handle.rank = ++endings;
        unfinished.remove(handle);
        branch.suspended.release();
    }

    private void resume(Branch branch) {
        Branch self = current;
        branch.resumed.release();
        awaitTurn(branch.suspended, self);
    }

    private void awaitTurn(Semaphore turn, Branch self) {
        turn.acquireUninterruptibly();
        current = self;
        thread = Thread.currentThread();
    }

    /** Suspends a branch. The method's own thread instead runs the branches and takes the outcomes. */
    private void blockUntil(BooleanSupplier condition) {
        Branch self = current;
        while (!condition.getAsBoolean()) {
            if (self == method) {
                unfinished.values().stream()
                        .filter(branch -> branch.canGoOn.getAsBoolean())
                        .findFirst()
                        .ifPresentOrElse(this::resume, this::takeOutcome);
            } else {
                self.canGoOn = condition;
                self.suspended.release();
                awaitTurn(self.resumed, self);
            }
            checkUsable();
        }
    }

    /** Blocks for operations. A cancelled branch stops waiting for those of others, which go on. */
    private void blockOn(List<Operation<?>> awaited, BooleanSupplier condition) {
        Branch self = current;
        blockUntil(() -> condition.getAsBoolean()
                || self.isCancelled
                        && !self.hasHeardCancel
                        && awaited.stream().anyMatch(one -> one.owner != self && one.isInterruptible()));
        if (!condition.getAsBoolean()) {
            throw cancelledAt(awaited.get(0));
        }
    }

    private RunException cancelledAt(Operation<?> operation) {
        current.hasHeardCancel |= isCancelDue();
        return new RunException.Cancelled(
                (isCancelled ? "the run" : "a branch") + " was cancelled at the " + operation);
    }

    <T> T await(Operation<T> operation) {
        checkAwaitable(operation);
        blockOn(List.of(operation), () -> !operation.isPending());
        checkAwaitable(operation);
        operation.isObserved = true;
        if (operation.subject != null && operation.outcome.kind() == Outcome.Kind.OK) {
            lastWaits.merge(operation.subject, operation, (last, next) -> last.rank > next.rank ? last : next);
        }
        if (operation.outcome.kind() == Outcome.Kind.CANCELLED) {
            throw cancelledAt(operation);
        }
        try {
            return operation.decoder.apply(operation.outcome);
        } catch (Refused | RunException e) {
            throw e;
        } catch (RuntimeException e) {
            throw halting(e);
        }
    }

    public Pending<?> race(List<Pending<?>> given) {
        List<Operation<?>> racers = Reflection.cast(given);
        if (racers.isEmpty()) {
            throw halting(new IllegalArgumentException("a race needs at least one operation"));
        }
        racers.forEach(this::checkAwaitable);
        racers.forEach(one -> one.hasRaced = true);
        blockOn(racers, () -> racers.stream().anyMatch(one -> one.outcome != null)
                || racers.stream().allMatch(one -> one.isGivenUp));
        Operation<?> winner = Collections.min(
                racers, Comparator.comparingInt(one -> one.outcome == null ? Integer.MAX_VALUE : one.rank));
        await(winner);
        return winner;
    }

    private void checkAwaitable(Operation<?> operation) {
        checkUsable();
        if (operation.isGivenUp || operation.execution != this) {
            throw halting(new IllegalStateException(
                    "cannot wait for the " + operation + ", which was cancelled or belongs to another run"));
        }
    }

    void cancel(Operation<?> operation) {
        checkUsable();
        if (operation.kind == Operation.Kind.COMMAND) {
            throw halting(new IllegalStateException("the " + operation + " cannot be cancelled; compensate for it"));
        }
        operation.isObserved = true;
        if (operation.branch != null) {
            interrupt(operation);
        } else if (operation.isPending()) {
            operation.isGivenUp = true;
            unsent.add(message(Operation.Kind.CANCEL).number(3, operation.index));
        }
    }

    /** Does to a branch what the node does to a cancelled run. A branch that is compensating is left alone. */
    private void interrupt(Operation<?> operation) {
        Branch branch = operation.branch;
        if (branch != null && !branch.hasHeardCancel) {
            operation.isObserved = true;
            branch.isCancelled = true;
            branch.started.forEach(this::interrupt);
        } else if (branch == null && operation.isPending() && operation.isInterruptible()) {
            operation.isObserved = true;
            endAsCancelled(operation);
        } else {
            operation.hasRaced = true;
        }
    }

    private void endAsCancelled(Operation<?> operation) {
        operation.outcome = INTERRUPTED;
        operation.rank = ++endings;
        unsent.add(message(Operation.Kind.CANCEL).number(3, operation.index));
    }

    /** Cancels the branches of a method or branch that has failed, unless a cancellation has reached them too. */
    private void cancelChildren(RuntimeException failure) {
        if (!(failure instanceof RunException.Cancelled && current.hasHeardCancel)) {
            current.started.stream().filter(one -> one.branch != null).forEach(this::interrupt);
        }
    }

    public boolean patched(String name) {
        checkUsable();
        return patches.computeIfAbsent(name, key -> {
            boolean isNew = storedPatches.contains(name) || operations.size() >= storedOperations;
            if (isNew) {
                start(() -> new Operation<>(Operation.Kind.PATCH, name, outcome -> null));
            }
            return isNew;
        });
    }

    /** Makes {@link #patched} false for a name. The test kit calls it before the run. */
    public void unpatch(String name) {
        patches.put(name, false);
    }

    private void takeOutcome() {
        if (!unfinished.isEmpty() && operations.stream().noneMatch(Operation::isPending)) {
            throw halting(new IllegalStateException("deadlock: the run's branches wait for each other"));
        }
        Outcome outcome = port.poll();
        if (outcome == null) {
            unsent.add(message(Operation.Kind.IDLE).number(9, Operation.STRICT));
        }
        port.post(unsent);
        unsent.clear();
        if (outcome == null) {
            isBusy = operations.stream().anyMatch(Operation::isOwed);
            try {
                outcome = port.take();
            } catch (InterruptedException e) {
                throw halting(new IllegalStateException("the run's thread was interrupted", e));
            }
            isBusy = true;
            isDropped = outcome == null;
        }
        checkUsable();
        seen++;
        nowMs = Math.max(nowMs, outcome.fields().number(14));
        Operation<?> operation = operations.get(outcome.fields().integer(3));
        if (outcome.kind() != Outcome.Kind.ABANDONED && !operation.isGivenUp && operation.outcome != INTERRUPTED) {
            operation.outcome = outcome;
            operation.rank = ++endings;
        }
        if (outcome.kind() == Outcome.Kind.CANCELLED && !isCancelled) {
            isCancelled = true;
            // The node cancels only once, and misses the operations that have started since then.
            operations.stream().filter(one -> one.isPending() && one.isInterruptible()).forEach(this::endAsCancelled);
        }
    }

    private void checkUsable() {
        if (Thread.currentThread() != thread) {
            throw halting(new IllegalStateException(
                    "a Saga works only in its own method and branches, and not in a step or a parallel stream"));
        }
        if (isDropped || defect != null) {
            throw new Dropped();
        }
    }

    private <E extends Throwable> E halting(E error) {
        if (defect == null) {
            defect = error;
        }
        return error;
    }

    private Buffer message(Operation.Kind kind) {
        return new Buffer().number(1, kind.ordinal()).number(4, seen);
    }

    public Instant now() {
        return Instant.ofEpochMilli(nowMs);
    }

    /** Returns the sequence number of the last event that the method has got from such a wait, or null. */
    public Long lastTaken(String subject) {
        Operation<?> wait = lastWaits.get(subject);
        if (wait == null) {
            return null;
        }
        long seq = EventDecoder.header(wait.outcome.event()).seq();
        for (Operation<?> handle : branches) {
            Branch taker = handle.branch;
            if (taker == wait.owner && handle.hasRaced && taker.result != null && !taker.isRead && !hasWarnedOfLoser) {
                hasWarnedOfLoser = true;
                LOG.warn("{}: {} passes over event {}, which went to the {} after that had lost a race; cancel the"
                        + " loser at once, race it again, or race the waits themselves",
                        process.consumer().name(), subject, seq, handle);
            }
        }
        return seq;
    }

    public Operation<?> operation(int index) {
        return operations.get(index);
    }

    /** Returns the mistake for which the run must halt, or null. */
    public Throwable defect() {
        return defect;
    }

    /** Returns false while the run waits only for sleeps and events. */
    boolean isBusy() {
        return isBusy;
    }
}
