package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Manages schedules, each of which sends one command to one entity at the times of a rule. */
public final class Schedules {
    private static final Logger LOG = LoggerFactory.getLogger(Schedules.class);

    private final Client client;

    /** Says whether the runs that an outage has prevented are made up for once, or skipped. */
    public enum Missed {
        ONCE,
        SKIP
    }

    /**
     * Describes a schedule. Its state is "waiting", "paused" or "failing", and the error is that of its last run.
     */
    public record Schedule(
            String name,
            String rule,
            String entity,
            String command,
            String state,
            Optional<Instant> next,
            Optional<Instant> last,
            String error) {}

    Schedules(Client client) {
        this.client = client;
    }

    /**
     * Adds a schedule with a rule such as "daily 02:30 Europe/Berlin". One of the same name is replaced and keeps
     * its progress, so a program can add its schedules at every start.
     */
    public Schedule add(String name, String rule, String id, CommandCall<?> command) {
        return add(name, rule, id, command, Missed.ONCE);
    }

    /** Adds a schedule, and says what becomes of missed runs. */
    public Schedule add(String name, String rule, String id, CommandCall<?> command, Missed missed) {
        return add(name, rule, id, command, missed, Map.of());
    }

    /** Adds a schedule whose commands have metadata. */
    public Schedule add(
            String name, String rule, String id, CommandCall<?> command, Missed missed, Map<String, String> metadata) {
        Message item = change(
                "Add",
                name,
                new Buffer()
                        .text(1, command.to(id).entity())
                        .text(11, rule)
                        .text(12, command.name())
                        .bytes(13, command.payload())
                        .text(14, missed.name().toLowerCase(Locale.ROOT)),
                metadata);
        item.texts(20).forEach(warning -> LOG.warn("schedule {}: {}", name, warning));
        return schedule(item);
    }

    /** Removes a schedule, or fails with NOT_FOUND. */
    public void remove(String name) {
        change("Remove", name);
    }

    /** Keeps a schedule from firing. */
    public Schedule pause(String name) {
        return schedule(change("Pause", name));
    }

    /** Lets a paused schedule continue with its next time. */
    public Schedule resume(String name) {
        return schedule(change("Resume", name));
    }

    /** Makes a schedule fire now, without waiting for its command. */
    public Schedule run(String name) {
        return schedule(change("Run", name));
    }

    /** Lists all schedules by name. */
    public List<Schedule> list() {
        List<Schedule> found = new ArrayList<>();
        String after = "";
        do {
            Message listing = ask(Call.Kind.QUERY, "Schedules", new Buffer().text(5, after), Map.of());
            listing.messages(1).forEach(item -> found.add(schedule(item)));
            after = listing.has(2) ? listing.text(3) : "";
        } while (!after.isEmpty());
        return found;
    }

    private Message change(String verb, String name) {
        return change(verb, name, new Buffer(), Map.of());
    }

    private Message change(String verb, String name, Buffer fields, Map<String, String> metadata) {
        fields.text(2, Arguments.matching("a schedule's name", name, ".+"));
        return ask(Call.Kind.COMMAND, verb, fields, metadata).message(1);
    }

    private Message ask(Call.Kind kind, String verb, Buffer fields, Map<String, String> metadata) {
        Message listing = client.service(kind, "$timers", "all", verb, fields, metadata);
        if (listing.has(4)) {
            throw new TroupeException(
                    Code.UNAVAILABLE,
                    "a shard does not respond: " + listing.message(4).text(2));
        }
        return listing;
    }

    private static Schedule schedule(Message item) {
        return new Schedule(
                item.text(2),
                item.text(14),
                item.text(1),
                item.text(5),
                item.text(4),
                time(item.number(3)),
                time(item.number(17)),
                item.text(8));
    }

    static Optional<Instant> time(long ms) {
        return ms == 0 ? Optional.empty() : Optional.of(Instant.ofEpochMilli(ms));
    }
}
