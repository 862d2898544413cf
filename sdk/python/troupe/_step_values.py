"""Hashes the arguments of a step, and stores a result that has no type hint and is not plain JSON."""
import copy
import dataclasses
import enum
import functools
import hashlib
import importlib
import sys
from pathlib import Path, PurePath
from typing import Any

from . import _hints as hints
from . import _pydantic as pydantic
from ._codec import Codec, Schema
from ._custom import REGISTERED
from ._scalars import FORMATS, SCALARS, dumps, expected

_DEPTH_MAX = 32
_PLAIN = frozenset((type(None), bool, int, float, str, bytes))
_SCALARS: dict[str, Any] = {cls.__name__: cls for cls in (*FORMATS, bytes)}
_COLLECTIONS: dict[str, Any] = {"set": set, "frozenset": frozenset, "tuple": tuple}


@functools.lru_cache(256)
def codec_of(hint: Any) -> Codec:
    return Schema(strict=False).codec(hint, "the result")


def describe(value: Any, outer: tuple[int, ...] = ()) -> str:
    """Returns a text that is the same in every process for the same data.

    An object that is not data, such as a client, has no text. A field with its default value is left out, so that a
    class can gain a field while runs are open. `outer` has the ids of the objects that contain the value.
    """
    cls = type(value)
    if cls in _PLAIN:
        return repr(value)
    if id(value) in outer or len(outer) == _DEPTH_MAX:
        return ""
    inner = functools.partial(describe, outer=(*outer, id(value)))
    if isinstance(value, enum.Enum):
        return str(value.name)
    if isinstance(value, (list, tuple)):
        return "[%s]" % ",".join(map(inner, value))
    if isinstance(value, (set, frozenset)):
        return "{%s}" % ",".join(sorted(map(inner, value)))
    if isinstance(value, dict):
        return "{%s}" % ",".join(sorted(f"{inner(key)}:{inner(item)}" for key, item in value.items()))
    if cls in REGISTERED:
        return inner(REGISTERED[cls].encode(value))
    if dataclasses.is_dataclass(cls):
        defaults = {field.name: field.default for field in dataclasses.fields(cls)}
    elif pydantic.is_model(cls):
        defaults = {name: field.default for name, field in cls.model_fields.items()}
    else:
        return str(value) if isinstance(value, (*FORMATS, PurePath, str, int, float)) else ""
    return "(%s)" % ",".join(f"{name}={text}" for name in sorted(defaults)
                             if (text := inner(getattr(value, name, None))) != inner(defaults[name]))


def copy_data(value: Any, outer: tuple[int, ...] = ()) -> Any:
    """Copies what `describe` takes for data. Other objects, such as a client, are shared."""
    cls = type(value)
    if cls in _PLAIN or id(value) in outer or len(outer) == _DEPTH_MAX:
        return value
    outer = (*outer, id(value))
    if cls in (list, tuple):
        return cls([copy_data(item, outer) for item in value])
    if cls is frozendict:
        return frozendict({key: copy_data(item, outer) for key, item in value.items()})
    if isinstance(value, (set, bytearray)):
        return copy.copy(value)
    if isinstance(value, dict):
        twin: Any = copy.copy(value)
        for key, item in value.items():
            if (copied := copy_data(item, outer)) is not item:
                twin[key] = copied
        return twin
    if dataclasses.is_dataclass(cls) or pydantic.is_model(cls):
        twin = copy.copy(value)
        for name in cls.model_fields if pydantic.is_model(cls) else [one.name for one in dataclasses.fields(cls)]:
            if hasattr(value, name):
                object.__setattr__(twin, name, copy_data(getattr(value, name), outer))
        return twin
    return value


def copy_arguments(args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Returns `args` itself if all of them are immutable scalars."""
    return args if _PLAIN.issuperset(map(type, args)) else tuple(map(copy_data, args))


def digest_of(args: tuple[Any, ...]) -> bytes:
    return hashlib.blake2b(",".join(map(describe, args)).encode(errors="replace"), digest_size=16).digest()


def _class_named(name: str) -> Any:
    """Finds a class among the modules that this program imports, also lazily. Returns None if there is none."""
    module, _, path = name.partition(":")
    if module in sys.lazy_modules:
        importlib.import_module(module)
    found = functools.reduce(lambda owner, part: getattr(owner, part, None), path.split("."), sys.modules.get(module))
    return found if isinstance(found, type) else None


def write_tagged(value: Any, classes: list[str], is_key: bool = False) -> str:
    """Returns JSON in which each object is `{TYPE: CONTENT}`. Adds the user's classes that it names to `classes`."""
    def each(items: Any, is_key: bool) -> str:
        return "[%s]" % ",".join(write_tagged(item, classes, is_key) for item in items)

    cls: Any = Path if isinstance(value, Path) else type(value)
    if cls in _SCALARS.values():
        return '{"%s":%s}' % (cls.__name__, SCALARS[cls][2](value))
    if cls in (set, frozenset) or is_key and isinstance(value, tuple):
        return '{"%s":%s}' % (cls.__name__ if cls in (set, frozenset) else "tuple", each(value, True))
    if isinstance(value, (list, tuple)):
        return each(value, False)
    if isinstance(value, (dict, frozendict)):
        return '{"dict":[%s,%s]}' % (each(value, True), each(value.values(), False))
    if isinstance(value, (enum.Enum, PurePath)) or hints.is_record(cls) or cls in REGISTERED:
        name = f"{'pathlib' if isinstance(value, PurePath) else cls.__module__}:{cls.__qualname__}"
        if _class_named(name) is not cls:
            raise expected("a JSON value, or an instance of a class at the top of a module", value)
        if not isinstance(value, PurePath):
            classes.append(cls.__name__)
        return "{%s:%s}" % (dumps(name), codec_of(cls).write(value))
    return dumps(value)


def read_tagged(value: Any) -> Any:
    """Reverses `write_tagged`, from parsed JSON."""
    if isinstance(value, list):
        return list(map(read_tagged, value))
    if not isinstance(value, dict):
        return codec_of(Any).read(value)
    (tag, content), = value.items()
    if tag == "dict":
        return dict(zip(*read_tagged(content)))
    if tag in _COLLECTIONS:
        return _COLLECTIONS[tag](read_tagged(content))
    cls = _SCALARS.get(tag) or _class_named(tag)
    if cls is None:
        raise ValueError(f"this program has no class {tag}")
    return codec_of(cls).read(content)
