package io.troupe;

/**
 * The result of an accepted command: its reply, the entity's new sequence number, how many events were stored
 * and where, and whether the command id had been seen before.
 */
public record Sent<R>(R reply, long seq, int events, Position position, boolean repeated) {}
