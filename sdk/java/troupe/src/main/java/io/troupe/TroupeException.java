package io.troupe;

import java.util.Optional;

/** Says that a call has not succeeded. After UNKNOWN or TIMEOUT, a command may still have taken effect. */
public class TroupeException extends RuntimeException {
    private final Code code;
    long seq;
    String commandId = "";
    transient Part<?> failedPart;

    /** Creates an exception. A subscription throws UNAVAILABLE to say that its store cannot be reached. */
    public TroupeException(Code code, String message) {
        super(message);
        this.code = code;
    }

    /** Returns the kind of failure. */
    public Code code() {
        return code;
    }

    /** Returns the entity's sequence number after a CONFLICT. */
    public long seq() {
        return seq;
    }

    /** Returns the id with which the command can be sent again without taking effect twice. */
    public String commandId() {
        return commandId;
    }

    /** Returns the part that has made a transaction fail, unless it has failed as a whole. */
    public Optional<Part<?>> failedPart() {
        return Optional.ofNullable(failedPart);
    }
}
