package io.troupe.tests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Threads;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.function.Executable;

/** Runs the command line, and waits for states. */
final class Support {
    static final Duration PATIENCE = Duration.ofSeconds(90);

    private Support() {}

    static String troupe(String url, String... arguments) {
        ProcessBuilder builder = new ProcessBuilder(System.getenv().getOrDefault("TROUPE", "troupe"));
        builder.command().addAll(List.of(arguments));
        builder.environment().put("TROUPE_URL", url);
        try {
            return new String(
                    builder.redirectErrorStream(true).start().getInputStream().readAllBytes(), UTF_8);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Polls with backoff, because many conditions start a process. */
    static void until(String what, BooleanSupplier condition) {
        long deadlineMs = Threads.nowMs() + PATIENCE.toMillis();
        for (int polls = 0; !condition.getAsBoolean(); polls++) {
            assertTrue(Threads.nowMs() < deadlineMs && !Thread.currentThread().isInterrupted(), what);
            Threads.pause(Threads.backoffMs(Math.min(polls, 4)));
        }
    }

    static void contains(String part, String text) {
        assertTrue(text.contains(part), () -> "expected \"" + part + "\" in: " + text);
    }

    static void fails(String part, Executable action) {
        contains(part, assertThrows(Throwable.class, action).toString());
    }

    static TroupeException fails(Code code, Executable action) {
        TroupeException error = assertThrows(TroupeException.class, action);
        assertEquals(code, error.code(), error.getMessage());
        return error;
    }

    /** Returns the lines that the tests have logged so far with a text. */
    static List<String> logged(String part) throws IOException {
        return new String(Files.readAllBytes(Path.of("target/test.log")), UTF_8).lines()
                .filter(line -> line.contains(part))
                .toList();
    }
}
