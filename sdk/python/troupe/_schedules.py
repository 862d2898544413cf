"""Encodes the calls about schedules (proto/timers.proto), and decodes their responses."""
import json
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from ._aggregate import EPOCH, Command, Id, checked_id
from ._errors import Unavailable


@dataclass
class Schedule:
    """A schedule, which sends one command to one entity at the times of its rule."""

    name: str
    rule: str
    """The rule in its canonical form, such as "daily 02:30 Europe/Berlin"."""
    type: str
    id: str
    command: str
    """The command's name."""
    payload: str
    """The command's fields as JSON, truncated to 4,096 bytes."""
    missed: str
    state: str
    """One of "waiting", "paused", and "failing" if the command cannot be delivered."""
    next: datetime | None
    """When the schedule fires next, or None if it is paused."""
    last: datetime | None
    """When the schedule last fired, or None if it never has."""
    error: str
    """Why the last run failed or was refused, or ""."""
    warnings: list[str]
    """Says in what way the schedule probably does not do what was intended."""


def named(name: str) -> dict[str, Any]:
    """Returns the Ask for one schedule. A node would take an empty name to mean all."""
    if not isinstance(name, str) or not name:
        raise ValueError(f"expected the name of a schedule, found {name!r:.80}")
    return {"name": name}


def definition(name: str, rule: str, id: Id, command: Command[Any], missed: str) -> dict[str, Any]:
    """Returns the Ask that adds a schedule."""
    if not isinstance(rule, str):
        raise TypeError(f'rule: expected text such as "every 15m" or "daily 02:30 Europe/Berlin", found {rule!r:.80}')
    if not isinstance(command, Command):
        raise TypeError(f"expected a command such as Report.close(), found {command!r:.80}")
    return {**named(name), "rule": rule, "entity": f"{command.type}/{checked_id(id)}", "command": command.name,
            "payload": command.payload.decode(), "missed": missed}


def _time(ms: int | str) -> datetime | None:
    return EPOCH + timedelta(milliseconds=int(ms)) if int(ms) else None


def read_listing(payload: bytes) -> tuple[list[Schedule], str]:
    """Returns the schedules, and the cursor of the next page or "". Raises if a shard's part is missing."""
    listing = json.loads(payload or b"{}")
    for missed in listing.get("missed", []):
        raise Unavailable(f"cannot list the schedules of shard {missed.get('shard', 0)}: {missed.get('why', '')}")
    schedules = []
    for one in listing.get("items", []):
        type, _, id = one["entity"].partition("/")
        schedules.append(Schedule(one["name"], one["rule"], type, id, one["command"], one.get("payload") or "{}",
                                  one.get("missed") or "once", one["state"], _time(one.get("due_ms", 0)),
                                  _time(one.get("last_ms", 0)), one.get("error", ""), one.get("warnings", [])))
    return schedules, listing.get("next", "") if listing.get("more") else ""
