package io.troupe.internal.wire;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.Arrays;

/** A growing array of bytes that writes protobuf fields. Numbers that are 0 and empty texts are left out. */
public final class Buffer {
    public static final byte[] EMPTY = {};

    private byte[] data = new byte[96];
    private int size;

    public int size() {
        return size;
    }

    public void truncate(int length) {
        size = length;
    }

    public byte[] toArray() {
        return Arrays.copyOf(data, size);
    }

    public byte[] copy(int from, int to) {
        return Arrays.copyOfRange(data, from, to);
    }

    void copyTo(ByteBuffer target) {
        target.put(data, 0, size);
    }

    public Buffer put(int oneByte) {
        reserve(1);
        data[size++] = (byte) oneByte;
        return this;
    }

    public Buffer put(byte[] bytes) {
        return put(bytes, bytes.length);
    }

    public Buffer put(Buffer other) {
        return put(other.data, other.size);
    }

    public Buffer put(byte[] bytes, int length) {
        reserve(length);
        System.arraycopy(bytes, 0, data, size, length);
        size += length;
        return this;
    }

    public Buffer number(int field, long value) {
        return value == 0 ? this : element(field, value);
    }

    /** Writes one element of a repeated number, even if it is 0. */
    public Buffer element(int field, long value) {
        return varint(field << 3).varint(value);
    }

    public Buffer fixed64(int field, long value) {
        return varint(field << 3 | 1).put(ByteBuffer.allocate(8).putLong(Long.reverseBytes(value)).array());
    }

    public Buffer flag(int field, boolean value) {
        return number(field, value ? 1 : 0);
    }

    public Buffer text(int field, String value) {
        return value.isEmpty() ? this : bytes(field, utf8(value));
    }

    /** Writes an error text, cut to what a node keeps. */
    public Buffer error(int field, String value) {
        return text(field, cut(value.replace('\0', ' '), 1000));
    }

    public Buffer bytes(int field, byte[] value) {
        return varint(field << 3 | 2).varint(value.length).put(value);
    }

    public Buffer message(int field, Buffer value) {
        return varint(field << 3 | 2).varint(value.size).put(value);
    }

    /** Begins a nested message in place, and returns the argument for {@link #end}. */
    public int begin(int field) {
        return varint(field << 3 | 2).put(0).size;
    }

    public void end(int start) {
        int length = size - start;
        int extra = (31 - Integer.numberOfLeadingZeros(length | 1)) / 7;
        if (extra > 0) {
            reserve(extra);
            System.arraycopy(data, start, data, start + extra, length);
        }
        size = start - 1;
        varint(length);
        size += length;
    }

    /** Encodes text. Unlike getBytes it rejects a lone surrogate, which would turn into a question mark. */
    public static byte[] utf8(String text) {
        for (int i = 0; i < text.length(); i++) {
            if (Character.isSurrogate(text.charAt(i)) && Character.isBmpCodePoint(text.codePointAt(i++))) {
                throw new IllegalArgumentException("expected text without lone surrogates");
            }
        }
        return text.getBytes(UTF_8);
    }

    /** Returns the longest prefix of whole characters that has at most so many bytes. */
    public static String cut(String text, int maxBytes) {
        byte[] bytes = text.getBytes(UTF_8);
        int end = Math.min(bytes.length, maxBytes);
        while (end < bytes.length && (bytes[end] & 0xc0) == 0x80) {
            end--;
        }
        return new String(bytes, 0, end, UTF_8);
    }

    private Buffer varint(long value) {
        reserve(10);
        long rest = value;
        for (; (rest & ~0x7fL) != 0; rest >>>= 7) {
            data[size++] = (byte) (rest | 0x80);
        }
        data[size++] = (byte) rest;
        return this;
    }

    private void reserve(int more) {
        if (size + more > data.length) {
            data = Arrays.copyOf(data, Math.max(size + more + 32, data.length * 2));
        }
    }
}
