"""Defines `register_type`, which gives a class of the user's own a form in JSON."""
from collections.abc import Callable
from typing import Any, NamedTuple

from ._scalars import SCALARS


class Custom(NamedTuple):
    hint: Any
    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]


REGISTERED: dict[Any, Custom] = {}
IN_USE: set[Any] = set()  # classes that have a codec already


def register_type[T, J](cls: type[T], written_as: type[J], *, encode: Callable[[T], J],
                        decode: Callable[[J], T]) -> None:
    """Lets fields and parameters have the type `cls`, whose values must be immutable.

    `written_as` is any supported type, such as `str`. `encode` converts a value to that type. `decode` converts it
    back, and raises `ValueError` for bad input. Call this function once, where the class is defined or imported:

        register_type(Fraction, str, encode=str, decode=Fraction)
    """
    if not isinstance(cls, type) or not callable(encode) or not callable(decode):
        raise TypeError(f"register_type: expected a class and two functions, found {cls!r:.80}, {encode!r:.80} and "
                        f"{decode!r:.80}")
    where = f"register_type({cls.__name__})"
    if cls in {*SCALARS, *REGISTERED, tuple, frozenset, written_as}:
        raise TypeError(f"{where}: the type has a form in JSON already")
    if cls in IN_USE:
        raise TypeError(f"{where}: an aggregate uses the type already; register it right after its definition")
    equals: object = cls.__eq__
    if equals is object.__eq__ or cls.__hash__ is None:
        raise TypeError(f"{where}: the class must be an immutable value, with __eq__ and __hash__; for a mutable "
                        "object use a data class")
    REGISTERED[cls] = Custom(written_as, encode, decode)
