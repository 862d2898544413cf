"""Describes a recorded step: its function, its options, and how its result is stored."""
import contextlib
import contextvars
import dataclasses
import functools
import inspect
import math
from collections.abc import Callable
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

from . import _hints as hints
from . import _refusals as refusals
from . import _run_wire as runs
from . import _wire as wire
from ._aggregate import Id, checked_id
from ._closures import capture, unwrap_partial
from ._codec import Codec
from ._errors import Refused
from ._model import checked_name
from ._operations import Duration, Failure, Request, checked_label, duration_ms
from ._scalars import dumps, loads
from ._step_values import codec_of, copy_arguments, copy_data, digest_of, read_tagged, write_tagged

RESULT_MAX = 240 << 10
SEND_FORM_RESULT_MAX = 128 << 10  # as in the packages before 0.15.0
_SHAPES_MAX = 4096


class StepFailed(Failure):
    """A step has used up its `tries`, or its `timeout` has passed. After a timeout it is a `TimeoutError` too."""

    step = ""
    """The step's name."""
    attempts = 0
    error = ""
    """The exception of the last attempt as text, or "" if no attempt has failed."""


class StepTimeout(StepFailed, TimeoutError):
    """A step's `timeout` has passed."""


@dataclasses.dataclass(frozen=True)
class Limit:
    """Limits the attempts of all steps that name this limit, in all workers of the cluster.

        bank = Limit("bank", concurrent=10, per_second=50)
        await run.step("charge", charge, total, limit=bank)          # one limit for all
        await run.step("charge", charge, total, limit=bank(tenant))  # one limit for each tenant

    - `concurrent`: how many attempts may run at once.
    - `per_second`: how many attempts may start in a second, evenly spaced. It may be below 1.
    """

    name: str
    concurrent: int | None = None
    per_second: float | None = None
    key: str = ""

    def __post_init__(self) -> None:
        checked_name(self.name, r"[a-z][a-z0-9_]{0,31}", "a limit")
        if self.concurrent is None and self.per_second is None:
            raise ValueError(f"limit {self.name}: give `concurrent`, `per_second` or both")
        if self.concurrent is not None:
            check_count(f"limit {self.name}: concurrent", self.concurrent)
        rate = self.per_second
        if rate is not None and (type(rate) not in (int, float) or not 1e-9 <= rate <= 1e6):
            raise ValueError(f"limit {self.name}: per_second: expected a number above 0 and up to 1,000,000, "
                             f"found {rate!r:.80}")
        if len(self.key.encode()) > 128 or "\0" in self.key:
            raise ValueError(f"limit {self.name}: expected a key of at most 128 bytes without NUL, "
                             f"found {self.key!r:.80}")

    def __call__(self, key: Id) -> Limit:
        """Returns the limit that counts only the steps with this key."""
        return dataclasses.replace(self, key=checked_id(key, "the key of a limit"))

    def _packed(self) -> bytes:
        return (wire.text(1, self.name) + wire.text(2, self.key) + wire.number(3, self.concurrent or 0)
                + wire.number(4, math.ceil(1e6 / self.per_second) if self.per_second else 0))


def check_count(what: str, count: int) -> int:
    if type(count) is not int or not 0 < count < 1 << 32:
        raise ValueError(f"{what}: expected a whole number of at least 1, found {count!r:.80}")
    return count


class Options(NamedTuple):
    """The options of a step. 0 stands for the default."""

    timeout_ms: int = 0
    tries: int = 0
    backoff_ms: int = 0
    backoff_max_ms: int = 0
    limit: Limit | None = None
    shielded: bool = False


NO_OPTIONS = Options()


def checked_options(name: str, timeout: Duration | None = None, tries: int | None = None,
                    backoff: Duration | tuple[Duration, Duration] | None = None, limit: Limit | None = None,
                    shielded: bool = False, **unknown: object) -> Options:
    where = f"step {name!r:.130}"
    if unknown:
        raise TypeError(f"{where}: there is no option {', '.join(unknown)}; give the function its arguments by "
                        "position, or use functools.partial")
    if not isinstance(limit, (Limit, type(None))):
        raise TypeError(f'{where}: limit: expected a Limit such as Limit("bank", concurrent=10), found {limit!r:.80}')
    first = most = 0
    if isinstance(backoff, tuple):
        first, most, *_ = [duration_ms(f"{where}: backoff", one) for one in backoff] + [0, 0]
        if len(backoff) != 2 or most < first:
            raise ValueError(f"{where}: backoff: expected (first pause, longest pause), found {backoff}")
    elif backoff is not None:
        first = duration_ms(f"{where}: backoff", backoff)
    return Options(0 if timeout is None else duration_ms(f"{where}: timeout", timeout),
                   0 if tries is None else check_count(f"{where}: tries", tries), first, most, limit,
                   bool(shielded))


class _Shape(NamedTuple):
    key_parameter: str  # The name of the only parameter if the step has no arguments, else "".
    is_async: bool
    codec: Codec | None  # From the return hint.


_shapes: dict[object, _Shape] = {}


def _inspect(name: str, function: Callable[..., Any], count: int) -> _Shape:
    key_parameter, codec = "", None
    with contextlib.suppress(ValueError):  # A built-in function may have no signature.
        signature = hints.signature(function)
        required = [one for one in signature.parameters.values()
                    if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
        if count:
            try:
                signature.bind(*[None] * count)
            except TypeError as error:
                raise TypeError(f"step {name!r}: its function cannot take {count} arguments: {error}") from None
        elif len(required) > 1 or required and required[0].kind is inspect.Parameter.KEYWORD_ONLY:
            raise TypeError(f"step {name!r}: without arguments, its function must take the idempotency key or no "
                            f"parameter, found {', '.join(one.name for one in required)}")
        elif required:
            key_parameter = required[0].name
    hinted = function.func if isinstance(function, functools.partial) else function
    if inspect.isroutine(hinted) and "return" in hints.written(hinted):
        hint = hints.of_function(hinted, "return")
        codec = None if hint in (Any, object) else codec_of(hint)
    return _Shape(key_parameter, inspect.iscoroutinefunction(function), codec)


def _return_hint(function: FunctionType) -> object:
    try:
        return function.__annotations__.get("return", ...)
    except Exception:  # The hint of a parameter may name what only type checkers import.
        return hints.written(function).get("return", ...)


def _shape_of(name: str, function: Callable[..., Any], count: int) -> _Shape:
    plain = function.__func__ if type(function) is MethodType else function
    if type(plain) is not FunctionType:
        return _inspect(name, function, count)
    # The functions that a decorator returns share their code, but not their signature.
    key = (plain if vars(plain) else plain.__code__, plain is function, count, plain.__module__,
           _return_hint(plain))
    shape = _shapes.get(key)
    if shape is None:
        if len(_shapes) == _SHAPES_MAX:
            _shapes.clear()
        shape = _shapes[key] = _inspect(name, function, count)
    return shape


class StepRequest(Request):
    """A step. `strict` is true for the steps of a `Run`, and `root` is the code of the process manager's function."""

    kind = runs.STEP

    def __init__(self, name: str, function: Callable[..., Any], args: tuple[Any, ...], options: Options, strict: bool,
                 root: CodeType) -> None:
        self.name, self.options, self.strict = checked_label("step", name), options, strict
        if not callable(function):
            if inspect.iscoroutine(function):
                function.close()
            raise TypeError(f"{self}: expected a function, found {function!r:.80}; "
                            "write step(name, function, *arguments), without calling it")
        self._key_parameter, self.is_async, self._codec = _shape_of(name, function, len(args))
        if strict and self._key_parameter not in ("", "key", "idempotency_key"):
            raise TypeError(f"{self}: its function needs the argument {self._key_parameter}; write "
                            "step(name, function, argument), and get the idempotency key from current_step().key")
        self.digest = digest_of(args) if args else b""
        self.flags = runs.SHIELDED if options.shielded else 0
        copied = copy_arguments(args)
        self._own = 0 if copied is args else len(args)  # Each attempt gets its own copy of these.
        self.function, self._args, self._keywords = unwrap_partial(function, copied)
        self.captured = capture(self.function, root)
        self.context = contextvars.copy_context()
        self.result_classes: list[str] = []
        """The user's classes that the stored result names, because the function has no return hint."""

    def __str__(self) -> str:
        return f"step {self.name!r}"

    def fields(self) -> bytes:
        name = self.name.encode()
        fields = b"\x3a%b%b\x42%c%b" % (wire.varint(len(name)), name, len(self.digest), self.digest)
        if self.options is NO_OPTIONS:
            return fields
        timeout_ms, tries, backoff_ms, backoff_max_ms, limit, _ = self.options
        return fields + wire.number(10, timeout_ms) + wire.blob(
            14, wire.number(1, tries) + wire.number(2, backoff_ms) + wire.number(3, backoff_max_ms)
            + (wire.blob(4, limit._packed()) if limit else b""))

    def call(self, key: str) -> Any:
        function = self.captured.bound() if self.captured else self.function
        args = (*self._args[:-self._own], *copy_data(self._args[-self._own:])) if self._own else self._args
        return function(*((*args, key) if self._key_parameter else args), **self._keywords)

    def encode(self, value: Any) -> bytes:
        """Returns the stored form of a result or a refusal. Raises TypeError or ValueError if it has none."""
        try:
            if isinstance(value, Refused):
                parts = {"refused": dumps(refusals.reason_of(value)), "reply": dumps(value.reply)}
                if kind := refusals.kind_of(value):
                    parts.update(kind=dumps(kind), fields=refusals.as_object(refusals.written_fields(value)))
                stored = refusals.as_object(parts).encode()
            else:
                stored = self._write(value).encode()
        except (ValueError, TypeError, RecursionError) as error:
            raise TypeError(f"{self}: its result cannot be stored: {error}; return plain data, or pass a function "
                            "with a return hint that fits, as in step(name, function, *arguments)") from None
        limit = RESULT_MAX if self.strict else SEND_FORM_RESULT_MAX
        if len(stored) > limit:
            raise ValueError(f"{self}: its result has {len(stored)} bytes; the limit is {limit}")
        return stored

    def _write(self, value: Any) -> str:
        if self._codec:
            return '{"value":%s}' % self._codec.write(value)
        try:
            return '{"value":%s}' % dumps(value)
        except ValueError:
            return '{"tagged":%s}' % write_tagged(value, self.result_classes)

    def decode(self, outcome: runs.Message) -> Any:
        if outcome.outcome == runs.OK:
            return self.read(outcome.payload)
        if outcome.outcome == runs.TIMEOUT:
            failure: StepFailed = StepTimeout(f"{self} has timed out" + (f": {outcome.why}" if outcome.error else ""))
        else:
            failure = StepFailed(f"{self} has failed in attempt {outcome.attempt}: {outcome.why}")
        failure.step, failure.attempts, failure.error = self.name, outcome.attempt, outcome.why
        raise failure

    def read(self, stored: bytes) -> Any:
        """Returns the result that `encode` has stored, or raises the refusal."""
        outcome = loads(stored)
        if "refused" in outcome:
            refusal = refusals.rebuild(outcome["refused"], outcome.get("kind", ""), outcome.get("fields", {}),
                                       self.function)
            vars(refusal)["reply"] = codec_of(Any).read(outcome.get("reply"))
            raise refusal
        try:
            if "tagged" in outcome:
                return read_tagged(outcome["tagged"])
            return (self._codec or codec_of(Any)).read(outcome.get("value"))
        except ValueError as error:
            raise TypeError(f"{self}: the recorded result does not fit its return hint: {error}") from None
