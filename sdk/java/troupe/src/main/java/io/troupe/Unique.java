package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.json.Json;
import io.troupe.internal.model.AggregateModel;
import io.troupe.internal.model.Entity;
import io.troupe.internal.wire.Buffer;
import java.security.GeneralSecurityException;
import java.text.Normalizer;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import tools.jackson.databind.node.ObjectNode;
import tools.jackson.databind.node.StringNode;

/**
 * A ready-made aggregate that gives each value, such as a user name, at most one owner. Pass it to the worker,
 * and send its parts together with the owner's command. An entity's id is a hash of the value, the same in all
 * languages.
 */
public final class Unique {
    private static final Pattern ERASED = Pattern.compile("erased-\\d+-\\d+");

    private final String name;
    private final String ownerType;
    private final byte[] key;
    private final UnaryOperator<String> fold;

    /**
     * Defines values that are freed when their owner, an entity of that aggregate, is deleted or erased. Values
     * count as the same after NFKC, stripping and lower-casing.
     */
    public Unique(String name, Class<?> owner) {
        this(name, owner, "", Unique::fold);
    }

    /**
     * Defines values with a secret for their hashes, and a function that maps equal values to one text. Changing
     * either loses the existing claims. The owner may be null.
     */
    public Unique(String name, Class<?> owner, String key, UnaryOperator<String> fold) {
        this.name = Arguments.matching("an aggregate's name", name, Arguments.TYPE_NAME);
        ownerType = owner == null ? null : AggregateModel.nameOf(owner);
        // HMAC pads its key with zeros, so one zero stands for the empty key that the JDK rejects.
        this.key = key.isEmpty() ? new byte[1] : Buffer.utf8(key);
        this.fold = fold;
    }

    /** Applies the default folding. */
    public static String fold(String value) {
        return Normalizer.normalize(value, Normalizer.Form.NFKC)
                .replaceAll("(?U)^[\\s\\x1c-\\x1f]+|[\\s\\x1c-\\x1f]+\\z", "")
                .toLowerCase(Locale.ROOT);
    }

    /** Returns the id of a value's entity. */
    public String id(String value) {
        String folded = fold.apply(value);
        Arguments.check(!folded.isEmpty(), "the %s is empty", name);
        try {
            Mac mac = Mac.getInstance("HmacSHA256");
            mac.init(new SecretKeySpec(key, "HmacSHA256"));
            return HexFormat.of().formatHex(mac.doFinal(Buffer.utf8(folded)), 0, 16);
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Returns the part that gives a value to an owner. It is refused if the value has another. */
    public Part<?> claim(String value, String owner) {
        return part("Claim", value, owner);
    }

    /** Returns the part that frees a value. It is refused unless the owner has the value, or it was erased. */
    public Part<?> release(String value, String owner) {
        return part("Release", value, isErased(value) ? value : owner);
    }

    /** Returns the parts that release one value and claim another, or only the claim if both count as the same. */
    public List<Part<?>> rename(String from, String to, String owner) {
        return isErased(from) || id(from).equals(id(to))
                ? List.of(claim(to, owner))
                : List.of(release(from, owner), claim(to, owner));
    }

    /** Looks up who has a value. */
    public Optional<String> owner(Client client, String value) {
        try {
            return Optional.ofNullable(client.query(id(value), QueryCall.json(name, "Owner", Map.of()))
                    .stringValue(null));
        } catch (TroupeException e) {
            if (e.code() == Code.NOT_FOUND
                    && client.types().findValues("name").contains(StringNode.valueOf(name))) {
                return Optional.empty();
            }
            throw e;
        }
    }

    private Part<?> part(String command, String value, String owner) {
        Arguments.check(!owner.isEmpty(), "the owner is empty");
        return CommandCall.json(name, command, Map.of("owner", owner)).to(id(value));
    }

    private static boolean isErased(String text) {
        return text != null && ERASED.matcher(text).matches();
    }

    /** Returns the internal model, for the worker and the test kit. */
    public AggregateModel model() {
        ObjectNode mark = Json.object()
                .put("event", "Claimed")
                .put("field", "owner")
                .put("subject", ownerType)
                .put("by", "owner")
                .put("with_entity", true);
        return new AggregateModel(State.class, name, this, ownerType == null ? List.of() : List.of(mark));
    }

    record Claimed(String owner) {}

    record Released() {}

    static final class State {
        private String owner;

        @Command
        Optional<Claimed> claim(String owner, Context context) {
            if (owner.equals(this.owner)) {
                return Optional.empty();
            }
            Refused.require(this.owner == null || isErased(this.owner), "the " + name(context) + " is taken");
            return Optional.of(new Claimed(owner));
        }

        @Command
        Optional<Released> release(String owner, Context context) {
            if (owner.equals(this.owner)) {
                return Optional.of(new Released());
            }
            Refused.require(
                    isErased(owner) || isErased(this.owner), "the " + name(context) + " does not belong to this owner");
            return Optional.empty();
        }

        @Query
        Optional<String> owner() {
            return Optional.ofNullable(owner).filter(id -> !isErased(id));
        }

        @Evolve
        void on(Claimed event) {
            owner = event.owner;
        }

        @Evolve
        void on(Released event) {
            owner = null;
        }

        private static String name(Context context) {
            return ((Entity) context).model().name();
        }
    }
}
