package io.troupe;

/**
 * Describes one attempt of a saga's step. The key is the same in every attempt, so pass it to the other system
 * as its idempotency key. A timeout or a cancellation interrupts the attempt's thread.
 */
public record Step(String name, String key, int attempt) {

    /** Does a step's work and returns its result. An exception other than {@link Refused} leads to a retry. */
    @FunctionalInterface
    public interface Task<T> {
        /** Makes one attempt. */
        T call(Step step) throws Exception;
    }

    /** Does the work of a step without a result. */
    @FunctionalInterface
    public interface Action {
        /** Makes one attempt. */
        void run(Step step) throws Exception;
    }
}
