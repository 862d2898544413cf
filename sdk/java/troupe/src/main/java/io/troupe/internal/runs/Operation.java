package io.troupe.internal.runs;

import io.troupe.Pending;
import io.troupe.Step;
import io.troupe.internal.wire.Buffer;
import java.util.Locale;
import java.util.Objects;
import java.util.function.Function;

/** A command, step, sleep, wait, patch or branch of one execution. It belongs to the thread whose turn it is. */
public final class Operation<T> implements Pending<T> {
    public static final int JSON = 1;
    public static final int STRICT = 4;
    public static final int SHIELDED = 8;
    public static final int OWN_METADATA = 32;
    public static final int AFTER_GIVEN = 64;

    /** The kinds of ToNode messages, in the order of their numbers. The first five start an operation. */
    public enum Kind {
        COMMAND,
        STEP,
        SLEEP,
        WAIT,
        PATCH,
        CANCEL,
        ATTEMPTED,
        IDLE,
        END,
        HALT,
        /** Is never sent, since the node sees only a branch's operations. */
        BRANCH
    }

    /** Names the entity and the events of a wait. */
    public String subject;

    final Kind kind;
    final String name;
    final Function<Outcome, T> decoder;
    Execution execution;
    Branch owner;

    /** The branch that an operation of the kind BRANCH stands for. */
    Branch branch;

    int index;
    int flags;
    Outcome outcome;

    /** The place of the outcome among those of the execution. */
    int rank;

    boolean isObserved;
    boolean hasRaced;
    Class<?> function;
    boolean isGivenUp;
    private final Buffer fields = new Buffer();
    private Step.Task<?> task;
    private Function<Object, byte[]> encoder;

    public Operation(Kind kind, String name, Function<Outcome, T> decoder) {
        this.kind = kind;
        this.name = name;
        this.decoder = decoder;
        fields.text(7, name);
    }

    /** Returns the fields of the ToNode message, to which the caller may add. */
    public Buffer fields() {
        return fields;
    }

    /** Sets the target. A very long id is cut, after which it is still invalid but no longer too large. */
    public Operation<T> entity(String type, String id) {
        fields.text(5, type).text(6, id.length() > 1024 ? Buffer.cut(id, 1024) : id);
        return this;
    }

    public Operation<T> flag(int bit, boolean isSet) {
        flags |= isSet ? bit : 0;
        return this;
    }

    public Operation<T> running(Step.Task<?> work, Class<?> source, Function<Object, byte[]> resultEncoder) {
        function = source;
        task = Objects.requireNonNull(work);
        encoder = resultEncoder;
        return this;
    }

    public Step.Task<?> task() {
        return task;
    }

    /** Returns the stored form of a step's result or refusal. */
    public byte[] encodeResult(Object value) {
        try {
            return encoder.apply(value);
        } catch (RuntimeException e) {
            throw new IllegalStateException("the result of " + this + " cannot be stored: " + e.getMessage(), e);
        }
    }

    boolean isPending() {
        return outcome == null && !isGivenUp && kind != Kind.PATCH;
    }

    boolean isWork() {
        return kind == Kind.COMMAND || kind == Kind.STEP || kind == Kind.BRANCH;
    }

    boolean isInterruptible() {
        return kind != Kind.COMMAND && kind != Kind.PATCH && (flags & SHIELDED) == 0;
    }

    /** Tells whether the run cannot end before this operation has. */
    boolean isOwed() {
        return isPending() && isWork();
    }

    @Override
    public T get() {
        return execution.await(this);
    }

    @Override
    public void cancel() {
        execution.cancel(this);
    }

    @Override
    public String toString() {
        return kind.name().toLowerCase(Locale.ROOT) + " " + name;
    }
}
