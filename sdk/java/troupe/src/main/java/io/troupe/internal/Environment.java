package io.troupe.internal;

import io.troupe.internal.wire.Buffer;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads settings from environment variables. */
public final class Environment {
    private static final String AROUND = "[\\s\"'\\x{feff}\\xa0\\x{200b}\\x1a]+";

    private Environment() {}

    /** Returns the variable's value, or an empty text. */
    public static String get(String name) {
        return trim(System.getenv().getOrDefault(name, ""));
    }

    /** Removes what pasting and editors add, such as quotes and byte order marks. */
    public static String trim(String text) {
        return text.replaceAll("^" + AROUND + "|" + AROUND + "$", "");
    }

    public static String hostName() {
        try {
            return Files.readAllLines(Path.of("/proc/sys/kernel/hostname")).get(0);
        } catch (IOException notLinux) {
            return ManagementFactory.getRuntimeMXBean().getName().replaceFirst(".*@", "");
        }
    }

    public static String releaseLabel() {
        return Buffer.cut(get("TROUPE_RELEASE"), 64);
    }

    public static Duration duration(String name, Duration fallback) {
        if (get(name).isEmpty()) {
            return fallback;
        }
        Matcher found = Pattern.compile("(\\d*\\.?\\d+) ?(ms|s|m|h|)").matcher(get(name));
        Arguments.check(found.matches(), "%s: expected seconds or a duration such as 500ms, found %s", name, get(name));
        int unitMs = Map.of("ms", 1, "m", 60_000, "h", 3_600_000).getOrDefault(found.group(2), 1000);
        return Duration.ofMillis(Math.round(Double.parseDouble(found.group(1)) * unitMs));
    }
}
