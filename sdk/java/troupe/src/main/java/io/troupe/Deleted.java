package io.troupe;

/** Tells a reader that an entity has been deleted. */
public record Deleted() {}
