package io.troupe.internal.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.wire.Buffer;
import java.util.HexFormat;

/** JSON that is being written. */
final class Output {
    private static final int DEPTH_MAX = 200;

    final Buffer buffer = new Buffer();

    /** True for a snapshot. Elsewhere, sets and unordered maps are sorted so that equal values have equal JSON. */
    final boolean keepsOrder;

    private int depth;

    Output(boolean keepsOrder) {
        this.keepsOrder = keepsOrder;
    }

    void open(char bracket) {
        if (++depth > DEPTH_MAX) {
            throw new IllegalArgumentException("a value is nested too deeply, or contains itself");
        }
        buffer.put(bracket);
    }

    void close(char bracket) {
        depth--;
        buffer.put(bracket);
    }

    void comma(int index) {
        if (index > 0) {
            buffer.put(',');
        }
    }

    void literal(String text) {
        buffer.put(text.getBytes(UTF_8));
    }

    void quoted(String text) {
        byte[] bytes = Buffer.utf8(text);
        int plain = 0;
        while (plain < bytes.length && (bytes[plain] & 0xff) >= ' ' && bytes[plain] != '"' && bytes[plain] != '\\') {
            plain++;
        }
        buffer.put('"').put(bytes, plain);
        for (int i = plain; i < bytes.length; i++) {
            byte next = bytes[i];
            if (next == '"' || next == '\\') {
                buffer.put('\\').put(next);
            } else if (next < 0 || next >= ' ') {
                buffer.put(next);
            } else {
                int known = "\b\t\n\f\r".indexOf(next);
                buffer.put('\\');
                literal(
                        known >= 0
                                ? "btnfr".substring(known, known + 1)
                                : "u00" + HexFormat.of().toHexDigits(next));
            }
        }
        buffer.put('"');
    }

    /** Returns the JSON of a value without keeping it. */
    byte[] aside(Codec codec, Object value) {
        int start = buffer.size();
        codec.writeChecked(value, this);
        byte[] json = buffer.copy(start, buffer.size());
        buffer.truncate(start);
        return json;
    }
}
