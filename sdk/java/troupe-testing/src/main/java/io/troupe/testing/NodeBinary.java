package io.troupe.testing;

import io.troupe.internal.Environment;

/** Finds the program trouped. */
final class NodeBinary {
    private NodeBinary() {}

    /** Returns TROUPED, or else the bare name for a search of the PATH. */
    static String find() {
        return Environment.get("TROUPED").isEmpty() ? "trouped" : Environment.get("TROUPED");
    }
}
