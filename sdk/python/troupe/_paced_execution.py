"""Runs a process manager with the parameters (event, send) or (event, send, step) on the worker's own event loop.

Such a function may await anything, so nobody can know when it is idle. It gets one outcome at a time, and then some
iterations of the loop: the delivery. An operation that starts outside a delivery is marked as foreign.
"""
import asyncio
import gc
import weakref
from collections import deque
from contextvars import ContextVar
from types import CodeType, ModuleType
from typing import Any

from . import _run_wire as runs
from ._attempts import RUNNING
from ._execution import Execution, Operation, name_of_branch

BRANCH_SECONDS = 10.0
_ITERATIONS = 32
_OBJECTS_MAX = 2000
_OPAQUE = (type, ModuleType, CodeType, asyncio.Future, asyncio.AbstractEventLoop, Execution)
_CURRENT: ContextVar[weakref.ref[PacedExecution] | None] = ContextVar("troupe_execution", default=None)


class _Pacer:
    """Ends the deliveries of all executions on one loop: when nothing else is ready to run, or after 32 iterations.

    It is also the loop's task factory, in order to see the branches that a function creates.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._factory: Any = loop.get_task_factory()
        self._due: deque[tuple[int, PacedExecution]] = deque()
        self._iteration = 0
        self._is_ticking = False
        loop.set_task_factory(self)

    def __call__(self, loop: asyncio.AbstractEventLoop, coro: Any, **options: Any) -> asyncio.Task[Any]:
        task: asyncio.Task[Any] = (self._factory(loop, coro, **options) if self._factory
                                   else asyncio.Task(coro, loop=loop, **options))
        if (current := _CURRENT.get()) and not RUNNING.get() and (execution := current()) and not execution.over:
            execution.branches.append(task)
        return task

    def add(self, execution: PacedExecution) -> None:
        self._due.append((self._iteration + _ITERATIONS, execution))
        if not self._is_ticking:
            self._is_ticking = True
            execution.loop.call_soon(self._tick, execution.loop)

    def _tick(self, loop: asyncio.AbstractEventLoop) -> None:
        self._iteration += 1
        is_quiet = not getattr(loop, "_ready", True)  # Other implementations, such as uvloop, do not show their queue.
        try:
            for _ in range(len(self._due)):
                if not is_quiet and self._due[0][0] > self._iteration:
                    break
                self._due.popleft()[1].end_delivery()
        finally:
            self._is_ticking = bool(self._due)
            if self._is_ticking:
                loop.call_soon(self._tick, loop)


_pacers: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Pacer] = weakref.WeakKeyDictionary()


class PacedExecution(Execution):
    strict = False

    def begin(self) -> None:
        self.loop = loop = asyncio.get_running_loop()
        self.branches = []
        self._pacer = _pacers.get(loop) or _pacers.setdefault(loop, _Pacer(loop))
        self._inbox: deque[runs.Message] = deque()
        self._awaited: set[asyncio.Task[Any]] = set()
        self._root = asyncio.Task(self._main(), loop=loop)
        self._begin_delivery()

    def deliver(self, outcome: runs.Message) -> None:
        self._inbox.append(outcome)
        if not self._is_delivering:
            self.end_delivery()

    def settle(self) -> None:
        """The end of the last delivery does that."""

    def end_delivery(self) -> None:
        self._is_delivering = False
        if self.over:
            return
        if self._inbox:
            self._begin_delivery()
            self.seen += 1
            return self._resolve(self._inbox.popleft())
        self._check()

    def fail(self, defect: Exception) -> None:
        if not self.over:
            self._defect, self.over = defect, True
            self.port.halt(defect)
            self.drop()

    def drop(self) -> None:
        self.over = True
        if not self._ended:
            futures: list[asyncio.Future[Any] | None] = [*self._unfinished(), *self.ops, self._root]
            for future in futures:
                if future and not future.cancel() and not future.cancelled():
                    future.exception()  # Otherwise asyncio would log it.
        self.ops.clear()

    def _begin_delivery(self) -> None:
        self._is_delivering = True
        self._pacer.add(self)

    async def _main(self) -> None:
        _CURRENT.set(weakref.ref(self))
        await super()._main()
        self._check_soon()

    def _started(self, op: Operation) -> None:
        op.serial = op.index
        if not self._is_delivering:
            op.flags |= runs.FOREIGN
            self._check_soon()
        self.port.start(op)

    def _cancelled(self, op: Operation) -> None:
        if op.request.kind != runs.COMMAND:
            self.port.cancel(op, not self._is_delivering)
            self._check_soon()
        elif not self._is_delivering:
            self.fail(RuntimeError(
                f"{op.request} was cancelled, probably by a timeout, but a command cannot be cancelled and may still "
                "take effect; await it without a timeout, or give the function the parameters (event, run: Run), "
                "whose timeouts are recorded"))

    def _check_soon(self, _: object = None) -> None:
        """Follows up on something that has happened outside a delivery."""
        if not self._is_delivering:
            self.loop.call_soon(self._check)

    def _check(self) -> None:
        if not self.over and not self._is_delivering:
            if self._returned and not self.owed:
                self._end_after_branches()
            if not self.over:
                self.port.idle()

    def _end_after_branches(self) -> None:
        unfinished = self._unfinished()
        if not unfinished:
            return self._finish()
        for task in set(unfinished) - self._awaited:
            self.process._warn_of_branch(name_of_branch(task))
            self._awaited.add(task)
            task.add_done_callback(self._check_soon)
        self.loop.call_later(BRANCH_SECONDS, self._give_up_branches, len(self.ops))

    def _give_up_branches(self, op_count: int) -> None:
        """Ends the run without a task that may never end, such as a loop that only happens to hold `send`."""
        if not self.over and len(self.ops) == op_count and (unfinished := self._unfinished()):
            self._finish(f"the branch {name_of_branch(unfinished[0])} has neither ended nor started an operation "
                         f"within {BRANCH_SECONDS:g} s after the function; await it, or cancel it")

    def _unfinished(self) -> list[asyncio.Task[Any]]:
        """Leaves out the tasks that cannot start an operation, such as those of a library's connection pool."""
        return [task for task in self.branches if not task.done() and self._has_tools(task)]

    def _has_tools(self, task: asyncio.Task[Any]) -> bool:
        """Tells whether the task's variables lead to this execution's `send` or `step`."""
        queue: list[Any] = [task.get_coro()]
        visited = set[int]()
        for holder in queue:
            for one in gc.get_referents(holder):
                if one is self:
                    return True
                is_namespace = type(one) is dict and "__name__" in one
                if not (id(one) in visited or is_namespace or issubclass(type(one), _OPAQUE)) and gc.is_tracked(one):
                    visited.add(id(one))
                    queue.append(one)
            if len(queue) > _OBJECTS_MAX:
                break
        return False
