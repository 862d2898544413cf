package io.troupe;

import java.util.Arrays;
import java.util.List;
import java.util.function.Supplier;

/** Holds a command's reply, and what the command stores as in a {@link Decision}. */
public record Reply<R>(Supplier<R> value, boolean isAfterEvents, List<Object> changes) {

    /** Accepts the command with a reply and these changes. */
    public static <R> Reply<R> of(R value, Object... changes) {
        return new Reply<>(() -> value, false, Arrays.asList(changes));
    }

    /** Accepts the command with an event or a Decision, and computes the reply from the state after it. */
    public static <R> Reply<R> after(Object change, Supplier<R> value) {
        return new Reply<>(value, true, List.of(change));
    }
}
