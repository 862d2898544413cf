"""A minimal protobuf encoder and decoder, sufficient for proto/troupe.proto and proto/work.proto."""
import functools
from collections.abc import Callable
from typing import Any, NamedTuple

COMMAND, QUERY, EVENTS, STATE, FEED, TYPES, STATUS, PING, CLUSTER, PROJECTION, VIEW, WORK, ENTITIES = range(13)
MANY: tuple[Any, ...] = ()
FIXED64 = bytes(8)
HEADS = 1024
_SMALL = [bytes([n]) for n in range(128)] + [bytes([n & 127 | 128, n >> 7]) for n in range(128, 2048)]


class Malformed(ConnectionError):
    """The other side does not speak the protocol."""


def varint(n: int) -> bytes:
    if n < 2048:
        return _SMALL[n]
    if n < 16384:
        return b"%c%c" % (n & 127 | 128, n >> 7)
    out = bytearray()
    while n > 127:
        out.append(n & 127 | 128)
        n >>= 7
    out.append(n)
    return bytes(out)


def number(field: int, value: int) -> bytes:
    if not 0 <= value < 1 << 64:
        raise ValueError(f"expected a number from 0 to 2^64 - 1, found {value}")
    return varint(field << 3) + varint(value) if value else b""


def blob(field: int, value: bytes) -> bytes:
    """The field, also when it is empty."""
    return varint(field << 3 | 2) + varint(len(value)) + value


def text(field: int, value: str) -> bytes:
    return blob(field, value.encode()) if value else b""


def heads(field: int) -> list[bytes]:
    """Returns the tag and length of a `blob` in this field, for each size below HEADS, to spare hot paths a call."""
    tag = varint(field << 3 | 2)
    return [tag + size for size in _SMALL[:HEADS]]


def _long_varint(data: bytes, at: int, first: int) -> tuple[int, int]:
    value = first & 127
    for shift in (7, 14, 21, 28, 35, 42, 49, 56, 63):
        byte = data[at]
        at += 1
        value |= (byte & 127) << shift
        if byte < 128:
            return value, at
    raise Malformed("malformed message from the node: a varint has more than 10 bytes")


def parse(data: bytes, defaults: list[Any]) -> list[Any]:
    """Fields 1, 2... of a message. The default MANY collects a repeated one; fixed-size numbers stay bytes."""
    row = defaults[:]
    at, end, known = 0, len(data), len(row)
    value: Any
    try:
        while at < end:
            tag = data[at]
            at += 1
            if tag > 127:
                tag, at = _long_varint(data, at, tag)
            if not tag & 5:
                value = data[at]
                at += 1
                if value > 127:
                    value, at = _long_varint(data, at, value)
                if tag & 2:
                    value = data[at:(at := at + value)]
            elif tag & 3 == 1:
                value = data[at:(at := at + (4 if tag & 4 else 8))]
            else:
                raise Malformed(f"malformed message from the node: unknown wire type at byte {at}")
            index = (tag >> 3) - 1
            if 0 <= index < known:
                if defaults[index] is not MANY:
                    row[index] = value
                elif row[index]:
                    row[index].append(value)
                else:
                    row[index] = [value]
    except IndexError:
        at = -1
    if at != end:
        raise Malformed("malformed message from the node: it is truncated")
    return row


_STEP = """
        {test} tag == {tag}:
            n = data[at + 1]
            if n < 128:
                at += 2
            elif (second := data[at + 2]) < 128:
                n += second * 128 - 128
                at += 3
            elif (third := data[at + 3]) < 128:
                n += second * 128 + third * 16384 - 16512
                at += 4
            else:
                n, at = _long_varint(data, at + 2, n)
            {keep}
            tag = data[at]"""
_TIME_STEP = """
        if tag == {tag}:
            {name}, n = _time(data[at:at + 7])
            at += n
            tag = data[at]"""


@functools.lru_cache(256)
def _time(field: bytes) -> tuple[int, int]:
    """Returns the value and the size of the varint field at the start of these bytes."""
    return _long_varint(field, 2, field[1]) if field[1] > 127 else (field[1], 2)


def parser(defaults: list[Any], time_field: int = 0) -> Callable[[bytes], list[Any]]:
    """`parse`, unrolled for the fields up to 15 in the order in which nodes write them. The rest goes to `parse`.

    `time_field` is the number of a field in Unix milliseconds. Its values are cached, because a batch repeats them.
    """
    source = "def unrolled(message):\n    data, at = message + b'\\0', 0\n    tag = data[0]\n    try:"
    for field, default in enumerate(defaults, 1):
        name, tag = f"f{field}", field << 3
        source += f"\n        {name} = {[] if default is MANY else default!r}"
        if field > 15:
            continue
        if default is FIXED64:
            source += f"\n        if tag == {tag | 1}: {name} = data[at + 1:(at := at + 9)]; tag = data[at]"
        elif field == time_field:
            source += _TIME_STEP.format(tag=tag, name=name)
        elif default is MANY:
            source += _STEP.format(test="while", tag=tag | 2, keep=f"{name}.append(data[at:(at := at + n)])")
        elif default == b"":
            source += _STEP.format(test="if", tag=tag | 2, keep=f"{name} = data[at:(at := at + n)]")
        else:
            source += _STEP.format(test="if", tag=tag, keep=f"{name} = n")
    row = ", ".join(f"f{index + 1}" for index in range(len(defaults)))
    source += f"\n        if at == len(message): return [{row}]"
    source += "\n    except IndexError: pass\n    return parse(message, defaults)"
    names: dict[str, Any] = {"parse": parse, "_long_varint": _long_varint, "_time": _time, "defaults": defaults}
    exec(source, names)
    unrolled: Callable[[bytes], list[Any]] = names["unrolled"]
    return unrolled


class Answer(NamedTuple):
    call_id: int = 0
    code: int = 0
    shard: int = 0
    offset: int = 0
    seq: int = 0
    payload: bytes = b""
    error: bytes = b""
    retry_after_ms: int = 0
    events: int = 0
    command_id: bytes = b""
    repeated: int = 0
    node: int = 0
    lasting: int = 0
    route: bytes = b""

    @property
    def why(self) -> str:
        return self.error.decode(errors="replace")


_parse_answer = parser(list(Answer()))


def batch(calls: list[bytes]) -> bytes:
    return b"".join([blob(1, b"\x08" + varint(n) + call) for n, call in enumerate(calls, 1)])


def unpack_answers(body: bytes) -> list[Answer]:
    return [Answer._make(_parse_answer(one)) for one in parse(body, [MANY])[0]]


def answers(body: bytes, count: int) -> list[Answer]:
    """Returns a response for each of `count` calls. An error of the whole batch is repeated for each call."""
    found = unpack_answers(body)
    if len(found) == 1 and found[0].code and not found[0].call_id:
        return found * count
    if len(found) != count:
        raise Malformed(f"the node sent {len(found)} responses to {count} calls")
    return found
