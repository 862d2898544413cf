"""The private event loop on which a function with a `Run` runs.

It has no clock, sockets or threads, so the function's course depends only on the order of its outcomes. It runs inside
a callback of the worker's loop, until no callback is ready. Its timers are recorded sleeps.
"""
import asyncio
import contextvars
import inspect
import sys
from collections import deque
from collections.abc import Awaitable, Callable, Generator
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from ._operations import RunCancelled
from ._step_values import describe

_CALLBACKS_MAX = 1_000_000
_WAKE_SLEEPER = getattr(asyncio.futures, "_set_result_unless_cancelled")  # The callback of asyncio.sleep's timer.
_IO = {"run_in_executor": "a thread", "call_soon_threadsafe": "a thread", "getaddrinfo": "the network",
       "getnameinfo": "the network", "subprocess": "a subprocess", "add_signal_handler": "a signal",
       **dict.fromkeys(("create_connection", "create_unix", "create_server", "create_datagram", "sock_", "connect_",
                        "add_reader", "add_writer", "start_tls", "sendfile"), "the network")}

if TYPE_CHECKING:
    BaseFuture = asyncio.Future[Any]
    BaseTask = asyncio.Task[Any]
    BaseLoop: Any
else:
    BaseFuture, BaseTask, BaseLoop = asyncio.Future, asyncio.Task, asyncio.AbstractEventLoop


class Owner(Protocol):
    """The execution that a loop belongs to."""

    now_ms: int
    over: bool

    def start_timer(self, seconds: float, shielded: bool) -> asyncio.Future[Any]:
        ...

    def fail(self, defect: Exception) -> None:
        ...


class SerialFuture(BaseFuture):
    """Has a hash that is the same in every replay, so that the sets of `asyncio.wait` have the same order."""

    serial = 0

    def __hash__(self) -> int:
        return self.serial


class BranchTask(BaseTask):
    """A task of the function. It notices whether anything gets its result, which is not so for the loser of a race."""

    serial = 0
    is_wrapper = False
    """True if the task only awaits an operation."""
    has_raced = False
    _listeners = 0

    def __hash__(self) -> int:
        # The constructor adds the task to a set of all tasks of the process, where serial numbers would collide.
        return self.serial or id(self) >> 4

    def cancel(self, msg: Any = None) -> bool:
        """Leaves the run's cancellation marked as unseen, if the task has ended with that."""
        return not isinstance(getattr(self, "_exception"), RunCancelled) and super().cancel(msg)

    @property
    def is_heard(self) -> bool:
        return self._listeners > 0

    def result(self) -> Any:
        self._listeners += 1
        return super().result()

    def __await__(self) -> Generator[Any, None, Any]:
        self._listeners += 1
        return super().__await__()

    def add_done_callback(self, callback: Any, *, context: Any = None) -> None:
        if only_queues(callback):
            self.has_raced = True
        else:
            self._listeners += 1
        super().add_done_callback(callback, context=context)

    def remove_done_callback(self, callback: Any) -> int:
        count = super().remove_done_callback(callback)
        self.has_raced = True
        self._listeners -= 0 if only_queues(callback) else count
        return count


def only_queues(callback: object) -> bool:
    """Tells the done callback of `as_completed`, which queues a future that the function may never come back for."""
    return getattr(callback, "__qualname__", "").startswith(("as_completed.", "_AsCompletedIterator."))


async def _await(future: Awaitable[Any]) -> Any:
    return await future


def _content(value: Any) -> str:
    if inspect.iscoroutine(value) and value.cr_frame:
        return f"{value.__qualname__}({','.join(map(_content, value.cr_frame.f_locals.values()))})"
    return str(value.serial) if isinstance(value, (SerialFuture, BranchTask)) else (
        describe(value) or describe(getattr(value, "__dict__", None)))


def _rank(coroutine: Any) -> tuple[int, str] | None:
    """Returns a key to sort by if `as_completed` or `wait` makes the task.

    These start coroutines in the order of a set, which depends on addresses. The key is the place in their argument,
    or the coroutine's own arguments if that was an iterator.
    """
    frame: FrameType | None = sys._getframe(2)
    while frame and frame.f_globals is vars(asyncio.tasks):
        if frame.f_code.co_name in ("as_completed", "wait"):
            given: Any = frame.f_locals.get("fs")
            is_listed = isinstance(given, (list, tuple)) and coroutine in given
            return (given.index(coroutine), "") if is_listed else (0, _content(coroutine))
        frame = frame.f_back
    return None


class _Gone:
    """The owner of a loop whose execution is over."""

    now_ms = 0
    over = True

    def start_timer(self, seconds: float, shielded: bool) -> NoReturn:
        raise RuntimeError("a timer was started after the process manager ended")

    def fail(self, defect: Exception) -> None:
        pass


_GONE = _Gone()


class _Timer(asyncio.TimerHandle):
    sleep: asyncio.Future[Any]


class RunLoop(BaseLoop):  # type: ignore[misc]
    def __init__(self, owner: Owner) -> None:
        self.branches: list[asyncio.Task[Any]] = []
        """The tasks that the function has created, apart from those that only wrap an operation or a sleep."""
        self.tasks: list[asyncio.Task[Any]] = []
        self.has_timed_out = False
        """True once the timer of an `asyncio.wait_for` or the like has fired."""
        self.is_active = False
        self._owner, self._start_ms = owner, owner.now_ms
        self._ready: deque[asyncio.Handle] = deque()
        self._ranked: list[tuple[tuple[int, str], asyncio.Handle]] = []
        self._serial = 0

    def run_until_idle(self, first: Callable[..., object], *args: Any) -> None:
        """Calls `first`, and then the callbacks that it causes."""
        outer, ready = asyncio._get_running_loop(), self._ready
        asyncio._set_running_loop(self)
        self.is_active = True
        try:
            first(*args)
            for _ in range(_CALLBACKS_MAX):
                if self._ranked:
                    ready.extend(handle for _, handle in sorted(self._ranked, key=lambda pair: pair[0]))
                    self._ranked.clear()
                if not ready:
                    return
                handle: Any = ready.popleft()
                if not handle._cancelled:
                    handle._run()
            self._owner.fail(RuntimeError("the function keeps running without waiting for an operation; "
                                          "does a loop poll with asyncio.sleep(0)?"))
        finally:
            self.is_active = False
            asyncio._set_running_loop(outer)

    def release(self) -> None:
        """Forgets the execution and the tasks, which all refer to the loop. Call it when every task has ended."""
        self._owner = _GONE
        self.tasks.clear()
        self.branches.clear()

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    def reject(self, what: str) -> NoReturn:
        error = RuntimeError(f"a function with a Run cannot use {what}, because a replay could not repeat that; "
                             "move the call into a step: await run.step(name, function, *arguments)")
        self._owner.fail(error)
        raise error

    def call_soon(self, callback: Callable[..., object], *args: Any,
                  context: contextvars.Context | None = None) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)
        if not self.is_active:
            self._owner.fail(RuntimeError("something outside the run has woken its function, such as a lock or a "
                                          "queue that it shares with others; use a Limit, or move that into a step"))
        return handle

    def call_later(self, delay: float, callback: Callable[..., object], *args: Any,
                   context: contextvars.Context | None = None) -> asyncio.TimerHandle:
        timer = _Timer(self.time() + delay, callback, args, self, context)
        is_sleep = callback is _WAKE_SLEEPER

        def fire(sleep: asyncio.Future[Any]) -> None:
            error = None if sleep.cancelled() else sleep.exception()
            if timer.cancelled() or sleep.cancelled():
                return
            if error is None:
                self.has_timed_out |= not is_sleep
                timer._run()
            elif is_sleep and not args[0].done():
                args[0].set_exception(error)

        if delay == float("inf"):
            timer.sleep = self.create_future()
        else:
            timer.sleep = self._owner.start_timer(round(delay, 6), shielded=not is_sleep)
            timer.sleep.add_done_callback(fire)
        return timer

    def call_at(self, when: float, callback: Callable[..., object], *args: Any,
                context: contextvars.Context | None = None) -> asyncio.TimerHandle:
        return self.call_later(when - self.time(), callback, *args, context=context)

    def _timer_handle_cancelled(self, timer: _Timer) -> None:
        timer.sleep.cancel()

    def time(self) -> float:
        return (self._owner.now_ms - self._start_ms) / 1000

    def create_future(self) -> asyncio.Future[Any]:
        future = SerialFuture(loop=self)
        future.serial = self.next_serial()
        return future

    def create_task(self, coro: Any, *, eager_start: object = None, **options: Any) -> asyncio.Task[Any]:
        """Also takes an operation, so that `group.create_task(run.step(...))` works."""
        wraps = asyncio.isfuture(coro)
        given = {name: value for name, value in options.items() if value is not None}
        task = BranchTask(_await(coro) if wraps else coro, loop=self, **given)
        task.serial = self.next_serial()
        self.tasks.append(task)
        if wraps:
            task.is_wrapper = True
            BaseTask.add_done_callback(task, lambda _: coro.cancel())  # The task may be cancelled before it starts.
        elif getattr(coro, "cr_code", None) is not asyncio.sleep.__code__:
            self.branches.append(task)
        if not wraps and (rank := _rank(coro)) is not None:
            self._ranked.append((rank, self._ready.pop()))
        return task

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Halts the run for the exception of a callback. The execution itself looks at those of tasks and futures."""
        if "handle" in context and isinstance(context.get("exception"), Exception):
            self._owner.fail(context["exception"])

    def get_debug(self) -> bool:
        return False

    def get_task_factory(self) -> None:
        return None

    def is_running(self) -> bool:
        return not self._owner.over

    def is_closed(self) -> bool:
        return self._owner.over


def _rejecting(what: str) -> Callable[..., NoReturn]:
    return lambda loop, *args, **kwargs: RunLoop.reject(loop, what)


for _method in dir(asyncio.AbstractEventLoop):
    for _prefix, _what in _IO.items():
        if _method.startswith(_prefix):
            setattr(RunLoop, _method, _rejecting(_what))
