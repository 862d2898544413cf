"""Logs an exception's traceback once and counts its repeats, because thousands of timers may hit the same bug."""
import logging
import traceback
from time import monotonic

log = logging.getLogger("troupe")
_DEFECTS_MAX = 1000
_QUIET_SECONDS = 60


class Failures:
    def __init__(self) -> None:
        self._known: dict[tuple[object, ...], tuple[int, float]] = {}  # how often, and when it was last logged

    def log(self, what: str, error: BaseException, *call: str) -> None:
        """A defect is the same if an exception of one class comes from the same lines for the same `call`."""
        key: tuple[object, ...] = call
        cause: BaseException | None = error
        for _ in range(4):
            if cause:
                key += (type(cause), *((frame.f_code, line) for frame, line in traceback.walk_tb(cause.__traceback__)))
                cause = cause.__cause__
        if key not in self._known and len(self._known) == _DEFECTS_MAX:
            del self._known[next(iter(self._known))]
        now = monotonic()
        count, logged = self._known.get(key, (0, now))
        count += 1
        if count == 1:
            log.error("%s", what, exc_info=error)
        elif now - logged >= _QUIET_SECONDS or str(count).rstrip("0") == "1":
            log.error("%s: %s: %.200s (%d times so far; the trace was logged the first time)", what,
                      type(error).__name__, error, count)
            logged = now
        self._known[key] = count, logged
