package io.troupe;

import io.troupe.internal.Arguments;
import java.time.Duration;
import java.time.Instant;

/**
 * Sends a later command to the entity whose command returns it: once, and never early. It replaces the
 * entity's timer of the same name. Of the time and the delay, one is null; without a command, both are.
 */
public record Timer(String name, CommandCall<?> command, Instant time, Duration delay) {

    /** Checks the name and the delay. */
    public Timer {
        Arguments.matching("the name of a timer", name, "(?U)(?!\\$)[^\\s\\p{Cc}]{1,64}");
        Arguments.check(
                command == null ? time == null && delay == null : time == null ^ delay == null,
                "timer %s needs a command, and either a time or a delay",
                name);
        Arguments.check(delay == null || !delay.isNegative(), "timer %s: the delay %s is negative", name, delay);
    }

    /** Sets a timer that is due so long after the current command. */
    public static Timer after(String name, Duration delay, CommandCall<?> command) {
        return new Timer(name, command, null, delay);
    }

    /** Sets a timer that is due at a time. */
    public static Timer at(String name, Instant time, CommandCall<?> command) {
        return new Timer(name, command, time, null);
    }

    /** Cancels a timer, which need not be set. */
    public static Timer clear(String name) {
        return new Timer(name, null, null, null);
    }
}
