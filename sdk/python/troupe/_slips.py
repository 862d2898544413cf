"""Reports slips: user code that is probably a mistake but may be intended. It gets one warning, unless `strict`."""
import contextlib
import logging
import os
from collections.abc import Iterator
from contextvars import ContextVar

log = logging.getLogger("troupe")
__unittest = __tracebackhide__ = True
_REPORTED_MAX = 1000
_reported: set[str] = set()
_failing = ContextVar("troupe_failing", default=False)
is_strict = os.environ.get("TROUPE_STRICT", "").strip().strip("\"'").lower() in ("1", "true", "yes", "on")


def strict(on: bool = True) -> None:
    """Makes probable mistakes fail tests and calls in this process; else they are logged. So does TROUPE_STRICT=1."""
    global is_strict
    is_strict = on


def report(slip: str, error: type[Exception] | None = None) -> None:
    """In strict mode it raises `error`, or else fails a test."""
    if is_strict and (error or _failing.get()):
        raise (error or AssertionError)(slip)
    warn_once(slip)


def warn_once(slip: str) -> None:
    if slip not in _reported and len(_reported) < _REPORTED_MAX:
        _reported.add(slip)
        log.warning("%s", slip)


@contextlib.contextmanager
def in_test() -> Iterator[None]:
    token = _failing.set(True)
    try:
        yield
    finally:
        _failing.reset(token)
