"""The aggregate of the tests of timers and effects."""
import functools
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from troupe import Aggregate, Effect, Reply, Timer, command, query, require


@dataclass
class Rang:
    word: str
    time: datetime


@dataclass
class Heard:
    about: str
    ok: bool
    status: int
    body: str
    key: str


class Alarm(Aggregate):
    words: list[str] = []

    @command
    def set(self, name: str, word: str, seconds: float = 0, again: int = 0) -> Timer:
        return Timer(name, Alarm.ring(word, again), seconds=seconds)

    @command
    def set_at(self, name: str, at: datetime) -> Reply[str, Timer]:
        return Reply(name, Timer(name, Alarm.ring(name), at=at))

    @command
    def clear(self, name: str) -> Timer:
        return Timer.clear(name)

    @command
    def note(self, word: str) -> tuple[Rang, Timer]:
        return Rang(word, self.context.time), Timer.clear(word)

    @command
    def ring(self, word: str, again: int = 0) -> Iterator[Rang | Timer]:
        yield Rang(word, self.context.time)
        if again:
            yield Timer("again", Alarm.ring(word, again - 1), after=timedelta(hours=word != "spin"))
        require(word != "no", "not that word")

    @command
    def call(self, url: str, text: str) -> Effect:
        return Effect(url, method="PUT", headers={"X-Text": "a b"}, json={"text": text}, done=[202], tries=1,
                      outcome=functools.partial(Alarm.hear, about=text))

    @command
    def hear(self, about: str, ok: bool, status: int, body: str, key: str) -> Heard:
        return Heard(about, ok, status, body, key)

    @command
    def settle(self, ok: bool = False, error: str = "", word: str = "") -> Rang:
        return Rang(f"{word} {ok} {error}", self.context.time)

    @query
    def said(self) -> list[str]:
        return self.words

    def evolve(self, event: Rang | Heard) -> None:
        self.words.append(event.word if isinstance(event, Rang) else event.about)
