"""`mapper`, which lets inlets and outlets call a function. To a node it is an aggregate without events."""
import inspect
import json
import types
from collections.abc import Callable
from decimal import Decimal
from typing import Any, ClassVar

from ._aggregate import Aggregate, Command, Reply, checked_id, command
from ._model import checked_name
from ._scalars import dumps_typed, quote

Map = Callable[[dict[str, Any]], object]


def _fraction(text: str) -> float | Decimal:
    number, exact = float(text), Decimal(text)
    return number if exact in (Decimal(repr(number)), Decimal(f"{number:.17g}")) else exact


_parse = json.JSONDecoder(parse_float=_fraction).decode


def _print(result: object) -> str:
    if isinstance(result, tuple) and len(result) == 2 and isinstance(sent := result[1], Command):
        entity = quote(f"{sent.type}/{checked_id(result[0])}")
        return f'{{"entity":{entity},"command":{quote(sent.name)},"data":{sent.payload.decode()}}}'
    if result is not None and not isinstance(result, dict):
        raise TypeError(f"a mapper returns a dict, an id and a command, or None; found {type(result).__name__}")
    return dumps_typed(result)


class Mapper(Aggregate):
    """The base class of what `mapper` returns."""

    function: ClassVar[Map]
    """The decorated function, for tests."""

    @command
    def map(self, json: str) -> Reply[dict[str, str], None]:
        return Reply({"json": _print(type(self).function(_parse(json)))})


Mapper._troupe_name = ""  # It is no type of the user's program.


def mapper(function: Map) -> type[Mapper]:
    """Makes a function available to `--mapper` of inlets and outlets, under its own name. Pass the result to `run`.

        @mapper
        def payments(message):
            return message["key"], Order.pay(message["value"]["amount"])

    It gets a message or an event as a dict, in which a fraction that a float would round is a `Decimal`. It returns
    None to leave that out. It may be called several times for one input, so it must depend on nothing else.
    """
    if not callable(function) or inspect.iscoroutinefunction(function):
        raise TypeError(f"mapper: expected a function that is not async, found {function!r:.80}")
    name = checked_name(getattr(function, "__name__", ""), r"[a-z][a-z0-9_-]{0,31}", "a mapper")
    members = {"__module__": __name__, "function": staticmethod(function), "_troupe_code": (function,)}
    return types.new_class(name, (Mapper,), {"name": name}, lambda namespace: namespace.update(members))
