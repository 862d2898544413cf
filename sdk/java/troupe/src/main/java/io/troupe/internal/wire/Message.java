package io.troupe.internal.wire;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.function.LongFunction;

/** A protobuf message that is read in place. Fields are addressed by their numbers in the .proto files. */
public final class Message {
    private static final int FIELDS = 21;

    private final byte[] data;
    private final int start;
    private final int end;

    /** The last value of each field. For a field with a length, that is its offset and its length. */
    private final long[] values = new long[FIELDS];

    private int repeatedFields;
    private int at;

    public Message(byte[] data) {
        this(data, 0, data.length);
    }

    private Message(byte[] data, int start, int length) {
        this.data = data;
        this.start = start;
        end = start + length;
        at = start;
        while (at < end) {
            int tag = (int) varint();
            long value = value(tag);
            int field = tag >>> 3;
            if (field < FIELDS) {
                repeatedFields |= values[field] == 0 ? 0 : 1 << field;
                values[field] = value;
            }
        }
    }

    public boolean has(int field) {
        return values[field] != 0;
    }

    public long number(int field) {
        return values[field];
    }

    public int integer(int field) {
        return (int) values[field];
    }

    public String text(int field) {
        return has(field) ? textAt(values[field]) : "";
    }

    public byte[] bytes(int field) {
        int offset = (int) (values[field] >>> 32);
        return has(field) ? Arrays.copyOfRange(data, offset, offset + (int) values[field]) : Buffer.EMPTY;
    }

    public Message message(int field) {
        return messageAt(values[field]);
    }

    public List<Message> messages(int field) {
        if ((repeatedFields & 1 << field) == 0) {
            return has(field) ? List.of(message(field)) : List.of();
        }
        return all(field, this::messageAt);
    }

    public List<String> texts(int field) {
        return has(field) ? all(field, this::textAt) : List.of();
    }

    /** Returns a repeated number that is not packed. */
    public List<Long> numbers(int field) {
        return all(field, Long::valueOf);
    }

    private synchronized <T> List<T> all(int field, LongFunction<T> convert) {
        List<T> found = new ArrayList<>();
        at = start;
        while (at < end) {
            int tag = (int) varint();
            long value = value(tag);
            if (tag >>> 3 == field) {
                found.add(convert.apply(value));
            }
        }
        return found;
    }

    private String textAt(long span) {
        return new String(data, (int) (span >>> 32), (int) span, UTF_8);
    }

    private Message messageAt(long span) {
        return new Message(data, (int) (span >>> 32), (int) span);
    }

    private long value(int tag) {
        return switch (tag & 7) {
            case 0 -> varint();
            case 1 -> ByteBuffer.wrap(data).order(ByteOrder.LITTLE_ENDIAN).getLong(skip(8));
            case 2 -> {
                long length = varint();
                yield (long) skip(length) << 32 | length;
            }
            case 5 -> ByteBuffer.wrap(data).order(ByteOrder.LITTLE_ENDIAN).getInt(skip(4));
            default -> throw malformed();
        };
    }

    private int skip(long length) {
        if (length < 0 || length > end - at) {
            throw malformed();
        }
        at += (int) length;
        return at - (int) length;
    }

    private long varint() {
        long value = 0;
        for (int shift = 0; shift < 64 && at < end; shift += 7) {
            byte next = data[at++];
            value |= (next & 0x7fL) << shift;
            if (next >= 0) {
                return value;
            }
        }
        throw malformed();
    }

    private UncheckedIOException malformed() {
        return new UncheckedIOException(new IOException("the node sent a message that is malformed at byte " + at));
    }
}
