"""`AsyncRunHandle`, with which a client gets the result of a run, sees its state, or cancels it."""
import asyncio
import json
import math
import os
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any

from . import _run_wire as runs
from . import _wire as wire
from ._aggregate import EPOCH
from ._client import AsyncClient, _call, _checked
from ._errors import NotFound, Timeout
from ._operations import RunCancelled
from ._results import Position, Sent, Stored, offsets_of
from ._scalars import dumps

if TYPE_CHECKING:
    from ._process import Process

type Trigger = Sent[Any] | Stored[Any] | Position | str
_POLL_SECONDS = 20
_ENDED = ("done", "failed", "cancelled", "skipped")


class RunFailed(Exception):
    """The run has ended with a refusal, a step's failure or a timeout that it did not catch, or it was skipped."""


@dataclass
class RunOperation:
    """A command, step, sleep, wait or patch of a run."""

    kind: str
    name: str
    state: str
    """One of "pending", "ok", "refused", "failed", "timeout", "deleted", "cancelled" and "abandoned"."""
    entity: str = ""
    """For a command or a wait, its entity as TYPE/ID."""
    attempts: int = 0
    error: str = ""
    """The error of the last attempt, or the reason of a refusal."""


@dataclass
class RunStatus:
    """The state of a run."""

    state: str
    """One of "queued", "running", "waiting", "halted", "done", "failed", "cancelled" and "skipped"."""
    reason: str = ""
    """What the run waits for, or why it has halted or failed."""
    stuck: bool = False
    """True if the run has halted, has no worker, or has a command or step that keeps failing."""
    due: datetime | None = None
    """When the run wakes, is retried or, if it has ended, expires."""
    operations: list[RunOperation] = field(default_factory=list)


def _status_of(run: dict[str, Any]) -> RunStatus:
    operations = [RunOperation(op["kind"], op["name"], op["state"], f"{op['type']}/{op['id']}" if op["type"] else "",
                               op["attempts"], op["error"]) for op in run["operations"]]
    due = EPOCH + timedelta(milliseconds=int(run["due_ms"])) if int(run["due_ms"]) else None
    return RunStatus(run["state"], run["reason"], run["stuck"], due, operations)


class AsyncRunHandle:
    """The run of a process manager for a command's event. `AsyncClient.run_of` returns it."""

    def __init__(self, client: AsyncClient, process: Process | str, trigger: Trigger) -> None:
        self._client, self._process = client, process
        self._name = process if isinstance(process, str) else process.name
        self._index = trigger.index if isinstance(trigger, Stored) else None
        if isinstance(trigger, Sent) and not trigger.events:
            raise ValueError("run_of: the command has stored no event, so it has started no run")
        place = trigger.position if isinstance(trigger, (Sent, Stored)) else trigger
        offsets = offsets_of(place) if isinstance(place, (Position, str)) else {}
        if len(offsets) != 1 or not all(offsets.values()):
            raise ValueError(f"run_of: expected a Sent, an event or one SHARD:OFFSET, found {trigger!r:.80}")
        self.position = Position(*offsets.popitem())
        """The position of the run's event. Store its text to get the handle again later."""

    async def result(self, timeout: float | None = None) -> Any:
        """Waits until the run has ended, and returns the function's result.

        Raises `RunFailed` or `RunCancelled` if it has ended so, `Timeout` after `timeout` seconds (default: that of the
        client), and `NotFound` if the run is so old that its result may have expired.
        """
        now = asyncio.get_running_loop().time
        deadline = now() + self._client._timeout_of(timeout)
        while True:
            answer = await self._call(wire.QUERY, "Result", min(max(deadline - now(), .001), _POLL_SECONDS))
            if answer.code != Timeout.code or now() >= deadline:
                break
        found = self._runs_in(answer)
        for run in found:
            if run["state"] != "done":
                kind = RunCancelled if run["state"] == "cancelled" else RunFailed
                raise kind(f"{self} has ended as {run['state']}" + (f": {run['reason']}" if run["reason"] else ""))
        if not found and json.loads(answer.payload)["expired"]:
            raise NotFound(f"{self} has ended, but it is too old for its result to be known; `keep` sets that time")
        results = [run["result"] for run in found if run["result"]]
        if len(results) > 1:
            raise ValueError(f"the events at {self.position} have started {len(results)} runs with a result; give "
                             "run_of one of these events")
        if not results:
            return None
        if isinstance(self._process, str):
            return json.loads(results[0])
        return self._process._result_codec.decode(results[0].encode())

    async def status(self) -> RunStatus:
        """Returns the run's state and operations. Of several runs for one command, it takes the first unfinished."""
        found = self._runs_in(await self._call(wire.QUERY, "Runs"))
        if not found:  # The run has not begun, or it has ended and left nothing.
            answer = await self._call(wire.QUERY, "Result", .001)
            if answer.code != Timeout.code:
                _checked(answer)
            found = self._runs_in(await self._call(wire.QUERY, "Runs"))
            if not found and not answer.code and json.loads(answer.payload)["expired"]:
                return RunStatus("done", "it is too old for a failure to be known")
            if not found:
                return RunStatus("queued", answer.why) if answer.code else RunStatus("done")
        return _status_of(min(found, key=lambda run: (run["state"] in _ENDED, run["state"] == "done")))

    async def cancel(self) -> None:
        """Raises `RunCancelled` in the runs of the command's events, unless they have ended. It does not wait."""
        _checked(await self._call(wire.COMMAND, "Cancel"))

    def __str__(self) -> str:
        return f"the run of {self._name} at {self.position}"

    def _runs_in(self, answer: wire.Answer) -> list[dict[str, Any]]:
        return [run for run in json.loads(_checked(answer).payload)["runs"] if self._index in (None, run["index"])]

    async def _call(self, kind: int, name: str, wait: float = 0) -> wire.Answer:
        ask = {"process": self._name, "offset": self.position.offset, "wait_ms": math.ceil(wait * 1000)}
        body = _call(runs.SERVICE, self.position.shard, name, dumps(ask).encode())
        body += wire.blob(6, os.urandom(16)) if kind == wire.COMMAND else b""
        return await self._client._calls.call(kind, body, .5 if wait else self._client._timeout, wait=wait)
