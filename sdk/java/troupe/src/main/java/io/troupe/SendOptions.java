package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Tracing;
import io.troupe.internal.wire.Buffer;
import java.time.Duration;
import java.util.Map;

/** Holds the options of a command or transaction. Each setter changes and returns this object. */
public final class SendOptions {
    String commandId;
    Long expected;
    long timeoutMs;
    private String dependsOn = "";
    private String traceparent;
    private String metadata = "";
    private boolean settled;

    /** Sets the idempotency key. A command takes effect once, however often it is sent with this id. */
    public SendOptions commandId(String id) {
        int size = Buffer.utf8(id).length;
        Arguments.check(size >= 1 && size <= 64, "commandId: expected 1 to 64 bytes, found %d", size);
        commandId = id;
        return this;
    }

    /**
     * Makes the command fail with CONFLICT unless the entity has this sequence number, which is 0 if it is new.
     */
    public SendOptions expected(long seq) {
        expected = Arguments.atLeast("expected", seq, 0);
        return this;
    }

    /** Remembers a refusal too, so that a retry with the same command id is refused again. */
    public SendOptions settled() {
        settled = true;
        return this;
    }

    /** Names the events that projections must apply before those of this command. */
    public SendOptions dependsOn(Position... causes) {
        dependsOn = Position.join(causes);
        return this;
    }

    /** Replaces the current span's W3C traceparent. An invalid one, as from a request's header, means no trace. */
    public SendOptions traceparent(String value) {
        traceparent = value;
        return this;
    }

    /** Sets your own texts, such as the acting user. The events keep them, and so do the commands they cause. */
    public SendOptions metadata(Map<String, String> entries) {
        metadata = Arguments.metadata(entries);
        return this;
    }

    /** Limits the call with all its retries. */
    public SendOptions timeout(Duration span) {
        timeoutMs = Arguments.positiveMs("timeout", span);
        return this;
    }

    void writeTo(Buffer call, String usedId) {
        call.text(6, usedId)
                .text(13, dependsOn)
                .flag(15, settled)
                .flag(17, commandId == null)
                .text(19, Tracing.traceparent(traceparent))
                .text(22, metadata);
    }
}
