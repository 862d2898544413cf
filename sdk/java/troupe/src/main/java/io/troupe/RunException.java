package io.troupe;

/**
 * Says that a run or one of its operations has failed. A saga may catch it to compensate; otherwise the run
 * ends as failed, as it does with {@link Refused}. Any other exception halts the run until the code is fixed.
 */
public class RunException extends RuntimeException {
    RunException(String message) {
        super(message);
    }

    /** Says that the run or a branch was cancelled. Each gets it once, so later operations work as usual. */
    public static final class Cancelled extends RunException {
        /** Creates the exception. */
        public Cancelled(String message) {
            super(message);
        }
    }

    /** Says that no event has arrived before a wait's timeout. */
    public static final class WaitTimeout extends RunException {
        WaitTimeout(String message) {
            super(message);
        }
    }

    /** Says that the entity of a wait has been deleted. */
    public static final class EntityDeleted extends RunException {
        EntityDeleted(String message) {
            super(message);
        }
    }

    /** Says that a step has used up its tries or its time. */
    public static final class StepFailed extends RunException {
        private final String step;
        private final boolean timedOut;

        StepFailed(String step, boolean timedOut, int attempt, String error) {
            super("step " + step + (timedOut ? " has timed out" : " has failed in attempt " + attempt)
                    + (error.isEmpty() ? "" : ": " + error));
            this.step = step;
            this.timedOut = timedOut;
        }

        /** Returns the step's name. */
        public String step() {
            return step;
        }

        /** Tells whether the step's timeout has passed. */
        public boolean timedOut() {
            return timedOut;
        }
    }
}
