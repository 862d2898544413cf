package io.troupe.internal.wire;

import io.troupe.internal.Arguments;
import io.troupe.internal.Environment;
import io.troupe.internal.Threads;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;

/** The nodes, the token and the CA with which a program reaches its cluster. No message shows the token. */
public final class Endpoint {
    private final List<Address> seeds;
    private final String authority;
    private final String tokenFile;
    private volatile String token;
    private volatile long tokenReadMs = Threads.nowMs();

    /** Takes each argument that is null from the environment. An empty token or CA means none. */
    public Endpoint(String nodes, String token, String ca) {
        String urls = nodes != null ? nodes : Environment.get("TROUPE_URL");
        seeds = Stream.of((nodes == null && urls.isEmpty() ? "tcp://127.0.0.1:7470" : urls).split(","))
                .map(url -> Address.parse(Environment.trim(url)))
                .distinct()
                .toList();
        Arguments.check(!seeds.isEmpty(), "expected the address of a node, found \"%s\"", urls);
        authority = ca != null ? Environment.trim(ca) : Environment.get("TROUPE_CA");
        String given = token != null ? token : Environment.get("TROUPE_TOKEN");
        tokenFile = token == null && given.isEmpty() ? Environment.get("TROUPE_TOKEN_FILE") : "";
        this.token = !tokenFile.isEmpty() ? readToken() : given.isBlank() ? "" : checked(given);
        seeds.forEach(this::checkEncrypted);
        if (seeds.stream().anyMatch(Address::tls)) {
            trust();
        }
    }

    public List<Address> seeds() {
        return seeds;
    }

    /** Checks a discovered address. A client with TLS keeps using it, since nodes accept TLS on every port. */
    public Address follow(String url) {
        Address found = Address.parse(url);
        boolean tls = found.tls() || found.port() != 0 && seeds.stream().anyMatch(Address::tls);
        return checkEncrypted(new Address(found.host(), found.port(), tls));
    }

    /** Returns the token. Its file is read again once a second, so that it can be rotated. */
    public String token() {
        return !tokenFile.isEmpty() && Threads.nowMs() - tokenReadMs > 1000 ? freshToken() : token;
    }

    public String freshToken() {
        tokenReadMs = Threads.nowMs();
        try {
            token = tokenFile.isEmpty() ? token : readToken();
        } catch (IllegalArgumentException e) {
            // The file is being replaced, so the last token stays in use.
        }
        return token;
    }

    Trust trust() {
        return new Trust(authority.equalsIgnoreCase("none") ? "" : authority);
    }

    private Address checkEncrypted(Address node) {
        Arguments.check(
                token.isEmpty() || node.tls() || node.isLocal() || authority.equalsIgnoreCase("none"),
                "%s: the token would cross the network unencrypted; use tls+tcp://, or set TROUPE_CA=none",
                node);
        return node;
    }

    private String readToken() {
        try {
            return checked(Files.readString(Path.of(tokenFile)));
        } catch (IOException e) {
            throw new IllegalArgumentException(
                    "cannot read TROUPE_TOKEN_FILE: " + e.getClass().getSimpleName());
        }
    }

    private static String checked(String given) {
        String text = Environment.trim(Environment.trim(given).replaceFirst("(?i)^bearer\\s", ""));
        if (text.matches("(?i)troupe_[0-9a-f]{48}|as:[a-z0-9._@-]{1,64}")) {
            return text.toLowerCase(Locale.ROOT);
        }
        Arguments.check(
                text.matches("e[yw][\\w-]+\\.[\\w-]+\\.[\\w-]{16,}"),
                "a token must be troupe_ and 48 hexadecimal digits, or a JWT; found %d other characters",
                text.length());
        return text;
    }
}
