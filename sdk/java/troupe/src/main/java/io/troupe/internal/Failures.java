package io.troupe.internal;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.slf4j.Logger;

/**
 * Logs a defect's stack trace once and counts its repeats, because thousands of calls may hit the same bug.
 */
public final class Failures {
    private static final int KNOWN_MAX = 1000;

    private final Logger log;
    private final Map<Object, Long> counts = new ConcurrentHashMap<>();

    public Failures(Logger log) {
        this.log = log;
    }

    public void log(String what, Throwable error) {
        if (counts.size() > KNOWN_MAX) {
            counts.clear();
        }
        long count = counts.merge(List.of(error.getClass(), List.of(error.getStackTrace())), 1L, Long::sum);
        if (count == 1) {
            log.error(what, error);
        } else if (Long.bitCount(count) == 1) {
            log.error("{}: {} ({} times so far)", what, describe(error), count);
        }
    }

    /** Returns an exception with its root cause, which a library's own exception often hides. */
    public static String describe(Throwable error) {
        Throwable root = causes(error).reduce((outer, inner) -> inner).orElseThrow();
        return line(error).contains(String.valueOf(root.getMessage())) || root == error
                ? line(error)
                : line(error) + " (caused by " + line(root) + ")";
    }

    public static Stream<Throwable> causes(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(8);
    }

    private static String line(Throwable error) {
        return error.getClass().getSimpleName() + (error.getMessage() == null ? "" : ": " + error.getMessage());
    }
}
