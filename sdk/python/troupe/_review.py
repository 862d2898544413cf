"""Checks an aggregate class for common mistakes when a worker starts or a test begins."""
import ast
import dataclasses
import difflib
import inspect
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from . import _hints as hints
from . import _pydantic as pydantic
from ._digest import CONTAINERS, Reach, reach_of
from ._errors import Refused
from ._guard import Watch, is_mutable, may_write
from ._source import cells_of, loaded, parameters_of, tree_of

if TYPE_CHECKING:
    from ._model import Handler, Model

_OTHER_NAMES = ("apply", "mutate", "when", "on", "handle", "reduce", "fold", "project")


class Review:
    """`slips` may be meant. `shared` watches values that all entities would share if they were changed.

    It also tells each handler which fields of the state need watching, and what it makes without returning it.
    """

    def __init__(self, model: Model) -> None:
        self._model, self._cls = model, model.cls
        self.slips: list[str] = []
        self.shared: dict[str, Watch] = {}  # by what is wrong if one changes
        self.maybe_meant: set[str] = set()  # those of them that could be a counter or a registry
        evolve = reach_of(self._cls, *model.classes, attributes=["evolve"])
        for cls in dict.fromkeys(base for one in (self._cls, *model.state_classes) for base in one.__mro__[:-1]):
            if cls.__module__.partition(".")[0] not in ("troupe", "typing", "abc"):
                self._review_attributes(cls, evolve)
        self._review_evolve(evolve)
        # Attributes that evolve may give to an object within the state, where a snapshot would not keep them.
        self.undeclared = evolve.assigned.difference(*(vars(one)["__dataclass_fields__"] for one in model.state_classes
                                                       if "__dataclass_fields__" in vars(one)),
                                                     *(getattr(one, "model_fields") for one in model.state_models))
        for handler in model.by_function.values():
            self._review_handler(handler)

    def _review_attributes(self, cls: type, evolve: Reach) -> None:
        owner = self._cls if cls in self._cls.__mro__ else cls
        fields = {one.name: one for one in dataclasses.fields(owner)} if dataclasses.is_dataclass(owner) else {}
        hinted = hints.written(cls)
        for name, value in vars(cls).items():
            where = f"{cls.__name__}.{name}"
            if name.startswith(("__", "_troupe_", "_abc_")) or "ClassVar" in str(hinted.get(name)):
                continue
            if name in fields:
                if name not in hinted and "__dataclass_fields__" in vars(cls) and not hasattr(value, "__get__"):
                    self.slips.append(f"{where} has no type hint, so it does not replace the default of the base class")
                elif owner is not self._cls and is_mutable(value):
                    self._share(f"{where}: all instances share this default", value, "use field(default_factory=...)")
                continue
            advice = (f"declare it in {owner.__name__} or a base that is an Aggregate" if name in hinted else
                      "give it a type hint to make it a field") + ", or the hint ClassVar if it is a constant"
            if is_mutable(value) or evolve.is_own_object(value) and name in evolve.attributes:
                if not re.search("(?i)cache|memo", name):
                    what = f"{where} is not a field, so all entities share it"
                    self.maybe_meant.add(self._share(what, value, advice))
                if not name.isupper():
                    self.slips.append(f"{where} is not a field, so all entities share it: {advice}")
            elif name in evolve.assigned and not hasattr(value, "__get__"):
                self.slips.append(f"{where} is not a field, so no snapshot can be taken: {advice.partition(',')[0]}")

    def _share(self, what: str, value: object, advice: str) -> str:
        self.shared[(why := f"{what}, and it was changed: {advice}")] = Watch([value])
        return why

    def _review_evolve(self, evolve: Reach) -> None:
        cls = self._cls
        if cls.evolve.__module__ == "troupe._aggregate" and self._model.events:
            methods = [name for name in dir(cls) if inspect.isfunction(inspect.getattr_static(cls, name))
                       and name != "evolve" and not name.startswith("__")]
            near = [name for name in methods if name.strip("_").partition("_")[0] in _OTHER_NAMES]
            near += difflib.get_close_matches("evolve", methods, cutoff=.75)
            if near or dataclasses.fields(cls):
                self.slips.append(f"{cls.__name__} has events and no evolve, so its state never changes: "
                                  + (f"rename {near[0]} to evolve" if near else "add `def evolve(self, event)`"))
        hooks = [hook for one in self._model.classes if pydantic.is_model(one) for hook in pydantic.hooks_of(one)]
        for function, tree in evolve.functions:
            for node in ast.walk(tree) if tree else ():
                if function not in hooks and (getattr(node, "attr", "") == "model_fields_set"
                                              or isinstance(node, ast.keyword) and node.arg == "exclude_unset"):
                    self.slips.append(f"{function.__qualname__}, line {getattr(node, 'lineno')}: every field of a "
                                      "stored model counts as set; decide in the command which fields change")
                if not isinstance(node, ast.Assign):
                    continue
                name, target = getattr(node.value, "id", ""), node.targets[0]
                value = None if name in function.__code__.co_varnames else loaded(function.__globals__.get(name))
                if isinstance(target, ast.Attribute) and isinstance(value, CONTAINERS):
                    self._share(f"{function.__qualname__} puts {name} itself into the state, so all entities share it",
                                value, f"assign copy.deepcopy({name})")
                if function.__name__ == "evolve" and (getattr(target, "id", ""),) == parameters_of(tree)[:1]:
                    self.slips.append(f"{function.__qualname__}, line {node.lineno}: assigning to self changes "
                                      "nothing; change its fields")

    def _review_handler(self, handler: Handler) -> None:
        model = self._model
        if model.mutable_fields:
            reach = reach_of(handler.function, self._cls, *model.classes)
            if may_write(reach):
                handler.watched = tuple(name for name in model.mutable_fields
                                        if reach.opaque or name in reach.attributes)
        for name, parameter in handler.signature.parameters.items():
            if is_mutable(parameter.default):
                handler.copied_defaults[name] = parameter.default
        for slip in self._discarded(handler):
            self.slips.append(slip)
            handler.forgotten = slip

    def _discarded(self, handler: Handler) -> Iterator[str]:
        """Statements that make an event, a timer, a reply or a refusal, and do nothing with it."""
        from ._aggregate import Reply
        from ._delete import Delete
        from ._effects import Effect
        from ._timers import Timer
        function = inspect.unwrap(handler.function)
        tree = tree_of(function) if inspect.isfunction(function) else None
        names = {**function.__globals__, **cells_of(function), "self": self._cls} if tree else {}

        def value(node: Any) -> Any:
            if isinstance(node, ast.Attribute):
                return loaded(inspect.getattr_static(value(node.value), node.attr, None))
            return loaded(names.get(getattr(node, "id", "")))

        for node in ast.walk(tree) if tree else ():
            if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call):
                made, verb = value(node.value.func), "return"
                if isinstance(made, type) and issubclass(made, Refused):
                    verb = "raise"
                elif getattr(made, "__func__", None) is not Timer.clear and not (isinstance(made, type) and (
                        made in self._model.by_class or made in (Reply, Timer, Effect, Delete))):
                    continue
                yield (f"{function.__qualname__}, line {node.lineno}: {ast.unparse(node.value.func)}(...) is created "
                       f"but not used; {verb} it")
