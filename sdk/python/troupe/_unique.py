"""`unique`, a ready-made aggregate that gives each value, such as a user name, at most one owner.

The TypeScript package has the same aggregate. Both must derive the same ids, and store the same events.
"""
import hashlib
import hmac
import logging
import re
import types
import unicodedata
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from ._aggregate import Aggregate, Command, Id, checked_id, command, query, require
from ._model import Model, checked_name

log = logging.getLogger("troupe")


@dataclass
class Claimed:
    owner: str


@dataclass
class Released:
    pass


def _checked_owner(owner: Id) -> str:
    if not (text := checked_id(owner, "the owner")):
        raise ValueError("the owner is empty")
    return text


def _is_erased(text: object) -> bool:
    return isinstance(text, str) and re.fullmatch(r"erased-[0-9]+-[0-9]+", text) is not None


# For the hints within Unique, whose attributes hide the classes.
_Claimed = Claimed
_Released = Released


class Unique(Aggregate):
    """The base class of the aggregates that `unique` returns. Each value is an entity."""

    Claimed: ClassVar[type[_Claimed]] = _Claimed
    Released: ClassVar[type[_Released]] = _Released
    _troupe_hash: ClassVar[Callable[[str], str]]
    owner: str | None = None

    @classmethod
    def id(cls, value: str) -> str:
        """Returns the id of the value's entity. Raises `ValueError` if the value is empty once it is folded."""
        return cls._troupe_hash(value)

    @classmethod
    def claim(cls, value: str, owner: Id) -> tuple[str, Command[Any]]:
        """Returns the part that gives `value` to `owner`. It is refused if the value has another owner."""
        return cls.id(value), cls.claim_(_checked_owner(owner))

    @classmethod
    def release(cls, value: str, owner: Id) -> tuple[str, Command[Any]]:
        """Returns the part that frees `value`. It is refused unless `owner` has the value, or it was erased."""
        checked = _checked_owner(owner)
        return cls.id(value), cls.release_(value if _is_erased(value) else checked)

    @classmethod
    def rename(cls, old: str, new: str, owner: Id) -> list[tuple[str, Command[Any]]]:
        """Returns the parts that release `old` and claim `new`, or only the claim if both are the same once folded."""
        claim = cls.claim(new, owner)
        return [claim] if cls.id(old) == claim[0] or _is_erased(old) else [cls.release(old, owner), claim]

    @command
    def claim_(self, owner: str) -> _Claimed | None:
        require(self.owner in (None, owner) or _is_erased(self.owner), f"the {self._troupe_name} is taken")
        return Claimed(owner) if self.owner != owner else None

    @command
    def release_(self, owner: str) -> _Released | None:
        if self.owner != owner and (_is_erased(owner) or _is_erased(self.owner)):
            return None
        require(self.owner == owner, f"the {self._troupe_name} does not belong to this owner")
        return Released()

    @query
    def owner_(self) -> str | None:
        """The owner, or None after a release. A value that was never claimed has no entity: that is `NotFound`."""
        return None if _is_erased(self.owner) else self.owner

    def evolve(self, event: _Claimed | _Released) -> None:
        self.owner = event.owner if isinstance(event, Claimed) else None


Unique._troupe_name = ""  # It is no type of the user's program.


def log_doubtful_owners(models: Sequence[Model]) -> None:
    """Says which of a worker's unique values may not go with their owners. Each may be intended."""
    served = {model.name: model for model in models}
    for model in (one for one in models if issubclass(one.cls, Unique)):
        kind = next((mark["subject"] for mark in model.cls._troupe_marks), None)
        events = served[kind].events.values() if kind in served else ()
        kinds = {mark["subject"] for event in events for mark in event.personal if mark.get("by") == ""}
        if kind is None:
            log.info("unique(%r) has no owner=, so a value stays taken when its owner is deleted or erased", model.name)
        elif kind not in served:
            log.warning("unique(%r): this worker serves no aggregate %r; check the owner's name", model.name, kind)
        elif kinds and kind not in kinds:
            log.warning("unique(%r): its values are released by `troupe erase %s/ID`, but the fields of that aggregate "
                        "are marked with the subject %r; use one name for both", model.name, kind, min(kinds))


def _fold(value: str) -> str:
    return unicodedata.normalize("NFKC", value).strip().lower()


def unique(name: str, *, owner: type[Aggregate] | str | None = None, key: str | bytes = b"",
           fold: Callable[[str], str] = _fold) -> type[Unique]:
    """Returns an aggregate of the type `name` that gives each value at most one owner. Pass it to `run` like any other.

        Username = unique("username", owner=User)
        client.together(Username.claim("Ann", "u1"), ("u1", User.register("Ann")))

    The value is never stored: an entity's id is a hash of it. Changing `key` or `fold` later loses the existing claims.

    - `owner`: the aggregate, or its name, whose ids the owners are. Deleting or erasing one then frees its values.
    - `key`: a secret for that hash. Without one, whoever can read the ids can test guesses of the values.
    - `fold`: maps values that count as the same to one text (default: NFKC, strip whitespace, lower case).
    """
    if not isinstance(name, str) or not isinstance(key, (str, bytes)) or not callable(fold):
        raise TypeError('unique: expected a name such as "username", a str or bytes as key, and a function as fold')
    checked_name(name, r"[a-z][a-z0-9_-]{0,31}", "an aggregate")
    kind = owner._troupe_name if isinstance(owner, type) and issubclass(owner, Aggregate) else owner
    if kind is not None and not (isinstance(kind, str) and re.fullmatch(r"[a-z][a-z0-9_-]{0,31}", kind)):
        raise TypeError(f'unique: owner: expected an aggregate, or its name such as "user", found {owner!r:.80}')
    marks = [{"event": "Claimed", "field": "owner", "subject": kind, "by": "owner", "with_entity": True}]
    secret = key.encode() if isinstance(key, str) else key

    def hashed(value: str) -> str:
        if not isinstance(value, str):
            raise TypeError(f"{name}: expected the value as a str, found {type(value).__name__}")
        if not isinstance(folded := fold(value), str):
            raise TypeError(f"{name}: fold must return a str, found {type(folded).__name__}")
        if not folded:
            raise ValueError(f"the {name} is empty")
        return hmac.new(secret, folded.encode(), hashlib.sha256).hexdigest()[:32]

    members = {"__module__": __name__, "_troupe_hash": staticmethod(hashed), "_troupe_marks": marks if kind else []}
    return types.new_class(name.title().replace("_", "").replace("-", ""), (Unique,), {"name": name},
                           lambda namespace: namespace.update(members))
