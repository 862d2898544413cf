package io.troupe.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Client;
import io.troupe.Mapper;
import io.troupe.Unique;
import io.troupe.Worker;
import io.troupe.internal.Arguments;
import io.troupe.internal.json.Json;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/**
 * Runs a real node on temporary data, with a worker in this JVM. The node stops at close, or when the JVM
 * ends.
 */
public final class TestNode implements AutoCloseable {
    private static final Duration START_TIMEOUT = Duration.ofSeconds(60);

    private final Process process;
    private final BufferedReader responses;
    private final Path log;
    private JsonNode addresses;
    private Worker worker;
    private Client client;
    private long consumers;
    private Duration timeout = Duration.ofSeconds(30);

    private TestNode(List<String> options) {
        try {
            List<String> command = new ArrayList<>(List.of(NodeBinary.find(), "--ephemeral"));
            command.addAll(options);
            log = Files.createTempFile("trouped", ".log");
            log.toFile().deleteOnExit();
            process = new ProcessBuilder(command).redirectError(log.toFile()).start();
        } catch (IOException e) {
            throw new UncheckedIOException(
                    "cannot start trouped, which runs only on Linux; depend on io.troupe:troupe-node with the "
                            + "classifier " + NodeBinary.PLATFORM + ", or set TROUPED to its path",
                    e);
        }
        responses = process.inputReader(UTF_8);
    }

    /** Starts a node, and returns once a worker serves these parts. */
    public static TestNode start(Object... parts) {
        return startWith(List.of(), parts);
    }

    /** Starts a node with more options for trouped, such as {@code --effects-allow}. */
    public static TestNode startWith(List<String> options, Object... parts) {
        TestNode node = new TestNode(options);
        try {
            node.connect(parts);
            return node;
        } catch (RuntimeException | Error e) {
            node.close();
            throw e;
        }
    }

    private void connect(Object[] parts) {
        addresses = read();
        client = Client.builder().nodes(url()).token("").ca("none").build();
        consumers = Stream.of(parts)
                .filter(part -> !(part instanceof Class<?> || part instanceof Unique || part instanceof Mapper))
                .count();
        if (parts.length > 0) {
            // The long turn timeout leaves time for breakpoints.
            worker = Worker.builder(parts)
                    .nodes(url())
                    .token("")
                    .ca("none")
                    .turnTimeout(Duration.ofHours(1))
                    .grace(Duration.ZERO)
                    .start()
                    .awaitReady(START_TIMEOUT);
        }
        awaitIdle();
    }

    /** Returns a client of the node. */
    public Client client() {
        return client;
    }

    /** Returns the node's address for clients and workers. */
    public String url() {
        return addresses.get("url").asString();
    }

    /** Returns the node's HTTP address. */
    public String http() {
        return addresses.get("http").asString();
    }

    /** Sets how long the node may take to become idle, instead of 30 seconds. */
    public TestNode timeout(Duration span) {
        timeout = span;
        return this;
    }

    /** Waits until no timer is due and all consumers have handled all events, and returns the node's time. */
    public Instant awaitIdle() {
        return advance(Duration.ZERO);
    }

    /**
     * Moves the node's clock forward, and returns its new time. Each timer, schedule, sleep and timeout on the way
     * fires at its own time. Throws an AssertionError that names what is stuck if the node does not become idle.
     */
    public synchronized Instant advance(Duration span) {
        if (worker != null) {
            worker.onExit().getNow(null);
        }
        String request = Json.text(Map.of(
                "advanceMs",
                span.isZero() ? 0 : Arguments.positiveMs("advance", span),
                "timeoutMs",
                timeout.toMillis(),
                "consumers",
                consumers));
        try {
            process.outputWriter(UTF_8).append(request).append('\n').flush();
        } catch (IOException e) {
            throw new UncheckedIOException("the test node has stopped", e);
        }
        JsonNode response = read();
        Checks.check(!response.has("error"), "%s", response.path("error").asString());
        return Instant.ofEpochMilli(response.get("timeMs").asLong());
    }

    private JsonNode read() {
        try {
            String line = responses.readLine();
            if (line == null) {
                throw new IllegalStateException("the test node has stopped: " + Files.readString(log));
            }
            return Json.parse(line.getBytes(UTF_8));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Stops the worker and the node, and removes the data. */
    @Override
    public void close() {
        try {
            Optional.ofNullable(worker).ifPresent(Worker::close);
            Optional.ofNullable(client).ifPresent(Client::close);
        } finally {
            process.destroy();
            process.onExit().join();
        }
    }
}
