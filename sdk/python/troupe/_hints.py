"""Resolves type hints to objects. A hint may be a string, and may name what is defined later or imported lazily."""
import annotationlib
import builtins
import inspect
import sys
import types
import typing
from typing import Annotated, Any, Final, NewType, TypeAliasType, TypeVar, Union, get_args, get_origin

from . import _pydantic as pydantic
from ._source import cells_of

NONE = type(None)
_FORWARDREF = annotationlib.Format.FORWARDREF


def resolve(hint: Any, names: dict[str, Any], where: str, extras: bool = False) -> Any:
    """`names` are those that the hint may use. With `extras` Annotated is kept."""
    holder = type("Holder", (), {"__annotations__": {"hint": hint}})
    try:
        return typing.get_type_hints(holder, {}, names, include_extras=extras)["hint"]
    except NameError as error:
        raise _undefined(where, error) from None


def _undefined(where: str, error: NameError) -> TypeError:
    return TypeError(f"{where}: {error}; types in hints must be defined at run time, at the top of the module "
                     "or in the class")


def _is_type(value: object) -> bool:
    return isinstance(value, (type, TypeAliasType, NewType, types.ModuleType, types.LazyImportType)) or bool(
        get_origin(value))


def _unshadowed(owner: Any) -> dict[str, Any] | None:
    """Returns the hints of a class or method if a member of the class hides a type that they name, else None.

    Python looks a name up in the class first, so that it reads `date: date = None` as a field of the type None, and
    `def set(self, tags: set[str])` as a subscript of the method. The author means the types.
    """
    annotate: Any = getattr(owner, "__annotate__", None)
    if not isinstance(annotate, types.FunctionType) or (members := cells_of(annotate).get("__classdict__")) is None:
        return None
    code, fields = annotate.__code__, members.get("__dataclass_fields__", ())
    hidden = {name for name in code.co_names if (name in members or name in fields) and not _is_type(members.get(name))
              and _is_type(annotate.__globals__.get(name, getattr(builtins, name, None)))}
    if not hidden:
        return None
    cells = list(annotate.__closure__ or ())
    cells[code.co_freevars.index("__classdict__")] = types.CellType(
        {name: member for name, member in members.items() if name not in hidden})
    return annotationlib.call_annotate_function(types.FunctionType(code, annotate.__globals__, closure=tuple(cells)),
                                                _FORWARDREF, owner=owner)


def written(owner: Any) -> dict[str, Any]:
    """The hints of a function, or of a class without its bases. They may name what is not defined yet."""
    return _unshadowed(owner) or annotationlib.get_annotations(owner, format=_FORWARDREF)


def signature(function: Any) -> inspect.Signature:
    """Like inspect.signature, for a function whose hints may name what is not defined yet."""
    return inspect.signature(function, annotation_format=_FORWARDREF)


def _inner(cls: type) -> dict[str, Any]:
    return {name: value for base in reversed(cls.__mro__)
            for name, value in [(base.__name__, base), *vars(base).items()]
            if isinstance(value, (type, TypeAliasType))}


def of_field(cls: Any, name: str, extras: bool = False) -> Any:
    """Returns the hint of a data class's field, resolved in the module that declares the field."""
    field = cls.__dataclass_fields__[name]
    home = next(base for base in reversed(cls.__mro__) if vars(base).get("__dataclass_fields__", {}).get(name) is field)
    names = {**getattr(sys.modules.get(home.__module__), "__dict__", {}), **_inner(home)}
    return resolve((_unshadowed(home) or {}).get(name, field.type), names, f"{cls.__name__}.{name}", extras)


def of_function(function: Any, name: str, owner: type = object, extras: bool = False) -> Any:
    """Returns the resolved hint of a parameter, or the return hint if `name` is "return"."""
    function = inspect.unwrap(function)
    if name not in (found := written(function)):
        raise TypeError(f"{function.__qualname__}: {name} needs a type hint")
    return resolve(found[name], {**function.__globals__, **_inner(owner)}, function.__qualname__, extras)


def _aliased(alias: TypeAliasType) -> Any:
    """Returns the right side of a `type` statement."""
    try:
        return alias.__value__
    except NameError as error:
        raise _undefined(alias.__name__, error) from None


def _applied(alias: TypeAliasType, arguments: tuple[Any, ...]) -> Any:
    """Returns what `Pair[int]` stands for, given `type Pair[T] = tuple[T, T]`."""
    parameters: tuple[Any, ...] = alias.__type_params__
    if len(arguments) != len(parameters) or not all(isinstance(one, TypeVar) for one in parameters):
        raise TypeError(f"{alias.__name__}: expected plain type parameters, and one type for each")
    value, given = _aliased(alias), dict(zip(parameters, arguments))
    if isinstance(value, TypeVar):
        return given.get(value, value)
    free = getattr(value, "__parameters__", ()) if get_origin(value) else ()
    return value[tuple(given.get(one, one) for one in free)] if free else value


def choices(hint: Any) -> list[Any]:
    """The members of a union, or the hint alone; without aliases, NewType and Final."""
    origin = get_origin(hint)
    if isinstance(hint, TypeAliasType) and not pydantic.is_ours(hint):
        return choices(_aliased(hint))
    if isinstance(origin, TypeAliasType) and not pydantic.is_ours(origin):
        return choices(_applied(origin, get_args(hint)))
    if origin is Final:
        return choices(get_args(hint)[0])
    if isinstance(hint, NewType):
        return choices(hint.__supertype__)
    if origin is Union:
        return [one for member in get_args(hint) for one in choices(member)]
    return [NONE if hint is None else hint]


def bare_choices(hint: Any) -> list[Any]:
    """Like `choices`, and without Annotated."""
    return [bare for one in choices(hint)
            for bare in (bare_choices(get_args(one)[0]) if get_origin(one) is Annotated else [one])]


def is_record(hint: Any) -> bool:
    """Whether the hint is a data class or a Pydantic model, and so is written as an object."""
    return isinstance(hint, type) and not get_origin(hint) and (
        hasattr(hint, "__dataclass_fields__") or pydantic.is_model(hint) and not pydantic.is_root(hint))
