package io.troupe;

/** An operation that a saga has started. Only the saga's own thread may use it. */
public interface Pending<T> {

    /** Waits for the outcome, and returns it or throws {@link Refused} or {@link RunException}. */
    T get();

    /** Gives up a step, sleep or wait that has not ended, such as the loser of a race. */
    void cancel();
}
