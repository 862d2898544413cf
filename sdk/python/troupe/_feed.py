"""Describes which events a reader subscribes to, and decodes stored events into objects."""
import functools
import json
from collections.abc import Collection, Container, Iterable, Sequence
from typing import Any, get_args, get_origin

from . import _hints as hints
from . import _metadata
from . import _wire as wire
from ._aggregate import Aggregate
from ._delete import DELETED, Changed
from ._errors import Unreadable
from ._model import Model, model_of
from ._results import Page, Position, Stored

type Source = type[Aggregate] | str
_parse_stored = wire.parser([b"", b"", 0, 0, 0, b"", 1, b"", 0, b"", wire.MANY, b"", 0, b"", b"", b"", b"", 0, 0, 0])


def name_of(source: Source) -> str:
    return source if isinstance(source, str) else model_of(source).name


def read_page(payload: bytes) -> Page:
    """Decodes a page of events, and leaves each event's `data` as bytes."""
    packed, position, next_seq, more, stale = wire.parse(payload, [wire.MANY, b"", 0, 0, 0])
    events = []
    for one in packed:
        (type, id, seq, shard, offset, name, version, data, time, command, tags, causes, index,
         by, trace, metadata, together, together_events, _, data_version) = _parse_stored(one)
        events.append(Stored(data, type.decode(), id.decode(), seq, name.decode(), version, time,
                             Position(shard, offset), index, command, tuple(map(bytes.decode, tags)), causes.decode(),
                             "", by.decode(), trace.decode(), _metadata.decode(metadata),
                             together.decode(), together_events))
        if data_version:
            events[-1]._data_version = data_version
    page = Page(events, position.decode(), bool(more), bool(stale))
    page._next_seq = next_seq
    return page


def only_shards(shards: Iterable[int]) -> bytes:
    """Returns the shard filter of ReadFeed. Shard 0 is written by hand, because `number` omits a zero."""
    return b"".join(wire.number(6, shard) or b"\x30\0" for shard in shards)


def label(event: Stored[Any]) -> str:
    return f"{event.type}/{event.id} event {event.seq} ({event.name})"


def _with_data(event: Stored[bytes], data: Any) -> Stored[Any]:
    """Does what `dataclasses.replace` does, in a fraction of its time."""
    return Stored(data, event.type, event.id, event.seq, event.name, event.version, event.time_ms, event.position,
                  event.index, event.command_id, event.tags, event.depends_on, event.resume, event.by,
                  event.traceparent, event.metadata, event.together, event.together_events)


def decode_notice(notice: Stored[bytes]) -> Stored[Any]:
    """Returns the argument of `forget` for a "$Deleted" event, or that of `changed` for a "$Changed" event."""
    if notice.name == DELETED:
        return _with_data(notice, None)
    said = json.loads(notice.data)
    return _with_data(notice, Changed(said["seqs"], said["fields"], said["subjects"]))


class Interest:
    """Events of some types, narrowed by a tag and by the hint of a function's first parameter.

    With `batched`, that parameter is a list of events.
    """

    def __init__(self, sources: Iterable[Source], tag: str = "", function: Any = None, batched: bool = False,
                 deletions: bool = False) -> None:
        self._sources, self.tag, self._function, self._batched = list(sources), tag, function, batched
        self._deletions = bool(deletions)
        if not isinstance(tag, (str, type(None))):
            raise TypeError(f"tag: expected one tag as text, found {tag!r:.80}")
        for source in self._sources:
            if isinstance(source, (list, tuple, set)):
                raise TypeError(f"expected each type as an argument, found a {type(source).__name__}: write *types")

    @functools.cached_property
    def models(self) -> dict[str, Model | None]:
        return {name_of(one): None if isinstance(one, str) else model_of(one) for one in self._sources}

    @functools.cached_property
    def filter(self) -> bytes:
        """Fields of ReadFeed."""
        field = 2 if len(self.models) == 1 else 11
        types = b"".join(wire.text(field, name) for name in self.models)
        return types + wire.text(3, self.tag) + wire.number(13, self._deletions)

    @functools.cached_property
    def _wanted(self) -> set[tuple[str, str]] | None:
        first = next(iter(hints.signature(self._function).parameters))
        if first not in hints.written(self._function):
            return None
        wanted, where = set(), self._function.__name__
        whole = hints.of_function(self._function, first)
        wrong = TypeError(f"{where}: expected {'list[Stored[...]]' if self._batched else 'Stored[...]'} as the hint of "
                          f"{first}, found {whole}")
        if self._batched:
            whole, *others = hints.choices(whole)
            if others or (get_origin(whole) or whole) not in (list, Sequence, Collection, Iterable, Any):
                raise wrong
            whole = (get_args(whole) or [Any])[0]
        for hint in hints.choices(whole):
            if (get_origin(hint) or hint) not in (Stored, Any):
                raise wrong
            for cls in hints.choices((get_args(hint) or [Any])[0]):
                if cls in (Any, object):
                    return None
                found = {(name, kind.name) for name, model in self.models.items() if model
                         for kind in model.events.values() if cls in kind.cls.__mro__}
                if not found and not ((get_origin(cls) or cls) is dict and None in self.models.values()):
                    raise TypeError(f"{where}: {cls} is not an event of {', '.join(self.models)}")
                wanted |= found
        return wanted

    def check(self) -> None:
        """Raises now what would keep a consumer from running."""
        if not 1 <= len(self.models) <= 16:
            raise TypeError(f"{self._function.__name__}: expected 1 to 16 aggregate types, found {len(self.models)}")
        self._wanted

    def reads(self, served: Container[str]) -> bytes:
        """Returns the field `reads` of Join in consumers.proto, which declares how this program decodes events."""
        fields = b""
        for name, model in self.models.items():
            if model and (events := model.describe_events()):
                ignored = [wire.text(3, one.name) for one in model.events.values()
                           if self._wanted is not None and (name, one.name) not in self._wanted]
                fields += wire.blob(23, wire.text(1, json.dumps(events))
                                    + wire.number(2, name in served) + b"".join(ignored))
        return fields

    def wants(self, event: Stored[Any]) -> bool:
        return self._wanted is None or (event.type, event.name) in self._wanted or not self.models[event.type]

    def decode(self, event: Stored[bytes]) -> Stored[Any]:
        if event.name == DELETED:
            return _with_data(event, None)
        model = self.models.get(event.type)
        try:
            if event.data.startswith(b'{"unreadable":"') and (model or self._function):
                if len(said := json.loads(event.data)) == 1:
                    raise Unreadable(f"the node cannot read the event: {said['unreadable']}")
            if model:
                name, version = event.name.encode(), event.version
                if event._data_version and name in model.events and event._data_version <= model.events[name].version:
                    version = event._data_version
                return _with_data(event, model.read_event(name, version, event.data))
            return _with_data(event, json.loads(event.data or b"{}"))
        except ValueError as error:
            raise Unreadable(f"{label(event)}: {error}") from error.__cause__
