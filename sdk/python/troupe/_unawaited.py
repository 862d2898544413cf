"""Turns a forgotten `await` into an exception, where Python's warning would let work count as done that never ran."""
import contextlib
import functools
import warnings
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Any

_dropped: ContextVar[list[str]] = ContextVar("troupe_dropped")


@functools.cache
def _install() -> None:
    """CPython calls this hook for each coroutine that is dropped before it has started, whatever the filters are."""
    original = getattr(warnings, "_warn_unawaited_coroutine", None)

    def hook(coroutine: Any) -> None:
        _dropped.get([])[:] = [coroutine.__qualname__]
        if original:
            original(coroutine)

    vars(warnings)["_warn_unawaited_coroutine"] = hook


def watch() -> list[str]:
    """Returns a list that gets the name of a coroutine which is dropped in the current context or its copies."""
    _install()
    names: list[str] = []
    _dropped.set(names)
    return names


def complaint(names: list[str]) -> str:
    return f"{names[0]}() was called but never awaited, so it has not run; add the await"


@contextlib.contextmanager
def forbidden() -> Iterator[None]:
    """Raises RuntimeError at its end if this thread or task has dropped a coroutine meanwhile."""
    _install()
    names: list[str] = []
    token = _dropped.set(names)
    try:
        yield
    finally:
        _dropped.reset(token)
    if names:
        raise RuntimeError(complaint(names))
