"""`Worker` and `run`, which serve aggregates, process managers, projections and subscriptions to a cluster."""
import asyncio
import contextlib
import functools
import logging
import math
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

from . import _slips
from ._aggregate import Aggregate
from ._client import AsyncClient
from ._consumer import Member
from ._credentials import Authority, Credentials
from ._duration import parse_seconds
from ._errors import Error, Unavailable
from ._heartbeat import Heartbeat
from ._link import Nodes, addresses, cancel
from ._model import model_of
from ._process import Process
from ._projection import Projection
from ._projection_runner import ProjectionRunner
from ._run_worker import RunWorker
from ._sessions import Sessions
from ._subscription import Subscription
from ._subscription_consumer import SubscriptionConsumer
from ._turns import States
from ._unique import log_doubtful_owners

type Follower = Process | Projection | Subscription
FOLLOWERS = Process, Projection, Subscription
_JOIN_SECONDS = 2


def _patience(given: float | None) -> float:
    source, found = "patience", str(given)
    if given is None:
        source, found = "TROUPE_PATIENCE", os.environ.get("TROUPE_PATIENCE", "").strip() or "3"
    with contextlib.suppress(ValueError):
        if .1 <= (seconds := parse_seconds(found)) <= 3600:
            return seconds
    raise ValueError(f"{source}: expected 0.1 to 3600 seconds or a duration such as 500ms or 10m, found {found}")


def _grace(given: float | None) -> float | None:
    source, found = "grace", str(given)
    if given is None:
        source, found = "TROUPE_GRACE", os.environ.get("TROUPE_GRACE", "").strip()
        if not found:
            return None
    with contextlib.suppress(ValueError):
        if 0 <= (seconds := parse_seconds(found)) < math.inf:
            return seconds
    raise ValueError(f"{source}: expected 0 or more seconds, or a duration such as 500ms or 10m, found {found}")


def _defined(base: type[Aggregate]) -> set[str]:
    """The names of all aggregates of this program, served or not."""
    return {name for cls in base.__subclasses__() for name in (cls._troupe_name, *_defined(cls)) if name}


class Worker:
    """A worker to embed in your own asyncio program. See `run` for the arguments."""

    def __init__(self, *parts: type[Aggregate] | Follower, nodes: Nodes = None, name: str = "",
                 patience: float | None = None, memory_mb: float = 256, token: str | None = None,
                 ca: Authority = None, grace: float | None = None) -> None:
        patience, self._grace = _patience(patience), _grace(grace)
        for part in parts:
            if isinstance(part, (list, tuple, set)):
                raise TypeError(f"expected each part as an argument, found a {type(part).__name__}: write run(*parts)")
        if rehearsal := os.environ.get("TROUPE_REHEARSAL", "").strip():
            nodes, token, ca = rehearsal, "", ""
            parts = tuple(part for part in parts if not isinstance(part, FOLLOWERS))
            if not parts:
                raise SystemExit("troupe: this program serves no aggregate, so there is nothing to rehearse")
        if not 0 < memory_mb < math.inf:
            raise ValueError(f"memory_mb: expected a number above 0, found {memory_mb}")
        self._nodes = addresses(nodes)
        self._credentials = Credentials(self._nodes, token, ca)
        self._patience = patience
        self._budget = int(memory_mb * (1 << 20))
        self._followers = [part for part in parts if isinstance(part, FOLLOWERS)]
        self._models = [model_of(part) for part in parts if not isinstance(part, FOLLOWERS)]
        for model in self._models:
            model.check_has_code()
        log_doubtful_owners(self._models)
        names = [one.name for one in self._models] + [f"{type(one).__name__} {one.name}" for one in self._followers]
        if not names or len(set(names)) < len(names):
            raise ValueError(f"expected aggregates, process managers or projections, each once; found {names}")
        for one in self._followers:
            if isinstance(one, Subscription) and "Projection " + one.name in names:
                raise ValueError(f"a projection and a subscription have the name {one.name}; rename one of them")
        for follower in self._followers:
            follower._interest.check()
        self._name = name or f"{Path(sys.argv[0]).stem:.16}@{socket.gethostname():.48}:{os.getpid()}"
        self._hello = {"name": self._name,
                       "patience_ms": round(patience * 1000), "types": [model.describe() for model in self._models],
                       "language": "python", "defined": sorted(_defined(Aggregate))}

    async def serve(self, ready: Callable[[], None] = lambda: None) -> None:
        """Runs the worker until the task is cancelled. Raises an exception if a node rejects the worker's types.

        Calls `ready` each time a node accepts the types. `ready` is delayed until the consumers with `start="now"`
        have joined, so they receive every event that is stored after that call.
        """
        await self._serve(ready, lambda _: None)

    async def _serve(self, ready: Callable[[], None], joined: Callable[[Follower], None]) -> None:
        welcomed = asyncio.Event()
        unjoined = {one for one in self._followers if one._start == "now"}

        def on_welcome() -> None:
            welcomed.set()
            heartbeat.send()  # At once, so that an early crash does not pass for a failure to start.
            if not unjoined:
                ready()

        def on_join(part: Follower) -> None:
            joined(part)
            if part in unjoined:
                unjoined.remove(part)
                on_welcome()

        tasks = []
        if self._models:
            states = States(self._models, self._budget, self._patience)
            sessions = Sessions(self._nodes, self._credentials, self._hello, states, on_welcome)
            tasks.append(asyncio.create_task(sessions.run()))
        heartbeat = Heartbeat(self._followers, lambda: not self._models or sessions.is_serving)
        if not self._models:
            on_welcome()
        followers = [asyncio.create_task(self._follow(one, welcomed, functools.partial(on_join, one),
                                                      functools.partial(heartbeat.polled, one)))
                     for one in self._followers]
        try:
            done, _ = await asyncio.wait(tasks + followers, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        finally:
            heartbeat.is_stopping, stopped = True, time.monotonic()
            try:
                await cancel(*followers)  # What they have in flight may need this worker's aggregates.
                if self._models:
                    await sessions.drain(None if self._grace is None else stopped + self._grace - time.monotonic())
            finally:
                heartbeat.close()
                await cancel(*tasks)

    @contextlib.asynccontextmanager
    async def running(self, timeout: float | None = None) -> AsyncIterator[None]:
        """Runs the worker for the duration of an `async with` block, which starts once a node has accepted the types.

        Raises `Unavailable` if no node has accepted them within `timeout` seconds. By default it waits indefinitely.
        If the worker ends, the reason is logged at once, and raised after the block, which strict mode cancels.
        """
        ready, complete, unjoined = asyncio.Event(), asyncio.Event(), set(self._followers)
        block: asyncio.Task[Any] | None = None

        def on_join(part: Follower) -> None:
            unjoined.discard(part)
            if not unjoined:
                complete.set()

        def on_end(_: object) -> None:
            ready.set()
            complete.set()
            if block and not task.cancelled():
                _slips.log.error("the worker has ended: %s", task.exception())
                if _slips.is_strict:
                    block.cancel()

        task = asyncio.create_task(self._serve(ready.set, on_join))
        task.add_done_callback(on_end)
        try:
            try:
                await asyncio.wait_for(ready.wait(), timeout)
            except TimeoutError:
                urls = ", ".join(node.url for node in self._nodes)
                raise Unavailable(f"no node has accepted this worker in {timeout:g} s; tried {urls}") from None
            with contextlib.suppress(TimeoutError):  # A projection may be waiting for its database.
                await asyncio.wait_for(complete.wait(), _JOIN_SECONDS if unjoined else 0)
            if not task.done():
                block = asyncio.current_task()
                yield
        except asyncio.CancelledError:
            if not (_slips.is_strict and block and task.done()) or task.cancelled():
                raise
            block.uncancel()
        finally:
            block = None
            await cancel(task)
        if not task.cancelled():
            task.result()

    async def _follow(self, part: Follower, welcomed: asyncio.Event, joined: Callable[[], None],
                      polled: Callable[[], None]) -> None:
        await welcomed.wait()  # A release that is rejected must not handle any event.
        async with AsyncClient._of(self._nodes, self._credentials, 10) as client:
            reads = part._interest.reads({model.name for model in self._models})
            member = Member(client, self._name, self._patience, reads, joined, self._grace, polled)
            finding = asyncio.create_task(client._calls.discover())
            try:
                if isinstance(part, Process):
                    await RunWorker(part, member).run()
                elif isinstance(part, Subscription):
                    await SubscriptionConsumer(part, member).run()
                else:
                    await ProjectionRunner(part, member).run()
            finally:
                await cancel(finding)


async def _until_signal(worker: Worker) -> None:
    task = asyncio.create_task(worker.serve())
    numbers = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()

    def stop(*_: object) -> None:
        for number in numbers:  # A second signal ends a worker whose command hangs.
            signal.signal(number, signal.SIG_DFL)
        task.get_loop().call_soon_threadsafe(task.cancel)

    before = {number: signal.signal(number, stop) for number in numbers}
    try:
        with contextlib.suppress(asyncio.CancelledError):
            await task
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def run(*parts: type[Aggregate] | Follower, nodes: Nodes = None, name: str = "",
        patience: float | None = None, memory_mb: float = 256, token: str | None = None, ca: Authority = None,
        grace: float | None = None) -> None:
    """Runs a worker for aggregates, process managers, projections and subscriptions until SIGINT or SIGTERM.

    The worker also exits if its token is refused or if a node rejects its types.

    - `nodes`: the URLs of any nodes of the cluster (default: TROUPE_URL, else tcp://127.0.0.1:7470).
    - `name`: the worker's name in `troupe status`.
    - `patience`: the turn timeout. After this many seconds without a result, a node gives the work to another worker
      (default: TROUPE_PATIENCE, else 3).
    - `memory_mb`: the memory budget for cached states. Beyond it, the least recently used states are evicted.
    - `grace`: how many seconds the work in flight may take after a signal (default: TROUPE_GRACE, else 5, and 30 for
      running steps).
    - `token`, `ca`: the same as for `Client`.
    """
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    worker = Worker(*parts, nodes=nodes, name=name, patience=patience, memory_mb=memory_mb, token=token, ca=ca,
                    grace=grace)
    try:
        asyncio.run(_until_signal(worker))
    except Unavailable as error:
        raise SystemExit(f"troupe: {error}") from None
    except Error as error:
        raise SystemExit(f"troupe: the node does not accept this worker: {error}") from None
