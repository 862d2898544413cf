package io.troupe.internal.wire;

import io.troupe.internal.Arguments;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Where a node listens. With port 0, the host is the path of a Unix socket. */
public record Address(String host, int port, boolean tls) {
    private static final Pattern TCP =
            Pattern.compile("(?i)(?:(tls\\+)?tcp[46]?://)?(?:\\[([\\w:.%]+)]|([\\w.-]+)):([1-9]\\d{0,4})/*");

    public static Address parse(String url) {
        Arguments.check(
                !url.matches("(?i).*troupe_[0-9a-f]{48}.*"), "a URL has a token in it; put that in TROUPE_TOKEN");
        if (url.matches("ipc://.+")) {
            return new Address(url.substring("ipc://".length()), 0, false);
        }
        Matcher found = TCP.matcher(url);
        Arguments.check(
                found.matches() && Integer.parseInt(found.group(4)) < 65536,
                "expected an address such as tcp://HOST:PORT, tls+tcp://HOST:PORT or ipc://PATH, found \"%s\"",
                url);
        return new Address(
                found.group(found.group(2) == null ? 3 : 2), Integer.parseInt(found.group(4)), found.group(1) != null);
    }

    boolean isLocal() {
        return port == 0 || host.matches("(?i)localhost|127(\\.\\d{1,3}){3}|::1");
    }

    @Override
    public String toString() {
        return port == 0
                ? "ipc://" + host
                : (tls ? "tls+tcp://" : "tcp://") + (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
