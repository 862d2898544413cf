package io.troupe;

/** An operation or branch that a saga has started. Only the saga's method and its branches may use it. */
public interface Pending<T> {

    /** Waits for the outcome, and returns it or throws {@link Refused} or {@link RunException}. */
    T get();

    /**
     * Gives up a step, sleep, wait or branch that has not ended, such as the loser of a race. A branch gets
     * {@link RunException.Cancelled} at its pending steps, sleeps and waits, or else at the next one.
     */
    void cancel();
}
