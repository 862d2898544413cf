"""The signatures of `step`, for type checkers only.

A ParamSpec cannot be followed by keyword options, so there is a signature for each number of arguments up to five.
"""
import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar, overload

from ._operations import Duration
from ._steps import Limit

R = TypeVar("R", covariant=True)  # Inferred from Task, it would be invariant.
type Backoff = Duration | tuple[Duration, Duration]


class Pending(asyncio.Task[R], Coroutine[Any, Any, R]):
    """The future of an operation. With a `Run`, `create_task` takes it too.

    It is declared as a Task only because a Future is invariant, so that `asyncio.wait` would take no mixed results.
    """


class StepSignatures:
    @overload
    def __call__[T](self, name: str, function: Callable[[], Awaitable[T]], *,
                    timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                    limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[T](self, name: str, function: Callable[[], T], *,
                    timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                    limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[T](self, name: str, function: Callable[[str], Awaitable[T]], *,
                    timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                    limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[T](self, name: str, function: Callable[[str], T], *,
                    timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                    limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, T](self, name: str, function: Callable[[A], Awaitable[T]], __a: A, *,
                       timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                       limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, T](self, name: str, function: Callable[[A], T], __a: A, *,
                       timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                       limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, T](self, name: str, function: Callable[[A, B], Awaitable[T]], __a: A, __b: B, *,
                          timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                          limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, T](self, name: str, function: Callable[[A, B], T], __a: A, __b: B, *,
                          timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                          limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, C, T](self, name: str, function: Callable[[A, B, C], Awaitable[T]], __a: A, __b: B, __c: C, *,
                             timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                             limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, C, T](self, name: str, function: Callable[[A, B, C], T], __a: A, __b: B, __c: C, *,
                             timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                             limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, C, D, T](
            self, name: str, function: Callable[[A, B, C, D], Awaitable[T]], __a: A, __b: B, __c: C, __d: D, *,
            timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
            limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, C, D, T](
            self, name: str, function: Callable[[A, B, C, D], T], __a: A, __b: B, __c: C, __d: D, *,
            timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
            limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, C, D, E, T](
            self, name: str, function: Callable[[A, B, C, D, E], Awaitable[T]],
            __a: A, __b: B, __c: C, __d: D, __e: E, *,
            timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
            limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[A, B, C, D, E, T](
            self, name: str, function: Callable[[A, B, C, D, E], T], __a: A, __b: B, __c: C, __d: D, __e: E, *,
            timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
            limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[T](self, name: str, function: Callable[..., Awaitable[T]],
                    __a: Any, __b: Any, __c: Any, __d: Any, __e: Any, __f: Any, *more: Any,
                    timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                    limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    @overload
    def __call__[T](self, name: str, function: Callable[..., T],
                    __a: Any, __b: Any, __c: Any, __d: Any, __e: Any, __f: Any, *more: Any,
                    timeout: Duration | None = None, tries: int | None = None, backoff: Backoff | None = None,
                    limit: Limit | None = None, shielded: bool = False) -> Pending[T]:
        ...

    def __call__(self, name: str, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
        raise NotImplementedError
