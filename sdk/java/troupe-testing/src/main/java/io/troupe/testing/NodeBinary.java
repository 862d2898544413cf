package io.troupe.testing;

import io.troupe.internal.Environment;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/** Finds trouped: in the variable TROUPED, in the artifact troupe-node, or on the PATH. */
final class NodeBinary {
    static final String PLATFORM =
            System.getProperty("os.name").toLowerCase(Locale.ROOT) + "-" + System.getProperty("os.arch");

    private static String found = Environment.get("TROUPED");

    private NodeBinary() {}

    static synchronized String find() throws IOException {
        if (found.isEmpty()) {
            try (InputStream packed = NodeBinary.class.getResourceAsStream("/troupe-node-" + PLATFORM + ".zip")) {
                found = packed == null ? "trouped" : unpack(new ZipInputStream(packed));
            }
        }
        return found;
    }

    /** Unpacks into a private directory, which is removed when the JVM ends. */
    private static String unpack(ZipInputStream zip) throws IOException {
        Path root = Files.createTempDirectory("troupe-node");
        root.toFile().deleteOnExit();
        for (ZipEntry entry = zip.getNextEntry(); entry != null; entry = zip.getNextEntry()) {
            Path path = root.resolve(entry.getName());
            path.toFile().deleteOnExit();
            if (entry.isDirectory()) {
                Files.createDirectory(path);
            } else {
                Files.copy(zip, path);
            }
        }
        Path program = root.resolve("bin/trouped");
        program.toFile().setExecutable(true);
        return program.toString();
    }
}
