"""The API for defining process managers (sagas)."""
import functools
import inspect
import logging
from collections.abc import Awaitable, Callable
from typing import Any

from . import _hints as hints
from ._codec import Codec
from ._consumer import Start, start_fields
from ._execution import Execution, StrictExecution
from ._feed import Interest, Source
from ._model import checked_name
from ._operations import Duration, duration_ms
from ._paced_execution import PacedExecution
from ._results import Stored
from ._run import Run, Send, Step
from ._scalars import dumps_typed
from ._step_values import codec_of
from ._steps import check_count

log = logging.getLogger("troupe")
type Function = (Callable[[Stored[Any], Run], Awaitable[object]] | Callable[[Stored[Any], Send], Awaitable[object]]
                 | Callable[[Stored[Any], Send, Step], Awaitable[object]])
_RESULT_MAX = 128 << 10
_WARNED_MAX = 1000


def _is_hinted_run(function: Callable[..., Any], parameter: inspect.Parameter) -> bool:
    if parameter.annotation is parameter.empty:
        return False
    try:
        return hints.choices(hints.of_function(function, parameter.name)) == [Run]
    except Exception:  # The hint's name may be imported only for type checkers, or inside a function.
        return str(getattr(parameter.annotation, "__forward_arg__", parameter.annotation)) in ("Run", "troupe.Run")


class Process:
    """A process manager (saga), created by `@process`. Pass it to `run` or `Worker`."""

    def __init__(self, name: str, interest: Interest, function: Callable[..., Awaitable[Any]], version: int = 1,
                 start: Start | None = None, keep: Duration | None = None, threads: int = 32) -> None:
        self.name = checked_name(name, r"[a-z][a-z0-9_]{0,31}", "a process manager")
        self.version = check_count(f"{name}: version", version)
        start_fields("beginning" if start is None else start)
        self._start, self._interest, self._function = start, interest, function
        self._keep_ms = 0 if keep is None else duration_ms(f"{name}: keep", keep)
        self._threads = check_count(f"{name}: threads", threads)
        self._warned: set[str] = set()
        signature = hints.signature(function)
        parameters = list(signature.parameters.values())
        takes_run = len(parameters) > 1 and _is_hinted_run(function, parameters[1])
        takes_step = not takes_run and any(one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)
                                           and one.default is one.empty for one in parameters[2:3])
        self._tools: tuple[Callable[[Execution], object], ...] = (Run,) if takes_run else (Send, Step)[:1 + takes_step]
        self._execution: type[Execution] = StrictExecution if takes_run else PacedExecution
        try:
            signature.bind(None, *self._tools)
        except TypeError:
            raise TypeError(f"{name}: a process manager must take (event, run: Run), (event, send) or "
                            f"(event, send, step), found ({', '.join(signature.parameters)})") from None
        self._code = inspect.unwrap(function).__code__

    def _handles(self, event: Stored[bytes]) -> bool:
        """False also for a copy by `troupe restore --only`, which has been handled before."""
        return self._interest.wants(event) and not event.by.startswith("copy:")

    def _call(self, execution: Execution) -> Awaitable[Any]:
        event = self._interest.decode(execution.event)
        event.metadata = dict(event.metadata)  # The function may change its copy.
        return self._function(event, *[tool(execution) for tool in self._tools])

    @functools.cached_property
    def _result_codec(self) -> Codec:
        hinted = "return" in hints.written(inspect.unwrap(self._function))
        hint = hints.of_function(self._function, "return") if hinted else Any
        return codec_of(Any)._replace(write=dumps_typed) if hint in (Any, object) else codec_of(hint)

    def _encode_result(self, value: object) -> bytes:
        try:
            result = self._result_codec.write(value).encode()
        except ValueError as error:
            raise TypeError(f"the function's result cannot be stored: {error}; correct its return hint") from None
        if len(result) > _RESULT_MAX:
            raise ValueError(f"the function's result has {len(result)} bytes; the limit is {_RESULT_MAX}")
        return result

    def _warn_once(self, topic: str, text: str) -> None:
        if topic not in self._warned and len(self._warned) < _WARNED_MAX:
            self._warned.add(topic)
            log.warning("%s: %s", self.name, text)

    def _warn_of_branch(self, name: str) -> None:
        self._warn_once(name, f"the function has ended before its branch {name}, so the run waits for that branch; "
                        "await it, or cancel it if it is no longer needed")


def process(source: Source, *sources: Source, name: str = "", tag: str = "", version: int = 1,
            start: Start | None = None, keep: Duration | None = None,
            threads: int = 32) -> Callable[[Function], Process]:
    """Turns `async def f(event: Stored[Placed], run: Run)` into a process manager (saga) for the given types.

    The type hint of `event` and the `tag` select which events the function receives. Each entity's events arrive in
    order. If a crash, a deploy or a long wait interrupts the function, it runs again, and its operations return the
    same outcomes in the same order. Its return value is the run's result; see `Client.run_of`.

    Without the hint `Run`, the parameters are (event, send) or (event, send, step). Such a function runs on the
    worker's own event loop, and has no sleeps, waits or result.

    - `name`: the name under which progress is stored (default: the function's name).
    - `start`: where a process manager with a new name starts: "beginning", "now" or a datetime. By default it starts
      at the beginning, unless it has the code of a process manager that has handled events under another name.
    - `version`: increase it to subscribe to other types or another tag under the same name.
    - `keep`: how long the result or failure of a run is kept, in seconds or as a timedelta (default: a result for a
      day, a failure for seven).
    - `threads`: how many of its steps that are not async may run at once in each worker.
    """
    if inspect.iscoroutinefunction(source):
        raise TypeError(f"{source.__name__}: write @process(Order), with the types whose events it follows")

    def make(function: Callable[..., Awaitable[Any]]) -> Process:
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"{function.__name__}: a process manager must be an async function")
        return Process(name or function.__name__, Interest([source, *sources], tag, function), function, version,
                       start, keep, threads)
    return make
