"""Defines `Delete`, which a command returns to delete its own entity (docs/removing.md)."""
from __future__ import annotations

from dataclasses import dataclass
from typing import final

from . import _wire as wire

DELETED = "$Deleted"
"""The name of the last event of a deleted entity, which only projections that forget get."""
DELETED_EVENT = wire.blob(2, wire.text(1, DELETED))  # as a field of an Outcome of work.proto


@final
@dataclass(frozen=True)
class Delete:
    """Deletes the entity after the command's events. Return it in the same way as an event.

    The entity's timers end, later calls raise `NotFound`, and the next sweep removes its history.
    """
