"""Generates the fast paths of a record's codec: straight code for its members, without loops or calls for scalars.

Each generated function handles only ordinary values. It passes any other value to the general function that it was
given, which converts that value or reports the error.
"""
import inspect
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _pydantic as pydantic
from ._errors import Invalid
from ._scalars import Read, Write, quote
from ._wire import varint

if TYPE_CHECKING:
    from ._codec import Member


class _Scalar(NamedTuple):
    """Source code for one type. `$` stands for a variable."""

    test: str  # is true for an ordinary value
    text: str  # its JSON, within an f-string
    pattern: str  # matches the JSON of ordinary values only
    value: str  # converts the bytes that the pattern has captured


_SCALARS = {
    int: _Scalar("type($) is int and -2**53 <= $ <= 2**53", "{$}", "(-?[1-9][0-9]{0,14}|0)", "int($)"),
    str: _Scalar("type($) is str and $.isascii()", "{quote($)}", r'"([ !#-\[\]-~]*)"', "$.decode()"),
    bool: _Scalar("type($) is bool", '{"true" if $ else "false"}', "(true|false)", '$ == b"true"'),
}
_CONVERT = """
    if not ({tests}):
        return general(v)
    try:
        {steps}
    except Invalid as error:
        error.path = "." + key + error.path
        raise"""
_MAKE = """
    try:
        return {}
    except ValueError as error:
        raise Invalid(str(error)) from error"""
_RECORD = """
    if not ({tests}):
        return general(v)
    payload = {text}.encode()
    return head + varint(len(payload)) + payload, {copy}"""
_MATCH = """
    found = match(v)
    if found is None:
        return general(v)
    [{variables}] = found.groups()
    return {result}"""


def _function(body: str, **names: Any) -> Read:
    names.update(Invalid=Invalid, quote=quote)
    exec("def unrolled(v):" + body, names)
    unrolled: Read = names["unrolled"]
    return unrolled


def _is_scalar(member: Member) -> bool:
    return member.hint in (int, str, bool)


def _test(member: Member, variable: str, source: str) -> str:
    """Returns code that assigns `source` to the variable, and is true if that is an ordinary value."""
    return _SCALARS[member.hint].test.replace("$", f"{variable} := {source}", 1).replace("$", variable)


def _variables(members: list[Member]) -> list[str]:
    return [f"m{number}" for number in range(len(members))]


def _attribute_tests(members: list[Member]) -> list[str]:
    return [_test(one, name, "v." + one.name) for name, one in zip(_variables(members), members) if _is_scalar(one)]


def _json(members: list[Member]) -> str | None:
    """Returns an f-string that joins the variables: scalars, and the JSON of other members. None for an odd key."""
    if not all(member.key.isidentifier() for member in members):
        return None
    texts = [f'"{one.key}":' + (_SCALARS[one.hint].text if _is_scalar(one) else "{$}").replace("$", name)
             for name, one in zip(_variables(members), members)]
    return "f'{{%s}}'" % ",".join(texts)


def _dict(keys: Iterable[str], values: list[str]) -> str:
    return "{%s}" % ", ".join(f"{key!r}: {value}" for key, value in zip(keys, values))


def _takes_in_order(make: Any, names: list[str]) -> bool:
    """Whether `make` is a class that takes these arguments by position too, which is twice as fast as by name."""
    init = getattr(make, "__init__")
    return (type(make) is type and getattr(make, "__new__") is object.__new__ and inspect.isfunction(init)
            and list(init.__code__.co_varnames[1:init.__code__.co_argcount]) == names)


def _made(make: Any, members: list[Member], values: list[str]) -> str:
    """Returns code that has the effect of calling `make` with the values as keyword arguments."""
    names = [member.name for member in members]
    if make is dict:
        return _dict(names, values)
    if isinstance(make, pydantic.Constructor):
        return f"make.from_fields({_dict(names, values)})"
    return "make(%s)" % ", ".join(values if _takes_in_order(make, names) else map("{}={}".format, names, values))


def reader(make: Any, members: list[Member], reads: dict[str, Read], general: Read) -> Read:
    """Returns a function that reads a parsed JSON object which has just these members."""
    steps, tests = [], ["type(v) is dict", f"len(v) == {len(members)}"]
    variables = _variables(members)
    for variable, member in zip(variables, members):
        if _is_scalar(member):
            tests.append(_test(member, variable, f"v.get({member.key!r})"))
        else:
            tests.append(f"{member.key!r} in v")
            steps.append(f"key = {member.key!r}; {variable} = reads[key](v[key])")
    return _function(_CONVERT.format(tests=" and ".join(tests), steps="; ".join(steps) or "pass")
                     + _MAKE.format(_made(make, members, variables)), make=make, reads=reads, general=general)


def writer(cls: type, members: list[Member], writes: list[Write], general: Write) -> Write:
    """Returns a function that writes an instance of `cls` as JSON."""
    if not (text := _json(members)):
        return general
    tests = ["type(v) is cls", *_attribute_tests(members)]
    steps = [f"key = {member.key!r}; m{number} = writes[{number}](v.{member.name})"
             for number, member in enumerate(members) if not _is_scalar(member)]
    return _function(_CONVERT.format(tests=" and ".join(tests), steps="; ".join(steps) or "pass")
                     + "\n    return " + text, cls=cls, writes=writes, general=general)


def copier(make: Any, members: list[Member]) -> Read | None:
    """Returns a function that copies an instance, or None unless all members are read back exactly as written."""
    if not all(map(_is_scalar, members)):
        return None
    return _function("return " + _made(make, members, ["v." + member.name for member in members]), make=make)


def recorder(make: Any, members: list[Member], head: bytes, general: Read) -> Read:
    """Returns `writer` and `copier` in one, for an event of scalars. The JSON follows `head` as field 3."""
    if not (text := _json(members)):
        return general
    body = _RECORD.format(tests=" and ".join(_attribute_tests(members)) or "True", text=text,
                          copy=_made(make, members, _variables(members)))
    return _function(body, make=make, general=general, head=head + b"\x1a", varint=varint)


def decoder(members: list[Member], keys: Iterable[str], general: Read, finish: Read | None = None) -> Read:
    """Returns a function that decodes JSON bytes to a dict with these keys, and applies `finish` to that dict.

    One regular expression parses and checks an object of scalars as the packages write it: compact and in order.
    """
    if not all(map(_is_scalar, members)):
        return general
    pattern = ",".join(f"{re.escape(quote(member.key))}:{_SCALARS[member.hint].pattern}" for member in members)
    variables = _variables(members)
    fields = _dict(keys, [_SCALARS[one.hint].value.replace("$", name) for name, one in zip(variables, members)])
    return _function(_MATCH.format(variables=", ".join(variables), result=f"finish({fields})" if finish else fields),
                     match=re.compile(rb"\{%b\}" % pattern.encode()).fullmatch, general=general, finish=finish)
