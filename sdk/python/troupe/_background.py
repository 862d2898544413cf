"""The thread whose event loop carries out the calls of a blocking `Client`."""
import asyncio
import contextlib
import importlib
import os
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from ._client import AsyncClient


class Background:
    def __init__(self, client: AsyncClient) -> None:
        self.client, self.pid = client, os.getpid()
        self._start()

    def _start(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="troupe-client", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        self._loop.run_forever()
        self._loop.run_until_complete(self._finish())
        self._loop.close()

    async def _finish(self) -> None:
        await self.client.close()
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
        await self._loop.shutdown_asyncgens()

    def submit[T](self, call: Coroutine[Any, Any, T]) -> Callable[[], T]:
        """Starts the call, and returns the function that waits for its result."""
        future = asyncio.run_coroutine_threadsafe(call, self._loop)

        def wait() -> T:
            try:
                return future.result()
            finally:
                future.cancel()  # after KeyboardInterrupt
        return wait

    def stop(self) -> None:
        if self.pid == os.getpid():
            self._loop.call_soon_threadsafe(self._loop.stop)

    def join(self) -> None:
        self._thread.join()


class _GeventLoop(asyncio.SelectorEventLoop):
    """Looks up host names in native threads.

    The threads of asyncio's executor would be greenlets in the loop's own thread. asyncio takes such a greenlet for
    the loop itself, and so does not wake the loop for its result.
    """

    async def getaddrinfo(self, host: Any, port: Any, **options: int) -> Any:
        original = importlib.import_module("gevent.monkey").get_original
        look_up, found = original("socket", "getaddrinfo"), self.create_future()

        def run() -> None:
            try:
                result = look_up(host, port, **options)
            except Exception as error:
                result = error
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self.call_soon_threadsafe(lambda: None if found.cancelled() else found.set_result(result))

        original("_thread", "start_new_thread")(run, ())
        if isinstance(result := await found, Exception):
            raise result
        return result


class _GeventBackground(Background):
    """Uses a native thread although gevent has patched `threading`.

    As a greenlet, the event loop would count as running in every other greenlet of the thread. Django's ORM refuses to
    work then, and no second loop can start. The two threads share no patched lock: each wakes the other's loop.
    """

    def _start(self) -> None:
        self._gevent: Any = importlib.import_module("gevent")
        self._event_class = importlib.import_module("gevent.event").Event
        self._ended = False
        spawn, new_lock = self._gevent.monkey.get_original("_thread", ["start_new_thread", "allocate_lock"])
        started, failures = new_lock(), list[Exception]()

        def run() -> None:
            try:
                try:
                    self._loop = _GeventLoop()  # Patched sockets belong to the thread that makes them.
                except Exception as error:
                    return failures.append(error)
                finally:
                    started.release()
                self._run()
            finally:
                self._ended = True
                self._gevent.get_hub().destroy(destroy_loop=True)

        self._gevent.get_hub()  # The first hub takes the default loop, which must stay with the caller's thread.
        started.acquire()
        spawn(run, ())
        started.acquire()
        if failures:
            raise failures[0]

    def submit[T](self, call: Coroutine[Any, Any, T]) -> Callable[[], T]:
        hub, done, tasks = self._gevent.get_hub(), self._event_class(), list[asyncio.Task[T]]()

        def begin() -> None:
            tasks.append(self._loop.create_task(call))
            tasks[0].add_done_callback(lambda _: hub.loop.run_callback_threadsafe(done.set))

        def wait() -> T:
            with hub.loop.async_() as watcher:
                watcher.start(lambda: None)  # A hub without any watcher raises LoopExit.
                try:
                    done.wait()
                except BaseException:  # such as gevent.Timeout
                    if not self._loop.is_closed():
                        self._loop.call_soon_threadsafe(lambda: tasks[0].cancel())
                    raise
            return tasks[0].result()

        self._loop.call_soon_threadsafe(begin)
        return wait

    def join(self) -> None:
        while not self._ended and self.pid == os.getpid():
            self._gevent.sleep(.002)


def start_background(client: AsyncClient) -> Background:
    monkey = sys.modules.get("gevent.monkey")
    return (_GeventBackground if monkey and monkey.is_module_patched("threading") else Background)(client)
