"""Resolves type hints, including hints written as strings, to objects. Supports `X | Y` on Python 3.9 too."""
import ast
import inspect
import sys
import types
import typing
from typing import Annotated, Any, Final, Union, get_args, get_origin

from . import _pydantic as pydantic

NONE = type(None)


class _Unions(ast.NodeTransformer):
    def visit_BinOp(self, node: ast.BinOp) -> ast.AST:
        if not isinstance(node.op, ast.BitOr):
            return node
        both = ast.Tuple([self.visit(node.left), self.visit(node.right)], ast.Load())
        return ast.Subscript(ast.Name("_troupe_union", ast.Load()), both, ast.Load())


def resolve(hint: Any, names: dict[str, Any], where: str, extras: bool = False) -> Any:
    """`names` are those that the hint may use. With `extras` Annotated is kept."""
    try:
        while isinstance(hint, str):
            tree = ast.fix_missing_locations(_Unions().visit(ast.parse(hint, mode="eval")))
            hint = eval(compile(tree, where, "eval"), {"_troupe_union": Union}, names)
        holder = type("Holder", (), {"__annotations__": {"hint": _referring(hint)}})
        return typing.get_type_hints(holder, {}, names, include_extras=extras)["hint"]
    except NameError as error:
        raise undefined(where, error) from None


def _referring(hint: Any) -> Any:
    """Before Python 3.11, the name in `list["Line"]` is only resolved if it is a ForwardRef."""
    origin, args = get_origin(hint), get_args(hint)
    if sys.version_info >= (3, 11) or origin in (None, typing.Literal):
        return hint
    count = 1 if origin is Annotated else len(args)
    new = (*(typing.ForwardRef(arg) if isinstance(arg, str) else _referring(arg) for arg in args[:count]),
           *args[count:])
    generic: Any = Union if origin is getattr(types, "UnionType", Union) else origin
    return hint if new == args else generic[new]


def undefined(where: str, error: NameError) -> TypeError:
    return TypeError(f"{where}: {error}; types in hints must be defined at run time, at the top of the module "
                     "or in the class")


def written(owner: Any) -> dict[str, Any]:
    """The hints of a function, or of a class without its bases. They may name what is not defined yet."""
    if sys.version_info >= (3, 14):
        import annotationlib
        return annotationlib.get_annotations(owner, format=annotationlib.Format.FORWARDREF)
    return dict(vars(owner).get("__annotations__", {}) if isinstance(owner, type) else owner.__annotations__)


def _inner(cls: type) -> dict[str, Any]:
    return {name: value for base in reversed(cls.__mro__)
            for name, value in [(base.__name__, base), *vars(base).items()] if isinstance(value, type)}


def of_field(cls: Any, name: str, extras: bool = False) -> Any:
    """Returns the hint of a data class's field, resolved in the module that declares the field."""
    field = cls.__dataclass_fields__[name]
    home = next(base for base in reversed(cls.__mro__) if vars(base).get("__dataclass_fields__", {}).get(name) is field)
    names = {**getattr(sys.modules.get(home.__module__), "__dict__", {}), **_inner(home)}
    return resolve(field.type, names, f"{cls.__name__}.{name}", extras)


def of_model_field(cls: type, field: pydantic.Field) -> Any:
    """Pydantic has resolved the hint, except for what `_referring` describes."""
    if _referring(field.hint) is field.hint:
        return field.hint
    names = {name: value for base in reversed(cls.__mro__) if field.name in written(base)
             for name, value in getattr(sys.modules.get(base.__module__), "__dict__", {}).items()}
    return resolve(field.hint, {**names, **_inner(cls)}, f"{cls.__name__}.{field.name}", extras=True)


def of_function(function: Any, name: str, owner: type = object, extras: bool = False) -> Any:
    """Returns the resolved hint of a parameter, or the return hint if `name` is "return"."""
    function = inspect.unwrap(function)
    if name not in (found := written(function)):
        raise TypeError(f"{function.__qualname__}: {name} needs a type hint")
    return resolve(found[name], {**function.__globals__, **_inner(owner)}, function.__qualname__, extras)


def choices(hint: Any) -> list[Any]:
    """The members of a union, or the hint alone; without aliases, NewType and Final."""
    if type(hint).__name__ == "TypeAliasType" and not pydantic.is_ours(hint):
        return choices(hint.__value__)
    if get_origin(hint) is Final:
        return choices(get_args(hint)[0])
    if hasattr(hint, "__supertype__"):
        return choices(hint.__supertype__)
    if get_origin(hint) in (Union, getattr(types, "UnionType", Union)):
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
