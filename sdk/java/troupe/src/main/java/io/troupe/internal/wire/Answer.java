package io.troupe.internal.wire;

import io.troupe.Code;
import io.troupe.Position;
import io.troupe.Refused;
import io.troupe.TroupeException;

/** The response to one call: an Answer of troupe.proto. */
public record Answer(Message fields) {
    static Answer failure(Code code, String error, boolean lasting) {
        return new Answer(new Message(new Buffer()
                .number(2, code.ordinal())
                .error(7, error)
                .flag(13, lasting)
                .toArray()));
    }

    public Code code() {
        return Code.of(fields.integer(2));
    }

    public Position position() {
        return new Position(fields.integer(3), fields.number(4));
    }

    public long seq() {
        return fields.number(5);
    }

    public byte[] payload() {
        return fields.bytes(6);
    }

    public Message message() {
        return fields.message(6);
    }

    public String error() {
        return fields.text(7);
    }

    public long retryAfterMs() {
        return fields.number(8);
    }

    /** Tells whether this node will never serve the call, however long the caller waits. */
    public boolean lasting() {
        return fields.has(13);
    }

    public TroupeException exception() {
        return code() == Code.REFUSED
                ? Refused.parse(error(), payload())
                : new TroupeException(code(), error().isEmpty() ? code() + " at sequence number " + seq() : error());
    }

    public Answer checked() {
        if (code() != Code.OK) {
            throw exception();
        }
        return this;
    }
}
