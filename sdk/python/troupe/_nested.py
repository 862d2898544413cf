"""Handles `send` and `step` inside a step's function.

A `Run` refuses both. The form (event, send, step) allows them with a warning. They are then a part of the attempt, and
not operations, because a replay skips the function of a recorded step. Their ids derive from the step's key, so a
command takes effect once, however many attempts send it.
"""
import asyncio
import hashlib
from collections import Counter
from typing import Any

from ._attempts import Attempt, Waiter
from ._execution import Execution
from ._operations import CommandRequest, Request
from ._steps import NO_OPTIONS, StepRequest


async def _run_step(step: StepRequest, key: bytes, outer: Attempt) -> Any:
    """The table keeps the result for some minutes, so a retry of the outer step does not call the function again."""
    waiter = Waiter()
    outer.table.request(step, key, outer.number, outer.event, waiter, 0)
    attempt = await waiter.ended
    outer.defect = outer.defect or attempt.defect
    if error := attempt.defect or attempt.error:
        raise error
    return step.read(attempt.result)


def start_nested(execution: Execution, request: Request, outer: Attempt) -> asyncio.Future[Any]:
    problem = f"{request} is started inside {outer.step}"
    remedy = "return from the step first, and start it in the process manager's function"
    if (execution.strict or asyncio._get_running_loop() is not execution.loop
            or isinstance(request, StepRequest) and request.options is not NO_OPTIONS):
        outer.defect = RuntimeError(f"{problem}, where a replay would skip it; {remedy}")
        raise outer.defect
    execution.process._warn_once("nested", f"{problem}, so it is not a stored operation; {remedy}")
    # The payload is left out, since it may differ between attempts.
    what = str(request)
    counts = outer.nested_counts = outer.nested_counts or Counter()
    counts[what] += 1
    id = hashlib.blake2b(b"%s %d %s" % (outer.key, counts[what], what.encode()), digest_size=16).hexdigest().encode()
    if isinstance(request, CommandRequest):
        future = asyncio.ensure_future(execution.port.send_from_step(request, id))
    else:
        assert isinstance(request, StepRequest)
        future = asyncio.ensure_future(_run_step(request, id, outer))
    outer.nested.append(future)
    return future
