"""What one process manager has in a worker: its Join, its attempts and its log."""
import inspect
import logging
import secrets
from pathlib import Path
from typing import Any

from . import _metadata
from . import _wire as wire
from ._attempts import Attempt, Attempts, error_text
from ._client import _call, _entity
from ._consumer import Member, start_fields
from ._digest import digest
from ._feed import label
from ._operations import CommandRequest
from ._process import Process
from ._results import Stored

log = logging.getLogger("troupe")
_SEND_SECONDS = 7  # The node says after 5 s why no worker takes a command.
_LOGGED_MAX = 1000
_INSTANCE = secrets.randbits(48)  # Tells this program from a killed one with the same worker name.


class Host:
    def __init__(self, process: Process, member: Member) -> None:
        self.process, self.member, self.name = process, member, process.name
        self.attempts = Attempts(process.name, process._threads)
        self._logged: dict[tuple[object, int, str], None] = {}
        function, interest = inspect.unwrap(process._function), process._interest
        self.join_fields = (b"".join(wire.text(2, name) for name in interest.models) + wire.text(3, interest.tag)
                            + wire.number(4, process.version) + start_fields(process._start or "beginning")
                            + wire.text(5, f"{Path(function.__code__.co_filename).name}:{function.__name__}")
                            + wire.text(6, digest(process._function).hex()[:32])
                            + wire.number(29, 1) + wire.number(30, process._start == "beginning")
                            + wire.number(32, _INSTANCE))

    async def send(self, request: CommandRequest, command_id: bytes, event: Stored[Any]) -> Any:
        """Sends a command from this worker, on behalf of `event`."""
        metadata = _metadata.encode(event.metadata) if request.metadata is None else request.metadata
        # Settled, and with a fixed content: an upgrade may fill the command in another way.
        body = (_call(request.command.type, request.id, request.name, request.payload) + wire.blob(6, command_id)
                + wire.text(13, str(event.position)) + wire.number(15, 1) + wire.number(16, 1)
                + wire.text(19, event.traceparent) + wire.text(22, metadata.decode()))
        answer = await self.member.client._calls.call(wire.COMMAND, body, _SEND_SECONDS, json=request.is_json,
                                                      entity=_entity(request.command.type, request.id))
        return request.read(answer, command_id)

    def log_attempt(self, attempt: Attempt) -> None:
        if attempt.error and not attempt.defect and not attempt.current._aborted:
            event, why = attempt.event, f"{attempt.step}: {error_text(attempt.error)}"
            if self._is_news(event, why):
                log.warning("%s %s a command or step for the event at %s, %s: %s", self.name,
                            "gives up" if attempt.number == attempt.step.options.tries else "retries",
                            event.position, label(event), why, exc_info=attempt.error)
        if not attempt.step.strict and attempt.step.captured and (name := attempt.step.captured.changed):
            self.process._warn_once(f"bound {name}", f"{attempt.step} uses {name}, which has changed since the step "
                                    "was started. It gets the earlier value, where packages before 0.15.0 gave it the "
                                    "later one; pass the value that you mean: step(name, function, value)")
        for name in attempt.step.result_classes[:1]:
            self.process._warn_once(name, f"the result of {attempt.step} is stored with the name of the class {name}, "
                                    "so that class cannot be renamed or moved; pass a function with a return hint")

    def log_halt(self, event: Stored[Any], why: str, defect: Exception | None) -> None:
        """Without `defect`, `why` comes from the node, and has its advice."""
        if self._is_news(event, why):
            advice = f"; troupe process skip {self.name} {event.position} skips that event" if defect else ""
            log.error("%s stops at %s, %s: %s%s", self.name, event.position, label(event), why, advice, exc_info=defect)

    def _is_news(self, event: Stored[Any], why: str) -> bool:
        """True the first time that the event fails in this way."""
        key = event.position, event.index, why.partition(":")[0]
        if key in self._logged:
            return False
        if len(self._logged) == _LOGGED_MAX:
            del self._logged[next(iter(self._logged))]
        self._logged[key] = None
        return True
