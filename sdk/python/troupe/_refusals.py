"""Carries the class and the fields of a refusal to its caller.

They follow the reason in the error text, as in `only 5 left [InsufficientFunds {"balance":5}]`. Every node stores that
text and every client shows it, whereas a reply has to match the command's reply type.
"""
import contextlib
import functools
import importlib
import inspect
import itertools
import re
import sys
from collections.abc import Callable, Iterator
from typing import Any

from . import _hints as hints
from . import _slips as slips
from ._codec import Codec, Schema
from ._errors import NamedRefusal, Refused
from ._scalars import dumps, loads, plain_stored
from ._source import loaded

_TEXT_MAX = 396  # bytes that a node keeps of a worker's error text
_REASON_MIN = 40  # bytes of a reason that are kept at the cost of fields
_NO_KIND = "Refused"
_SUFFIX = re.compile(r"(.*) \[(\w+) (\{.*\})\]", re.S)


def _make_codec(cls: type, name: str) -> Codec:
    """Returns the codec of a field, from its hint in the class or else in the constructor."""
    hint, where = Any, f"{cls.__name__}.{name}"
    owner = next((base for base in cls.__mro__ if base is not Refused and name in hints.written(base)), None)
    constructor = inspect.getattr_static(cls, "__init__")
    if owner:
        hint = hints.resolve(hints.written(owner)[name], getattr(sys.modules.get(owner.__module__), "__dict__", {}),
                             where)
    elif inspect.isfunction(constructor) and name in hints.written(constructor):
        hint = hints.of_function(constructor, name, cls)
    return Schema(strict=False).codec(hint, where)


_codec: Callable[[type, str], Codec] = functools.lru_cache(1024)(_make_codec)


def reason_of(refusal: Refused) -> str:
    own = type(refusal).__str__ is not Exception.__str__ or not isinstance(refusal, NamedRefusal)
    return str(refusal if own else refusal.reason) or kind_of(refusal) or "refused"


def kind_of(refusal: Refused) -> str:
    """Returns the kind, also if the class has a field of its own with that name."""
    return type(refusal).__name__ if isinstance(refusal, NamedRefusal) else refusal._foreign[0]


def written_fields(refusal: Refused) -> dict[str, str]:
    """Returns each field as JSON. A field that cannot be written is reported and left out."""
    written = {}
    for name, value in refusal._fields().items():
        try:
            written[name] = _codec(type(refusal), name).write(value)
        except (TypeError, ValueError) as error:
            slips.report(f"{kind_of(refusal)}.{name} does not reach the caller: {error}; give the field a type hint "
                         "that fits, or a name that starts with an underscore")
    return written


def as_object(fields: dict[str, str]) -> str:
    return "{%s}" % ",".join(f"{dumps(name)}:{value}" for name, value in fields.items())


def _split(text: str) -> tuple[str, str, dict[str, Any]]:
    """Returns the reason, the kind and the fields."""
    if text.endswith("}]") and (found := _SUFFIX.fullmatch(text)):
        try:
            return found[1], found[2], loads(found[3].encode())
        except (ValueError, RecursionError):
            pass
    return text, "", {}


def text_of(refusal: Refused) -> str:
    """Returns the error text that a worker sends."""
    reason, kind = reason_of(refusal), kind_of(refusal)
    start = reason.encode(errors="backslashreplace")
    # A reason may quote the caller's input, which must not pass for a kind, even once it is cut.
    if not kind and not (_split(reason)[1] or len(start) > _TEXT_MAX and b" [" in start):
        return reason
    kind, fields = kind or _NO_KIND, written_fields(refusal) if kind else {}
    while True:
        suffix = " [%s %s]" % (kind, as_object(fields).replace(" [", " \\u005b"))
        room = _TEXT_MAX - len(suffix.encode())
        if room >= min(len(start), _REASON_MIN) or not fields:
            return start[:max(room, 1)].decode(errors="ignore") + suffix
        name = max(fields, key=lambda one: len(fields[one]))
        del fields[name]
        slips.report(f"{kind}.{name} does not reach the caller: a refusal has at most {_TEXT_MAX} bytes with its "
                     "fields as JSON; put large values into its reply")


def _subclasses(base: type[Refused]) -> Iterator[type[Refused]]:
    for cls in base.__subclasses__():
        yield cls
        yield from _subclasses(cls)


def _class_named(kind: str, origin: Any) -> type[Refused] | None:
    """Finds the subclass of NamedRefusal among those that this program has defined. That includes a
    `lazy import` of the class, or of what `origin` names. Nothing else is imported.

    Of several with one name, the class nearest to `origin`, the function that refused, is taken.
    """
    origin = inspect.unwrap(origin)
    module, qualname = getattr(origin, "__module__", None) or "", getattr(origin, "__qualname__", "")
    names = getattr(origin, "__globals__", {})
    for name in origin.__code__.co_names if inspect.isfunction(origin) else ():
        loaded(names.get(name))
    for name in [one for one in list(sys.lazy_modules) if one.endswith("." + kind)]:
        with contextlib.suppress(Exception):  # The code that uses the name will fail in the same way.
            importlib.import_module(name.removesuffix("." + kind))

    def nearness(cls: type) -> tuple[int, bool, int]:
        scope = cls.__qualname__.rpartition(".")[0]
        shared = itertools.takewhile(lambda pair: pair[0] == pair[1], zip(cls.__module__.split("."), module.split(".")))
        return (len(scope) if cls.__module__ == module and qualname.startswith(scope + ".") else 0,
                loaded(names.get(kind)) is cls, len(list(shared)))

    # A class that was defined again, as @dataclass(slots=True) does, replaces the earlier one.
    found = {(cls.__module__, cls.__qualname__): cls for cls in _subclasses(NamedRefusal) if cls.__name__ == kind}
    best = sorted(found.values(), key=nearness, reverse=True)
    if len(best) > 1 and nearness(best[0]) == nearness(best[1]):
        slips.report(f"the refusal {kind} arrives as a plain Refused, because {best[0].__module__} and "
                     f"{best[1].__module__} both define that name; rename one")
        return None
    return best[0] if best else None


def rebuild(reason: str, kind: str, fields: dict[str, Any], origin: Any) -> Refused:
    """Returns the refusal as an instance of its class, without calling the constructor, whose parameters are free."""
    cls = _class_named(kind, origin) if kind else None
    if cls is None:
        refusal = Refused(reason)
        if kind:
            refusal._foreign = kind, plain_stored(fields)
        return refusal
    refusal = cls.__new__(cls)
    Exception.__init__(refusal, reason)
    vars(refusal).update(reason=reason, reply=None)
    for name, value in fields.items():
        if name.startswith("_") or name in ("args", *Refused._OWN) or callable(getattr(cls, name, None)):
            continue
        try:
            object.__setattr__(refusal, name, _codec(cls, name).read(value))
        except (TypeError, ValueError, AttributeError) as error:  # The worker may run another release.
            slips.report(f"the field {kind}.{name} of a refusal cannot be read, and is left out: {error}")
    return refusal


def parse(text: str, origin: Any = None) -> Refused:
    """Returns the refusal that `text_of` wrote. `origin` is the command's or query's function, if it is known."""
    reason, kind, fields = _split(text)
    return rebuild(reason, "" if kind == _NO_KIND and not fields else kind, fields, origin)
