"""The thread pool in which the steps of one process manager run, unless they are async."""
import asyncio
import atexit
import contextlib
import sys
import threading
import weakref
from collections import Counter, deque
from collections.abc import Callable
from typing import NamedTuple

_IDLE_SECONDS = 60


def close_old_connections() -> None:
    """Closes this thread's Django connections that are broken or too old, as Django does around each request."""
    if "django.db" in sys.modules and sys.modules["django.conf"].settings.configured:
        sys.modules["django.db"].close_old_connections()


class Job(NamedTuple):
    group: object  # Identifies the step's function.
    work: Callable[[], object]  # Runs in a thread, and raises nothing.
    done: Callable[[], object]  # Runs in the event loop afterwards.


class StepThreads:
    """Runs up to `size` jobs at once. A group without a running job may exceed that, so no group starves another.

    The groups take turns. One thread is woken at a time, and wakes the next before it starts a job. A burst of short
    jobs is thus done by a few threads, and wakes the event loop once.
    """

    def __init__(self, name: str, size: int) -> None:
        self._name, self._size = name, size
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()  # Guards all fields below.
        self._queues: dict[object, deque[Job]] = {}
        self._running: Counter[object] = Counter()
        self._total = 0
        self._threads: weakref.WeakSet[threading.Thread] = weakref.WeakSet()
        self._idle: list[threading.Lock] = []  # An idle thread waits for its own lock.
        self._waking = self._closed = False
        self._finished: list[Job] = []

    def submit(self, job: Job) -> None:
        with self._lock:
            self._queues.setdefault(job.group, deque()).append(job)
            self._wake()

    def close(self) -> None:
        """Drops the queued jobs. Each thread ends after its current job, and the program's exit waits for that."""
        with self._lock:
            for thread in self._threads if self._total else ():
                atexit.register(thread.join)
            self._closed = True
            self._queues.clear()
            while self._idle:
                self._idle.pop().release()

    def _next_queue(self) -> deque[Job] | None:
        for group, queue in self._queues.items():
            if self._total < self._size or group not in self._running:
                return queue
        return None

    def _wake(self) -> None:
        if self._waking or not self._next_queue():
            return
        if self._idle:
            self._idle.pop().release()
        else:
            thread = threading.Thread(target=self._serve, name=self._name, daemon=True)
            try:
                thread.start()
            except RuntimeError:  # The system has no more threads, so the job waits for one of this pool.
                return
            self._threads.add(thread)
        self._waking = True

    def _take(self) -> Job | None:
        queue = self._next_queue()
        if queue is None:
            return None
        job = queue.popleft()
        del self._queues[job.group]
        if queue:
            self._queues[job.group] = queue
        self._running[job.group] += 1
        self._total += 1
        self._wake()
        return job

    def _serve(self) -> None:
        signal = threading.Lock()
        signal.acquire()
        while True:
            with self._lock:
                self._waking = False
                job = self._take_or_rest(signal)
            while job:
                job.work()
                job = self._finish(job, signal)
            if self._closed:
                return
            if not signal.acquire(timeout=_IDLE_SECONDS):
                with self._lock:
                    if signal in self._idle:
                        return self._idle.remove(signal)
                signal.acquire()

    def _take_or_rest(self, signal: threading.Lock) -> Job | None:
        job = self._take()
        if job is None:
            self._idle.append(signal)
        return job

    def _finish(self, job: Job, signal: threading.Lock) -> Job | None:
        """Hands a finished job to the event loop, and returns this thread's next job."""
        with self._lock:
            self._total -= 1
            self._running[job.group] -= 1
            if not self._running[job.group]:
                del self._running[job.group]
            self._finished.append(job)
            is_first = len(self._finished) == 1
            following = self._take_or_rest(signal)
        if is_first:
            with contextlib.suppress(RuntimeError):  # The event loop is closed.
                self._loop.call_soon_threadsafe(self._hand_over)
        return following

    def _hand_over(self) -> None:
        with self._lock:
            finished, self._finished = self._finished, []
        for job in finished:
            job.done()
