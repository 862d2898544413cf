"""Gives a step's function the values that its captured variables had when `step` was called.

Python looks a captured variable up when the function runs, which for a step is later. Each `lambda: pay(who)` of a loop
would then pay the last person. Only variables of the process manager's own functions are bound, and none that an inner
function assigns with `nonlocal`: those are meant to be shared.
"""
import dis
import functools
import sys
from collections.abc import Iterator
from types import CellType, CodeType, FrameType, FunctionType
from typing import Any, NamedTuple

from ._source import codes_in

_DEPTH_MAX = 3
_CODES_MAX = 4096


class Variable(NamedTuple):
    """A captured variable that is assigned more than once."""

    place: int  # in the function's closure
    name: str
    in_loop: bool


_variables: dict[CodeType, list[Variable]] = {}


def _assignments(code: CodeType, name: str) -> list[bool]:
    """Returns, for each assignment to the cell `name`, whether it is inside a loop."""
    ops = list(dis.get_instructions(code))
    loops = [(op.argval, op.offset) for op in ops if op.opcode in dis.hasjabs + dis.hasjrel and op.argval < op.offset]
    return [any(start <= op.offset <= end for start, end in loops)
            for op in ops if op.opname in ("STORE_DEREF", "DELETE_DEREF") and op.argval == name]


def _callers() -> Iterator[CodeType]:
    """Yields the code of the running coroutine and of what it has called, up to the event loop."""
    frame: FrameType | None = sys._getframe()
    while frame and frame.f_globals.get("__name__") not in ("asyncio.events", "troupe._run_loop"):
        yield frame.f_code
        frame = frame.f_back


def _find_variables(code: CodeType, root: CodeType) -> list[Variable]:
    # The innermost function that defines the variable owns it, and comes last in this list.
    around = sorted({one for outer in (root, *_callers()) for one in codes_in(outer) if code in codes_in(one)},
                    key=lambda one: -len(list(codes_in(one))))
    found = []
    for place, name in enumerate(code.co_freevars):
        owner = next((one for one in reversed(around) if name in one.co_cellvars and one != code), None)
        if owner is None or any(name in inner.co_freevars and _assignments(inner, name) for inner in codes_in(owner)):
            continue
        assigned = _assignments(owner, name)
        is_parameter = name in owner.co_varnames[:owner.co_argcount + owner.co_kwonlyargcount]
        if any(assigned) or len(assigned) + is_parameter > 1:
            found.append(Variable(place, name, any(assigned)))
    return found


class Captured:
    """A function, with the present values of the variables that may be assigned again before it runs."""

    def __init__(self, function: FunctionType, values: dict[Variable, Any], inner: dict[int, Captured]) -> None:
        self.function, self.values, self._inner = function, values, inner
        self.changed = ""
        """The name of a variable that had another value by the time of `bound`."""

    def bound(self) -> FunctionType:
        """Returns a copy of the function that sees those values."""
        old = self.function
        cells = list(old.__closure__ or ())
        for variable, value in self.values.items():
            has_changed = _contents(cells[variable.place]) is not value
            if has_changed:
                self.changed = variable.name
            if variable.in_loop or has_changed:
                cells[variable.place] = _cell(value)
        for place, inner in self._inner.items():
            cells[place] = _cell(inner.bound())
            self.changed = self.changed or inner.changed
        new = FunctionType(old.__code__, old.__globals__, old.__name__, old.__defaults__, tuple(cells))
        new.__kwdefaults__ = old.__kwdefaults__
        return new


_UNASSIGNED = object()
_cell: Any = CellType


def _contents(cell: CellType) -> Any:
    try:
        return cell.cell_contents
    except ValueError:
        return _UNASSIGNED


def capture(function: Any, root: CodeType, depth: int = 0) -> Captured | None:
    """Returns None if there is nothing to bind. `root` is the code of the process manager's function."""
    if type(function) is not FunctionType or not function.__closure__ or depth > _DEPTH_MAX:
        return None
    variables = _variables.get(function.__code__)
    if variables is None:
        if len(_variables) == _CODES_MAX:
            _variables.clear()
        variables = _variables[function.__code__] = _find_variables(function.__code__, root)
    contents = list(map(_contents, function.__closure__))
    values = {one: contents[one.place] for one in variables if contents[one.place] is not _UNASSIGNED}
    inner = {place: found for place, value in enumerate(contents)
             if type(value) is FunctionType and (found := capture(value, root, depth + 1))}
    return Captured(function, values, inner) if values or inner else None


def unwrap_partial(function: Any, args: tuple[Any, ...]) -> tuple[Any, tuple[Any, ...], dict[str, Any]]:
    """Returns the function inside a `functools.partial`, with all its arguments."""
    if type(function) is functools.partial:
        return function.func, function.args + args, function.keywords
    return function, args, {}
