package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Tracing;
import io.troupe.internal.wire.Call;
import java.time.Duration;

/** Holds the options of a read of one entity. Each setter changes and returns this object. */
public final class ReadOptions {
    long timeoutMs;
    boolean stale;
    private long after;
    private String traceparent;

    /** Lets a node respond from its own replica, which may lag. */
    public ReadOptions stale() {
        stale = true;
        return this;
    }

    /** Waits until the replica has this command to the same entity. */
    public ReadOptions after(Position position) {
        after = position.offset();
        return this;
    }

    /** Sets a W3C traceparent, like {@link SendOptions#traceparent}. */
    public ReadOptions traceparent(String value) {
        traceparent = value;
        return this;
    }

    /** Limits the call with all its retries. */
    public ReadOptions timeout(Duration span) {
        timeoutMs = Arguments.positiveMs("timeout", span);
        return this;
    }

    Call applyTo(Call call) {
        writeTo(call);
        return after > 0 ? call.apart(0) : stale ? call : call.routed();
    }

    Call writeTo(Call call) {
        call.json().fields().flag(11, stale).number(12, after).text(19, Tracing.traceparent(traceparent));
        return call;
    }
}
