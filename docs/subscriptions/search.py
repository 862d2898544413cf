"""Classified ads, with a search index and a view counter in Redis.

    python search.py            runs the worker
    python search.py red bike   prints the ads that have all these words
"""
import os
import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Union

import redis

from troupe import Aggregate, Delete, Stored, command, run, subscription


@dataclass
class Posted:
    title: str


@dataclass
class Viewed:
    pass


class Ad(Aggregate):
    title: str = ""

    @command(must_be_new=True)
    def post(self, title: str) -> Posted:
        return Posted(title)

    @command(must_exist=True)
    def view(self) -> Viewed:
        return Viewed()

    @command(must_exist=True)
    def withdraw(self) -> Delete:
        return Delete()

    def evolve(self, event: Union[Posted, Viewed]) -> None:
        if isinstance(event, Posted):
            self.title = event.title


store = redis.Redis.from_url(os.environ.get("REDIS_URL", "redis://127.0.0.1:6379"), decode_responses=True,
                             socket_timeout=10)


def word_keys(text: str) -> list[str]:
    return ["word:" + word for word in re.findall(r"\w+", text.lower())]


def begin(pipe: Any, events: Sequence[Stored[Any]]) -> list[Stored[Any]]:
    """Starts a transaction, and returns the events that Redis has not seen.

    Redis has the id of the last event of each shard, which changes together with the data. If another worker changes
    such an id meanwhile, `execute` writes nothing and raises WatchError, and the events are delivered again.
    """
    keys = list({f"last:{event.position.shard}" for event in events})
    pipe.watch(*keys)
    last = dict(zip(keys, pipe.mget(keys)))
    new = [event for event in events if event.event_id > (last[f"last:{event.position.shard}"] or "")]
    pipe.multi()
    if new:
        pipe.mset({f"last:{event.position.shard}": event.event_id for event in new})
    return new


def remove(notice: Stored[Any]) -> None:
    """Takes an ad out of the index, after it was deleted or its title was redacted."""
    with store.pipeline() as pipe:
        if begin(pipe, [notice]):
            for key in word_keys(store.hget("ad:" + notice.id, "title") or ""):
                pipe.srem(key, notice.id)
            pipe.delete("ad:" + notice.id)
        pipe.execute()


@subscription(Ad, forget=remove, changed=remove)
def search(events: list[Stored[Union[Posted, Viewed]]]) -> None:
    with store.pipeline() as pipe:
        for event in begin(pipe, events):
            if isinstance(event.data, Posted):
                pipe.hset("ad:" + event.id, mapping={"title": event.data.title, "views": 0})
                for key in word_keys(event.data.title):
                    pipe.sadd(key, event.id)
            else:
                pipe.hincrby("ad:" + event.id, "views")
        pipe.execute()


def find(text: str) -> dict[str, dict[str, str]]:
    keys = word_keys(text)
    return {id: store.hgetall("ad:" + id) for id in sorted(store.sinter(keys) if keys else ())}


if __name__ == "__main__":
    if sys.argv[1:]:
        print(find(" ".join(sys.argv[1:])))
    else:
        run(Ad, search)
