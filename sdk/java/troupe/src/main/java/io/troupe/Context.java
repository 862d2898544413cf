package io.troupe;

import java.time.Instant;
import java.util.Map;
import java.util.Random;
import java.util.UUID;

/** Tells a command, query or evolve method about its entity. It is valid only during that call. */
public interface Context {

    /** Returns the entity's id. */
    String id();

    /** Returns the sequence number of the last event, which in evolve is the event being applied. */
    long seq();

    /** Returns the time of the command or event, which is the same in every replay. */
    Instant time();

    /** Returns the command's id, which need not be text. Only a command may ask. */
    byte[] commandId();

    /** Returns the command's metadata. Only a command may ask. */
    Map<String, String> metadata();

    /** Returns numbers that are the same on each run of this command, and not secret. Only a command may ask. */
    Random random();

    /** Returns a version 4 UUID from {@link #random}, so a retry of the command gets the same one. */
    default UUID uuid() {
        return new UUID(random().nextLong() & ~0xf000L | 0x4000L, random().nextLong() >>> 2 | Long.MIN_VALUE);
    }
}
