"""Searches files for marks after unpacking them: RocksDB's table and blob files, and zstd frames in any file.

    found(["abc", "def"], data_directory, backup_directory)      # {"abc": [paths]}

It reads every block of a table file, so it also finds rows that are deleted or overwritten.
"""
import contextlib
import ctypes
import os
import re
import struct

LZ4, ZSTD = ctypes.CDLL("liblz4.so.1"), ctypes.CDLL("libzstd.so.1")
for function in ZSTD.ZSTD_findFrameCompressedSize, ZSTD.ZSTD_decompress:
    function.restype = ctypes.c_ssize_t
ZSTD.ZSTD_decompressBound.restype = ctypes.c_longlong
LZ4_BLOCK, ZSTD_BLOCK = 4, 7
TWO_LEVEL_INDEX = 2
FOOTER_BYTES = 53
TABLE_MAGIC = struct.pack("<Q", 0x88E241B785F4CFF7)


def varint(data, at):
    value = shift = 0
    while data[at] & 128:
        value, shift, at = value | (data[at] & 127) << shift, shift + 7, at + 1
    return value | data[at] << shift, at + 1


def unpack_lz4(packed):
    size, at = varint(packed, 0)
    out = ctypes.create_string_buffer(size)
    assert LZ4.LZ4_decompress_safe(packed[at:], out, len(packed) - at, size) == size
    return out.raw


def unpack_zstd(data):
    """Returns the content of the frame at the start of `data`, or nothing if there is none."""
    packed = ZSTD.ZSTD_findFrameCompressedSize(data, ctypes.c_size_t(len(data)))
    if packed <= 0:
        return b""
    out = ctypes.create_string_buffer(ZSTD.ZSTD_decompressBound(data, ctypes.c_size_t(packed)))
    return out.raw[:0] if (size := ZSTD.ZSTD_decompress(
        out, ctypes.c_size_t(len(out)), data, ctypes.c_size_t(packed))) < 0 else out.raw[:size]


def block_at(table, handle, at=0):
    """Returns a block and the end of its handle."""
    offset, at = varint(handle, at)
    size, at = varint(handle, at)
    data, packing = table[offset:offset + size], table[offset + size]
    assert packing in (0, LZ4_BLOCK, ZSTD_BLOCK), packing
    if packing == ZSTD_BLOCK:
        data = unpack_zstd(data[varint(data, 0)[1]:])
    return unpack_lz4(data) if packing == LZ4_BLOCK else data, at


def rows(block, is_index=False):
    """Yields the whole keys, which share prefixes on disk, with their values."""
    restarts, = struct.unpack("<I", block[-4:])
    end = len(block) - 4
    if restarts >> 31:  # A hash index follows the restart points.
        end -= 2 + struct.unpack("<H", block[end - 2:end])[0]
    end, at, key = end - 4 * (restarts & 0x7fffffff), 0, b""
    while at < end:
        shared, at = varint(block, at)
        rest, at = varint(block, at)
        size, at = (0, at) if is_index else varint(block, at)
        key, at = key[:shared] + block[at:at + rest], at + rest
        if is_index:  # The value is a whole handle, because each entry is a restart point.
            assert shared == 0
            size = varint(block, varint(block, at)[1])[1] - at
        yield key, block[at:at + size]
        at += size


def table_parts(table):
    footer = table[-FOOTER_BYTES:]
    meta, at = block_at(table, footer, 1)
    properties = dict(rows(block_at(table, dict(rows(meta))[b"rocksdb.properties"])[0]))
    index = list(rows(block_at(table, footer, at)[0], True))
    if properties[b"rocksdb.block.based.table.index.type"][0] == TWO_LEVEL_INDEX:
        index = [row for _, handle in index for row in rows(block_at(table, handle)[0], True)]
    for separator, handle in index:
        yield separator
        for key, value in rows(block_at(table, handle)[0]):
            yield key + value


def blob_parts(blobs):
    at = 30
    while at + 32 < len(blobs):
        key, size = struct.unpack_from("<QQ", blobs, at)
        at += 32 + key + size
        yield unpack_lz4(blobs[at - size:at])


def unpacked(path):
    with open(path, "rb") as file:
        data = file.read()
    if data.endswith(TABLE_MAGIC):
        return b"\0".join([data, *table_parts(data)])
    if path.endswith(".blob"):
        return b"\0".join([data, *blob_parts(data)])
    return b"\0".join([data, *(unpack_zstd(data[frame.start():frame.start() + (4 << 20)])
                               for frame in re.finditer(b"[(]\xb5\x2f\xfd", data))])


def found(marks, *directories):
    """Returns the files that hold each mark, without the marks that are in none."""
    places = {}
    for directory in directories:
        for parent, _, names in os.walk(directory):
            for path in filter(os.path.isfile, (os.path.join(parent, name) for name in names)):
                with contextlib.suppress(FileNotFoundError):
                    data = unpacked(path)
                    for mark in marks:
                        if mark.encode() in data:
                            places.setdefault(mark, []).append(path)
    return places
