"""Learns which node leads each shard, so that calls skip the forward (docs/protocol.md, "Calling the leader")."""
import os
import struct
from collections.abc import Callable
from typing import Protocol

from . import _wire as wire
from ._credentials import AROUND, Address, Credentials
from ._link import address

_FORWARDED_MIN = 32  # A program that makes only a few calls opens no further connections.
_WAYS_MAX = 64
_FACTOR, _MASK = 0xc6a4a7935bd1e995, (1 << 64) - 1


def stable_hash(data: bytes) -> int:
    """MurmurHash64A with seed 0, by which a node finds an entity's shard."""
    words, rest = divmod(len(data), 8)
    result = len(data) * _FACTOR
    for word in struct.unpack_from(f"<{words}Q", data):
        word = word * _FACTOR & _MASK
        result = (result ^ (word ^ word >> 47) * _FACTOR) * _FACTOR & _MASK
    if rest:
        result = (result ^ int.from_bytes(data[-rest:], "little")) * _FACTOR & _MASK
    result = (result ^ result >> 47) * _FACTOR & _MASK
    return result ^ result >> 47


class Way(Protocol):
    """A connection to one leader."""

    @property
    def usable(self) -> bool: ...

    @property
    def unused(self) -> bool: ...

    def dial(self) -> None: ...


class Routes[W: Way]:
    """One event loop's connections to leaders (ways). An entity is named by its persistence id, "type|id"."""

    def __init__(self, credentials: Credentials, make: Callable[[Address, bytes], W]) -> None:
        self.ways: dict[bytes, W] = {}  # by their Route message
        self._credentials, self._make = credentials, make
        self._off = os.environ.get("TROUPE_ROUTING", "").strip(AROUND).lower() == "off"
        self._forwarded = 0
        self._shards = 1
        self._of_shard: dict[int, W] = {}
        self._unanswered: dict[bytes, tuple[W | None, int]] = {}

    def begin(self, entity: bytes) -> W | None:
        """The way for a call's first attempt, or None. It follows the entity's unanswered calls, to keep the order."""
        way, count = self._unanswered.get(entity, (None, 0))
        if not count and self._of_shard:
            way = self._of_shard.get(stable_hash(entity) % self._shards)
        if way and not way.usable:
            way = None
        self._unanswered[entity] = way, count + 1
        return way

    def end(self, entity: bytes) -> None:
        way, count = self._unanswered.pop(entity)
        if count > 1:
            self._unanswered[entity] = way, count - 1

    def to_shard(self, shard: int) -> W | None:
        """The way for the first attempt of a call whose id is a shard's number, or None."""
        way = self._of_shard.get(shard)
        return way if way and way.usable else None

    def learn(self, target: bytes | int, route: bytes) -> None:
        """`target` is the entity or the shard of the call that was forwarded."""
        self._forwarded += 1
        if self._off or self._forwarded < _FORWARDED_MIN:
            return
        if way := self.ways.get(route) or self._add(route):
            way.dial()
            self._of_shard[target if isinstance(target, int) else stable_hash(target) % self._shards] = way

    def drop(self, way: W) -> None:
        """Forgets which shards the way's node leads."""
        self._of_shard = {shard: other for shard, other in self._of_shard.items() if other is not way}

    def _add(self, route: bytes) -> W | None:
        if len(self.ways) >= _WAYS_MAX:
            for key in [key for key, way in self.ways.items() if way.unused]:
                self.drop(self.ways.pop(key))
        try:
            url, shards = wire.parse(route, [b"", 0])
            node = self._credentials.follow(address(url.decode()))
        except (ValueError, wire.Malformed):
            return None
        if not node.port or not shards or len(self.ways) >= _WAYS_MAX:
            return None
        self._shards = shards
        return self.ways.setdefault(route, self._make(node, route))
