"""Finds the syntax trees of loaded functions."""
import ast
import contextlib
import functools
import linecache
import warnings
from collections.abc import Iterator
from types import CodeType, FunctionType, LazyImportType
from typing import Any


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


def loaded(value: Any) -> Any:
    """Returns what a value from a module's `__dict__` stands for, which for a `lazy import` imports it now."""
    if type(value) is LazyImportType:
        with contextlib.suppress(Exception):  # The code that uses the name will fail in the same way.
            return value.resolve()
    return value


def cells_of(function: FunctionType) -> dict[str, Any]:
    found = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
        with contextlib.suppress(ValueError):  # not assigned yet
            found[name] = cell.cell_contents
    return found


def bound_by(node: ast.AST) -> list[str]:
    if isinstance(node, ast.Name):
        return [] if isinstance(node.ctx, ast.Load) else [node.id]
    if isinstance(node, ast.alias):
        return [node.asname or node.name.partition(".")[0]]
    names = (getattr(node, field, None) for field in ("name", "rest", "arg" if isinstance(node, ast.arg) else "name"))
    return list({name for name in names if isinstance(name, str)})
