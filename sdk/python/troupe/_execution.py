"""One execution of a process manager's function: it numbers the operations, takes their outcomes, and ends the run.

An execution cannot tell a replay from the first time. Its port, which is the node or the test kit, decides each
outcome and their order.
"""
import asyncio
import logging
import sys
from collections.abc import Awaitable, Collection, Generator, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from . import _run_wire as runs
from . import _unawaited as unawaited
from ._attempts import error_text
from ._errors import Refused
from ._feed import label
from ._operations import (CommandRequest, Failure, PatchRequest, Request, RunCancelled, SleepRequest,
                          WaitRequest)
from ._results import Stored
from ._run_loop import BranchTask, RunLoop, SerialFuture, only_queues
from ._steps import StepRequest

if TYPE_CHECKING:
    from ._process import Process

log = logging.getLogger("troupe")
_OPERATIONS_MAX = 1000  # commands, and as many steps
_LATE_MAX = 100
_NO_PORT: Any = None


class Port(Protocol):
    """What carries out the operations of one execution. After `end` or `halt`, the execution calls nothing more."""

    def start(self, op: Operation) -> None:
        ...

    def cancel(self, op: Operation, foreign: bool) -> None:
        """The function has cancelled a step, a sleep or a wait."""

    def idle(self) -> None:
        ...

    def end(self, ending: int, error: str, result: bytes) -> None:
        ...

    def halt(self, defect: Exception) -> None:
        ...

    def send_from_step(self, request: CommandRequest, command_id: bytes) -> Awaitable[Any]:
        """Sends a command that is not a stored operation, once."""


class Operation(SerialFuture):
    """The future of a command, step, sleep or wait."""

    execution: Execution
    request: Request
    index: int
    seen: int
    flags: int
    fields: bytes
    has_raced = False

    def remove_done_callback(self, callback: Any) -> int:
        self.has_raced = True
        return super().remove_done_callback(callback)

    def cancel(self, msg: Any = None) -> bool:
        if _is_unseen_cancellation(self):  # The base class would mark it as seen.
            return False
        cancelled = super().cancel(msg)
        if cancelled:
            self.execution.cancelled(self)
        return cancelled


class WaitOperation(Operation):
    """The future of a wait. It notices whether the function gets its event, which the loser of a race does not."""

    _is_read = False
    _readers: tuple[asyncio.Task[Any], ...] = ()

    @property
    def is_heard(self) -> bool:
        branch = self.unheard_branch()
        return self._is_read and not (branch and branch.is_wrapper)

    def unheard_branch(self) -> BranchTask | None:
        """Returns the only task that has got the event, if nothing has asked for that task's result."""
        task = self._readers[0] if len(self._readers) == 1 else None
        return task if isinstance(task, BranchTask) and not task.is_heard else None

    def set_result(self, result: Any) -> None:
        self._is_read = not all(only_queues(callback) for callback, _ in getattr(self, "_callbacks") or ())
        super().set_result(result)

    def result(self) -> Any:
        self._note_reader()
        return super().result()

    def add_done_callback(self, callback: Any, *, context: Any = None) -> None:
        self._is_read |= not only_queues(callback)
        super().add_done_callback(callback, context=context)

    def __await__(self) -> Generator[Any, None, Any]:
        self._note_reader()
        return super().__await__()

    def _note_reader(self) -> None:
        self._is_read = True
        if (task := asyncio.current_task(self.get_loop())) and task not in self._readers:
            self._readers += (task,)


def _is_unseen_cancellation(future: asyncio.Future[Any]) -> bool:
    return bool(getattr(future, "_log_traceback")) and isinstance(getattr(future, "_exception"), RunCancelled)


def _leaves(error: BaseException) -> Iterator[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from _leaves(inner)
    else:
        yield error


def name_of_branch(task: Any) -> str:
    return f"{getattr(task.get_coro(), '__qualname__', task.get_name()).rpartition('<locals>.')[2]}()"


class Execution:
    """The part that both forms of a process manager share. A subclass provides the event loop."""

    strict: bool
    """True if the function can wait for nothing but operations."""
    loop: asyncio.AbstractEventLoop
    branches: list[asyncio.Task[Any]]

    def __init__(self, process: Process, event: Stored[bytes], port: Port, now_ms: int = 0, journaled: int = 0,
                 patches: Collection[str] = ()) -> None:
        self.process, self.event, self.port, self.now_ms = process, event, port, now_ms
        self.ops: list[Operation] = []
        self.seen = 0
        self.owed: set[int] = set()
        """The commands and steps that have to end before the run can."""
        self.over = False
        self._journaled, self._patches = journaled, dict.fromkeys(patches, True)
        # What most runs never fill starts as the empty tuple, which the garbage collector need not visit.
        self._patched: tuple[str, ...] = ()
        self._commands = 0
        self._steps: dict[str, StepRequest] = {}
        self._root: asyncio.Task[None] | None = None
        self._defect: Exception | None = None
        self._returned = self._ended = self._has_heard = False
        self._result: Any = None
        self._failure: BaseException | None = None
        self._outliving: Sequence[asyncio.Task[Any]] = ()  # The branches that were unfinished at the function's end.
        self._forgotten: list[str] = []
        self._late = 0
        self._matches: tuple[tuple[WaitOperation, int], ...] = ()  # The waits that have an event, with its number.
        self._interrupted: tuple[Operation, ...] = ()  # The operations that have raised RunCancelled.

    @property
    def is_busy(self) -> bool:
        """False if the run waits only for sleeps and events."""
        return bool(self.owed) or not self.strict

    def begin(self) -> None:
        raise NotImplementedError

    def deliver(self, outcome: runs.Message) -> None:
        raise NotImplementedError

    def settle(self) -> None:
        """Says that no more outcomes follow for now. The port gets `idle`, `end` or `halt`, maybe later."""
        raise NotImplementedError

    def fail(self, defect: Exception) -> None:
        """Halts the run, even if the function catches the exception."""
        raise NotImplementedError

    def drop(self) -> None:
        """Cancels what is left of the function. Its `finally` blocks run, but their operations are ignored."""
        raise NotImplementedError

    def start(self, request: Request) -> Operation:
        op = (WaitOperation if request.kind == runs.WAIT else Operation)(loop=self.loop)
        op.execution, op.request, op.index, op.seen, op.flags = self, request, len(self.ops), self.seen, request.flags
        if self._ended:
            raise RuntimeError(f"{request} was started after the process manager ended; is an await missing?")
        if self.over or self._defect:
            self._late += 1
            if self._late < _LATE_MAX:  # A loop that catches everything is left waiting in the end.
                self.loop.call_soon(op.cancel)
            return op
        kind = request.kind
        self._commands += kind == runs.COMMAND
        if (self._commands > _OPERATIONS_MAX or kind == runs.STEP and len(self._steps) >= _OPERATIONS_MAX
                or op.index >= 4 * _OPERATIONS_MAX):
            raise RuntimeError(f"cannot run more than {_OPERATIONS_MAX} commands or steps, or {4 * _OPERATIONS_MAX} "
                               "operations, for one event")
        if isinstance(request, StepRequest):
            self._check_step(request)
        elif isinstance(request, WaitRequest) and request.after is None:
            self._continue_wait(op, request)
        if self._interrupted and not self._has_heard and self._is_cancelled_unheard(request):
            self._interrupted += (op,)
            op.set_exception(RunCancelled(f"the run was cancelled before {request}"))
            return op
        op.fields = request.fields()
        self.ops.append(op)
        if kind <= runs.STEP:
            self.owed.add(op.index)
        self._started(op)
        return op

    def cancelled(self, op: Operation) -> None:
        if not self.over and not self._defect:
            if op.request.kind != runs.COMMAND:
                self.owed.discard(op.index)
            self._cancelled(op)

    def patched(self, name: str) -> bool:
        request = PatchRequest(name)
        if self._patches.setdefault(name, len(self.ops) >= self._journaled) and name not in self._patched:
            self._patched += (name,)
            self.start(request).set_result(None)
        return self._patches[name]

    def unpatch(self, name: str) -> None:
        """Makes `patched(name)` false."""
        self._patches[name] = False

    def warn(self, text: str, *args: object) -> None:
        log.warning("%s: %s " + text, self.process.name, label(self.event), *args)

    def _started(self, op: Operation) -> None:
        raise NotImplementedError

    def _cancelled(self, op: Operation) -> None:
        raise NotImplementedError

    def _unfinished(self) -> list[asyncio.Task[Any]]:
        return [task for task in self.branches if not task.done()]

    def _continue_wait(self, op: Operation, wait: WaitRequest) -> None:
        """Starts a repeated wait after the last event that the function has got."""
        for earlier, seq in reversed(self._matches):
            request = earlier.request
            if earlier.is_heard and isinstance(request, WaitRequest) and request.subject == wait.subject:
                wait.after, op.flags = seq, op.flags | runs.AFTER_GIVEN
                branch = earlier.unheard_branch()
                if branch and branch.has_raced and getattr(branch, "_result") is not None:
                    name = name_of_branch(branch)
                    self.process._warn_once(
                        f"loser {name}", f"{wait} passes over event {seq}, which went to the branch {name} after that "
                        "had lost a race; cancel the loser at once, race it again, or race the waits themselves")
                return

    def _is_cancelled_unheard(self, request: Request) -> bool:
        """Tells whether the request gets a cancellation that has so far reached only the losers of races."""
        if request.kind in (runs.COMMAND, runs.PATCH) or request.flags & runs.SHIELDED:
            return False
        raised = sum(not _is_unseen_cancellation(op) for op in self._interrupted)
        tasks = self.loop.tasks if isinstance(self.loop, RunLoop) else self.branches
        if raised > sum(map(_is_unseen_cancellation, tasks)):
            self._has_heard = True
        return not self._has_heard

    def _check_step(self, step: StepRequest) -> None:
        if step.name in self._steps:
            raise ValueError(f"{step}: that name is used twice for one event; in a loop, put the item into the name")
        if step.captured and self._steps and (before := next(reversed(self._steps.values())).captured):
            looped = [one for one in step.captured.values if one.in_loop]
            if (looped and before.function is not step.function and before.function.__code__ is step.function.__code__
                    and all(before.values.get(one) is step.captured.values[one] for one in looped)):
                self.process._warn_once(
                    looped[0].name, f"{step} and the step before it see the same value of the loop variable "
                    f"{looped[0].name}; if their functions were made before the loop ended, write "
                    f"step(name, function, {looped[0].name})")
        self._steps[step.name] = step

    async def _main(self) -> None:
        self._forgotten = unawaited.watch()
        try:
            self._result = await self.process._call(self)
        except GeneratorExit:
            raise
        except BaseException as error:
            if self.over:
                return
            if not self._is_failure(error):
                return self.fail(self._as_defect(error))
            self._failure = error
        self._returned = True
        if self.branches:
            self._outliving = self._unfinished()

    def _is_failure(self, error: BaseException) -> bool:
        """Tells an outcome that was not caught, which ends the run, from a defect, which halts it."""
        return all(isinstance(one, (Refused, Failure)) for one in _leaves(error))

    def _as_defect(self, error: BaseException) -> Exception:
        if isinstance(error, Exception):
            return error
        what = "has awaited something that it had cancelled" if isinstance(error, asyncio.CancelledError) else (
            f"has raised {error_text(error)}")
        defect = RuntimeError(f"the function {what}")
        defect.__cause__ = error
        return defect

    def _resolve(self, outcome: runs.Message) -> None:
        op = self.ops[outcome.op]
        self.owed.discard(outcome.op)
        if op.done() or outcome.outcome == runs.ABANDONED:
            return
        try:
            if outcome.outcome == runs.CANCELLED:
                self._interrupted += (op,)
                raise RunCancelled(f"the run was cancelled during {op.request}")
            op.set_result(value := op.request.decode(outcome))
            if isinstance(op, WaitOperation):
                self._matches += ((op, value.seq),)
        except (Refused, Failure) as error:
            op.set_exception(error.with_traceback(None))
        except Exception as error:
            self.fail(error)

    def _finish(self, lapse: str = "") -> None:
        """Ends the run, whose function has returned. With `lapse`, some of its work was not done, so it has failed."""
        self._review_unobserved()
        ending, error, result = runs.ENDING_DONE, "", b""
        if self._failure is not None:
            leaves = list(_leaves(self._failure))
            error = "; ".join(map(error_text, leaves))
            ending = runs.ENDING_FAILED
            if any(isinstance(one, RunCancelled) for one in leaves):
                ending = runs.ENDING_CANCELLED
            elif isinstance(self._failure, Refused):
                self.warn("ends with a refusal that is not caught: %r", str(self._failure))
            else:
                self.warn("ends with a failure that is not caught: %s", error)
        elif self.strict and self._result is not None:
            try:
                result = self.process._encode_result(self._result)
            except (TypeError, ValueError) as defect:
                self.fail(defect)
        if lapse := unawaited.complaint(self._forgotten) if self._forgotten else lapse:
            ending, error = ending or runs.ENDING_FAILED, error or lapse
            self.warn("has failed: %s", lapse)
        if not self._defect:
            self.over = self._ended = True
            self.port.end(ending, error, result)
            self.drop()

    def _review_unobserved(self) -> None:
        """Reports the exceptions that nobody has looked at, and those that `gather` swallows after the first."""
        futures: list[asyncio.Future[Any]] = [*self.ops, *self.branches]
        for future in futures:
            unobserved = getattr(future, "_log_traceback")
            if not unobserved and not (future in self._outliving and future.done() and not future.cancelled()):
                continue
            error = future.exception()
            if error is None or isinstance(error, RunCancelled):
                continue
            if self.strict and unobserved and not self._is_failure(error):
                self.fail(self._as_defect(error))
            else:
                what = future.request if isinstance(future, Operation) else f"the branch {name_of_branch(future)}"
                self.warn("has not awaited %s, which has raised %s", what, error_text(error))


class StrictExecution(Execution):
    """Runs a function with a `Run` on a private loop. Call its methods from a callback, not from a task."""

    strict = True

    def begin(self) -> None:
        self._loop = self.loop = RunLoop(self)
        self.branches = self._loop.branches
        self._news: list[tuple[int, bool]] = []  # The index of an operation, and whether it starts or is cancelled.
        self._outer = asyncio.get_running_loop()
        self._activate(self._start_root)

    def deliver(self, outcome: runs.Message) -> None:
        if not self.over:
            self.seen += 1
            self.now_ms = max(self.now_ms, outcome.time_ms)
            self._activate(self._resolve, outcome)

    def settle(self) -> None:
        if self.over:
            return
        if self.owed:
            return self.port.idle()
        unfinished = self._unfinished()
        if (unfinished or not self._returned) and not all(op.done() for op in self.ops):
            if self._returned:
                self.process._warn_of_branch(name_of_branch(unfinished[0]))
            return self.port.idle()
        if not self._returned:
            self.fail(RuntimeError("the function waits for something that is not a command, step, sleep or wait of "
                                   "its run, so nothing can wake it; move that into a step"))
        else:
            for task in unfinished:
                name = name_of_branch(task)
                self.process._warn_once(f"left {name}", f"{label(self.event)} leaves the branch {name}, which nothing "
                                        "can wake any more; cancel it before the function returns")
            self._finish()
        self._flush()

    def start_timer(self, seconds: float, shielded: bool) -> Operation:
        return self.start(SleepRequest("", seconds, shielded))

    def fail(self, defect: Exception) -> None:
        if not self.over and not self._defect:
            if "attached to a different loop" in str(defect):
                cause, defect = defect, RuntimeError("a function with a Run cannot await a future of the worker's "
                                                     "event loop; move that into a step")
                defect.__context__ = cause
            self._defect = defect
            if not self._loop.is_active:
                self._outer.call_soon_threadsafe(self._flush)

    def drop(self) -> None:
        self.over = True
        for _ in range(3 if self._loop.tasks or not self._returned else 0):  # A `finally` block may create tasks.
            tasks = [task for task in (self._root, *self._loop.tasks) if task and not task.done()]
            if not tasks:
                break
            self._loop.run_until_idle(lambda: [task.cancel() for task in tasks])
        # Without reference cycles the run is freed at once, and not by the garbage collector.
        self.ops.clear()
        self._matches = self._interrupted = ()
        self.port = _NO_PORT
        if self._root and self._root.done() and all(task.done() for task in self._loop.tasks):
            self._loop.release()

    def _start_root(self) -> None:
        self._root = asyncio.Task(self._main(), loop=self._loop)

    def _started(self, op: Operation) -> None:
        if not self._loop.is_active:
            raise RuntimeError(f"{op.request} was started from outside the run's function")
        op.serial = self._loop.next_serial()
        self._news.append((op.index, True))

    def _cancelled(self, op: Operation) -> None:
        if op.request.kind != runs.COMMAND:
            self._news.append((op.index, False))

    def _is_failure(self, error: BaseException) -> bool:
        kinds = (Refused, Failure, TimeoutError) if self._loop.has_timed_out else (Refused, Failure)
        return all(isinstance(one, kinds) for one in _leaves(error))

    def _activate(self, first: Any, *args: Any) -> None:
        self._loop.run_until_idle(first, *args)
        if self._forgotten:
            self.fail(RuntimeError(unawaited.complaint(self._forgotten)))
        for index, _ in self._news:
            if self.ops[index].request.kind in (runs.SLEEP, runs.WAIT) and self._is_discarded(index):
                self.fail(RuntimeError(f"{self.ops[index].request} was started but never awaited, so the function "
                                       "has not waited; add the await"))
        self._flush()

    def _is_discarded(self, index: int) -> bool:
        """Tells whether the function goes on without a way to await an operation: only `ops` refers to it."""
        alone = [object()]
        return (not self._returned and not self.ops[index].done() and not getattr(self.ops[index], "_callbacks")
                and not self.ops[index].has_raced and sys.getrefcount(self.ops[index]) == sys.getrefcount(alone[0]))

    def _flush(self) -> None:
        """Passes on what the function has started since its last outcome, unless it has shown a defect meanwhile."""
        if self.over:
            return
        if self._defect:
            self.over = True
            self.port.halt(self._defect)
            return self.drop()
        for index, is_start in self._news:
            if is_start:
                self.port.start(self.ops[index])
            else:
                self.port.cancel(self.ops[index], False)
        self._news.clear()
