package io.troupe;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.Arguments;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.wire.Buffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;

/**
 * An HTTP request that is sent at least once after a command's events are committed (a transactional outbox).
 * The request is stored in the log, so it must hold no secrets. Each setter changes and returns this effect.
 */
public final class Effect {
    private final String method;
    private final String url;
    private final Map<String, String> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    private final Set<Integer> done = new TreeSet<>();
    private final Set<Integer> handled = new TreeSet<>();
    private byte[] body = Buffer.EMPTY;
    private long tries;
    private long withinMs;
    private long timeoutMs;
    private CommandCall<?> outcome;

    private Effect(String method, String url) {
        this.method = Arguments.matching("an effect's method", method, "(?!CONNECT$)[A-Z]{1,16}");
        Arguments.check(
                url.matches("(?i)(?=[!-~]{1,2048}$)https?://[^/?#@]+([/?#].*)?"),
                "an effect needs an encoded http or https URL without a user or password");
        this.url = url;
    }

    /** Begins a POST request. */
    public static Effect post(String url) {
        return new Effect("POST", url);
    }

    /** Begins a request with any method. */
    public static Effect request(String method, String url) {
        return new Effect(method, url);
    }

    /** Sets a header. */
    public Effect header(String name, String value) {
        Arguments.matching("a header's name", name, "[\\w!#$%&'*+.^`|~-]+");
        Arguments.check(
                !name.matches("(?i)host|content-length|transfer-encoding|connection|idempotency-key|webhook-.*"),
                "the node sets the header %s itself, so remove it",
                name);
        Arguments.check(value.matches("[\\t\\P{Cntrl}]*"), "header %s: expected one line of text", name);
        headers.put(name, value.strip());
        return this;
    }

    /** Sends a record, map, list or JsonNode as JSON, with its Content-Type. */
    public Effect json(Object value) {
        Arguments.check(
                !(value instanceof String), "json() would quote this text; pass a record or a map, or use body()");
        headers.putIfAbsent("Content-Type", "application/json");
        return body(Json.bytes(value));
    }

    /** Sends these bytes. */
    public Effect body(byte[] bytes) {
        body = bytes.clone();
        return this;
    }

    /** Sets the statuses that count as success, instead of 200 to 299. */
    public Effect done(int... statuses) {
        return add(done, statuses);
    }

    /** Sets the statuses that are a final failure for the outcome command, and no dead letter. */
    public Effect handled(int... statuses) {
        return add(handled, statuses);
    }

    private Effect add(Set<Integer> set, int[] statuses) {
        for (int status : statuses) {
            Arguments.check(status >= 200 && status <= 599, "expected a status from 200 to 599, found %d", status);
            set.add(status);
        }
        return this;
    }

    /** Limits the number of attempts. */
    public Effect tries(int most) {
        tries = Arguments.atLeast("tries", most, 1);
        return this;
    }

    /** Sets how long to keep retrying, instead of one day. */
    public Effect within(Duration span) {
        withinMs = Arguments.positiveMs("within", span);
        return this;
    }

    /** Limits each attempt, instead of to 15 seconds. */
    public Effect timeout(Duration span) {
        timeoutMs = Arguments.positiveMs("timeout", span);
        return this;
    }

    /**
     * Sets the command that the entity gets at the end, such as {@code OrderCommands.mailedOutcome()}. The node
     * fills in its parameters named ok, status, body, error, tries and key.
     */
    public Effect outcome(CommandCall<?> command) {
        outcome = Objects.requireNonNull(command);
        return this;
    }

    /** Returns the outcome command, if there is one. */
    public Optional<CommandCall<?>> outcome() {
        return Optional.ofNullable(outcome);
    }

    /** Returns the command with which a saga requests this effect for an entity of an aggregate. */
    public CommandCall<Void> of(Class<?> aggregate) {
        AggregateModel model = AggregateModel.of(aggregate);
        model.check(this);
        return new CommandCall<>(model.name(), "$Effect", encode(), null);
    }

    /** Returns the request as it is stored, an Effect of work.proto. */
    public byte[] encode() {
        Arguments.check(handled.isEmpty() || outcome != null, "handled() needs an outcome(), which handles the status");
        Buffer out = new Buffer().text(1, method).text(2, url);
        headers.forEach((name, value) -> out.text(3, name + ": " + value));
        out.bytes(4, body);
        done.forEach(status -> out.number(5, status));
        out.number(6, tries).number(7, withinMs).number(8, timeoutMs);
        if (outcome != null) {
            out.text(9, outcome.name()).bytes(10, outcome.payload());
        }
        handled.forEach(status -> out.number(11, status));
        return out.toArray();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Effect effect && Arrays.equals(encode(), effect.encode());
    }

    @Override
    public int hashCode() {
        return url.hashCode();
    }

    @Override
    public String toString() {
        return method + " " + url + " " + headers + " " + new String(body, UTF_8)
                + (outcome == null ? "" : " then " + outcome);
    }
}
