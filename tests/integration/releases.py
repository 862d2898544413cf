#!/usr/bin/env python3
"""Releases in the node: which are let in, which one gets a call or a snapshot, and `troupe release`."""
import contextlib
import json
import os
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
import workers  # noqa: E402
from cli import run_troupe  # noqa: E402
from node import until  # noqa: E402
from together import call_of  # noqa: E402
from troupe_client import chunk, number  # noqa: E402
from troupe_worker import Json, Message, Session, Worker, item  # noqa: E402
from workers import ASKS, EVENTS, SEQ, event, outcome  # noqa: E402

N = {"name": "n", "type": "int64"}
FEE = {"name": "fee", "type": "int64", "optional": True, "default_json": "0"}


def release(code: str, command: list[Json] = [N], stored: list[Json] = [N], **added: Any) -> Json:
    return {"code": code, "events": [{"name": "Added", "message": "Added", "evolve_code": 1, **added}],
            "messages": [{"name": "Add", "fields": command}, {"name": "Added", "fields": stored}]}


def of_process(call: wire.Call, count: int = 0, name: bytes = b"name") -> bytes:
    """The call as a process manager of any release sends it, in a message."""
    fields = chunk(2, call.type) + chunk(3, call.id) + chunk(4, call.name) + chunk(5, call.payload) + number(9, True)
    id = name + bytes(7) + b"\x01" + bytes([0, 0, count, 0])
    return item(1, number(1, 1) + fields + chunk(6, id) + chunk(13, "0:1") + number(15, 1) + number(16, 1))


class Releases(workers.OneNode):
    def leave(self, hand: workers.Hand) -> None:
        before = len(self.sessions())
        hand.link.close()
        until(self, lambda: len(self.sessions()) < before)

    def rejection(self, declaration: Json, **hello: Any) -> str:
        with self.assertRaises(wire.CallFailed) as rejected:
            Session(self.node.url, workers.Flexible(self.type, **declaration), **hello)
        self.assertEqual(rejected.exception.answer.code, wire.BAD_REQUEST)
        return rejected.exception.answer.error

    def status(self) -> Json:
        return next(each for each in self.client.status()["workerTypes"] if each["name"] == self.type)

    def troupe(self, *words: str) -> Any:
        return run_troupe("release", *words, url=self.node.url)


class Admission(Releases):
    def test_a_change_is_rejected_once_it_would_misread_something_and_names_the_line(self) -> None:
        renamed = release("2", stored=[{"name": "cents", "type": "int64"}])
        self.leave(self.hand(**release("0", stored=[{"name": "typo", "type": "int64"}])))
        self.by_hand(self.hand(**release("1")), self.add(5))
        said = self.rejection(renamed, language="python")
        self.assertIn("lacks field n of event Added (renamed to cents?)", said)
        self.assertIn("stored event 1 of %s/a" % self.type, said)
        upcast = eval(said[said.index("upcast=") + 7:said.index(") above class")])
        self.assertEqual(upcast[1]({"n": 5, "more": 1}), {"cents": 5, "more": 1})
        self.assertIn("({ n, ...rest }) => ({ ...rest, cents: n })", self.rejection(renamed, language="typescript"))
        for language in ("", "go"):
            self.assertIn("Write version 2 of event Added, with an upcaster from version 1 that renames n to cents",
                          self.rejection(renamed, language=language))
        for language in ("python", "typescript", "java"):
            self.assertIn("If cents has another unit or meaning than n, convert the value too",
                          self.rejection(renamed, language=language))
        self.assertIn('Write "Added" as the', self.rejection(release("2", name="Increased"), language="go"))
        self.assertIn('@event(name="Added")', self.rejection(release("2", name="Increased"), language="python"))
        self.hand(**release("2", stored=[{"name": "cents", "type": "int64"}], version=2, oldest=1))
        self.assertIn("unchanged upcaster", self.rejection(release("3", version=2, oldest=1)))
        self.hand(**release("3", version=2, oldest=1, upcast_code=7))
        self.assertEqual([each["release"] for each in self.status()["releases"]], [4, 3, 2, 1])

    def test_the_suggested_upcaster_has_every_new_field(self) -> None:
        self.by_hand(self.hand(**release("1")), self.add(5))
        net, tax = {"name": "net", "type": "int64"}, {"name": "tax", "type": "int64"}
        for fields, result in [([net, tax], {"net": 5, "tax": "?"}), ([net, FEE], {"net": 5, "fee": "?"}),
                               ([N, net, tax, FEE], {"n": 5, "net": "?", "tax": "?"})]:
            said = self.rejection(release("2", stored=fields), language="python")
            upcast = eval(said[said.index("upcast=") + 7:said.index(") above class")], {"THE_NEW_VALUE": "?"})
            self.assertEqual(upcast[1]({"n": 5}), result)
        split = release("2", stored=[net, tax])
        self.assertIn("({ n, ...rest }) => ({ tax: THE_NEW_VALUE, ...rest, net: n })",
                      self.rejection(split, language="typescript"))
        self.assertIn("that renames n to net and gives tax a value", self.rejection(split, language="java"))

    def test_the_suggested_upcaster_leaves_an_old_field_its_default(self) -> None:
        self.by_hand(self.hand(**release("1", stored=[N, FEE])), self.add(5))
        said = self.rejection(release("2", stored=[{"name": "net", "type": "int64"}, FEE]), language="python")
        upcast = eval(said[said.index("upcast=") + 7:said.index(") above class")], {"THE_NEW_VALUE": "?"})
        self.assertEqual(upcast[1]({"n": 5}), {"net": 5})

    def test_after_a_rollback_a_new_release_must_also_read_what_the_older_one_has_stored(self) -> None:
        old = self.hand(**release("1", stored=[N, FEE]))
        self.leave(self.hand(**release("2")))
        self.by_hand(old, self.add(), outcome(event(b'{"n":1,"fee":10}')))
        self.worker(**release("1", stored=[N, FEE]))
        until(self, lambda: '"fee"' in json.dumps(self.client.types(self.type)))
        self.assertIn("lacks field fee of event Added", self.rejection(release("3")))
        self.hand(**release("3", stored=[N, FEE]))

    def test_a_pending_timer_or_schedule_keeps_its_command(self) -> None:
        timer = item(5, chunk(1, "t") + number(3, 10**9) + chunk(4, "Add") + chunk(5, '{"n":1,"fee":2}'))
        self.by_hand(self.hand(**release("1", [N, FEE])), self.add(), outcome(timer))
        self.assertRegex(self.rejection(release("2")), "pending timer t of %s/a. Keep fee as a field" % self.type)
        self.assertIn("Keep the command Add", self.rejection({**release("2"), "commands": []}))
        run_troupe("timers", self.type + "/a", "--clear", "t", url=self.node.url)
        run_troupe("schedule", "add", self.type, "every 9000h", self.type + "/b", "Add", '{"n":1,"fee":2}',
                   url=self.node.url)
        self.assertIn("pending schedule " + self.type, self.rejection(release("2")))
        run_troupe("schedule", "remove", self.type, url=self.node.url)
        self.hand(**release("2"))

    def test_a_renamed_class_does_not_begin_anew(self) -> None:
        self.by_hand(self.hand(source="shop.py"), self.add())
        former, self.type = self.type, self.type + "x"
        self.assertIn('write name="%s"' % former, self.rejection({"source": "shop.py"}, defined=[self.type]))
        Session(self.node.url, workers.Flexible(self.type, source="shop.py"), defined=[self.type, former]).link.close()


class Routing(Releases):
    def payload(self, turn: Message) -> Json:
        return json.loads(turn.messages(ASKS)[0].data(3))

    def test_a_call_goes_to_the_newest_release_that_reads_it(self) -> None:
        old = self.hand(**release("1", [N, {"name": "note", "type": "string", "optional": True}]))
        self.by_hand(old, self.add())
        new = self.hand(**release("2", [N, FEE]))
        self.assertEqual(self.by_hand(new, self.add())[1].payload, {"total": 2})
        self.assertEqual(self.by_hand(old, self.add({"n": 1, "note": "x"}))[1].payload, {"total": 3})
        self.leave(new)
        self.assertEqual(self.payload(self.by_hand(old, self.add({"n": 1, "fee": 0}))[0]), {"n": 1})
        answer = self.do(self.add({"n": 1, "fee": 2}, timeout_ms=3000))
        self.assertEqual(answer.code, wire.UNAVAILABLE)
        self.assertIn("release 1 lacks field fee of command Add; start a worker of release 2", answer.error)
        self.assertEqual((self.status()["unservedCalls"], self.status()["lastUnserved"]), (1, answer.error))

    def test_a_field_that_is_given_twice_is_malformed_during_a_deploy_too(self) -> None:
        tags = {"name": "tags", "type": "string", "repeated": True, "optional": True}
        self.worker(**release("1", [N, tags]))
        self.leave(self.hand(**release("2", [N, tags, FEE])))
        answer = self.do(self.add(b'{"n":1,"tags":1,"tags":["a"],"fee":0}'))
        self.assertEqual(answer.code, wire.BAD_REQUEST, answer.error)

    def test_a_call_waits_for_its_release_and_holds_up_no_other(self) -> None:
        self.worker(**release("1"))
        self.leave(self.hand(**release("2", [N, FEE])))
        answers = self.client.send_batch([self.add({"n": 1, "fee": 2}), self.add(4)])
        self.assertEqual([answer.code for answer in answers], [wire.UNAVAILABLE, wire.OK])
        waiting = self.later(self.add({"n": 1, "fee": 2}))
        until(self, lambda: self.status()["waitingCalls"] == 1)
        self.worker(**release("2", [N, FEE]))
        self.assertEqual((waiting.result()[0].payload, self.status()["waitingCalls"]), ({"total": 5}, 0))

    def test_after_a_rollback_only_entities_that_would_lose_something_wait(self) -> None:
        self.leave(self.hand(**release("1")))
        new = self.hand(**release("2", stored=[N, FEE]))
        for id, fee in (("a", 0), ("b", 10)):
            self.by_hand(new, self.add(id=id), outcome(event(b'{"n":1,"fee":%d}' % fee)))
        self.leave(new)
        old = self.hand(**release("1"))
        self.assertEqual(self.by_hand(old, self.add())[0].messages(EVENTS)[0].data(3), b'{"n":1}')
        answer = self.do(self.add(id="b", timeout_ms=3000))
        self.assertEqual(answer.code, wire.UNAVAILABLE)
        self.assertIn("release 1 lacks field fee of event Added; start a worker of release 2", answer.error)

    def test_an_entity_that_the_newest_release_cannot_replay_stays_with_the_older(self) -> None:
        self.worker(**release("1"))
        self.do(self.add())
        answer = self.by_hand(self.hand(**release("2")), self.add(), item(1, chunk(4, "a defect")))[1]
        self.assertEqual((answer.payload, self.do(self.add()).payload), ({"total": 2}, {"total": 3}))

    def test_a_process_manager_is_not_told_that_a_malformed_command_was_refused(self) -> None:
        hand, malformed = self.hand(), outcome(number(1, wire.BAD_REQUEST), chunk(4, "field m: unknown"))
        self.assertEqual(self.by_hand(hand, self.add(), malformed)[1].code, wire.BAD_REQUEST)
        link = wire.Link(self.node.host, self.node.port)
        self.addCleanup(link.close)
        asked = self.pool.submit(link.ask, of_process(self.add()))
        hand.take()
        hand.give(malformed)
        answer, = wire.decode_answers(asked.result())
        self.assertEqual((answer.code, answer.error[-16:]), (wire.UNAVAILABLE, "field m: unknown"))

    def test_a_command_that_contradicts_the_declaration_reaches_no_worker_by_any_way(self) -> None:
        self.addCleanup(Worker(self.node.url, workers.Flexible(self.type), language="java", patience_ms=60000).close)
        wrong, said = self.add({"n": 1.9}), "field n: expected an integer, found 1.9"
        together = call_of([part._replace(command_id=b"") for part in (self.add(id="b"), wrong)])
        self.assertEqual({(one.code, one.error) for one in map(self.do, (wrong, together))}, {(wire.BAD_REQUEST, said)})
        self.assertEqual(self.do(self.add({"n": 1, "m": 1})).error, "field m: no such field; there are n")
        link = wire.Link(self.node.host, self.node.port)
        self.addCleanup(link.close)
        answer, = wire.decode_answers(link.ask(of_process(wrong, name=b"else")))
        self.assertEqual((answer.code, answer.error[-len(said):]), (wire.UNAVAILABLE, said))
        self.assertEqual(self.stored() + self.stored("b"), [])

    def test_an_event_is_checked_against_the_release_that_wrote_it(self) -> None:
        self.leave(self.hand(**release("1")))
        self.leave(self.hand(**release("2", stored=[N, FEE])))
        old = self.hand(**release("1"))
        for payload, said in ((b'{"n":null}', "n: expected an integer, found null"), (b"{}", "n: missing"),
                              (b'{"n":1,"fee":2}', "fee: no such field; there are n")):
            answer = self.by_hand(old, self.add(), outcome(event(), event(payload)))[1]
            self.assertEqual((answer.code, answer.error),
                             (wire.INTERNAL, f"defect in aggregate {self.type}: event Added: field {said}"))
        self.assertEqual(self.stored(), [])

    def test_text_with_a_nul_is_malformed(self) -> None:
        self.worker()
        self.assertIn("field s: text has a NUL", self.do(self.add({"n": 1, "s": "a\0b"})).error)
        self.assertIn("field s: a key has a NUL", self.do(self.add({"n": 1, "s": {"a\0": 1}})).error)
        self.assertEqual(self.do(self.add({"n": 1, "s": "a\\u0000b"})).code, wire.OK)

    def test_a_state_that_is_too_large_to_show_is_no_defect(self) -> None:
        worker = self.worker(snapshot_version=0)
        self.do(self.add())
        worker.aggregate.new = lambda: {"total": 0, "pad": "x" * (13 << 20)}
        self.assertEqual(self.client.state(self.type, "a").code, wire.TOO_LARGE)

    def test_a_timer_that_ends_workers_rests_until_another_release_comes(self) -> None:
        hand = self.hand(**release("1"))
        timer = item(5, chunk(1, "t") + number(3, 1) + chunk(4, "Add") + chunk(5, '{"n":7}'))
        self.by_hand(hand, self.add(), outcome(timer))
        for _ in range(3):
            hand.take()
            dying, hand = hand, self.hand(**release("1"))
            dying.link.close()
        hand.link.close()
        self.worker(**release("1"))
        until(self, lambda: "by a new release" in run_troupe("timers", "--json", url=self.node.url).out)
        self.assertEqual(self.stored(), [])
        self.worker(**release("2"))
        until(self, lambda: self.stored() == [7])


class Snapshots(Releases):
    def test_a_snapshot_outlasts_every_change_but_that_of_evolve(self) -> None:
        more = release("3")
        more["events"].append({"name": "Reset", "evolve_code": 2})
        self.by_hand(self.hand(**release("1")), self.add({"n": 1, "times": 12}))
        for declaration, snapshot_at in ((release("2"), 12), (more, 12), (release("4", evolve_code=9), 0)):
            self.restart()
            turn, _ = self.by_hand(self.hand(**declaration), wire.query(self.type, "a", "Total"))
            self.assertEqual((turn.number(SEQ), len(turn.all[EVENTS])), (snapshot_at, 12 - snapshot_at))


class Dropping(Releases):
    def test_a_release_is_dropped_when_nothing_needs_it(self) -> None:
        self.hand(**release("1"), label="v1.0")
        self.leave(self.hand(**release("2")))
        new = self.hand(**release("3", stored=[N, FEE]))
        self.by_hand(new, self.add(), outcome(event(b'{"n":1,"fee":2}')))
        self.assertRegex(self.troupe("list").out, r"%s +1 +1  20\S+Z  1 +v1\.0\n" % self.type)
        self.assertIn("release 3 of %s has a worker" % self.type, self.troupe("drop", self.type, "2-3").err)
        self.leave(new)
        self.assertIn("the newest remaining release lacks field fee", self.troupe("drop", self.type, "3").err)
        self.assertEqual([self.troupe("drop", self.type, word).code for word in ("2", "2", "x", "3-2")], [0, 2, 2, 2])
        self.assertEqual(self.troupe("drop", self.type, "3", "--force").answer, {"dropped": 1})
        self.restart()
        self.assertEqual([each["release"] for each in self.status()["releases"]], [1])
        self.assertIn("has events", self.troupe("drop", self.type).err)

    def test_a_mistyped_type_goes_and_may_come_again(self) -> None:
        self.leave(self.hand())
        self.assertEqual(self.troupe("drop", self.type).answer, {"dropped": 1})
        self.restart()
        self.assertNotIn(self.type, [line["type"] for line in run_troupe("types", url=self.node.url).lines])
        self.assertNotIn(self.type, [each["name"] for each in self.client.status()["workerTypes"]])
        self.assertEqual(self.do(self.add()).code, wire.NOT_FOUND)
        self.worker()
        self.assertEqual(self.do(self.add()).code, wire.OK)


class LaggingCatalog(cluster.ClusterTest):
    """A replica gets the records of a new release up to a second before it reads the catalog again."""

    def setUp(self) -> None:
        super().setUp()
        self.start(3)
        self.pool = self.enterContext(ThreadPoolExecutor(1))

    def old_worker(self, node: cluster.Member, type: str) -> None:
        """It is connected to this node only."""
        session = Session(node.url, workers.Flexible(type, **release("1")), patience_ms=60000)

        def serve() -> None:
            with contextlib.suppress(OSError, wire.CallFailed), contextlib.closing(session.link):
                turns = session.work()
                while True:
                    turns = session.work(turns.number(1), session.results(turns))

        threading.Thread(target=serve, daemon=True).start()

    def store_a_fee(self, type: str) -> tuple[cluster.Member, wire.Call]:
        """Returns a follower that has the event and an old worker, and a stale query of the entity."""
        self.old_worker(self.nodes[0], type)
        with wire.RetryingClient(self.url) as client:
            number = client.send_batch([wire._call(wire.EVENTS, type, "a")])[0].node
        leader, follower = self.nodes[number - 1], self.nodes[number % 3]
        self.old_worker(follower, type)
        new = workers.Hand(leader.url, workers.Flexible(type, **release("2", stored=[N, FEE])), patience_ms=60000)
        with contextlib.closing(new.link), wire.TroupeClient(leader.host, leader.port) as client:
            added = self.pool.submit(client.command, type, "a", "Add", {"n": 1})
            new.take()
            new.give(outcome(event(b'{"n":1,"fee":7}')))
            offset = added.result().offset
        self.assertEqual(self.ask(follower, wire._call(wire.EVENTS, type, "a", stale=True, after=offset)).code, wire.OK)
        return follower, wire.query(type, "a", "Total", stale=True, after=offset, timeout_ms=3000)

    def ask(self, node: cluster.Member, call: wire.Call) -> wire.Answer:
        with wire.TroupeClient(node.host, node.port) as client:
            return client.send_batch([call])[0]

    def test_an_old_worker_never_gets_the_events_of_a_release_that_its_node_has_not_heard_of(self) -> None:
        for type in ("one", "two"):
            answer = self.ask(*self.store_a_fee(type))
            self.assertEqual(answer.code, wire.UNAVAILABLE, answer.payload)
            self.assertIn("release 1 lacks field fee of event Added", answer.error)

    def test_nor_after_a_crash_of_its_node(self) -> None:
        follower, query = self.store_a_fee("one")
        follower.kill9()
        follower.start()
        self.old_worker(follower, "one")
        answer = self.ask(follower, query)
        self.assertEqual(answer.code, wire.UNAVAILABLE, answer.payload)
        self.assertIn("release 1 lacks field fee of event Added", answer.error)


if __name__ == "__main__":
    unittest.main()
