package io.troupe;

import io.troupe.internal.Arguments;
import java.util.Objects;

/** A command with its entity, and with the sequence number that the entity must have unless that is null. */
public record Part<R>(String id, CommandCall<R> command, Long expected) {

    /** Checks the arguments. */
    public Part {
        Objects.requireNonNull(id, "the entity's id is null");
        if (expected != null) {
            Arguments.atLeast("expected", expected, 0);
        }
    }

    /** Returns this part with optimistic concurrency. A new entity has the sequence number 0. */
    public Part<R> expecting(long seq) {
        return new Part<>(id, command, seq);
    }

    /** Returns the entity as TYPE/ID. */
    public String entity() {
        return command.type() + "/" + id;
    }
}
