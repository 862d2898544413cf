"""Runs a subscription in a worker, and finds the event at which its function fails."""
import asyncio
import errno
import inspect
import logging
import socket
from concurrent.futures import ThreadPoolExecutor

from . import _wire as wire
from ._consumer import FAILED, Consumer, Delivery, Member, start_fields
from ._delete import CHANGED, DELETED
from ._digest import digest
from ._errors import BadRequest, Unavailable
from ._failures import Failures
from ._feed import label
from ._projection import source_of
from ._results import Stored
from ._subscription import Batch, Subscription

log = logging.getLogger("troupe")
_UNREACHABLE = errno.ECONNREFUSED, errno.EHOSTUNREACH, errno.ENETUNREACH


def _is_outage(error: BaseException | None) -> bool:
    """Whether the error or one of its causes says that the store cannot be reached, which is no event's fault."""
    for _ in range(8):
        if error is None:
            break
        if isinstance(error, (Unavailable, ConnectionRefusedError, socket.gaierror)) or (
                isinstance(error, OSError) and error.errno in _UNREACHABLE):
            return True
        error = error.__cause__ if error.__suppress_context__ else error.__context__
    return False


class SubscriptionConsumer(Consumer):
    def __init__(self, subscription: Subscription, member: Member) -> None:
        super().__init__(subscription.name, member)
        self._subscription = subscription
        self._code = digest(subscription._function, *subscription._notices.values()).hex()[:32]
        # With one thread, a call that has outlived its session ends before the next call begins.
        self._thread = ThreadPoolExecutor(1, "troupe-" + self.name)
        self._failures = Failures()
        self._gone = ""
        self._was_down = False

    async def run(self) -> None:
        try:
            await super().run()
        finally:
            self._thread.shutdown(wait=False)

    async def describe(self) -> bytes:
        one = self._subscription
        return (wire.number(1, 1) + b"".join(wire.text(2, name) for name in one._interest.models)
                + wire.text(3, one._interest.tag) + wire.number(4, one._version)
                + wire.text(5, source_of(one._function)) + wire.text(6, self._code) + start_fields(one._start)
                + wire.number(17, max(1, round(one._cause_wait * 1000))) + wire.number(25, DELETED in one._notices)
                + wire.number(26, CHANGED in one._notices) + wire.number(27, 1) + wire.number(28, one._batch))

    def check_joined(self, joined: bytes) -> None:
        if not wire.parse(joined, [0, 0])[1]:
            raise BadRequest(f"subscription {self.name} needs nodes of version 0.14.0 or later; upgrade them first")

    async def polled(self, caught_up: bool, gone: str) -> None:
        if gone and gone != self._gone:
            log.error("subscription %s stops: %s; empty its store and run `troupe projection rebuild %s`, or if no "
                      "event was lost, `troupe projection take-over %s`", self.name, gone, self.name, self.name)
        self._gone = gone

    async def deliver(self, delivery: Delivery) -> None:
        skipped = {index for index, _, _ in delivery.park}
        for batch in self._subscription._batches(one for at, one in enumerate(delivery.events) if at not in skipped):
            if failure := await self._apply(batch):
                event, error = failure
                index = next((at for at, one in enumerate(delivery.events) if one is event), -1)
                what = f"fails at {label(event)}" if event else "cannot reach its store"
                self._was_down = not event
                self._failures.log(f"subscription {self.name} {what}, and will retry", error)
                return self.report(delivery.ticket, FAILED, f"{what}: {error!r}", wire.number(4, index + 1))
            if self._was_down:
                self._was_down = False
                log.info("subscription %s has reached its store again", self.name)
        for index, text, _ in delivery.park:
            log.warning("subscription %s skips %s, as an operator asked: %s", self.name,
                        label(delivery.events[index]), text)
        self.report(delivery.ticket)

    async def _apply(self, batch: Batch) -> tuple[Stored[bytes] | None, Exception] | None:
        """Returns None if all events are applied. Otherwise returns the first failing event, if any, and the error.

        A batch that fails is halved. Its first event goes alone, so a store that rejects everything costs two calls.
        """
        try:
            await self._call(batch)
            return None
        except Exception as caught:
            error = caught
        if _is_outage(error):
            return None, error
        if len(batch) == 1:
            return batch[0], error
        middle = len(batch) // 2 + 1
        for part in filter(None, (batch[:1], batch[1:middle], batch[middle:])):
            if failure := await self._apply(part):
                return failure
        self._failures.log(f"subscription {self.name} failed at a batch of {len(batch)} events, but succeeded with "
                           "its parts", error, "parts")
        return None

    async def _call(self, batch: Batch) -> None:
        subscription = self._subscription
        if inspect.iscoroutinefunction(subscription._function_for(batch)):
            rest = subscription._begin(batch)
        else:
            rest = await asyncio.get_running_loop().run_in_executor(self._thread, subscription._begin, batch)
        if rest:
            await rest
