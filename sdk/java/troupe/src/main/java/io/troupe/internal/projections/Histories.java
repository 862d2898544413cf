package io.troupe.internal.projections;

import io.troupe.Code;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Cluster;
import java.util.Deque;
import java.util.Optional;
import java.util.concurrent.ConcurrentLinkedDeque;

/** Asks the clusters of this process's open clients whether a feed position belongs to their event history. */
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
}
