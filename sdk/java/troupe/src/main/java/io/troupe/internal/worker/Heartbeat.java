package io.troupe.internal.worker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Reports to {@code troupe work}, if that has started this program. */
public final class Heartbeat {
    private static final Logger LOG = LoggerFactory.getLogger(Heartbeat.class);

    private Heartbeat() {}

    public static void send(boolean isReady) {
        String[] target = System.getenv().getOrDefault("TROUPE_HEARTBEAT", "").split(":", 2);
        if (target.length < 2) {
            return;
        }
        byte[] text = (target[1] + (isReady ? " ready" : " live")).getBytes(UTF_8);
        try (DatagramSocket socket = new DatagramSocket()) {
            socket.send(new DatagramPacket(
                    text, text.length, new InetSocketAddress("127.0.0.1", Integer.parseInt(target[0]))));
        } catch (IOException | IllegalArgumentException e) {
            LOG.debug("cannot send a heartbeat", e);
        }
    }
}
