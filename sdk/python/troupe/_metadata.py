"""Validates, encodes and decodes the user's own metadata on commands and events."""
import json
import re
from collections.abc import Mapping

_KEYS_MAX = 16
_BYTES_MAX = 2048
_KEY = re.compile(r"[A-Za-z0-9_.-]{1,64}")


def encode(metadata: Mapping[str, str] | None) -> bytes:
    """Returns the JSON text, or nothing if there is no entry. Checks the node's limits, so that the test kit does."""
    if metadata is None:
        return b""
    if not isinstance(metadata, Mapping):
        raise TypeError(f'metadata: expected a dict such as {{"user": "ann"}}, found {metadata!r:.80}')
    for key, value in metadata.items():
        if not isinstance(key, str) or not _KEY.fullmatch(key):
            raise ValueError(f"metadata: a key must match {_KEY.pattern}, found {key!r:.80}")
        if not isinstance(value, str):
            raise TypeError(f"metadata: {key}: expected text, found {value!r:.80}; write str(...), or leave it out")
        if "\0" in value:
            raise ValueError(f"metadata: {key}: the value contains NUL")
    text = json.dumps(dict(metadata), ensure_ascii=False, separators=(",", ":")).encode() if metadata else b""
    if len(metadata) > _KEYS_MAX or len(text) > _BYTES_MAX:
        raise ValueError(f"metadata: expected at most {_KEYS_MAX} keys and {_BYTES_MAX} bytes as JSON, found "
                         f"{len(metadata)} keys and {len(text)} bytes")
    return text


def decode(text: bytes) -> dict[str, str]:
    return dict(json.loads(text)) if text else {}
