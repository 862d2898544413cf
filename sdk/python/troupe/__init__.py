"""Write event-sourced aggregates that run beside a Troupe node, and call them.

Define an `Aggregate`, serve it with `run`, call it through a `Client` or an `AsyncClient`, and test it with
`troupe.testing.given`. Use `process` to define a process manager (saga), which reacts to events by sending commands,
`projection` to write events into your own SQL database, and `subscription` to write them into any other store.
"""
from ._aggregate import Aggregate, Command, Context, Query, Reply, command, event, query, require
from ._attempts import CurrentStep, current_step
from ._blocking import Client, RunHandle
from ._client import AsyncClient
from ._custom import register_type
from ._delete import Changed, Delete
from ._effects import Effect
from ._errors import (BadRequest, Busy, Conflict, EntityExists, EntityNotFound, Error, Forbidden, Gone, Internal,
                      Invalid, NamedRefusal, NotFound, Quarantined, Refused, Timeout, TooLarge, Unauthenticated,
                      Unavailable, Unknown, Unreadable)
from ._mapper import Mapper, mapper
from ._operations import RunCancelled
from ._personal import Personal
from ._process import Process, process
from ._projection import Projection, projection
from ._results import Entity, EntityPage, Page, Position, Rows, Sent, Stored
from ._run import Run, Send, Step
from ._run_handle import AsyncRunHandle, RunFailed, RunOperation, RunStatus
from ._schedules import Schedule
from ._slips import strict
from ._steps import Limit, StepFailed
from ._subscription import Subscription, subscription
from ._timers import Timer
from ._together import Part
from ._unique import Unique, unique
from ._worker import Worker, run

__all__ = [
    "Aggregate", "AsyncClient", "AsyncRunHandle", "BadRequest", "Busy", "Changed", "Client", "Command", "Conflict",
    "Context", "CurrentStep", "Delete", "Effect", "Entity", "EntityExists", "EntityNotFound", "EntityPage", "Error",
    "Forbidden", "Gone", "Internal", "Invalid", "Limit", "Mapper", "NamedRefusal", "NotFound", "Page", "Part",
    "Personal", "Position", "Process", "Projection", "Quarantined", "Query", "Refused", "Reply", "Rows", "Run",
    "RunCancelled", "RunFailed", "RunHandle", "RunOperation", "RunStatus", "Schedule", "Send", "Sent", "Step",
    "StepFailed", "Stored", "Subscription", "Timeout", "Timer", "TooLarge", "Unauthenticated", "Unavailable", "Unique",
    "Unknown", "Unreadable", "Worker", "command", "current_step", "event", "mapper", "process", "projection", "query",
    "register_type", "require", "run", "strict", "subscription", "unique",
]
