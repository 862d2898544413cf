package io.troupe;

import java.util.List;

/** Lets an event derive tags from its data. */
public interface Tagged {
    /** Returns at most 16 tags of at most 64 bytes each. */
    List<String> eventTags();
}
