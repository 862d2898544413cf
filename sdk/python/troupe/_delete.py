"""Defines `Delete`, with which a command deletes its entity, and the notices for projections.

See docs/removing.md and docs/removals-in-consumers.md.
"""
from dataclasses import dataclass
from typing import final

from . import _wire as wire

DELETED = "$Deleted"
"""The name of the last event of a deleted entity, which readers get only if they ask for it."""
CHANGED = "$Changed"
"""The name of the notice that events of an entity were erased or redacted."""
DELETED_EVENT = wire.blob(2, wire.text(1, DELETED))  # as a field of an Outcome of work.proto


@final
@dataclass(frozen=True)
class Delete:
    """Deletes the entity after the command's events. Return it in the same way as an event.

    The entity's timers end, later calls raise `NotFound`, and the next sweep removes its history.
    """


@final
@dataclass(frozen=True)
class Changed:
    """The `data` of the notice that a projection's `changed` gets when events of an entity were erased or redacted."""

    seqs: list[int]
    """The sequence numbers of these events."""
    fields: list[str]
    """The fields whose values were replaced, such as "Placed.address"."""
    subjects: list[str]
    """The people who were erased, such as "customer/42". Empty for a redaction, or if the id was erased too."""
