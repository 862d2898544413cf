package io.troupe;

import java.util.Arrays;
import java.util.List;

/** Holds what a command without a reply stores: events, timers, effects and {@link Delete}, in any mix. */
public record Decision(List<Object> changes) {

    /** Accepts the command with these changes. A List or an Optional stands for its items. */
    public static Decision of(Object... changes) {
        return new Decision(Arrays.asList(changes));
    }
}
