package io.troupe;

import io.troupe.internal.Arguments;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;

/** The place of a command's events in the log. */
public record Position(int shard, long offset) {

    /** Reads the SHARD:OFFSET that {@link #toString} writes. */
    public static Position parse(String text) {
        String[] parts = Arguments.matching("a position", text, "\\d+:\\d+").split(":");
        return new Position(Integer.parseInt(parts[0]), Long.parseLong(parts[1]));
    }

    static String join(Position... positions) {
        Map<Integer, Long> last = new TreeMap<>();
        for (Position position : positions) {
            if (position.offset > 0) {
                last.merge(position.shard, position.offset, Math::max);
            }
        }
        return last.entrySet().stream()
                .map(one -> one.getKey() + ":" + one.getValue())
                .collect(Collectors.joining(","));
    }

    @Override
    public String toString() {
        return shard + ":" + offset;
    }
}
