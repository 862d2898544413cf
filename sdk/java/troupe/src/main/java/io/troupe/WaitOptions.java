package io.troupe;

import io.troupe.internal.Arguments;
import java.time.Duration;

/** Holds the options of a saga's wait. Each setter changes and returns this object. */
public final class WaitOptions {
    long timeoutMs;
    Long after;

    /** Makes the wait throw {@link RunException.WaitTimeout} if no event comes in time. */
    public WaitOptions timeout(Duration span) {
        timeoutMs = Arguments.delayMs(span);
        return this;
    }

    /** Looks at the events after this sequence number, or with 0 at the entity's whole history. */
    public WaitOptions after(long seq) {
        after = Arguments.atLeast("after", seq, 0);
        return this;
    }
}
