package io.troupe.internal.json;

/** Says that a value does not fit its type, and in which field. */
public final class Mismatch extends IllegalArgumentException {
    private String path = "";

    public Mismatch(String problem) {
        super(problem);
    }

    Mismatch within(String step) {
        path = step + path;
        return this;
    }

    @Override
    public String getMessage() {
        return (path.isEmpty() ? "" : "field " + path.replaceFirst("^\\.", "") + ": ") + super.getMessage();
    }
}
