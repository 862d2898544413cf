package io.troupe.internal.projections;

import io.troupe.Code;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Cluster;
import java.util.Deque;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentLinkedDeque;
import tools.jackson.databind.JsonNode;

/** Asks the clusters of this process's open clients about their event history, and why a projection has stopped. */
public final class Histories {
    private static final int ASKED_MAX = 4;
    private static final long TIMEOUT_MS = 1000;
    private static final Deque<Cluster> CLUSTERS = new ConcurrentLinkedDeque<>();

    private Histories() {}

    public static void add(Cluster cluster) {
        CLUSTERS.addFirst(cluster);
    }

    public static void remove(Cluster cluster) {
        CLUSTERS.remove(cluster);
    }

    /** Returns why no cluster has the position, "" if one has it, and nothing if no cluster responds. */
    static Optional<String> whyGone(ConsumerModel consumer, String position) {
        Buffer read = new Buffer().text(1, position).text(3, consumer.tag()).number(4, 1);
        var types = consumer.decoder().types();
        types.forEach(type -> read.text(types.size() == 1 ? 2 : 11, type));
        Optional<String> why = Optional.empty();
        for (Cluster cluster : CLUSTERS.stream().limit(ASKED_MAX).toList()) {
            Answer answer = cluster.call(new Call(Call.Kind.FEED, "", "", "", read.toArray()).apart(0), TIMEOUT_MS);
            if (answer.code() == Code.OK) {
                return Optional.of("");
            } else if (answer.code() == Code.GONE) {
                why = Optional.of(answer.error());
            } else if (answer.code().isDenied()) {
                remove(cluster);
            }
        }
        return why;
    }

    /** Returns why a projection does not reach a position, to append to a message; "" if it runs or none says. */
    static String whyStopped(String name, String database, String position) {
        byte[] ask = Json.bytes(Map.of("kind", "projection", "database", database, "position", position));
        for (Cluster cluster : CLUSTERS.stream().limit(ASKED_MAX).toList()) {
            Answer answer = cluster.call(new Call(Call.Kind.QUERY, "$consumers", name, "List", ask).json(), TIMEOUT_MS);
            JsonNode listed = answer.code() == Code.OK ? Json.parse(answer.payload()).path("consumers") : Json.object();
            if (!listed.isEmpty()) {
                StringBuilder why = new StringBuilder();
                listed.forEach(one -> why.append(describeStop(one)));
                return why.toString();
            }
        }
        return "";
    }

    private static String describeStop(JsonNode listed) {
        String state = listed.path("state").asString();
        String text = "; its " + (listed.path("rebuilding").asBoolean() ? "rebuild's " : "")
                + "state is \"" + state + "\"";
        // In any other state, the event and the error are of the past.
        if (state.equals("stopped") || state.equals("stalled")) {
            String at = listed.path("stopped_at").asString();
            String error = listed.path("error").asString();
            text += (at.isEmpty() ? "" : " at " + at) + (error.isEmpty() ? "" : ", with the error: " + error);
        }
        return state.equals("running") ? "" : text;
    }
}
