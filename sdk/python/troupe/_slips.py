"""Reports slips: user code that is probably a mistake but may be intended. A worker warns once; a test fails."""
from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from contextvars import ContextVar

log = logging.getLogger("troupe")
__unittest = __tracebackhide__ = True
_REPORTED_MAX = 1000
_reported: set[str] = set()
_strict = ContextVar("troupe_strict", default=False)


def report(slip: str) -> None:
    if _strict.get():
        raise AssertionError(slip)
    if slip not in _reported and len(_reported) < _REPORTED_MAX:
        _reported.add(slip)
        log.warning("%s", slip)


@contextlib.contextmanager
def strict() -> Iterator[None]:
    """Within it `report` raises AssertionError."""
    token = _strict.set(True)
    try:
        yield
    finally:
        _strict.reset(token)
