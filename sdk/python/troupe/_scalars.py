"""Reads and writes JSON text and scalar values. No value of a call is rounded, guessed or turned into null."""
import base64
import dataclasses
import enum
import json
import math
import re
import reprlib
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from . import _pydantic as pydantic
from ._errors import Invalid

Read = Callable[[Any], Any]  # parsed JSON to a value
Write = Callable[[Any], str]  # a value to JSON text
quote: Write = getattr(json.encoder, "encode_basestring")
_SAFE = 1 << 53
_TIME = re.compile(r"(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?:(:\d\d)(?:[.,](\d{1,6})0*)?)?"
                   r"(Z|[+-]\d\d(?:[0-5]\d|:[0-5]\d(?::\d\d)?)?)")
_BELOW_MICROSECONDS = re.compile(r"(?<=[.,]\d{6})\d+", re.ASCII)
_CLOCK = re.compile(r"(\d\d:\d\d)(?:(:\d\d)(?:\.(\d{1,6})0*)?)?(Z|[+-]\d\d:[0-5]\d)?")
_SPAN = re.compile(r"(-?)P(?=.)(?:(\d{1,9})D)?(?:T(?=.)(?:(\d{1,9})H)?(?:(\d{1,9})M)?"
                   r"(?:(\d{1,12})(?:\.(\d{1,6})0*)?S)?)?")


class _Written(float):
    """A number with a point or an exponent. It keeps its digits until the type of its field is known."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __repr__(self) -> str:
        return self.text


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        for name, _ in pairs:
            if name not in found:
                raise Invalid("given twice", name[:64])
            del found[name]
    return found


_decode = json.JSONDecoder(parse_float=_Written, object_pairs_hook=_object).raw_decode

# For what a node has stored, which was checked when it was written: the value at an index, and the index after it.
scan = getattr(json.JSONDecoder(parse_float=_Written), "scan_once")


def loads(payload: bytes) -> Any:
    try:
        text = payload.decode().strip("\ufeff \t\r\n\x1a") or "{}"
        value, end = _decode(text)
    except Invalid:
        raise
    except (ValueError, RecursionError) as error:
        raise Invalid(f"malformed JSON: {error}") from None
    if end < len(text):
        raise Invalid(f"malformed JSON: more follows at character {end}")
    return value


def expected(what: str, found: object) -> Invalid:
    shown = json.dumps(found) if found is None or isinstance(found, bool) else reprlib.repr(found)
    return Invalid(f"expected {what}, found {shown}")


def _exact(value: object) -> Decimal:
    try:
        return Decimal(repr(value))
    except ArithmeticError:
        raise expected("a number within the range of Decimal", value) from None


def read_str(value: Any) -> str:
    if type(value) is not str:
        if isinstance(value, enum.Enum):  # It would come back as a str, which prints differently.
            raise Invalid(f"expected text, found {type(value).__name__}.{value.name}; pass its .value, or use "
                          f"{type(value).__name__} as the hint")
        raise expected("text", value)
    if not value.isascii() and re.search("[\ud800-\udfff]", value):
        raise expected("text without lone surrogates", value)
    return value


def _write_str(value: Any) -> str:
    return quote(value if type(value) is str and value.isascii() else read_str(value))


def _read_bool(value: Any) -> bool:
    if type(value) is not bool:
        raise expected("true or false", value)
    return value


def _read_int(value: Any) -> int:
    if type(value) is int and -1 << 63 <= value < 1 << 63:
        return value
    if (type(value) is str and re.fullmatch(r"-?[0-9]{1,19}", value)
            or isinstance(value, float) and abs(value) < _SAFE and _exact(value) == int(value)):
        return _read_int(int(value))
    is_large = isinstance(value, float) and abs(value) >= _SAFE
    raise expected("an integer in plain digits from 2^53 on" if is_large else "an integer of 64 bits", value)


def _write_int(value: Any) -> str:
    if type(value) is not int:
        raise expected("an int", value)
    return f"{value}" if -_SAFE <= value <= _SAFE else f'"{_read_int(value)}"'


def _read_float(value: Any) -> float:
    if isinstance(value, float) and math.isfinite(value):
        if value or type(value) is not _Written or not _exact(value):
            return float(value)
    elif type(value) is int and abs(value) < 1e308 and value in (float(value), _exact(float(value))):
        return float(value)
    raise expected("a finite number that a float can hold", value)


def _unrounded(value: float) -> float:
    if type(value) is _Written and any(_exact(value).as_tuple().digits[17:]):
        raise expected("a number of 17 digits at most", value)
    return _read_float(value)


def _unrounded_or_written(value: float) -> float:
    try:
        return _unrounded(value)
    except Invalid:
        return value


def plain(value: Any, number: Read = _unrounded) -> Any:
    """A copy of any JSON value, made of Python's own types. `number` reads the floats in it."""
    if value is None or type(value) in (bool, int):
        return value
    if isinstance(value, str):
        return read_str(value)
    if isinstance(value, float):
        return number(value)
    place: Any = None
    try:
        if isinstance(value, (list, tuple)):
            return [plain(value[(place := index)], number) for index in range(len(value))]
        if isinstance(value, (dict, frozendict)):
            return {read_str(place := name): plain(item, number) for name, item in value.items()}
    except Invalid as error:
        error.path = (f".{ascii(place)[1:-1]:.64}" if isinstance(place, str) else f"[{place!r:.64}]") + error.path
        raise
    raise expected("a JSON value", value)


def plain_stored(value: Any) -> Any:
    """Takes the nearest float of a number. Java stores all its digits, and a stored event must be read."""
    return plain(value, lambda number: _read_float(float(number)))


def plain_for_upcast(value: Any) -> Any:
    """Keeps the digits of a number that no float holds, because its field may turn out to be a Decimal."""
    return plain(value, _unrounded_or_written)


def dumps(value: Any) -> str:
    return json.dumps(plain(value), ensure_ascii=False, separators=(",", ":"))


def dumps_typed(value: Any) -> str:
    """`dumps` that also takes enums, data classes, Pydantic models and the scalars of SCALARS."""
    def simple(part: Any) -> Any:
        if isinstance(part, enum.Enum):
            return part.value if type(part.value) is str else part.name
        if dataclasses.is_dataclass(type(part)):
            return {field.name: simple(getattr(part, field.name)) for field in dataclasses.fields(part)}
        if pydantic.is_model(type(part)):
            return pydantic.dump(part)
        if isinstance(part, (dict, frozendict)):
            return {simple(key): simple(item) for key, item in part.items()}
        if isinstance(part, (list, tuple)):
            return list(map(simple, part))
        cls = next((cls for cls in (*FORMATS, bytes) if isinstance(part, cls)), None)
        return SCALARS[cls][2](part)[1:-1] if cls else part
    try:
        return dumps(value)
    except Invalid:
        return dumps(simple(value))


def _datetime(text: str) -> datetime:
    if not _TIME.fullmatch(text := text.upper()):
        raise ValueError
    return datetime.fromisoformat(text)


def _time(text: str) -> time:
    if re.search("[zZ+-]", text):
        return _datetime(f"2000-01-01T{text}").timetz()
    return _datetime(f"2000-01-01T{text}Z").time()


def _write_time(value: time) -> str:
    if value.tzinfo and value.utcoffset() is None:
        raise expected("a time without a zone, or with a fixed offset", value)
    return value.isoformat()


def _timedelta(text: str) -> timedelta:
    sign, *parts, fraction = _SPAN.findall(text.upper())[0]
    days, hours, minutes, seconds = (int(part or 0) for part in parts)
    span = timedelta(days, seconds, int(f"{fraction:0<6}"), hours=hours, minutes=minutes)
    return -span if sign else span


def _write_timedelta(value: timedelta) -> str:
    span = abs(value)
    seconds = f"{span.seconds % 60}.{span.microseconds:06}".rstrip("0").rstrip(".")
    parts = (span.seconds // 3600, "H"), (span.seconds // 60 % 60, "M"), (seconds, "S")
    clock = "".join(f"{count}{unit}" for count, unit in parts if count not in (0, "0"))
    return ("-P" if value.days < 0 else "P") + (f"{span.days}D" if span.days else "") + (
        "T" + clock if clock else "" if span.days else "T0S")


def _bytes(text: str) -> bytes:
    return base64.b64decode(text.replace("-", "+").replace("_", "/") + "=" * (-len(text) % 4), validate=True)


def _as_text(cls: type, what: str, pattern: str, parse: Read, show: Write) -> tuple[str, Read, Write]:
    fits = re.compile(pattern, re.ASCII | re.IGNORECASE).fullmatch

    def read(value: Any) -> Any:
        text = repr(value) if cls is Decimal and isinstance(value, (int, float)) else value
        try:
            if type(text) is str and fits(text.strip()):
                return parse(text.strip())
        except (ValueError, ArithmeticError):
            pass
        raise expected(what, value)

    def write(value: Any) -> str:
        if not isinstance(value, cls):
            raise expected(cls.__name__, value)
        text = show(value)
        if not fits(text):
            raise expected(what, text)
        return f'"{text}"'

    return "bytes" if cls is bytes else "string", read, write


FORMATS = {Decimal: "decimal", UUID: "uuid", datetime: "date-time", date: "date", time: "time", timedelta: "duration"}
# The name by which nodes know a type, and how it is read and written.
SCALARS: dict[Any, tuple[str, Read, Write]] = {
    str: ("string", read_str, _write_str),
    int: ("int64", _read_int, _write_int),
    bool: ("bool", _read_bool, lambda value: "true" if _read_bool(value) else "false"),
    float: ("double", _read_float, lambda value: repr(_read_float(value))),
    Any: ("any", plain, dumps),
    object: ("any", plain, dumps),
    bytes: _as_text(bytes, "base64", r"[\w+/-]*={0,2}", _bytes, lambda value: base64.b64encode(value).decode()),
    Decimal: _as_text(Decimal, 'a decimal such as "12.50"', r"[+-]?(\d+(\.\d*)?|\.\d+)(E[+-]?\d{1,4})?", Decimal, str),
    UUID: _as_text(UUID, "a UUID", r"[\dA-F]{8}(-?[\dA-F]{4}){3}-?[\dA-F]{12}", UUID, str),
    date: _as_text(date, 'a date such as "2030-01-31"', r"\d{4}-\d\d-\d\d", date.fromisoformat, str),
    datetime: _as_text(datetime, 'a time with its zone, to microseconds at most, such as "2030-01-31T12:00:00Z"',
                       _TIME.pattern, _datetime, datetime.isoformat),
    time: _as_text(time, 'a time of day such as "09:30:00"', _CLOCK.pattern, _time, _write_time),
    timedelta: _as_text(timedelta, 'a duration in days, hours, minutes and seconds, such as "P1DT2H30M"',
                        _SPAN.pattern, _timedelta, _write_timedelta),
}


def read_stored_time(value: Any) -> Any:
    """Cuts off the digits that a datetime cannot hold. .NET and Go write them, and a stored event must be read."""
    return SCALARS[datetime][1](_BELOW_MICROSECONDS.sub("", value) if type(value) is str else value)
