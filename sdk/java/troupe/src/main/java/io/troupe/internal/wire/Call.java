package io.troupe.internal.wire;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;

/** A Call of troupe.proto, with the state of its retries. It belongs to one lane or timer at a time. */
public final class Call {

    /** The kinds of calls, in the order of their numbers on the wire. */
    public enum Kind {
        COMMAND,
        QUERY,
        EVENTS,
        STATE,
        FEED,
        TYPES,
        STATUS,
        PING,
        CLUSTER,
        PROJECTION,
        VIEW,
        WORK,
        ENTITIES
    }

    final Kind kind;
    final String type;
    final String id;
    final Buffer body = new Buffer();
    final CompletableFuture<Answer> answer = new CompletableFuture<>();
    boolean isApart;
    boolean isRouted;

    /** True if an attempt may have taken effect. */
    boolean isInDoubt;

    int shard = -1;
    long entityHash;
    long waitMs;
    long attemptMs;
    long deadlineMs;
    int attempts;
    int lastingFailures;
    String token;
    String lastError = "no response in time";

    public Call(Kind kind, String type, String id, String name, byte[] payload) {
        this.kind = kind;
        this.type = type;
        this.id = Objects.requireNonNull(id, "the entity's id is null");
        body.text(2, type).text(3, id).text(4, name).bytes(5, payload).number(8, kind.ordinal());
    }

    /** Returns the encoded fields, to which the caller may add. */
    public Buffer fields() {
        return body;
    }

    public Call json() {
        body.flag(9, true);
        return this;
    }

    /** Gives the call a message of its own, since the node may hold it for so long beyond the timeout. */
    public Call apart(long holdMs) {
        isApart = true;
        waitMs = holdMs;
        return this;
    }

    /** Sends the first attempt to the leader of the entity's shard, if that is known. */
    public Call routed() {
        isRouted = true;
        entityHash = Routes.hash((type + "|" + id).getBytes(UTF_8));
        return this;
    }

    public Call toShard(int number) {
        shard = number;
        return this;
    }
}
