package io.troupe;

/** Says how a call has ended. The constants are in the order of their numbers in docs/errors.md. */
public enum Code {
    OK,
    REFUSED,
    CONFLICT,
    BAD_REQUEST,
    NOT_FOUND,
    BUSY,
    UNAVAILABLE,
    UNKNOWN,
    QUARANTINED,
    TOO_LARGE,
    TIMEOUT,
    INTERNAL,
    GONE,
    UNAUTHENTICATED,
    FORBIDDEN;
    private static final Code[] ALL = values();

    /** Returns the code with a number, or UNKNOWN for one that a later version has added. */
    public static Code of(int number) {
        return number >= 0 && number < ALL.length ? ALL[number] : UNKNOWN;
    }

    /** Tells whether a retry with the same command id may succeed. */
    public boolean isRetryable() {
        return this == BUSY || this == UNAVAILABLE || this == UNKNOWN || this == TIMEOUT;
    }

    /** Tells whether the token was rejected, or lacks a permission. */
    public boolean isDenied() {
        return this == UNAUTHENTICATED || this == FORBIDDEN;
    }
}
