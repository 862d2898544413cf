package io.troupe.internal.model;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.Arguments;
import io.troupe.internal.wire.Buffer;
import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.net.URL;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Deque;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;

/**
 * Hashes a class file and all those that it refers to, at any depth, so that a changed helper makes a new
 * release and retires old snapshots. It reads only constant pools (JVM Specification, section 4.4).
 */
public final class CodeDigest {
    private static final Pattern PLATFORM = Pattern.compile(
            "(java|javax|jdk|sun|kotlin|scala|org/slf4j|com/fasterxml|tools/jackson|io/troupe/internal)/.*"
                    + "|io/troupe/[^/]*|\\[.*");
    private static final Pattern DESCRIPTOR = Pattern.compile("L([^;<>().:\\[ ]+)[;<]");

    private final MessageDigest hash;
    private final Deque<String> queue = new ArrayDeque<>();
    private final Set<String> seen = new HashSet<>();
    /** The string literals, and the names of the fields and methods that the code uses. */
    private final Set<String> words = new TreeSet<>();

    private CodeDigest() throws GeneralSecurityException {
        hash = MessageDigest.getInstance("SHA-256");
    }

    /** Follows references into libraries too, because any code that evolve calls shapes the state. */
    public static String ofAggregate(Class<?> root) {
        return digest(root, null);
    }

    /** Stays within the class's own jar, and leaves out the consumer's name so that the node can tell a rename. */
    public static String ofConsumer(Class<?> root, String name) {
        return digest(root, name);
    }

    /** Hashes what stays when a saga or its class is renamed, moved or reformatted. */
    static long likeness(Collection<Method> handlers) {
        try {
            CodeDigest digest = new CodeDigest();
            for (Method handler : handlers) {
                Class<?> owner = handler.getDeclaringClass();
                try (InputStream in = owner.getResourceAsStream("/" + owner.getName().replace('.', '/') + ".class")) {
                    digest.add(new DataInputStream(in), null);
                }
                digest.words.add(handler.getGenericParameterTypes()[0].getTypeName().replaceAll(".*[.$]", ""));
            }
            digest.words.removeIf(word -> word.startsWith("lambda$"));
            digest.hash.reset();
            return ByteBuffer.wrap(digest.hash.digest(String.join("\0", digest.words).getBytes(UTF_8))).getLong();
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalStateException("cannot hash the code of " + handlers, e);
        }
    }

    /** Returns 31 bits of a digest, which are never 0. */
    static long shorten(String digest) {
        return Math.max(1, HexFormat.fromHexDigitsToLong(digest, 0, 8) >>> 1);
    }

    private static String digest(Class<?> root, String consumer) {
        String first = root.getName().replace('.', '/');
        // Class.getResource would search only the class's own module.
        ClassLoader loader = root.getClassLoader();
        URL home = loader.getResource(first + ".class");
        Arguments.check(home != null, "cannot read the class file of %s, so its releases cannot be told apart", root);
        String origin =
                consumer == null ? "" : home.toString().replaceFirst("(/[^/]*){" + first.split("/").length + "}$", "/");
        try {
            CodeDigest digest = new CodeDigest();
            digest.seen.add(first);
            for (String name = first; name != null; name = digest.queue.poll()) {
                URL file = loader.getResource(name + ".class");
                if (file != null && file.toString().startsWith(origin)) {
                    try (InputStream in = file.openStream()) {
                        digest.add(new DataInputStream(new ByteArrayInputStream(in.readAllBytes())), consumer);
                    }
                }
            }
            return HexFormat.of().formatHex(digest.hash.digest(), 0, 16);
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalStateException("cannot hash the code of " + root.getName(), e);
        }
    }

    private void add(DataInputStream file, String omitted) throws IOException {
        file.skipNBytes(8);
        String[] texts = new String[file.readUnsignedShort()];
        List<Integer> classes = new ArrayList<>();
        List<Integer> used = new ArrayList<>();
        for (int i = 1; i < texts.length; i++) {
            byte tag = file.readByte();
            hash.update(tag);
            switch (tag) {
                case 1 -> {
                    texts[i] = file.readUTF();
                    hash.update(texts[i].equals(omitted) ? Buffer.EMPTY : texts[i].getBytes(UTF_8));
                    DESCRIPTOR.matcher(texts[i]).results().forEach(found -> refer(found.group(1)));
                }
                case 7 -> classes.add(file.readUnsignedShort());
                case 5, 6 -> {
                    hash.update(file.readNBytes(8));
                    i++;
                }
                case 8, 12 -> {
                    byte[] indexes = file.readNBytes(tag == 8 ? 2 : 4);
                    hash.update(indexes);
                    used.add(Short.toUnsignedInt(ByteBuffer.wrap(indexes).getShort()));
                }
                case 16, 19, 20 -> hash.update(file.readNBytes(2));
                case 15 -> hash.update(file.readNBytes(3));
                case 3, 4, 9, 10, 11, 17, 18 -> hash.update(file.readNBytes(4));
                default -> throw new IOException("unknown kind of constant " + tag);
            }
        }
        hash.update(file.readAllBytes());
        used.forEach(index -> words.add(texts[index]));
        classes.forEach(index -> refer(texts[index]));
    }

    private void refer(String name) {
        if (seen.add(name) && !PLATFORM.matcher(name).matches()) {
            queue.add(name);
        }
    }
}
