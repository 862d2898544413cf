#!/usr/bin/env python3
"""Timers, schedules and the queues of effects on one real node, whose wall clock the test sets.
Clusters and faults are in tests/clustersim/ and tests/chaos/, requests in effects.py.

    python3 tests/integration/timers.py        TROUPED names the program, else build/release
"""
import collections
import json
import os
import struct
import subprocess
import sys
import tempfile
import time
import unittest
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import troupe_client as wire  # noqa: E402
from cli import run_troupe  # noqa: E402
from node import ROOT, Node, program, until  # noqa: E402
from troupe_client import chunk, number  # noqa: E402
from troupe_worker import Counter, Json, Message, Session, item  # noqa: E402

HOUR, DAY = 3600, 86400
FOLDER = tempfile.TemporaryDirectory(prefix="troupe-test-")
WEATHER = os.path.join(FOLDER.name, "weather.so")


def setUpModule() -> None:
    unittest.addModuleCleanup(FOLDER.cleanup)
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", WEATHER,
                    ROOT + "/tests/fixtures/weather/weather.c"], check=True)


class Clocked(unittest.TestCase):
    def setUp(self) -> None:
        self.clock = tempfile.NamedTemporaryFile(dir=FOLDER.name, buffering=0)
        self.addCleanup(self.clock.close)
        self.set_clock(0)
        self.node = Node(args=["--shards", "2", "--roles", "write", "--examples", "no", "--module",
                               program("ALARM", "tests/fixtures/alarm/alarm.so")],
                         env={"LD_PRELOAD": WEATHER, "WEATHER": self.clock.name,
                              "ASAN_OPTIONS": "verify_asan_link_order=0"})
        self.addCleanup(lambda: self.assertEqual(self.node.terminate(), 0, self.node.log()) or self.node.close())
        self.connect()

    def connect(self) -> None:
        self.client = wire.TroupeClient(self.node.host, self.node.port)
        self.addCleanup(self.client.close)

    def set_clock(self, ahead_s: int) -> None:
        os.pwrite(self.clock.fileno(), struct.pack("3q", ahead_s, 0, 0), 0)

    def outage(self, ahead_s: int) -> None:
        self.node.kill9()
        self.set_clock(ahead_s)
        self.node.start()
        self.connect()

    def done(self, answer: Any) -> Any:
        self.assertEqual(answer.code, wire.OK, answer)
        return answer.payload

    def send(self, id_: str, command: str, **fields: Any) -> Any:
        return self.done(self.client.command("alarm", id_, command, fields))

    def order(self, verb: str, **ask: Any) -> Json:
        return self.done(self.client.command("$timers", "all", verb, ask))

    def listed(self, query: str = "Timers", **ask: Any) -> list[Json]:
        items: list[Json] = []
        page: Json = {"more": True, "next": ""}
        while page["more"]:
            page = self.done(self.client.query("$timers", "all", query, dict(ask, after=page["next"])))
            items += page["items"]
        return items

    def events(self, id_: str, name: str, type_: str = "alarm") -> list[Any]:
        found, page = [], None
        while page is None or page.more:
            page = self.client.events(type_, id_, page.next_seq if page else 1)
            found += [event for event in page.events if event.manifest == name]
        return found

    def rung(self, id_: str) -> list[tuple[str, int]]:
        return [(event.payload["name"], event.payload["mark"]) for event in self.events(id_, "Rang")]

    def status(self, name: str) -> int:
        return sum(worker["timers"][name] for worker in self.client.status()["workers"])


class Timers(Clocked):
    def test_fire_once_unless_replaced_or_cleared_whatever_is_killed(self) -> None:
        for name in "kept", "replaced", "cleared", "later":
            self.send("1", "Set", name=name, after_ms=HOUR * 1000, mark=1)
        self.send("1", "Set", name="refused", after_ms=HOUR * 1000, refuse=True)
        self.send("1", "Set", name="replaced", after_ms=2 * HOUR * 1000, mark=2)
        self.send("1", "Clear", name="cleared")
        self.assertEqual(len(self.listed(entity="alarm/1")), 4)
        self.send("1", "Set", name="later", after_ms=DAY * 1000, mark=3)  # The row says another time.
        self.outage(3 * HOUR)
        until(self, lambda: [item["name"] for item in self.listed()] == ["later"])
        self.assertEqual(self.rung("1"), [("kept", 1), ("replaced", 2)])
        self.assertRegex(self.events("1", "Rang")[0].command_id, rb"^timer:[01]:\d+:0$")
        self.outage(3 * HOUR)
        self.set_clock(DAY + 1)  # while it sleeps
        until(self, lambda: not self.listed())
        self.assertEqual(self.rung("1"), [("kept", 1), ("replaced", 2), ("later", 3)])

    def test_more_than_memory_holds_fire_once(self) -> None:
        for id_ in "123":
            self.send(id_, "SetMany", count=1000, after_ms=HOUR * 1000)
        places = [item["place"] for item in self.listed(limit=700)]
        self.assertEqual((len(places), places), (3000, sorted(set(places))))
        self.assertEqual(self.listed(within_ms=HOUR * 500), [])
        until(self, lambda: self.status("inMemory") == 0)
        self.set_clock(HOUR)
        self.send("4", "SetMany", count=1000, after_ms=1, spread_ms=300)
        until(self, lambda: not self.listed(within_ms=DAY * 1000, limit=1000))
        for id_ in "1234":
            rings = self.events(id_, "Rang")
            self.assertEqual(sorted(ring.payload["name"] for ring in rings), sorted("n%d" % i for i in range(1000)))

    def test_none_is_seen_before_its_time(self) -> None:
        self.send("1", "Set", name="t", after_ms=150, every_ms=150, times=3)
        for seq in 2, 3, 4:
            ring = self.client.events("alarm", "1", seq, wait_ms=30000).events[0]
            self.assertGreaterEqual(time.time() * 1000, ring.payload["due_ms"])

    def test_a_mistake_stores_nothing(self) -> None:
        answer = self.client.command("alarm", "1", "Set", {"name": "two words"})
        self.assertEqual(answer.code, wire.INTERNAL)
        self.assertIn('found "two words"', answer.error)
        self.assertEqual((self.client.events("alarm", "1").events, self.listed()), ([], []))


class Planner(Counter):
    """Add sets the timers that it is told, as {name: after_ms or None}; each sends Add 100."""
    declaration: Json = dict(Counter.declaration, commands=[{"name": "Add"}])


class Planning(Session):
    def result(self, turn: Message) -> bytes:
        plain = Message(super().result(turn))
        asks = [json.loads(ask.data(3)) if ask.number(1) == wire.COMMAND else {} for ask in turn.messages(7)]
        return b"".join(item(1, outcome + b"".join(
            item(5, chunk(1, name) + (b"" if ms is None else number(3, ms) + chunk(4, "Add") + chunk(5, '{"n":100}')))
            for name, ms in ask.get("timers", {}).items())) for outcome, ask in zip(plain.all[1], asks))


class InWorkers(Clocked):
    def begin(self) -> None:
        self.session = Planning(self.node.url, Planner(), patience_ms=60000)
        self.addCleanup(self.session.link.close)
        self.caller = wire.Link(self.node.host, self.node.port)
        self.addCleanup(self.caller.close)
        self.turns = Message(b"")

    def post(self, id_: str, **command: Any) -> None:
        call = wire.command("counter", id_, "Add", command)
        self.caller.send(wire.encode_call(call, 1))

    def next_asks(self) -> list[Json]:
        """Brings the results of the last turns, and waits for those with asks."""
        for _ in range(60):
            self.turns = self.session.work(self.turns.number(1), self.session.results(self.turns))
            asks = [json.loads(ask.data(3)) for turn in self.turns.messages(2) for ask in turn.messages(7)]
            if asks:
                return asks
        self.fail("no turn came")

    def test_one_that_is_cleared_in_the_same_turn_does_not_fire(self) -> None:
        self.begin()
        self.post("1", n=1, timers={"t": HOUR * 1000})
        self.next_asks()
        self.post("1", n=2)
        self.next_asks()  # The worker has the entity, and what follows waits for it.
        self.post("1", n=4, timers={"t": None})
        self.send("1", "Set", name="witness", after_ms=HOUR * 1000)
        self.set_clock(HOUR + 1)
        until(self, lambda: self.rung("1") and self.status("lateMs") == 0)
        self.assertEqual([ask["n"] for ask in self.next_asks()], [4, 100])
        self.post("1", n=8)
        self.assertEqual([ask["n"] for ask in self.next_asks()], [8])
        self.assertEqual([turn.number(4) + len(turn.all[6]) for turn in self.turns.messages(2)], [3])  # anew
        self.assertEqual([event.payload["n"] for event in self.events("1", "Added", "counter")], [1, 2, 4])

    def set_and_leave(self, timers: dict[str, int]) -> None:
        self.begin()
        self.post("1", n=1, timers=timers)
        self.next_asks()
        self.session.call("bye", number(1, self.session.id) + number(2, self.turns.number(1))
                          + chunk(3, self.session.results(self.turns)))
        self.caller.receive()

    def test_all_that_fail_are_cleared_although_memory_holds_few_of_them(self) -> None:
        self.set_and_leave({"later": DAY * 1000, **{"t%d" % i: HOUR * 1000 for i in range(999)}})
        self.send("1", "Set", name="sound", after_ms=HOUR * 1000)
        self.set_clock(2 * HOUR)
        until(self, lambda: self.rung("1") and self.listed(state="failing", limit=1000)[600:])
        cleared = run_troupe("timers", "--failing", "--clear-all", url=self.node.url)
        self.assertEqual((cleared.code, cleared.out), (0, "999 cleared\n"))
        self.assertEqual([one["name"] for one in self.listed()], ["later"])

    def test_those_without_a_worker_wait_and_keep_no_others_waiting(self) -> None:
        self.set_and_leave({"t%d" % i: HOUR * 1000 for i in range(1000)})
        for id_ in "123456":
            self.send(id_, "Set", name="t", after_ms=(HOUR + 1) * 1000)
        self.outage(2 * HOUR)
        until(self, lambda: all(self.rung(id_) for id_ in "123456"))
        failing = until(self, lambda: [one for one in self.listed(limit=1000) if one["state"] == "failing"])
        self.assertEqual({one["error"] for one in failing}, {"no module or worker serves counter"})
        self.assertLess(self.status("failing"), 300)
        self.begin()
        fired = 0
        while fired < 1000:
            fired += len(self.next_asks())
        self.post("1", n=2)
        self.assertEqual(self.next_asks(), [{"n": 2}])
        until(self, lambda: not self.listed())
        self.assertEqual(len(self.events("1", "Added", "counter")), 1001)


class Schedules(Clocked):
    def add(self, name: str, **more: Any) -> Json:
        return self.order("Add", name=name, rule="every 1h", entity="alarm/" + name, command="Clear",
                          payload='{"name": "x"}', **more)["items"][0]

    def test_after_an_outage_once_or_not_at_all(self) -> None:
        past = -int(time.time()) % HOUR + HOUR // 2  # half past
        self.set_clock(past)
        until(self, lambda: self.done(self.client.query("$timers", "all", "Schedules", {}))["now_ms"]
              > (time.time() + past - 60) * 1000)
        due_ms = self.add("once")["due_ms"]
        self.add("skip", missed="skip")
        self.add("paused")
        self.order("Pause", name="paused")
        self.outage(past + 5 * HOUR)
        until(self, lambda: [one["due_ms"] for one in self.listed("Schedules")] == [due_ms + 5 * HOUR * 1000, 0,
                                                                                    due_ms + 5 * HOUR * 1000])
        self.assertEqual([len(self.events(id_, "Cleared")) for id_ in ("once", "skip", "paused")], [1, 0, 0])
        self.order("Resume", name="paused")
        self.outage(past + 5 * HOUR + HOUR // 2)
        until(self, lambda: {one["due_ms"] for one in self.listed("Schedules")} == {due_ms + 6 * HOUR * 1000})
        self.assertEqual([len(self.events(id_, "Cleared")) for id_ in ("once", "skip", "paused")], [2, 1, 1])

    def test_a_run_that_is_repeated_fires_once(self) -> None:
        self.add("s")
        self.order("Pause", name="s")
        for command_id in "a", "a", "b", "a":
            self.done(self.client.command("$timers", "all", "Run", {"name": "s"}, command_id))
        until(self, lambda: self.status("inMemory") == 0)
        self.assertEqual(len(self.events("s", "Cleared")), 2)


class Effects(Clocked):
    """The test is the node that makes requests."""

    def take(self, taker: int = 1, holds: Any = (), most: int = 4, wait_ms: int = 0) -> list[Json]:
        asked = {"taker": taker, "holds": list(holds), "most": most, "wait_ms": wait_ms}
        return self.done(self.client.query("$timers", str(self.shard), "Take", asked))["tasks"]

    def report(self, task: Json, verdict: str, **said: Any) -> None:
        tried = dict(said, ticket=task["ticket"], verdict="VERDICT_" + verdict)
        self.done(self.client.command("$timers", str(self.shard), "Report", {"tries": [tried]}))

    def call(self, host: str, **more: Any) -> None:
        self.shard = self.client.command("alarm", "1", "Call", dict(more, url="http://%s/x" % host)).shard

    def outcomes(self) -> list[tuple[Any, ...]]:
        return [tuple(event.payload[name] for name in ("mark", "ok", "status", "body", "error", "tries"))
                for event in self.events("1", "Answered")]

    def test_tried_again_parked_and_sent_again_with_one_key(self) -> None:
        self.call("a.example", mark=7, tries=2)
        self.assertIn("--effects-allow", self.listed("Effects")[0]["error"])
        first, = self.take(wait_ms=30000)
        self.assertEqual((self.take(2), self.take(holds=[first["ticket"]])), ([], []))
        self.assertEqual(self.take()[0]["ticket"], first["ticket"])  # It never got that answer.
        self.report(first, "AGAIN", status=503, error="busy", retry_after_ms=HOUR * 1000)
        self.report(first, "DONE")  # of the try before
        self.assertEqual(self.take(), [])
        self.outage(HOUR + 1)
        second, = self.take(wait_ms=30000)
        self.report(second, "AGAIN", status=500, body="oops", error="broken")
        parked, = self.listed("Effects", state="parked", destination="A.example")
        self.assertEqual((parked["name"], parked["tries"], self.status("parked")), (first["key"], 2, 1))
        self.assertEqual(self.order("Retry", all=True)["changed"], 1)
        third, = self.take(wait_ms=30000)
        self.assertEqual({task["key"] for task in (first, second, third)}, {first["key"]})
        self.report(third, "DONE", status=201, body="made")
        until(self, lambda: len(self.outcomes()) == 2 and self.status("parked") == 0)
        self.assertEqual(self.outcomes(), [(7, False, 500, "oops", "broken", 2), (7, True, 201, "made", "", 1)])
        self.assertEqual(self.listed("Effects") + self.listed(), [])

    def test_a_long_queue_stays_on_disk_and_keeps_no_other_waiting(self) -> None:
        self.client.send_batch([wire.command("alarm", "1", "Call", {"url": "http://dead.example/"})
                                for _ in range(900)])
        self.call("live.example:8080")
        self.outage(0)
        held: list[Json] = []
        while len(held) < 5:
            held += self.take(holds=[task["ticket"] for task in held], wait_ms=30000)
        self.assertEqual(collections.Counter(task["destination"] for task in held),
                         {"dead.example:80": 4, "live.example:8080": 1})
        self.assertEqual([task["destination"] for task in self.take(2, most=3)], ["dead.example:80"] * 3)
        self.assertLess(self.status("inMemory"), 100)
        self.assertEqual(len({one["name"] for one in self.listed("Effects", limit=400)}), 901)


if __name__ == "__main__":
    unittest.main()
