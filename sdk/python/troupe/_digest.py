"""Hashes functions together with all of the user's code that they can reach, to detect changes of that code.

A digest stays the same across processes, hash seeds and paths, and when comments, docstrings, type hints of functions
or line numbers change. Installed libraries are hashed by name only. Attributes are followed by name: `line.total()`
reaches every `total` of the classes, modules and objects that the code can see. A digest may therefore change
needlessly, which costs only a replay of events, whereas a missed change would leave wrong snapshots in use.
"""
import ast
import collections
import contextlib
import dataclasses
import dis
import enum
import functools
import hashlib
import importlib
import importlib.util
import inspect
import os
import re
import sys
import sysconfig
import time
import types
from collections.abc import Callable, Iterable
from datetime import datetime
from string.templatelib import Interpolation, Template
from types import CodeType, FunctionType, ModuleType
from typing import Any, TypeAliasType, get_args, get_origin

from . import _hints as hints
from . import _pydantic as pydantic
from ._custom import REGISTERED
from ._source import cells_of, codes_in, dump, file_of, loaded, tree_of

# What is computed with one of these differs from one process to the next.
VOLATILE = frozenset("time time_ns monotonic perf_counter now utcnow today getpid uuid1 uuid4 random randint urandom "
                     "token_hex token_bytes token_urlsafe gethostname getcwd mkdtemp __file__ __name__".split())
_MUTATORS = frozenset("append appendleft add extend insert update setdefault pop popitem remove discard clear".split())
REFLECTION = frozenset("getattr vars dir globals eval exec getmembers methodcaller attrgetter __dict__ "
                       "__getattribute__".split())
_GENERATED = frozenset("__init__ __repr__ __eq__ __lt__ __le__ __gt__ __ge__ __hash__ __setattr__ __delattr__".split())
_SHOWN_BY_REPR = ("decimal", "datetime", "uuid", "fractions", "zoneinfo", "operator", "ipaddress")
_WRAPPED = "__func__ __wrapped__ fget fset func args keywords pattern flags template format __supertype__".split()
_LIBRARIES = (os.path.join(sysconfig.get_path("stdlib"), ""), "<frozen ")
_IMPORTED = time.time()
CONTAINERS = (list, dict, set, collections.deque, bytearray)


def digest(*roots: object) -> bytes:
    """32 bytes for these functions, classes and values."""
    mutated: set[tuple[str, int]] = set()
    while True:  # A variable may turn out to be a cache after its value has been read.
        walk = _Walk(roots, mutated)
        text = walk.run()
        if walk.mutated == mutated:
            return hashlib.sha256(text.encode(errors="backslashreplace")).digest()
        mutated = walk.mutated


@dataclasses.dataclass
class Reach:
    """What some code can run and read."""

    functions: list[tuple[FunctionType, Any]]  # the user's own, each with its syntax tree or None
    attributes: set[str]  # that they name
    assigned: set[str]  # attributes that they assign to, other than in a constructor
    library_names: set[str]  # of the functions and classes of the standard library that they use
    opaque: bool  # they use reflection or an installed library
    is_own_object: Callable[[object], bool]  # whether a value is an instance of a plain class of the user's


def reach_of(*roots: object, attributes: Iterable[str] = ()) -> Reach:
    """Returns what the given functions can reach. A class's method counts if the code or `attributes` names it."""
    walk = _Walk(roots, set())
    walk.reach.attributes.update(attributes)
    walk.run()
    return walk.reach


def _package(value: object) -> str:
    return str(getattr(value, "__module__", "")).partition(".")[0]


@functools.lru_cache(maxsize=4096)
def _hint_of(cls: type, field: dataclasses.Field[Any]) -> list[Any]:
    try:
        return hints.choices(hints.of_field(cls, field.name))
    except TypeError:  # It is no part of a state or a message, and names what is not defined.
        return [str(field.type)]


def _is_recent(moment: datetime) -> bool:
    return 2000 < moment.year < 9000 and _IMPORTED - 60 < moment.timestamp() <= time.time()


def _mentions(nodes: Iterable[ast.AST]) -> set[str]:
    """Names and attributes. The `__name__` of a class is the same in every process, and that of a module is not."""
    return {getattr(node, "id", "") or getattr(node, "attr", "") for one in nodes for node in ast.walk(one)
            if getattr(node, "attr", "") != "__name__"}


def _inputs(nodes: Iterable[ast.AST]) -> list[str]:
    """The variables that these expressions read, other than to call them."""
    walked = [node for one in nodes for node in ast.walk(one)]
    called = [node.func for node in walked if isinstance(node, ast.Call)]
    return sorted({node.id for node in walked if isinstance(node, ast.Name) and node not in called})


class _Walk:
    def __init__(self, roots: tuple[object, ...], mutated: set[tuple[str, int]]) -> None:
        self._roots = roots
        self._packages = set(map(_package, roots)) - {"builtins", "functools", "troupe"}  # own, even if installed
        # Caches and counters: a variable's name, with the id of its container or of the globals that rebind it.
        self.mutated = set(mutated)
        self._every_member = False  # Reflection can reach any.
        self._attributes: set[str] = set()
        self.reach = Reach([], self._attributes, set(), set(), False, self._is_own_object)
        self._called: set[str] = set()  # attributes that may be commands or queries of an aggregate
        self._seen: dict[int, tuple[int, object]] = {}
        self._expanded: set[tuple[int, str]] = set()  # variables whose inputs are in the text
        self._aliases: list[TypeAliasType] = []
        self._spaces: list[tuple[dict[str, Any], set[str]]] = []  # members of what was reached, and those written

    def run(self) -> str:
        lines = [self._value(root) for root in self._roots]
        count = 0
        while count < len(lines):
            count = len(lines)
            for number, (members, written) in enumerate(self._spaces):
                for name in sorted(members.keys() - written):
                    if self._is_reached(name, members[name]):
                        written.add(name)
                        lines.append(f"{number}.{name}={self._variable(name, members)}")
            if count == len(lines):
                lines += [self._value(cls) for cls in self._only_in_aliases()]
        self.reach.opaque |= self._every_member
        return "\n".join(lines)

    def _only_in_aliases(self) -> list[type]:
        """Returns the user's classes that the code reaches only through a `type` statement."""
        parts: list[Any] = list(self._aliases)
        for part in parts:
            inner = [get_origin(part), *get_args(part), getattr(part, "__supertype__", None)]
            if type(part) is TypeAliasType:
                with contextlib.suppress(Exception):  # It may name what only type checkers import.
                    inner.append(part.__value__)
            parts += [one for one in inner if not any(one is known for known in parts)]
        return [part for part in parts if isinstance(part, type) and id(part) not in self._seen and self._is_own(part)]

    def _is_own_object(self, value: object) -> bool:
        cls = type(value)
        return self._is_own(cls) and not (callable(value) or hasattr(cls, "__get__") or issubclass(
            cls, (enum.Enum, str, int, float, bytes, tuple)) or dataclasses.is_dataclass(cls))

    def _library(self, value: Any, name: str) -> str:
        module = sys.modules.get(name if isinstance(value, ModuleType) else getattr(value, "__module__", ""))
        self.reach.opaque |= _package(value) != "troupe" and name != "troupe" and not pydantic.is_ours(value) and (
            "-packages" in (getattr(module, "__file__", None) or ""))
        self.reach.library_names.add(name)
        return name

    def _is_reached(self, name: str, member: object) -> bool:
        if hasattr(type(member), "troupe_handler"):
            return name in self._called
        if name.startswith("__") and name.endswith("__"):
            return isinstance(member, FunctionType) and self._is_own(member) and "__annotate" not in name
        return self._every_member or name in self._attributes or "__" + name.partition("__")[2] in self._attributes

    def _is_own(self, value: Any) -> bool:
        if isinstance(value, FunctionType):
            name, path = value.__globals__.get("__name__", ""), value.__code__.co_filename
        else:
            name = value.__name__ if isinstance(value, ModuleType) else value.__module__
            if name not in sys.modules:
                return True
            names: Any = getattr(sys.modules[name], "__dict__", {})
            path = names.get("__file__") or next(iter(names.get("__path__", ())), "")
        return self._is_own_file(name, path)

    def _is_own_file(self, module: str, path: str) -> bool:
        package = module.partition(".")[0]
        if package == "troupe" or path.startswith(_LIBRARIES) and "-packages" not in path:
            return False
        return package in self._packages or bool(path) and not re.search(r"[/\\](site|dist)-packages[/\\]", path)

    def _variable(self, name: str, names: dict[str, Any]) -> str:
        """A variable whose value is a matter of this process counts by the expressions that are assigned to it,
        and by the variables that those read."""
        value = loaded(names[name])
        if "__name__" in names and not callable(value) and type(value) is not ModuleType:
            homes = [names] + [vars(module) for _, module in sorted(sys.modules.copy().items())
                               if type(module) is ModuleType and vars(module).get(name, names) is value
                               and self._is_own(module)]
            home = next((one for one in homes if name in file_of(one.get("__file__") or "", one).assignments), names)
            assigned = file_of(home.get("__file__") or "", home).assignments.get(name, [])
            mentioned = _mentions(assigned) - ({"time"} if type(value).__name__ == "time" else set())  # datetime.time
            if self._is_mutated(name, value, names, home) or name in ("__file__", "__name__") or VOLATILE & mentioned:
                return "runtime" + dump(assigned) + self._inputs_of(name, assigned, home)
        return self._value(value)

    def _is_mutated(self, name: str, *owners: object) -> bool:
        return any((name, id(owner)) in self.mutated for owner in owners)

    def _inputs_of(self, name: str, assigned: list[ast.AST], home: dict[str, Any]) -> str:
        if (id(home), name) in self._expanded:
            return ""
        self._expanded.add((id(home), name))
        inputs = [one for one in _inputs(assigned) if one in home and (
            not isinstance(value := loaded(home[one]), (ModuleType, type)) or self._is_own(value))]
        return "".join(f" {one}={self._variable(one, home)}" for one in inputs)

    def _value(self, value: Any) -> str:
        cls = type(value)
        if cls in (int, float) and _IMPORTED - 60 < value <= time.time() or cls is datetime and _is_recent(value):
            return "the time when this process began"
        if cls in (type(None), bool, int, float, complex, str, bytes, range, type(...)):
            return ascii(value)
        if issubclass(cls, enum.Enum):
            return f"{self._value(cls)}.{value.name or value.value}"
        if cls in (tuple, frozenset):  # Whether two equal ones are one object is up to the compiler.
            return self._object(value)
        if id(value) in self._seen:
            return f"@{self._seen[id(value)][0]}"
        self._seen[id(value)] = len(self._seen), value
        try:
            return self._object(value)
        except Exception:  # A proxy may raise whenever it is looked at, and that must not stop a worker.
            self.reach.opaque = True
            return self._bytecode(value.__code__) if cls is FunctionType else cls.__qualname__

    def _values(self, values: Iterable[object]) -> str:
        return "(%s)" % ",".join(map(self._value, values))

    def _object(self, value: Any) -> str:
        cls: Any = type(value)
        if cls is FunctionType:
            inner = self._values(vars(value).get(name) for name in ("__wrapped__", "registry"))
            return (self._function(value) if self._is_own(value) else self._library(value, value.__qualname__)) + inner
        if cls is CodeType:
            return self._bytecode(value)
        if get_origin(value):
            return self._values([get_origin(value), *get_args(value)])
        if issubclass(cls, type):
            text = self._class(value) if self._is_own(value) else self._library(value, value.__qualname__)
            return text + (self._values(REGISTERED[value]) if value in REGISTERED else "")
        if issubclass(cls, ModuleType):
            if not self._is_own(value):
                return self._library(value, value.__name__)
            self._spaces.append((vars(value), set()))
            return "module"
        text = self._value(cls)
        if issubclass(cls, (set, frozenset)):
            text += self._values(sorted(value, key=lambda one: _Walk((), set())._value(one) + _fields(one)))
        elif issubclass(cls, (dict, frozendict, types.MappingProxyType, collections.ChainMap)):
            text += self._values([*value.items(), getattr(value, "default_factory", None)])
        elif issubclass(cls, (list, tuple, collections.deque, bytearray, Template)):
            text += self._values(value)
        elif cls is Interpolation:
            text += self._values([value.value, value.expression, value.conversion, value.format_spec])
        elif cls is TypeAliasType:
            self._aliases.append(value)
        elif issubclass(cls, (str, int, float, bytes)):
            scalar: Any = next(base for base in (str, int, float, bytes) if issubclass(cls, base))
            text += scalar.__repr__(value)
        elif _package(cls) in _SHOWN_BY_REPR:
            text += repr(value)
        elif issubclass(cls, types.BuiltinFunctionType):
            text += self._library(value, value.__name__)
            text += "" if isinstance(value.__self__, ModuleType) else self._value(value.__self__)
        if hasattr(cls, "troupe_handler"):
            return self._value(value.function)
        if dataclasses.is_dataclass(cls):
            return text + self._values(getattr(value, field.name, None) for field in dataclasses.fields(cls))
        if pydantic.is_model(cls):
            return text + self._values(getattr(value, name, None) for name in cls.model_fields)
        if self._is_own(cls) or cls.__name__ in ("SimpleNamespace", "Namespace"):
            slots = {name: getattr(value, name, None) for base in cls.__mro__ for name, member in vars(base).items()
                     if isinstance(member, types.MemberDescriptorType) and name[:2] != "__"}
            self._spaces.append(({**slots, **getattr(value, "__dict__", {})}, set()))
            return text
        # Wrappers of the standard library: methods, properties, partials, caches, patterns and templates.
        if _package(cls) in ("builtins", "functools", "re", "string", "struct", "typing", "troupe"):
            parts = {name: getattr(value, name, None) for name in _WRAPPED}
            text += self._values(part for name, part in parts.items() if name == "func" or not inspect.isbuiltin(part))
            if issubclass(cls, types.MethodType):
                text += self._value(value.__self__)
            elif cls is functools.singledispatchmethod:
                text += self._value(value.dispatcher.registry)
        return text

    def _class(self, cls: Any) -> str:
        members = dict(vars(cls))
        text = ("" if "_troupe_name" in members else cls.__name__) + self._values(cls.__bases__)
        if issubclass(cls, enum.Enum):
            text += self._values((name, member.value) for name, member in cls.__members__.items())
        if pydantic.is_model(cls):
            text += self._values(pydantic.definition(cls))
        if "__dataclass_fields__" in members:
            for field in dataclasses.fields(cls):
                defaults = [one for one in (field.default, field.default_factory) if one is not dataclasses.MISSING]
                text += self._values([field.name, field.compare, *_hint_of(cls, field), *defaults])
                members.pop(field.name, None)
            text += self._values(getattr(cls.__dataclass_params__, name) for name in ("eq", "order", "frozen"))
            for name in _GENERATED & members.keys():
                if getattr(getattr(inspect.unwrap(members[name]), "__code__", None), "co_filename", "") == "<string>":
                    del members[name]
        self._spaces.append(({name: member for name, member in members.items()
                              if not name.startswith(("_troupe_", "_abc_", "_value2", "_member_"))}, set()))
        return str(text)

    def _function(self, function: FunctionType) -> str:
        code, cells, tree = function.__code__, cells_of(function), tree_of(function)
        names = {name for one in codes_in(code) for name in one.co_names} | cells.keys()
        self.reach.functions.append((function, tree))
        if tree is None:
            text = self._bytecode(code)
            self._attributes |= names
            self._called |= names
            self._every_member |= bool(names & REFLECTION)
            text += "".join(self._import(function, name, 0) for one in codes_in(code) for name in
                            (op.argval for op in dis.get_instructions(one) if op.opname == "IMPORT_NAME"))
        else:
            body = tree.body if isinstance(tree.body, list) else [ast.Return(tree.body)]
            nodes = [node for statement in body for node in ast.walk(statement)]
            names &= {node.id for node in nodes if isinstance(node, ast.Name)}
            text = dump(tree.args) + dump(body) + "".join(self._note(function, node, names) for node in nodes)
        text += self._values([function.__defaults__, function.__kwdefaults__])
        for name in sorted(names):
            if name in cells:
                is_mutated = self._is_mutated(name, cells[name], function.__globals__)
                text += f" {name}=" + ("runtime" if is_mutated else self._value(cells[name]))
            elif name in function.__globals__:
                text += f" {name}={self._variable(name, function.__globals__)}"
        return text

    def _note(self, function: FunctionType, node: Any, outer: set[str]) -> str:
        """Records the attributes that a node reads and the variables that it changes. `outer` are those not local."""
        changed = None
        if isinstance(node, ast.Attribute):
            self._attributes.add(node.attr)
            self._every_member |= node.attr in REFLECTION
            if isinstance(node.ctx, ast.Store) and function.__name__ not in ("__init__", "__post_init__"):
                self.reach.assigned.add(node.attr)
            if getattr(node.value, "id", "") == "self":
                self._called.add(node.attr)
            if node.attr in _MUTATORS:
                changed = node.value
        elif isinstance(node, ast.Call):
            if isinstance(node.func, ast.Attribute) and not isinstance(node.func.value, (ast.Attribute, ast.Subscript)):
                self._called.add(node.func.attr)
            name = getattr(node.func, "id", "")
            if name == "getattr" and len(node.args) > 1 and isinstance(node.args[1], ast.Constant):
                self._attributes.add(str(node.args[1].value))
            else:
                self._every_member |= name in REFLECTION
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            self._attributes.update(re.findall(r"\{[^{}]*\.(\w+)", node.value))  # str.format reads attributes
        elif isinstance(node, ast.Subscript) and not isinstance(node.ctx, ast.Load):
            changed = node.value
        elif isinstance(node, (ast.Global, ast.Nonlocal)):
            self.mutated.update((name, id(function.__globals__)) for name in set(node.names) & outer)
        elif isinstance(node, ast.Import):
            return "".join(self._import(function, name, 0) for one in node.names
                           for name in self._parts(one.name.split(".")))
        elif isinstance(node, ast.ImportFrom):
            self._attributes.update(one.name for one in node.names)
            module = node.module or ""
            return "".join(self._import(function, name, node.level) for name in
                           [module, *(f"{module}.{one.name}".lstrip(".") for one in node.names)])
        self._attributes.update(getattr(node, "kwd_attrs", ()))  # of a class pattern
        if isinstance(changed, ast.Name) and changed.id in outer:
            value = loaded({**function.__globals__, **cells_of(function)}.get(changed.id))
            if isinstance(value, CONTAINERS):
                self.mutated.add((changed.id, id(value)))
        return ""

    def _parts(self, names: list[str]) -> list[str]:
        self._attributes.update(names[1:])
        return [".".join(names[:count + 1]) for count in range(len(names))]

    def _import(self, function: FunctionType, name: str, level: int) -> str:
        """A module of the user's that a function imports when it runs is imported now."""
        try:
            name = importlib.util.resolve_name("." * level + name, function.__globals__.get("__package__"))
            top = importlib.util.find_spec(name.partition(".")[0])
            paths: Any = [] if top is None else [top.origin] if top.has_location else top.submodule_search_locations
            is_own = any(self._is_own_file(name, path or "") for path in paths or ())
            return self._value(importlib.import_module(name)) if is_own else ""
        except Exception:  # It is no module, or the function will fail in the same way.
            return ""

    def _bytecode(self, code: CodeType) -> str:
        return self._values([code.co_varnames, *((op.opname, op.argval) for op in dis.get_instructions(code))])


def _fields(value: object) -> str:
    """To put objects of one class into an order that does not depend on their addresses."""
    return re.sub(r" at 0x\w+", "", repr(getattr(value, "__dict__", "")) if not isinstance(value, type) else "")
