"""`TestNode`: a throw-away node with a connected worker, for users' tests."""
import asyncio
import contextlib
import json
import math
import os
import select
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Sequence
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, Protocol

from ._aggregate import Aggregate
from ._blocking import Client
from ._errors import Unavailable
from ._worker import FOLLOWERS, Follower, Worker

type Part = type[Aggregate] | Follower
_START_SECONDS = 60
_STOP_SECONDS = 7
_PATIENCE_SECONDS = 3600  # for breakpoints


def _find_trouped() -> str:
    bundled = Path(__file__).parent / "_native" / "bin" / "trouped"
    found = os.environ.get("TROUPED") or (str(bundled) if bundled.exists() else shutil.which("trouped"))
    if not found:
        raise Unavailable("this package has no node inside: install the wheel for your platform, or set TROUPED to "
                          "the path of trouped")
    return found


class TestNode:
    """A real node on temporary data, with a worker in a thread of this process that serves `parts`.

        with TestNode(Order, fulfilment) as node:
            node.client.send("o1", Order.place(...))
            node.advance(days=3)

    The worker is connected when the constructor returns. The node stops at `close`, or when this process ends.

    - `options`: more options for trouped, such as `["--effects-allow", "127.0.0.1:8000"]`.
    - `timeout`: how many seconds `wait_until_idle`, and each step of `advance`, may take.
    """

    __test__ = False  # pytest must not collect it.
    url: str
    """The node's RPC address, for clients that the application creates itself."""
    http: str
    """The node's HTTP address."""
    client: Client

    def __init__(self, *parts: Part, options: Sequence[str] = (), timeout: float = 30) -> None:
        self._timeout, self._lock = timeout, threading.Lock()
        self._consumers = sum(isinstance(part, FOLLOWERS) for part in parts)
        self._failure: BaseException | None = None
        with contextlib.ExitStack() as stack:
            self._log = stack.enter_context(tempfile.TemporaryFile())
            # In a session of its own, the node outlives a signal to the test's process group, and removes its data.
            self._process = subprocess.Popen([_find_trouped(), "--ephemeral", *options], stdin=subprocess.PIPE,
                                             stdout=subprocess.PIPE, stderr=self._log, start_new_session=True)
            stack.callback(self._stop_node)
            addresses = self._read()
            self.url, self.http = addresses["url"], addresses["http"] or ""
            if parts:
                worker = Worker(*parts, nodes=self.url, token="", ca="none", patience=_PATIENCE_SECONDS)
                self._start_worker(worker, stack)
            self.client = stack.enter_context(Client(self.url, token="", ca="none"))
            self._request(0, _START_SECONDS)
            self._stack = stack.pop_all()

    def __enter__(self) -> TestNode:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Stops the worker and the node, and removes the data."""
        self._stack.close()

    def wait_until_idle(self) -> datetime:
        """Waits until no timer is due, and all process managers, projections and subscriptions have handled all events.

        Returns the node's time. Raises `AssertionError`, naming what is stuck, after the timeout.
        """
        return self._request(0, self._timeout)

    def advance(self, by: timedelta = timedelta(), *, days: float = 0, hours: float = 0, minutes: float = 0,
                seconds: float = 0) -> datetime:
        """Moves the node's clock forward, and returns its new time.

        Each timer, schedule, sleep and timeout on the way fires at its own time, and the node becomes idle before the
        clock moves on.
        """
        if not isinstance(by, timedelta):
            raise TypeError(f"expected a timedelta or a unit, as in advance(days=3), found {by!r:.80}")
        by += timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)
        if by < timedelta():
            raise ValueError(f"the clock moves only forward, found {by.total_seconds():g} seconds")
        return self._request(math.ceil(by / timedelta(milliseconds=1)), self._timeout)

    def _read(self) -> dict[str, Any]:
        assert self._process.stdout
        waiting = select.poll()
        waiting.register(self._process.stdout, select.POLLIN)
        while not waiting.poll(100):
            if self._failure:
                raise self._failure
        if line := self._process.stdout.readline():
            return dict(json.loads(line))
        self._log.seek(0)
        raise Unavailable("the test node has stopped: " + self._log.read()[-2000:].decode(errors="replace").strip())

    def _request(self, advance_ms: int, seconds: float) -> datetime:
        request = {"advanceMs": advance_ms, "timeoutMs": round(seconds * 1000), "consumers": self._consumers}
        with self._lock:
            if self._failure:
                raise self._failure
            if not self._process.stdin or self._process.stdin.closed:
                raise Unavailable("the test node has been closed")
            with contextlib.suppress(BrokenPipeError):  # `_read` says why.
                os.write(self._process.stdin.fileno(), json.dumps(request).encode() + b"\n")
            response = self._read()
        if "error" in response:
            raise AssertionError(response["error"])
        return datetime.fromtimestamp(0, timezone.utc) + timedelta(milliseconds=response["timeMs"])

    def _start_worker(self, worker: Worker, stack: contextlib.ExitStack) -> None:
        ready, loop = threading.Event(), asyncio.new_event_loop()
        task = loop.create_task(worker.serve(ready.set))

        def run() -> None:
            try:
                loop.run_until_complete(task)
            except asyncio.CancelledError:
                pass
            except BaseException as error:
                self._failure = error
            finally:
                loop.run_until_complete(loop.shutdown_asyncgens())
                loop.close()
                ready.set()

        def stop() -> None:
            for seconds in (_STOP_SECONDS, _START_SECONDS):  # The second cancellation gives up the running steps.
                with contextlib.suppress(RuntimeError):  # The loop has ended already.
                    loop.call_soon_threadsafe(task.cancel)
                thread.join(seconds)

        thread = threading.Thread(target=run, name="troupe-test-worker", daemon=True)
        thread.start()
        stack.callback(stop)
        if not ready.wait(_START_SECONDS):
            raise Unavailable(f"the test node has not accepted the worker in {_START_SECONDS} s")

    def _stop_node(self) -> None:
        self._process.terminate()  # A fork of this process may hold the node's input open.
        self._process.communicate()


class StartNode(Protocol):
    """The type of the pytest fixture `troupe_node`."""

    def __call__(self, *parts: Part, options: Sequence[str] = (), timeout: float = 30) -> TestNode:
        ...
