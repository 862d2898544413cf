package io.troupe.testing;

import java.util.Objects;

/** Makes the assertions of the test kits, which need no test framework. */
final class Checks {
    private Checks() {}

    static void check(boolean condition, String format, Object... values) {
        if (!condition) {
            throw new AssertionError(format.formatted(values));
        }
    }

    static void same(String what, Object expected, Object found) {
        check(Objects.deepEquals(expected, found), "expected %s %s, found %s", what, expected, found);
    }
}
