package io.troupe.internal.runs;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;

/** A coroutine of an execution. Its thread runs only while the thread that has resumed it is blocked. */
final class Branch {
    final List<Operation<?>> started = new ArrayList<>();
    final Semaphore resumed = new Semaphore(0);
    final Semaphore suspended = new Semaphore(0);
    BooleanSupplier canGoOn;
    Object result;
    RuntimeException failure;
    boolean isRead;
    boolean isCancelled;
    boolean hasHeardCancel;

    /** True if it was started in response to the run's cancellation, which therefore does not apply to it. */
    boolean compensates;

    /** True if the branch that has started this one was undoing its work. */
    boolean undoesForParent;

    /** Tells whether the branch is reacting to its own cancellation. Cancelling the run then spares its steps. */
    boolean isUndoing() {
        return undoesForParent || isCancelled && hasHeardCancel;
    }

    Object get() {
        isRead = true;
        if (failure != null) {
            throw failure;
        }
        return result;
    }
}
