"""The constants and the decoder of proto/runs.proto."""
from typing import NamedTuple

from . import _wire as wire

SERVICE = "$runs"
START, OUTCOME, ATTEMPT, FORGET, EVICT = range(5)  # ToWorkerKind
COMMAND, STEP, SLEEP, WAIT, PATCH, CANCEL, ATTEMPTED, IDLE, END, HALT, NOTE = range(11)  # ToNodeKind
OK, REFUSED, FAILED, TIMEOUT, DELETED, CANCELLED, ABANDONED = range(1, 8)  # Outcome
ENDING_DONE, ENDING_FAILED, ENDING_CANCELLED = range(3)
JSON, FOREIGN, STRICT, SHIELDED, FINAL, OWN_METADATA, AFTER_GIVEN = (1 << bit for bit in range(7))  # ToNode.flags
_ERROR_MAX = 1000


class Message(NamedTuple):
    """A ToWorker."""

    kind: int = OUTCOME
    run: int = 0
    op: int = 0
    payload: bytes = b""
    outcome: int = OK
    error: bytes = b""
    key: bytes = b""
    attempt: int = 0
    code: int = 0
    shard: int = 0
    offset: int = 0
    seq: int = 0
    events: int = 0
    time_ms: int = 0

    @property
    def why(self) -> str:
        return self.error.decode(errors="replace")


_parse = wire.parser(list(Message(kind=0, outcome=0)))


def read_message(packed: bytes) -> Message:
    return tuple.__new__(Message, _parse(packed))


def error_field(text: str) -> bytes:
    """Returns ToNode.error, cut to the size that a node keeps."""
    return wire.text(11, text.encode(errors="replace")[:_ERROR_MAX].decode(errors="ignore").replace("\0", " "))
