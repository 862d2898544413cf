package io.troupe.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.json.Json;
import java.time.DateTimeException;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import tools.jackson.databind.node.ObjectNode;

/** Checks the names, durations and metadata that users pass, against the node's limits. */
public final class Arguments {
    public static final String TYPE_NAME = "[a-z][a-z0-9_-]{0,31}";
    public static final String MESSAGE_NAME = "[A-Za-z0-9_.]{1,64}";
    public static final String PROCESS_NAME = "[a-z][a-z0-9_]{0,31}";
    public static final String KEY = "[A-Za-z0-9_.-]{1,64}";
    private static final Map<String, Pattern> PATTERNS = new ConcurrentHashMap<>();

    private Arguments() {}

    public static void check(boolean condition, String format, Object... values) {
        if (!condition) {
            throw new IllegalArgumentException(format.formatted(values));
        }
    }

    public static String matching(String what, String name, String pattern) {
        check(
                name != null
                        && PATTERNS.computeIfAbsent(pattern, Pattern::compile)
                                .matcher(name)
                                .matches(),
                "%s must match %s, found \"%s\"",
                what,
                pattern,
                name);
        return name;
    }

    public static long atLeast(String what, long value, long least) {
        check(value >= least, "%s: expected %d or more, found %d", what, least, value);
        return value;
    }

    /** Returns a positive duration in milliseconds, rounded up. On the wire, 0 would mean the default. */
    public static long positiveMs(String what, Duration span) {
        check(!span.isNegative() && !span.isZero(), "%s: expected a positive duration, found %s", what, span);
        return delayMs(span);
    }

    /** Parses an annotation's duration, which must not be negative. */
    public static Duration duration(String what, String text) {
        try {
            Duration span = Duration.parse(text);
            check(!span.isNegative(), "%s: expected a duration of 0 or more, found %s", what, text);
            return span;
        } catch (DateTimeException e) {
            throw new IllegalArgumentException(what + ": expected a duration such as PT5S or P30D, found " + text, e);
        }
    }

    /** Rounds a delay up, so that nothing fires early. A deadline that has passed gives 1. */
    public static long delayMs(Duration span) {
        check(span.toDays() <= 365_000, "expected 365000 days at most, found %s", span);
        return Math.max(1, span.plusNanos(999_999).toMillis());
    }

    public static long unixMs(Instant time) {
        return Math.max(1, time.plusNanos(999_999).toEpochMilli());
    }

    public static String metadata(Map<String, String> entries) {
        ObjectNode object = Json.object();
        entries.forEach((key, value) -> {
            check(value != null && value.indexOf(0) < 0, "metadata %s: expected text without NUL", key);
            object.put(matching("a key of metadata", key, KEY), value);
        });
        byte[] json = Json.bytes(object);
        check(
                entries.size() <= 16 && json.length <= 2048,
                "metadata: expected at most 16 keys and 2048 bytes, found %d and %d",
                entries.size(),
                json.length);
        return entries.isEmpty() ? "" : new String(json, UTF_8);
    }
}
