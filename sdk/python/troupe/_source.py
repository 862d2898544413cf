"""Finds the syntax trees of loaded functions, and the part of a function that runs for one event class."""
from __future__ import annotations

import ast
import builtins
import contextlib
import copy
import functools
import linecache
import operator
import warnings
from collections import Counter
from collections.abc import Callable, Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any

_COMPARISONS: dict[type, Callable[[Any, Any], bool]] = {
    ast.Is: operator.is_, ast.IsNot: operator.is_not, ast.Eq: operator.eq, ast.NotEq: operator.ne,
    ast.In: lambda item, items: item in items, ast.NotIn: lambda item, items: item not in items}


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """The code object and all that are nested in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


class File:
    def __init__(self, text: str) -> None:
        self.codes: set[CodeType] = set()
        self.functions: dict[tuple[str, int], list[Any]] = {}  # by name and first line
        self.assignments: dict[str, list[ast.AST]] = {}  # the right sides of those outside of functions and classes
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")
                tree = ast.parse(text)
                self.codes = set(codes_in(compile(text, "", "exec", dont_inherit=True)))
        except (SyntaxError, ValueError):
            return
        for node in ast.walk(tree):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
                line = min(one.lineno for one in [node, *node.decorator_list])
                self.functions.setdefault((node.name, line), []).append(node)
            elif isinstance(node, ast.Lambda):
                self.functions.setdefault(("<lambda>", node.lineno), []).append(node)
        nodes: list[Any] = [tree]
        for node in nodes:
            if isinstance(node, (ast.Assign, ast.AnnAssign)) and node.value:
                for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                    if isinstance(target, ast.Name):
                        self.assignments.setdefault(target.id, []).append(node.value)
            elif not isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.expr)):
                nodes += ast.iter_child_nodes(node)


_parsed = functools.lru_cache(maxsize=256)(File)


def file_of(path: str, names: dict[str, Any]) -> File:
    linecache.checkcache(path)
    return _parsed("".join(linecache.getlines(path, names)))


def tree_of(function: FunctionType) -> Any:
    """None if there is no source, or if the file on disk is no longer what was loaded."""
    code = function.__code__
    file = file_of(code.co_filename, function.__globals__)
    found = [node for node in file.functions.get((code.co_name, code.co_firstlineno), [])
             if parameters_of(node) == code.co_varnames[:code.co_argcount]]
    return found[0] if len(found) == 1 and code in file.codes else None


def parameters_of(tree: Any) -> tuple[str, ...]:
    return tuple(one.arg for one in tree.args.posonlyargs + tree.args.args)


def dump(node: Any) -> str:
    """Like ast.dump, without hints, docstrings and empty fields, so that it is the same in every version of Python."""
    if isinstance(node, list):
        return "[%s]" % ",".join(filter(None, map(dump, node)))
    if isinstance(node, ast.Constant):
        return ascii(node.value)
    if not isinstance(node, ast.AST):
        return ascii(node)
    if isinstance(node, ast.Pass) or isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return ""
    return type(node).__name__ + "(%s)" % ",".join(
        f"{name}={dump(value)}" for name, value in ast.iter_fields(node)
        if value not in (None, []) and name not in ("annotation", "returns", "type_comment", "type_params", "ctx"))


def cells_of(function: FunctionType) -> dict[str, Any]:
    found = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
        with contextlib.suppress(ValueError):  # not assigned yet
            found[name] = cell.cell_contents
    return found


class _Unknown(Exception):
    """The value of an expression does not follow from the class of the event."""


class Slice(ast.NodeTransformer):
    """`body` is that of a function without the branches that an event of class `cls` cannot take.

    Only a test that is a plain `isinstance`, comparison of classes or class pattern removes a branch.
    `position` is that of the event among the parameters. `calls` has the functions that the event is passed on to,
    each with the event's position there; their names are taken out of `body`. `owner` is the class of `self`.
    """

    def __init__(self, function: FunctionType, tree: Any, position: int, cls: type, owner: type) -> None:
        self._cls, self._owner = cls, owner
        self._names = {**vars(builtins), **function.__globals__, **cells_of(function)}
        parameters = parameters_of(tree)
        self._event = parameters[position]
        is_method = any(vars(base).get(function.__name__) is function for base in owner.__mro__)
        self._self = parameters[0] if is_method else ""
        bound = _bindings(tree)
        for name in bound:
            self._names.pop(name, None)
        self._once = {name for name, count in bound.items() if count == 1}
        self._locals: dict[str, Any] = {}
        self.calls: list[tuple[FunctionType, int]] = []
        self.body: list[Any] = tree.body
        if self._event in self._once:
            self.body = self._block(tree.body, outermost=True)

    def _block(self, statements: list[Any], outermost: bool = False) -> list[Any]:
        kept: list[Any] = []
        for statement in statements:
            if outermost and isinstance(statement, ast.Assign):
                self._remember(statement)
            # These two make new nodes. Others are changed in place, and the tree is shared.
            result = self.visit(statement if type(statement).__name__ in ("If", "Match") else copy.deepcopy(statement))
            kept += result if isinstance(result, list) else [result]
            if kept and isinstance(kept[-1], (ast.Return, ast.Raise)):
                break
        return kept

    def _remember(self, statement: Any) -> None:
        """Follows `kind = type(event)`."""
        name = getattr(statement.targets[0], "id", "")
        if name in self._once:
            with contextlib.suppress(_Unknown):
                self._locals[name] = self._value(statement.value)

    def _is_event(self, node: ast.AST) -> bool:
        return isinstance(node, ast.Name) and node.id == self._event

    def _value(self, node: Any) -> Any:
        """Of an expression that is made of classes, their names and constants."""
        if isinstance(node, ast.Constant):
            return node.value
        if isinstance(node, ast.Name) and node.id in self._locals:
            return self._locals[node.id]
        if isinstance(node, ast.Name) and node.id in self._names:
            value = self._names[node.id]
            if all(isinstance(one, (type, ModuleType)) for one in (value if type(value) is tuple else [value])):
                return value
        elif isinstance(node, (ast.Tuple, ast.List, ast.Set)):
            return tuple(map(self._value, node.elts))
        elif isinstance(node, ast.BinOp) and isinstance(node.op, ast.BitOr):
            return self._value(node.left), self._value(node.right)
        elif isinstance(node, ast.Attribute):
            if self._is_event(node.value) and node.attr == "__class__":
                return self._cls
            value = getattr(self._value(node.value), node.attr, None)
            if isinstance(value, (type, ModuleType)) or node.attr == "__name__":
                return value
        elif isinstance(node, ast.Call) and node.args and self._is_event(node.args[0]):
            called = self._names.get(getattr(node.func, "id", ""))
            if called is type and len(node.args) == 1:
                return self._cls
            if called is isinstance and len(node.args) == 2:
                return self._is_a(node.args[1])
        elif isinstance(node, ast.Compare) and len(node.ops) == 1 and type(node.ops[0]) in _COMPARISONS:
            with contextlib.suppress(TypeError):
                return _COMPARISONS[type(node.ops[0])](self._value(node.left), self._value(node.comparators[0]))
        raise _Unknown

    def _is_a(self, node: ast.AST) -> bool:
        try:
            return issubclass(self._cls, self._value(node))
        except TypeError:
            raise _Unknown from None

    def _may_match(self, pattern: Any) -> bool:
        try:
            return type(pattern).__name__ != "MatchClass" or self._is_a(pattern.cls)
        except _Unknown:
            return True

    def visit_If(self, node: ast.If) -> Any:
        try:
            truth = self._value(node.test)
        except _Unknown:
            return ast.If(self.visit(copy.deepcopy(node.test)), self._block(node.body), self._block(node.orelse))
        return self._block(node.body if truth else node.orelse)

    def visit_Match(self, node: Any) -> Any:
        cases = [case for case in node.cases if not self._is_event(node.subject) or self._may_match(case.pattern)]
        return self.generic_visit(copy.deepcopy(type(node)(node.subject, cases)))

    def visit_Call(self, node: ast.Call) -> Any:
        position = next((at for at, one in enumerate(node.args) if self._is_event(one)), None)
        called: Any = node.func
        if position is None or any(isinstance(one, ast.Starred) for one in node.args):
            return self.generic_visit(node)
        if isinstance(called, ast.Name):
            function = self._names.get(called.id)
        elif isinstance(called, ast.Attribute) and getattr(called.value, "id", None) == self._self:
            function = next((vars(one)[called.attr] for one in self._owner.__mro__ if called.attr in vars(one)), None)
            position += 1
        else:
            function = None
        if isinstance(function, FunctionType):
            self.calls.append((function, position))
            node.func = ast.Constant("call")
        return self.generic_visit(node)


@functools.lru_cache(maxsize=64)
def _bindings(tree: ast.AST) -> Counter[str]:
    return Counter(name for node in ast.walk(tree) for name in bound_by(node))


def bound_by(node: ast.AST) -> list[str]:
    if isinstance(node, ast.Name):
        return [] if isinstance(node.ctx, ast.Load) else [node.id]
    if isinstance(node, ast.alias):
        return [node.asname or node.name.partition(".")[0]]
    names = (getattr(node, field, None) for field in ("name", "rest", "arg" if isinstance(node, ast.arg) else "name"))
    return list({name for name in names if isinstance(name, str)})
