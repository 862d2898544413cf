package io.troupe;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.Json;
import io.troupe.internal.json.Mismatch;
import io.troupe.internal.wire.Buffer;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import tools.jackson.databind.JsonNode;

/**
 * Says that a business rule has refused a command, so nothing was stored. To let callers in any language tell
 * refusals apart, add a record: its name is the kind, and {@link #as} returns it to the caller.
 */
public final class Refused extends TroupeException {
    private static final int TEXT_MAX = 396;
    private static final int REASON_MIN = 40;
    private static final String NO_KIND = "Refused";
    private static final Pattern SUFFIX = Pattern.compile("(?s)(.*) \\[(\\w+) (\\{.*})]");

    private final String kind;
    private final String fields;
    private final byte[] reply;

    /** Creates a refusal without a kind. */
    public Refused(String reason) {
        this(reason, "", "{}", Buffer.EMPTY);
    }

    /** Creates a refusal with a kind, whose JSON may have about 300 bytes. */
    public Refused(String reason, Object details) {
        this(reason, kindOf(details.getClass()), Json.text(details), Buffer.EMPTY);
        Arguments.check(
                Buffer.utf8(suffix()).length <= TEXT_MAX - REASON_MIN,
                "%s is too large for a refusal; put large values into withReply()",
                kind);
    }

    /** Creates a refusal without a kind. The cause stays in this process. */
    public Refused(String reason, Throwable cause) {
        this(reason);
        initCause(cause);
    }

    private Refused(String reason, String kind, String fields, byte[] reply) {
        super(Code.REFUSED, reason == null || reason.isEmpty() ? "refused" : reason);
        this.kind = kind;
        this.fields = fields;
        this.reply = reply;
    }

    /** Refuses the command unless the condition holds. */
    public static void require(boolean condition, String reason) {
        if (!condition) {
            throw new Refused(reason);
        }
    }

    /** Refuses the command with a kind unless the condition holds. */
    public static void require(boolean condition, String reason, Object details) {
        if (!condition) {
            throw new Refused(reason, details);
        }
    }

    /** Is the kind of refusal of a command that needs an existing entity. */
    public record EntityNotFound() {}

    /** Is the kind of refusal of a command that needs a new entity. */
    public record EntityExists() {}

    /** Returns the reason, for people. */
    public String reason() {
        return getMessage();
    }

    /** Returns the name of the kind, or an empty text. */
    public String kind() {
        return kind;
    }

    /** Returns the fields of the kind as JSON. */
    public JsonNode fields() {
        return Json.parse(fields.getBytes(UTF_8));
    }

    /** Returns the details if the refusal is of this kind. */
    public <T> Optional<T> as(Class<T> type) {
        return kind.equals(kindOf(type))
                ? Optional.of(type.cast(Codecs.MESSAGES.of(type).decode(fields.getBytes(UTF_8), false)))
                : Optional.empty();
    }

    /** Returns this refusal with a reply, which must be of the command's reply type. */
    public Refused withReply(Object value) {
        return new Refused(reason(), kind, fields, Json.bytes(value));
    }

    /** Returns the reply, if the refusal has one. */
    public <T> Optional<T> reply(Class<T> type) {
        return reply.length == 0
                ? Optional.empty()
                : Optional.of(Reflection.<T>cast(Codecs.MESSAGES.of(type).decode(reply, false)));
    }

    /** Returns the text that a node stores, with the kind as its suffix. */
    public String encode() {
        String reason = reason().replace('\0', ' ');
        // A reason may quote the caller's input, which must not pass for a kind, even once it is cut.
        boolean isAmbiguous =
                reason.contains(" [") && (reason.endsWith("}]") || reason.getBytes(UTF_8).length > TEXT_MAX);
        return kind.isEmpty() && !isAmbiguous
                ? reason
                : Buffer.cut(reason, Math.max(1, TEXT_MAX - Buffer.utf8(suffix()).length)) + suffix();
    }

    /** Reads the text that {@link #encode} writes, with the JSON of a reply or no bytes. */
    public static Refused parse(String text, byte[] reply) {
        Matcher found = SUFFIX.matcher(text);
        try {
            if (found.matches() && Json.parse(found.group(3).getBytes(UTF_8)).isObject()) {
                return new Refused(
                        found.group(1), found.group(2).equals(NO_KIND) ? "" : found.group(2), found.group(3), reply);
            }
        } catch (Mismatch e) {
            // The suffix is not JSON, so it belongs to the reason.
        }
        return new Refused(text, "", "{}", reply);
    }

    static Refused of(String reason, String kind, String fields, byte[] reply) {
        return new Refused(reason, kind, fields, reply);
    }

    private String suffix() {
        return " [" + (kind.isEmpty() ? NO_KIND : kind) + " " + fields.replace(" [", " \\u005b") + "]";
    }

    private static String kindOf(Class<?> type) {
        Arguments.check(Reflection.isRecord(type), "a refusal's details must be a record, found %s", type.getName());
        return Arguments.matching("a kind of refusal", Codecs.nameOf(type, type.getSimpleName()), "\\w+");
    }
}
