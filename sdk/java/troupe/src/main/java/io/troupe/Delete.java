package io.troupe;

/** A command returns {@code Delete.ENTITY} to delete its entity after its events. */
public enum Delete {
    ENTITY
}
