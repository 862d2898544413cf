package io.troupe.internal.wire;

import io.troupe.internal.Threads;
import java.io.BufferedInputStream;
import java.io.Closeable;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.security.cert.CertificateException;
import java.util.List;
import java.util.Objects;

/** One connection to a node, with the SP REQ protocol. One thread reads; any thread may write or close. */
public final class Link implements AutoCloseable {
    private static final long REQ = 0x0053500000300000L;
    private static final long REP = 0x0053500000310000L;
    private static final int MESSAGE_MAX = 64 << 20;
    private static final int CONNECT_MS = 3000;

    private final Endpoint endpoint;
    private Socket socket;
    private SocketChannel ipc;
    private DataInputStream in;
    private OutputStream out;
    private volatile long heardMs = Threads.nowMs();

    /** The answers to the request with this id. */
    public record Response(int id, List<Message> answers) {
        public Answer first() {
            return new Answer(answers.get(0));
        }
    }

    /** Connects. Over TCP, a later read fails after so much silence, unless that is 0. */
    public Link(Address node, Endpoint endpoint, int silenceMs) throws IOException {
        this.endpoint = endpoint;
        try {
            InputStream source;
            if (node.port() == 0) {
                ipc = SocketChannel.open(UnixDomainSocketAddress.of(node.host()));
                source = Channels.newInputStream(ipc);
            } else {
                connect(node);
                Socket carrier = node.tls() ? endpoint.trust().secure(socket, node) : socket;
                source = carrier.getInputStream();
                out = carrier.getOutputStream();
            }
            in = new DataInputStream(new BufferedInputStream(source, 64 << 10));
            write(ByteBuffer.allocate(8).putLong(REQ));
            if (in.readLong() != REP) {
                throw new IOException("this is not the RPC port of a Troupe node");
            }
            if (socket != null) {
                socket.setSoTimeout(silenceMs);
            }
        } catch (IOException | IllegalArgumentException e) {
            close();
            throw e instanceof IOException failure ? failure : new IOException(e.getMessage(), e);
        }
    }

    private void connect(Address node) throws IOException {
        IOException failure = null;
        for (InetAddress address : InetAddress.getAllByName(node.host())) {
            try {
                socket = new Socket();
                socket.connect(new InetSocketAddress(address, node.port()), CONNECT_MS);
                socket.setTcpNoDelay(true);
                socket.setSoTimeout(CONNECT_MS);
                return;
            } catch (IOException e) {
                close();
                failure = e;
            }
        }
        throw failure;
    }

    /** Tells whether a connection has failed because the node's certificate cannot be verified. */
    public static boolean isUntrusted(Exception failure) {
        return failure.getCause() instanceof CertificateException;
    }

    public static String describe(Exception failure) {
        return failure instanceof EOFException
                ? "the node closed the connection"
                : Objects.toString(failure.getMessage(), failure.toString());
    }

    /** Sends a Batch, to which it adds the token. */
    public void send(int id, Buffer batch) throws IOException {
        Buffer token = new Buffer().text(2, endpoint.token());
        int length = 4 + token.size() + batch.size();
        ByteBuffer frame = ByteBuffer.allocate(9 + length);
        if (ipc != null) {
            frame.put((byte) 1);
        }
        frame.putLong(length).putInt(id | Integer.MIN_VALUE);
        token.copyTo(frame);
        batch.copyTo(frame);
        write(frame);
    }

    private synchronized void write(ByteBuffer frame) throws IOException {
        frame.flip();
        if (ipc == null) {
            out.write(frame.array(), 0, frame.limit());
            return;
        }
        while (frame.hasRemaining()) {
            ipc.write(frame);
        }
    }

    public Response receive() throws IOException {
        if (ipc != null) {
            in.readByte();
        }
        long length = in.readLong();
        if (length <= 4 || length > MESSAGE_MAX) {
            throw new IOException("the node sent a message of " + length + " bytes");
        }
        int id = in.readInt() & Integer.MAX_VALUE;
        byte[] body = new byte[(int) length - 4];
        for (int at = 0; at < body.length; at += 64 << 10) {
            in.readFully(body, at, Math.min(64 << 10, body.length - at));
            heardMs = Threads.nowMs();
        }
        return new Response(id, new Message(body).messages(1));
    }

    long heardMs() {
        return heardMs;
    }

    @Override
    public void close() {
        Closeable carrier = ipc != null ? ipc : socket;
        try {
            if (carrier != null) {
                carrier.close();
            }
        } catch (IOException e) {
            // The connection is given up either way.
        }
    }
}
