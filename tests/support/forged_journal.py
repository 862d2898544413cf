"""Changes records in the journal of a stopped node and corrects the checksums (persistence/journal/group.h)."""
import struct
from pathlib import Path

MASK = 2**64 - 1
PAGE, HEAD = 4096, 40


def mix(x):
    for factor in 0xff51afd7ed558ccd, 0xc4ceb9fe1a85ec53:
        x &= MASK
        x = (x ^ x >> 33) * factor & MASK
    return x ^ x >> 33


def murmur(data):
    m, whole = 0xc6a4a7935bd1e995, len(data) // 8 * 8
    h = len(data) * m & MASK
    for k, in struct.iter_unpack("<Q", data[:whole]):
        k = k * m & MASK
        h = (h ^ (k ^ k >> 47) * m) * m & MASK
    if data[whole:]:
        h = (h ^ int.from_bytes(data[whole:], "little")) * m & MASK
    h = (h ^ h >> 47) * m & MASK
    return h ^ h >> 47


def siphash(key, data):
    v = [key[i % 2] ^ word for i, word in enumerate(struct.unpack(">4Q", b"somepseudorandomlygeneratedbytes"))]

    def rounds(count):
        for a, b, bits in ((0, 1, 13), (2, 3, 16), (0, 3, 21), (2, 1, 17)) * count:
            v[a] = v[a] + v[b] & MASK
            v[b] = (v[b] << bits & MASK | v[b] >> 64 - bits) ^ v[a]
            if b == 1:
                v[a] = v[a] << 32 & MASK | v[a] >> 32

    for word in *struct.unpack("<4Q", data), len(data) << 56:
        v[3] ^= word
        rounds(2)
        v[0] ^= word
    v[2] ^= 0xff
    rounds(4)
    return v[0] ^ v[1] ^ v[2] ^ v[3]


def sum_entries(data, at, end):
    """Corrects the checksum of each record, and returns that of the entries."""
    total = 0

    def number():
        nonlocal at
        value, shift = 0, 0
        while True:
            value, shift, at = value | (data[at] & 127) << shift, shift + 7, at + 1
            if data[at - 1] < 128:
                return value

    def add(start, size):
        nonlocal at, total
        at, part = start + size, murmur(data[start:start + size])
        total = mix(total + part) + 1 & MASK
        return part

    while at < end:
        start = at
        if number() == 0:
            for size in number(), number():
                add(at, size)
            continue
        shard, first, count, _ = number(), number(), number(), number()
        add(start, at - start)
        for offset in range(first, first + count):
            size, place = number(), at
            struct.pack_into(">I", data, place, mix(add(at + 4, size) + (offset << 16) + shard) >> 32)
    return total


def forge(directory, old, new):
    """Replaces bytes by as many others."""
    for path in Path(directory, "db").glob("*.journal"):
        data, at = bytearray(path.read_bytes()), PAGE
        salt, = struct.unpack_from(">Q", data, 56)
        while data[at:at + 4] == struct.pack(">I", salt & 0xffffffff | 1):
            end = at + HEAD + struct.unpack_from(">I", data, at + 4)[0]
            if old in data[at:end]:
                data[at:end] = data[at:end].replace(old, new)
                struct.pack_into(">Q", data, at + 24, sum_entries(data, at + HEAD, end))
                struct.pack_into(">Q", data, at + 32, siphash((salt, at), data[at:at + 32]))
            at = (end + 7) // 8 * 8
        path.write_bytes(data)
