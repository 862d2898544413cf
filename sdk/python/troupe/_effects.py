"""Defines `Effect`, an HTTP request that a command or process manager puts into the outbox (docs/effects.md)."""
import base64
import contextlib
import dataclasses
import functools
import re
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from json import JSONEncoder, loads
from typing import Any, NamedTuple, final

from . import _wire as wire
from ._aggregate import Aggregate, Command
from ._codec import Schema
from ._errors import Invalid
from ._model import Model, model_of
from ._scalars import Write, dumps, dumps_typed, read_str
from ._timers import handler_in, milliseconds

_SIZE_MAX = 128 << 10
_URL = re.compile(r"https?://(\[[0-9a-f:.]+\]|[a-z0-9._-]{1,253})(?::([0-9]{1,5}))?([/?#].*)?", re.IGNORECASE)
_OWN_HEADERS = re.compile(r"host|content-length|transfer-encoding|connection|idempotency-key|webhook-.*", re.IGNORECASE)


class Answer(NamedTuple):
    """The fields of an outcome that the node fills in."""

    ok: bool = True
    status: int = 200
    body: str = ""
    error: str = ""
    tries: int = 1
    key: str = ""


def _checked_url(url: str) -> str:
    """No error quotes the URL or a header's value, because they may contain a secret by mistake."""
    if not isinstance(url, str):
        raise TypeError(f"effect: url: expected text, found {type(url).__name__}")
    if re.match(r"[^/?#]*//[^/?#]*@", url):
        raise ValueError("effect: url: must not have a user or password, which would be stored in the event log")
    if len(url) > 2048:
        raise ValueError(f"effect: url: has {len(url)} characters, and the limit is 2048")
    if found := re.search(r"[^!-~]|\\", url):
        raise ValueError(f"effect: url: character {found.start() + 1}, {found[0]!r}, needs urllib.parse.quote")
    found = _URL.fullmatch(url)
    if not found or not 0 < int(found[2] or 1) < 65536:
        raise ValueError("effect: url: expected http:// or https://, a host, and optionally a port from 1 to 65535")
    return url


def _checked_headers(headers: Mapping[str, str]) -> dict[str, str]:
    if len(headers) > 64:
        raise ValueError(f"effect: the request has {len(headers)} headers, and the limit is 64")
    for name, value in headers.items():
        if not isinstance(name, str) or not re.fullmatch(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+", name):
            raise ValueError(f"effect: headers: expected the name of a header, found {name!r:.80}")
        if _OWN_HEADERS.fullmatch(name):
            raise ValueError(f"effect: header {name}: the node sets this header itself, so remove it")
        if not isinstance(value, str):
            raise TypeError(f"effect: header {name}: expected text, found {type(value).__name__}")
        if found := re.search("[\x00-\x08\n-\x1f\x7f\ud800-\udfff]", value):
            raise ValueError(f"effect: header {name}: expected one line of text, found {found[0]!r} in it")
    return {name: value.strip(" \t") for name, value in headers.items()}


def _whole(what: str, value: int, least: int, most: int) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not least <= value <= most:
        raise ValueError(f"effect: {what}: expected a whole number from {least} to {most}, found {value!r:.80}")
    return int(value)


def _limited(what: str, span: timedelta | None, most: timedelta) -> int:
    found = milliseconds(f"effect: {what}", span)
    if span is not None and not timedelta() < span <= most:
        raise ValueError(f"effect: {what}: expected more than 0 and at most {most}, found {span}")
    return found


@functools.lru_cache(maxsize=None)
def _writer(cls: type) -> Write:
    return Schema(strict=True).codec(cls, "effect: json").write if dataclasses.is_dataclass(cls) else dumps_typed


def _body(json: object, body: bytes | str | None) -> bytes:
    if json is not None and body is not None:
        raise TypeError("effect: expected json or body, found both")
    try:
        if json is not None:
            cls: type = type(json)
            return _writer(cls)(json).encode()
        return body if isinstance(body, bytes) else b"" if body is None else read_str(body).encode()
    except Invalid as error:
        raise Invalid(f"effect: {'body' if json is None else 'json'}: {error}") from None


def _outcome(outcome: Command[Any] | Callable[..., Command[Any]]) -> Command[Any]:
    """A command that may lack fields; the aggregate is asked about those when the effect is packed."""
    command: Any = outcome
    if isinstance(command, functools.partial) and hasattr(command.func, "troupe_incomplete"):
        command = command.func.troupe_incomplete(*command.args, **command.keywords)
    elif hasattr(command, "troupe_incomplete"):
        command = command.troupe_incomplete()
    if not isinstance(command, Command):
        raise TypeError("effect: outcome: expected a command of the class, such as Order.mailed, "
                        f"found {command!r:.80}")
    for name in sorted(loads(command.payload).keys() & Answer._fields):
        raise TypeError(f"effect: outcome {command.name}: the node fills in {name}, so leave it out")
    return command


@final
class Effect:
    """An HTTP request that is sent at least once after the command's events are committed (a transactional outbox).

    Return it from a command, alone or among the events. The whole request is stored in the event log, so it must not
    contain secrets.

    - `json`: a JSON value, data class or Pydantic model to send; it sets Content-Type. For other content use `body`.
    - `done`: the HTTP statuses that count as success (default: 200 to 299).
    - `tries`: the maximum number of attempts.
    - `within`: how long to keep retrying (default: one day).
    - `timeout`: the time limit of each attempt (default: 15 seconds).
    - `outcome`: the command that the entity receives when the effect ends, such as `Order.mailed`. The node fills in
      the command's parameters named ok, status, body, error, tries and key. To pass other parameters, write
      `Order.mailed(to="ann")` if the node's parameters have defaults, and use `functools.partial` if they do not.
    - `handled`: the statuses that are a final failure which `outcome` handles. The command gets `ok=False`, and the
      effect is neither retried nor parked as a dead letter.
    """

    __slots__ = ("url", "method", "headers", "body", "done", "handled", "tries", "within", "timeout", "outcome",
                 "_request")

    def __init__(self, url: str, *, method: str = "POST", headers: Mapping[str, str] | None = None, json: object = None,
                 body: bytes | str | None = None, done: Iterable[int] | None = None, tries: int | None = None,
                 within: timedelta | None = None, timeout: timedelta | None = None,
                 outcome: Command[Any] | Callable[..., Command[Any]] | None = None,
                 handled: Iterable[int] = ()) -> None:
        self.url = _checked_url(url)
        if not isinstance(method, str) or not re.fullmatch(r"(?!CONNECT$)[A-Z]{1,16}", method):
            raise ValueError(f"effect: method: expected capital letters, and not CONNECT, found {method!r:.80}")
        self.method = method
        named = dict(headers or {})
        if json is not None and "content-type" not in map(str.lower, map(str, named)):
            named["Content-Type"] = "application/json"
        self.headers: Mapping[str, str] = _checked_headers(named)
        self.body = _body(json, body)
        self.done = tuple(_whole("done", status, 200, 599) for status in done or ())
        if done is not None and not self.done:
            raise ValueError("effect: done: expected at least one HTTP status, found none")
        self.tries, self.within, self.timeout = tries, within, timeout
        self.outcome = None if outcome is None else _outcome(outcome)
        self.handled = tuple(_whole("handled", status, 200, 599) for status in handled)
        if self.handled and not self.outcome:
            raise ValueError("effect: `handled` needs an `outcome`, which is the command that handles the status")
        for status in set(self.handled) & set(self.done or range(200, 300)):
            raise ValueError(f"effect: handled: {status} counts as done (a success), so it cannot be a handled failure")
        self._request = b"".join([
            wire.text(1, method), wire.text(2, url), *[wire.text(3, line) for line in self._lines()],
            wire.blob(4, self.body), *[wire.number(5, status) for status in self.done],
            wire.number(6, 0 if tries is None else _whole("tries", tries, 1, 2**31 - 1)),
            wire.number(7, _limited("within", within, timedelta(days=30))),
            wire.number(8, _limited("timeout", timeout, timedelta(minutes=5))),
            wire.text(9, self.outcome.name) + wire.blob(10, self.outcome.payload) if self.outcome else b"",
            *[wire.number(11, status) for status in self.handled]])
        if len(self._request) > _SIZE_MAX:
            raise ValueError(f"effect: the request has {len(self._request)} bytes, and the limit is {_SIZE_MAX}")

    @property
    def json(self) -> Any:
        """The request body, parsed as JSON."""
        return loads(self.body)

    def of(self, aggregate: type[Aggregate] | str) -> Command[None]:
        """Returns a command that requests this effect for an entity of the given type.

        A process manager uses it like this: `await send(id, Effect(url).of(Order))`.
        """
        if not isinstance(aggregate, str):
            self._packed(model_of(aggregate))
        elif self.outcome and self.outcome.type != aggregate:
            raise TypeError(f"effect: outcome: expected a command of {aggregate}, found {self.outcome!r:.80}")
        fields = {
            "method": self.method, "url": self.url, "headers": self._lines(), "done": self.done, "tries": self.tries,
            "body": base64.b64encode(self.body).decode(), "within_ms": milliseconds("within", self.within),
            "timeout_ms": milliseconds("timeout", self.timeout), "command": self.outcome and self.outcome.name,
            "payload": self.outcome and base64.b64encode(self.outcome.payload).decode(), "handled": self.handled}
        command = EffectCommand(aggregate if isinstance(aggregate, str) else model_of(aggregate).name, "$Effect",
                                dumps({name: value for name, value in fields.items() if value}).encode())
        command.effect = self
        return command

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Effect) and self._meaning() == other._meaning()

    def __hash__(self) -> int:
        return hash(self.url)

    def __repr__(self) -> str:
        fields = [f"{name}={getattr(self, name)!r}" for name in self.__slots__[1:-1] if getattr(self, name)]
        return f"Effect({self.url!r}, {', '.join(fields)})"

    def _lines(self) -> list[str]:
        return [f"{name}: {value}" for name, value in self.headers.items()]

    def _meaning(self) -> tuple[object, ...]:
        """The order of headers, and of the members of JSON objects, means nothing."""
        headers = sorted((name.lower(), value) for name, value in self.headers.items())
        body: object = self.body
        if ("content-type", "application/json") in headers:
            with contextlib.suppress(ValueError):
                body = JSONEncoder(sort_keys=True).encode(self.json)
        return (self.url, self.method, headers, body, set(self.done), set(self.handled), self.tries, self.within,
                self.timeout, self.outcome and (self.outcome.name, self.outcome.payload))

    def _answered(self, model: Model, answer: Answer) -> Command[Any] | None:
        """The outcome as the node sends it."""
        if not self.outcome:
            return None
        handler = handler_in(model, self.outcome, "effect: outcome")
        filled = {name: value for name, value in answer._asdict().items() if name in handler.keys}
        payload = dumps({**loads(self.outcome.payload), **filled}).encode()
        try:
            handler.arguments.decode(payload)
        except Invalid as error:
            raise TypeError(f"effect: outcome {handler.name}: {error}; the node fills in ok (bool), "
                            "status and tries (int), body, error and key (str)") from None
        return Command(model.name, handler.name, payload, handler)

    def _packed(self, model: Model) -> bytes:
        """Returns the effect as a field of an Outcome of work.proto."""
        self._answered(model, Answer())
        return wire.blob(6, self._request)


class EffectCommand(Command[None]):
    """What `Effect.of` makes."""

    effect: Effect

    def __repr__(self) -> str:
        return f"{self.effect!r}.of({self.type!r})"
