"""Detects and undoes illegal mutations: of the state by a command or query, or of a value that entities share."""
import ast
import enum
import types
from collections.abc import Iterable
from typing import Any

from . import _pydantic as pydantic
from ._digest import CONTAINERS, REFLECTION, Reach
from ._source import bound_by, parameters_of

LEAVES = frozenset([str, int, float, bool, bytes, type(None)])
# Every method of a container, and every function of the standard library, that changes an argument.
_WRITERS = frozenset("""append appendleft extend extendleft insert remove pop popleft popitem clear sort reverse rotate
    update setdefault add discard subtract move_to_end difference_update intersection_update symmetric_difference_update
    heappush heappop heapify heapreplace heappushpop shuffle insort insort_left insort_right setattr delattr setitem
    delitem iadd iconcat imul ior iand isub ixor __setattr__ __delattr__ __setitem__ __delitem__ __iadd__ __imul__
    __ior__ __iand__ __isub__ __ixor__ ChainMap""".split()) | REFLECTION
_NEW = (ast.List, ast.Dict, ast.Set, ast.ListComp, ast.DictComp, ast.SetComp, ast.Constant, ast.JoinedStr, ast.BinOp)
_MAKERS = frozenset("list dict set sorted len sum int float str Decimal Counter defaultdict deque".split())


def is_mutable(value: object) -> bool:
    if isinstance(value, (tuple, frozenset)):
        return any(map(is_mutable, value))
    if isinstance(value, frozendict):
        return any(map(is_mutable, value.values()))
    if hasattr(type(value), "__dataclass_fields__") and not isinstance(value, enum.Enum):
        return not getattr(value, "__dataclass_params__").frozen or any(
            is_mutable(getattr(value, name, None)) for name in getattr(value, "__dataclass_fields__"))
    if hasattr(type(value), pydantic.MARK):
        return not pydantic.is_frozen(type(value)) or any(map(is_mutable, vars(value).values()))
    return isinstance(value, CONTAINERS)


class Watch:
    """Shallow copies of every container and object within some values. Equal items are mostly the same objects, so
    that comparing is fast."""

    def __init__(self, values: Iterable[object]) -> None:
        self._containers: list[Any] = []
        self._copies: list[Any] = []
        self._keys: list[tuple[dict[Any, Any], list[Any]]] = []  # == does not compare the order of a dict
        self.objects: list[tuple[Any, dict[str, Any]]] = []
        parts: list[Any] = list(values)
        seen = set()
        for part in parts:
            if id(part) in seen:
                continue
            seen.add(id(part))
            if isinstance(part, CONTAINERS):
                self._containers.append(part)
                self._copies.append(part.copy())
                if isinstance(part, dict):
                    self._keys.append((part, list(part)))
                    part = part.values()
            elif isinstance(part, frozendict):
                part = part.values()
            elif not isinstance(part, (tuple, frozenset)):
                if not (hasattr(type(part), "__dataclass_fields__") or hasattr(type(part), pydantic.MARK)
                        or part is parts[0] and _is_object(part)):
                    continue
                self.objects.append((part, fields := fields_of(part)))
                part = fields.values()
            if not LEAVES.issuperset(map(type, part)):
                parts += [item for item in part if type(item) not in LEAVES]

    def has_changed(self) -> bool:
        """An attribute that appears is taken for a cache."""
        return (self._containers != self._copies or any([list(table) != keys for table, keys in self._keys])
                or any([not fields.items() <= fields_of(owner).items() for owner, fields in self.objects]))

    def would_lose(self) -> bool:
        """Whether the change is more than another order of items, or empty entries as `setdefault` leaves them."""
        for now, before in zip(self._containers, self._copies):
            if isinstance(now, dict):
                now = {key: value for key, value in now.items() if value or key in before}
            if now != before and (isinstance(now, dict) or sorted(map(id, now)) != sorted(map(id, before))):
                return True
        return any(not fields.items() <= fields_of(owner).items() for owner, fields in self.objects)

    def undo(self) -> None:
        for container, copy in zip(self._containers, self._copies):
            if container != copy or isinstance(container, dict):
                container.clear()
                (container.update if isinstance(container, (dict, set)) else container.extend)(copy)
        for owner, fields in self.objects:
            for name, value in fields.items():
                object.__setattr__(owner, name, value)


def _is_object(value: object) -> bool:
    return hasattr(value, "__dict__") and not callable(value) and not isinstance(value, (enum.Enum, types.ModuleType))


def fields_of(owner: Any) -> dict[str, Any]:
    if hasattr(owner, "__dict__"):
        return dict(owner.__dict__)
    return {name: getattr(owner, name, None) for name in owner.__dataclass_fields__}


def may_write(reach: Reach) -> bool:
    """False if the code is sure to change nothing in place but what it has made itself."""
    return reach.opaque or bool(reach.library_names & _WRITERS) or any(
        tree is None or _writes(tree) for _, tree in reach.functions)


def _is_new(node: Any) -> bool:
    return isinstance(node, _NEW) or isinstance(node, ast.Call) and getattr(node.func, "id", "") in _MAKERS


def _given_new(node: Any) -> list[Any]:
    """The targets to which a statement assigns something new."""
    if not isinstance(node, (ast.Assign, ast.AnnAssign)):
        return []
    targets = node.targets if isinstance(node, ast.Assign) else [node.target]
    if isinstance(node.value, ast.Tuple) and all(map(_is_new, node.value.elts)):
        return [one for target in targets for one in getattr(target, "elts", ())]
    return targets if _is_new(node.value) else []


def _writes(tree: Any) -> bool:
    nodes = [node for part in (tree.body if isinstance(tree.body, list) else [tree.body]) for node in ast.walk(part)]
    # The local variables that only ever hold what this function has made.
    made = [target for node in nodes for target in _given_new(node)]
    harmless = {id(target) for target in made} | {id(node.target) for node in nodes if isinstance(node, ast.AugAssign)}
    own = {target.id for target in made if isinstance(target, ast.Name)}
    own -= {name for node in ast.walk(tree) if id(node) not in harmless for name in bound_by(node)}
    if getattr(tree, "name", "") in ("__init__", "__post_init__"):
        own.update(parameters_of(tree)[:1])
    for node in nodes:
        if isinstance(node, ast.AugAssign) and getattr(node.target, "id", "") not in own:
            # `items += more` extends a list in place.
            if isinstance(node.op, ast.Mult) or type(getattr(node.value, "value", None)) not in (int, float):
                return True
        elif isinstance(node, (ast.Attribute, ast.Subscript)):
            if not isinstance(node.ctx, ast.Load) or getattr(node, "attr", "") in _WRITERS:
                if getattr(node.value, "id", "") not in own:
                    return True
        elif isinstance(node, ast.Name) and node.id in ("setattr", "delattr", *REFLECTION):
            return True
        elif isinstance(node, ast.alias) and node.name in _WRITERS:
            return True
    return False
