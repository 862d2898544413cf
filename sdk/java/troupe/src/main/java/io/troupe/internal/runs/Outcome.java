package io.troupe.internal.runs;

import io.troupe.Code;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import java.util.HexFormat;

/** How an operation has ended: a ToWorker message of runs.proto with the kind OUTCOME. */
public record Outcome(Message fields) {
    private static final Kind[] KINDS = Kind.values();

    /** The kinds of outcomes, in the order of their numbers on the wire. */
    public enum Kind {
        NONE,
        OK,
        REFUSED,
        FAILED,
        TIMEOUT,
        DELETED,
        CANCELLED,
        ABANDONED
    }

    public Kind kind() {
        return KINDS[fields.integer(5)];
    }

    public byte[] payload() {
        return fields.bytes(4);
    }

    /** Returns the StoredEvent that a wait has found. */
    public Message event() {
        return fields.message(4).message(1);
    }

    public String commandId() {
        return HexFormat.of().formatHex(fields.bytes(7));
    }

    public String error() {
        return fields.text(6);
    }

    public int attempt() {
        return fields.integer(8);
    }

    /** Returns a command's outcome as its response. An id that no entity can have counts as a refusal. */
    public Answer answer() {
        Code code = kind() == Kind.OK
                ? Code.OK
                : !fields.has(9) || error().matches("(?s)(part \\d: )?field id: .*")
                        ? Code.REFUSED
                        : Code.of(fields.integer(9));
        Buffer answer = new Buffer()
                .number(2, code.ordinal())
                .number(3, fields.number(10))
                .number(4, fields.number(11));
        answer.number(5, fields.number(12)).bytes(6, payload()).text(7, error()).number(9, fields.number(13));
        return new Answer(new Message(answer.toArray()));
    }
}
