"""A worker in standard Python: docs/worker-protocol.md by example. It serves the aggregate `counter`.

    python3 tests/client/troupe_worker.py tcp://127.0.0.1:7470

Session is the protocol with one node, step by step; Worker keeps one going with every node.
"""
import json
import sys
import threading
import time
import traceback
from collections import defaultdict
from typing import Any, Optional

import troupe_client as wire
from troupe_client import chunk, number

WORK = 11
PIECE = 512 << 10
Json = dict[str, Any]


class Refused(Exception):
    """By a rule of the business."""


class Counter:
    """What the author of an aggregate writes."""

    declaration: Json = {
        "name": "counter", "snapshot_version": 1,
        "commands": [{"name": "Add", "message": "Add"}], "queries": [{"name": "Total"}], "events": [{"name": "Added"}],
        "messages": [{"name": "Add", "fields": [{"name": "n", "type": "int64"}]}]}

    def new(self) -> Json:
        return {"total": 0}

    def decide(self, state: Json, name: str, command: Json) -> list[tuple[str, Json]]:
        if state["total"] + command["n"] < 0:
            raise Refused("only %d left" % state["total"])
        return [("Added", {"n": command["n"]})]

    def evolve(self, state: Json, name: str, version: int, event: Json) -> None:
        state["total"] += event["n"]


class Message:
    """The fields of a protobuf message by their numbers."""

    def __init__(self, data: bytes) -> None:
        self.all: dict[int, list[Any]] = defaultdict(list)
        for field, value in wire.fields(data):
            self.all[field].append(value)

    def number(self, field: int) -> int:
        return (self.all[field] or [0])[-1]

    def data(self, field: int) -> bytes:
        return (self.all[field] or [b""])[-1]

    def messages(self, field: int) -> list["Message"]:
        return [Message(data) for data in self.all[field]]


def item(field: int, data: bytes) -> bytes:
    """One of a repeated field: it is sent even if it is empty."""
    return wire.varint(field << 3 | 2) + wire.varint(len(data)) + data


class Session:
    def __init__(self, url: str, aggregate: Counter, forward: int = 0, **hello: Any) -> None:
        self.link = wire.Link(*wire.parse_urls(url)[0])
        self.aggregate = aggregate
        self.states: dict[int, Json] = {}
        try:
            if forward:
                self.call("forward", number(1, forward))
            hello = {"name": "counter", "types": [aggregate.declaration], **hello}
            welcome = json.loads(self.call("hello", json.dumps(hello).encode()))
        except BaseException:
            self.link.close()
            raise
        self.id, self.node = welcome["session"], welcome["node"]

    def call(self, name: str, payload: bytes) -> bytes:
        call = number(1, 1) + chunk(4, name) + chunk(5, payload) + number(8, WORK) + number(9, name == "hello")
        while True:
            answer, = wire.decode_answers(self.link.ask(item(1, call)))
            if answer.code == wire.OK:
                return answer.payload
            if answer.code != wire.BUSY:
                raise wire.CallFailed(answer)
            time.sleep(answer.retry_after_ms / 1000)

    def work(self, batch: int = 0, results: bytes = b"") -> Message:
        """Brings the results of a batch; the next Turns."""
        head = number(1, self.id) + number(2, batch)
        *pieces, last = [results[at:at + PIECE] for at in range(0, len(results) or 1, PIECE)]
        for piece in pieces:
            self.call("work", head + chunk(3, piece) + number(4, True))
        return Message(self.call("work", head + chunk(3, last)))

    def results(self, turns: Message) -> bytes:
        for key in turns.all[3]:
            self.states.pop(key, None)
        return b"".join(item(1, self.result(turn)) for turn in turns.messages(2))

    def result(self, turn: Message) -> bytes:
        key, seq = turn.number(1), turn.number(4)
        state = self.states.pop(key, None)
        if turn.data(2):
            state = json.loads(turn.data(5)) if seq else self.aggregate.new()
        if state is None:
            return number(3, True)
        try:
            for event in turn.messages(6):
                seq += 1
                self.aggregate.evolve(state, event.data(1).decode(), event.number(2), json.loads(event.data(3)))
        except Exception as error:
            return chunk(4, "event %d: %r" % (seq, error))
        result = b""
        for ask in turn.messages(7):
            try:
                events = self.decide(state, ask) if ask.number(1) == wire.COMMAND else []
                seq += len(events)
                result += item(1, b"".join(events) + chunk(3, json.dumps(state)))
            except Refused as refusal:
                result += item(1, number(1, wire.REFUSED) + chunk(4, str(refusal)))
            except Exception as error:
                traceback.print_exc()
                return result + item(1, number(1, wire.INTERNAL) + chunk(4, repr(error)))
        self.states[key] = state
        saves = 0 < turn.number(9) <= seq or getattr(self.aggregate, "exact", False) and 0 < turn.number(11) <= seq
        return result + (chunk(2, json.dumps(state)) if saves else b"")

    def decide(self, state: Json, ask: Message) -> list[bytes]:
        packed = []
        for name, event in self.aggregate.decide(state, ask.data(2).decode(), json.loads(ask.data(3))):
            payload = json.dumps(event)
            self.aggregate.evolve(state, name, 0, json.loads(payload))
            packed.append(item(2, chunk(1, name) + chunk(3, payload)))
        return packed


class Worker:
    """A thread for each node. The first session is open when the constructor returns."""

    def __init__(self, url: str, aggregate: Counter, **hello: Any) -> None:
        self.aggregate, self.hello = aggregate, hello
        self.stopped = threading.Event()
        self.lock = threading.Lock()
        first = Session(url, aggregate, **hello)
        self.urls = {first.node: url}
        self.sessions = {first.node: first}
        threading.Thread(target=self.keep, args=(first.node, first), daemon=True).start()

    def keep(self, node: int, session: Optional[Session] = None) -> None:
        while not self.stopped.is_set():
            try:
                self.sessions[node] = session or Session(self.urls[node], self.aggregate, **self.hello)
                self.serve(self.sessions[node])
            except (OSError, wire.CallFailed):
                self.stopped.wait(.05)
            session = None

    def serve(self, session: Session) -> None:
        try:
            turns = session.work()
            while not self.stopped.is_set():
                for node in turns.messages(4):
                    self.meet(node.number(1), node.data(2).decode())
                turns = session.work(turns.number(1), session.results(turns))
            session.call("bye", number(1, session.id))
        finally:
            session.link.close()

    def meet(self, node: int, url: str) -> None:
        with self.lock:
            if node not in self.urls:
                self.urls[node] = url
                threading.Thread(target=self.keep, args=(node,), daemon=True).start()

    def close(self) -> None:
        """Takes no turn any more."""
        self.stopped.set()


if __name__ == "__main__":
    Worker(sys.argv[1], Counter()).stopped.wait()
