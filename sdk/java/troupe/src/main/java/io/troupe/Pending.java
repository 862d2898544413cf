package io.troupe;

/** An operation or branch that a saga has started. Only the saga's method and its branches may use it. */
public interface Pending<T> {

    /** Waits for the outcome, and returns it or throws {@link Refused} or {@link RunException}. */
    T get();

    /**
     * Gives up a step, sleep, wait or branch that has not ended, such as the loser of a race. A branch gives up
     * what it has started, except commands and shielded steps, and gets one {@link
     * java.util.concurrent.CancellationException} where it waits.
     */
    void cancel();
}
