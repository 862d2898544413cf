package io.troupe;

/**
 * The result of an accepted command: its reply, the entity's new sequence number, how many events were stored
 * and where, whether the command id had been seen before, and that id, which a saga gets in hexadecimal.
 */
public record Sent<R>(R reply, long seq, int events, Position position, boolean repeated, String commandId) {

    /** Creates a result without a command id. */
    public Sent(R reply, long seq, int events, Position position, boolean repeated) {
        this(reply, seq, events, position, repeated, "");
    }
}
