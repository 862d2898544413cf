package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.wire.Buffer;
import java.time.Duration;
import java.util.Objects;

/** Holds the options of a step. Each setter changes and returns this object. */
public final class StepOptions {
    long timeoutMs;
    boolean shielded;
    private long tries;
    private long backoffMs;
    private long backoffMaxMs;
    private Limit limit;

    /**
     * Bounds the attempts of all steps with the same name of a limit and key, in the whole cluster. At most so
     * many run at once, unless that is 0, and they start at least an interval apart. The key may be empty.
     */
    public record Limit(String name, String key, int concurrent, Duration interval) {

        /** Checks the arguments. */
        public Limit {
            Arguments.matching("a limit's name", name, Arguments.PROCESS_NAME);
            Arguments.check(
                    concurrent >= 0 && !interval.isNegative() && (concurrent > 0 || !interval.isZero()),
                    "limit %s needs a positive concurrency or interval",
                    name);
        }
    }

    /** Limits the time for all attempts together. */
    public StepOptions timeout(Duration span) {
        timeoutMs = Arguments.positiveMs("timeout", span);
        return this;
    }

    /** Limits the number of attempts. */
    public StepOptions tries(int most) {
        tries = Arguments.atLeast("tries", most, 1);
        return this;
    }

    /** Sets the pause after the first failure, which doubles up to the longest, instead of 100 ms and 30 s. */
    public StepOptions backoff(Duration first, Duration longest) {
        backoffMs = Arguments.positiveMs("backoff", first);
        backoffMaxMs = Arguments.atLeast("the longest backoff in ms", Arguments.delayMs(longest), backoffMs);
        return this;
    }

    /** Makes attempts wait for a limit. */
    public StepOptions limit(Limit value) {
        limit = Objects.requireNonNull(value);
        return this;
    }

    /** Keeps a cancellation of the run from interrupting the step. */
    public StepOptions shielded() {
        shielded = true;
        return this;
    }

    Buffer encode() {
        Buffer out = new Buffer().number(1, tries).number(2, backoffMs).number(3, backoffMaxMs);
        return limit == null
                ? out
                : out.message(
                        4,
                        new Buffer()
                                .text(1, limit.name)
                                .text(2, limit.key)
                                .number(3, limit.concurrent)
                                .number(4, (limit.interval.toNanos() + 999) / 1000));
    }
}
