#!/usr/bin/env python3
"""The node's side of docs/worker-protocol.md, with the worker of tests/client and one that the test moves by hand."""
import contextlib
import json
import os
import random
import signal
import sys
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from node import Node, let_the_clock_move, until  # noqa: E402
from troupe_client import chunk, number  # noqa: E402
from troupe_worker import WORK, Counter, Json, Message, Session, Worker, item  # noqa: E402

KEY, TYPE, ID, SEQ, SNAPSHOT, EVENTS, ASKS, TIME, SAVE_AT = range(1, 10)  # of a Turn


class Flexible(Counter):
    """Under any name; a command says how many events it makes, and how large."""

    def __init__(self, name: str, **changes: Any) -> None:
        self.declaration = {**Counter.declaration, "name": name, **changes}
        self.replayed = 0

    def decide(self, state: Json, name: str, command: Json) -> list[tuple[str, Json]]:
        events = super().decide(state, name, command)
        if "pad" in command:
            events[0][1]["pad"] = "x" * command["pad"]
        return events * command.get("times", 1)

    def evolve(self, state: Json, name: str, version: int, event: Json) -> None:
        self.replayed += version > 0
        super().evolve(state, name, version, event)


class Hand(Session):
    """A worker that does nothing until it is told."""

    polling = False

    def take(self) -> Message:
        """Waits for a batch; its first turn."""
        for _ in range(30):
            self.turns = self.heard() if self.polling else self.work()
            if self.turns.number(1):
                return self.turns.messages(2)[0]
            self.results(self.turns)
        raise AssertionError("no turn came")

    def give(self, results: bytes | None = None) -> None:
        """Answers that batch, rightly or as given, and does not wait for the next."""
        results = self.results(self.turns) if results is None else results
        work = number(1, self.id) + number(2, self.turns.number(1)) + chunk(3, results)
        self.link.send(item(1, chunk(4, "work") + chunk(5, work) + number(8, WORK)))
        self.polling = True

    def heard(self) -> Message:
        self.polling = False
        answer, = wire.decode_answers(self.link.receive()[1])
        if answer.code != wire.OK:
            raise wire.CallFailed(answer)
        return Message(answer.payload)


def outcome(*fields: bytes) -> bytes:
    """The Results of one turn with one Outcome."""
    return item(1, item(1, b"".join(fields)))


def event(payload: bytes = b'{"n":1}', name: str = "Added", more: bytes = b"") -> bytes:
    return item(2, chunk(1, name) + chunk(3, payload) + more)


class OneNode(unittest.TestCase):
    """Each test has a type of its own."""

    args = ["--workers", "2", "--shards", "4", "--snapshot-every", "10", "--roles", "write",
            "--check-states", "no"]  # On a slow machine a `Hand` would take a check for the turn of its call.
    count = 0

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = Node(args=cls.args)
        cls.pool = ThreadPoolExecutor(8)

    @classmethod
    def tearDownClass(cls) -> None:
        with cls.node:
            assert cls.node.terminate() == 0, cls.node.log()

    def setUp(self) -> None:
        OneNode.count += 1
        self.type = "counter%d" % OneNode.count
        self.client = self.enterContext(wire.TroupeClient(self.node.host, self.node.port))

    def restart(self) -> None:
        self.assertEqual(self.node.terminate(), 0, self.node.log())
        self.node.start()
        self.client = self.enterContext(wire.TroupeClient(self.node.host, self.node.port))

    def worker(self, **changes: Any) -> Worker:
        worker = Worker(self.node.url, Flexible(self.type, **changes), name=self.type, patience_ms=60000)
        self.addCleanup(worker.close)
        return worker

    def hand(self, patience_ms: int = 60000, **changes: Any) -> Hand:
        hand = Hand(self.node.url, Flexible(self.type, **changes), name=self.type, patience_ms=patience_ms)
        self.addCleanup(hand.link.close)
        return hand

    def add(self, n: Any = 1, id: str = "a", **options: Any) -> wire.Call:
        return wire.command(self.type, id, "Add", {"n": n} if isinstance(n, int) else n, **options)

    def do(self, call: wire.Call) -> wire.Answer:
        return self.client.send_batch([call])[0]

    def later(self, *calls: wire.Call) -> Future[list[wire.Answer]]:
        client = self.enterContext(wire.TroupeClient(self.node.host, self.node.port))
        return self.pool.submit(client.send_batch, calls)

    def by_hand(self, hand: Hand, call: wire.Call, results: bytes | None = None) -> tuple[Message, wire.Answer]:
        answer = self.later(call)
        turn = hand.take()
        hand.give(results)
        return turn, answer.result()[0]

    def stored(self, id: str = "a") -> list[int]:
        return [e.payload["n"] for e in self.client.events(self.type, id).events]

    def sessions(self) -> list[Json]:
        return [s for s in self.client.status()["sessions"] if s["name"] == self.type]


class Calls(OneNode):
    def test_one_message_is_decided_in_order_by_the_rules_of_the_node(self) -> None:
        self.worker()
        total = wire.query(self.type, "a", "Total")
        answers = self.client.send_batch([
            total, self.add(5, command_id="x"), total, self.add(5, command_id="x"), self.add(6, command_id="x"),
            self.add(-9), self.add(1, expected=1), self.add(1, expected=1), self.add(b"{"), self.add(2),
            wire.command(self.type, "a", "Ad"), self.add(3, expected=3), total])
        self.assertEqual([(wire.CODE_NAMES[a.code], a.payload and a.payload["total"]) for a in answers], [
            ("NOT_FOUND", b""), ("OK", 5), ("OK", 5), ("OK", 5), ("BAD_REQUEST", b""), ("REFUSED", b""), ("OK", 6),
            ("CONFLICT", b""), ("BAD_REQUEST", b""), ("OK", 8), ("NOT_FOUND", b""), ("OK", 11), ("OK", 11)])
        self.assertEqual((answers[3].repeated, answers[5].error, answers[7].seq), (True, "only 5 left", 2))
        self.assertEqual(self.stored(), [5, 1, 2, 3])

    def test_random_calls_get_the_answers_of_a_model_while_workers_come_and_go(self) -> None:
        rng = random.Random(1)
        events: dict[str, list[int]] = {id: [] for id in "abc"}
        done: list[tuple[wire.Call, tuple[int, int]]] = []
        workers = [self.worker(), self.worker()]
        for _ in range(30):
            calls = []
            for _ in range(200):
                id, n = rng.choice("abc"), rng.randint(-9, 9)
                seq = len(events[id])
                call = self.add(n, id, expected=rng.choice([None] * 20 + [seq, seq + 1]))
                if done and rng.random() < .1:
                    calls.append(rng.choice(done[-rng.choice([3, 3000]):]))
                elif call.expected == seq + 1:
                    calls.append((call, (wire.CONFLICT, seq)))
                elif sum(events[id]) + n < 0:
                    calls.append((call, (wire.REFUSED, seq)))
                else:
                    events[id].append(n)
                    done.append((call, (wire.OK, seq + 1)))
                    calls.append(done[-1])
            answers = self.later(*[call for call, _ in calls])
            workers.append(self.worker())
            workers.pop(0).close()
            workers[0].sessions[1].states.clear()
            self.assertEqual([(a.code, a.seq) for a in answers.result()], [right for _, right in calls])
        self.assertEqual({id: self.stored(id) for id in events}, events)

    def test_json_is_the_same_command_however_it_is_written(self) -> None:
        hand = self.hand()
        text = '{"n": 7, "s": "é", "l": [1, {"a": null}]}'
        for i, written in enumerate([text.encode("utf-16"), (" " + text + "\r\n\x1a").encode("utf-8-sig")]):
            turn, answer = self.by_hand(hand, self.add(written, command_id="k%d" % i))
            self.assertEqual((turn.messages(ASKS)[0].data(3).decode(), answer.code), (text, wire.OK))
        self.assertTrue(self.do(self.add(b'{"l":[1,{"a":null}],"s":"\\u00e9","n":7.0}', command_id="k0")).repeated)
        for other in (text.replace('1, {"a": null}', '{"a": null}, 1'), text.replace("7", '"7"'),
                      text.replace("null", "false"), text.replace('"s"', '"t"')):
            self.assertIn("with other content", self.do(self.add(other.encode(), command_id="k0")).error)
        for wrong, said in ((b"[]", "expected a JSON object"), (b'{"n":1,"n":2}', "duplicate"),
                            (b'{"n":' + b"[" * 40, "nested deeper than 32")):
            self.assertIn(said, self.do(self.add(wrong)).error)
        self.assertIn("payloads of this type are JSON", self.do(self.add(b"\x08\x01", json=False)).error)

    def test_states_of_now_and_of_the_past(self) -> None:
        worker = self.worker()
        self.assertEqual(self.client.state(self.type, "a").code, wire.NOT_FOUND)
        self.do(self.add({"n": 1, "times": 15}))
        let_the_clock_move()
        let_the_clock_move()
        self.do(self.add({"n": 100, "times": 3}))
        then = self.client.events(self.type, "a").events[0].time_ms
        for at, seq, total in (({}, 18, 315), ({"at_seq": 4}, 4, 4), ({"at_seq": 16}, 16, 115),
                               ({"at_time_ms": then}, 15, 15)):
            self.assertEqual(self.client.state(self.type, "a", **at).payload,
                             {"type": self.type, "id": "a", "seq": seq, "state": {"total": total}})
        self.assertIn("there is no event 19", self.client.state(self.type, "a", at_seq=19).error)
        self.assertEqual(self.do(self.add()).payload, {"total": 316})
        self.assertEqual(len(worker.sessions[1].states), 1)

    def test_a_past_state_that_is_several_turns_after_its_snapshot(self) -> None:
        self.worker()
        for n in 1, 2:
            self.do(self.add({"n": n, "times": 600}))
        for count in 256, 257, 599:
            answer = self.client.state(self.type, "a", at_seq=600 + count)
            self.assertEqual(answer.payload["state"], {"total": 600 + 2 * count})

    def test_results_and_histories_of_many_messages(self) -> None:
        first = self.worker(snapshot_version=0)
        answers = self.client.send_batch([self.add({"n": 1, "pad": 200_000, "times": 4}) for _ in range(6)])
        self.assertEqual([a.seq for a in answers], [4, 8, 12, 16, 20, 24])
        self.assertIn("at most 921600", self.do(self.add({"n": 1, "pad": 200_000, "times": 5})).error)
        first.close()
        self.restart()  # now the index has them, and they come page by page
        second = self.worker(snapshot_version=0)
        self.assertEqual(self.later(self.add()).result()[0].payload, {"total": 25})
        self.assertEqual(second.aggregate.replayed, 24)

    def test_a_state_may_be_larger_than_a_record(self) -> None:
        self.worker().aggregate.new = lambda: {"total": 0, "pad": pad}
        pad = ""
        self.do(self.add())
        pad = "x" * 2_000_000
        self.assertEqual(len(self.client.state(self.type, "a").payload["state"]["pad"]), 2_000_000)

    def test_an_exception_fails_one_command(self) -> None:
        self.worker()
        answers = self.client.send_batch([self.add(1), self.add({"n": "1"}), self.add(2), self.add(4, "b")])
        self.assertEqual([a.code for a in answers], [wire.OK, wire.INTERNAL, wire.OK, wire.OK])
        self.assertEqual((answers[1].error[:9], answers[2].payload), ("TypeError", {"total": 3}))

    def test_without_a_worker_calls_wait_and_the_past_is_served(self) -> None:
        hand = self.hand()
        self.by_hand(hand, self.add(3, command_id="x"))
        hand.link.close()
        waiting = self.later(self.add(4, "b"))
        answer = self.do(self.add(timeout_ms=1000))
        self.assertEqual((answer.code, answer.error), (wire.UNAVAILABLE, "no worker serves " + self.type))
        self.assertEqual(self.do(self.add(3, command_id="x")).payload, {"total": 3})
        self.assertEqual(self.stored(), [3])
        self.worker()
        self.assertEqual(waiting.result()[0].payload, {"total": 4})

    def test_a_hello_is_told_what_is_wrong_with_it(self) -> None:
        one = Flexible(self.type).declaration
        for hello, said in (({"types": []}, "found 0"), ({"types": [one, one]}, "is listed twice"),
                            ({"patience_ms": 3}, "patience_ms: must be 100"), ({"name": "x" * 129}, "found 129"),
                            ({"typos": []}, "typos"), ({"types": [{**one, "name": "process"}]}, "process")):
            with self.assertRaisesRegex(wire.CallFailed, "BAD_REQUEST.*" + said):
                Session(self.node.url, Flexible(self.type), **hello)


class Turns(OneNode):
    def test_a_turn_has_what_the_worker_lacks(self) -> None:
        hand = self.hand()
        first, _ = self.by_hand(hand, self.add({"n": 1, "times": 12}))
        second, _ = self.by_hand(hand, self.add(5, command_id="x"))
        self.assertEqual((first.data(ID), first.number(SAVE_AT)), (b"a", 10))
        self.assertEqual((second.number(KEY), second.data(TYPE), second.number(SEQ), second.all[EVENTS]),
                         (first.number(KEY), b"", 12, []))
        last = self.client.events(self.type, "a").events[-1]
        self.assertEqual((second.number(TIME), second.messages(ASKS)[0].data(4)), (last.time_ms, b"x"))
        self.restart()
        hand = self.hand()
        answer = self.later(self.add())
        turn = hand.take()
        self.assertEqual((turn.number(SEQ), json.loads(turn.data(SNAPSHOT))), (12, {"total": 12}))
        self.assertEqual([e.number(5) for e in turn.messages(EVENTS)], [last.time_ms])
        hand.give(item(1, number(3, True)))  # it cannot read the snapshot
        turn = hand.take()
        self.assertEqual((turn.number(SEQ), len(turn.all[EVENTS])), (0, 13))
        hand.give()
        self.assertEqual(answer.result()[0].payload, {"total": 18})

    def test_the_turn_of_a_worker_that_hangs_goes_to_another_and_has_one_effect(self) -> None:
        slow = self.hand(patience_ms=1000)
        answer = self.later(self.add(7))
        first = slow.take()
        other = self.hand()
        self.assertEqual(other.take().all[ASKS], first.all[ASKS])  # with the same random number
        slow.give()
        self.assertRaisesRegex(wire.CallFailed, "the session has ended", slow.heard)
        other.give()
        self.assertEqual((answer.result()[0].seq, self.stored()), (1, [7]))

    def test_a_repeat_that_comes_while_its_command_is_away_is_not_decided(self) -> None:
        hand = self.hand()
        first = self.later(self.add(7, command_id="x"))
        hand.take()
        repeat = self.later(self.add(7, command_id="x"))
        until(self, lambda: self.client.status()["callsUnderWay"] >= 3)
        hand.give()
        self.assertEqual((first.result()[0].repeated, repeat.result()[0].repeated, self.stored()), (False, True, [7]))

    def test_a_command_costs_three_workers_and_those_beside_it_go_on(self) -> None:
        hand, ended = self.hand(), 0
        answers = self.later(self.add(666), self.add(1), self.add(2, "b"))
        while ended < 3:
            hand.take()
            if any(b"666" in turn for turn in hand.turns.all[2]):
                hand.link.close()
                hand, ended = self.hand(), ended + 1
            else:
                hand.give()
        hand.link.close()
        self.worker()
        self.assertEqual([a.code for a in answers.result()], [wire.INTERNAL, wire.OK, wire.OK])
        self.assertIn("three workers ended", answers.result()[0].error)

    def test_a_long_history_comes_in_turns_that_begin_small(self) -> None:
        first = self.worker(snapshot_version=0)
        self.client.send_batch([self.add({"n": 1, "times": 1000}) for _ in range(2)])
        first.close()
        until(self, lambda: not self.sessions())
        hand = self.hand(snapshot_version=0)
        answer, sizes = self.later(self.add()), list[int]()
        while sum(sizes) < 2000:
            sizes.append(len(hand.take().all[EVENTS]))
            hand.give()
        self.assertEqual((sizes[:2], answer.result()[0].payload), ([256, 256], {"total": 2001}))

    def test_workers_that_fall_silent_together_blame_nobody(self) -> None:
        for _ in range(3):
            hand = self.hand(patience_ms=400)
            with contextlib.suppress(wire.CallFailed):  # On a busy machine its patience may be over already.
                hand.turns = until(self, lambda: (turns := hand.work()).all[4] and turns)  # with the nodes
                hand.give()  # a poll, whose answer nobody reads
        answer = self.later(self.add())
        until(self, lambda: not self.sessions())
        self.worker()
        self.assertEqual(answer.result()[0].code, wire.OK)

    def test_workers_that_say_bye_blame_nobody(self) -> None:
        hand = self.hand()
        answer = self.later(self.add())
        for _ in range(3):
            hand.take()
            hand.call("bye", number(1, hand.id))
            hand = self.hand()
        hand.take()
        hand.give()
        self.assertEqual(answer.result()[0].code, wire.OK)

    def test_what_a_worker_must_not_say_is_not_written_and_its_state_not_used(self) -> None:
        hand = self.hand()
        for results, said in (
                (outcome(event(name="Other")), '"Other" was not declared'),
                (outcome(event(name="Added\0")), '"Added?" was not declared'),
                (outcome(event(more=number(2, 2))), "with that version"),
                (outcome(event(b'{"n":1},"seq":9')), "event Added: not JSON at byte"),
                (outcome(event(b'{"n":NaN}')), "not JSON"), (outcome(event(b"")), "not JSON"),
                (outcome(event(b'{"m":{"ann":{"a\\u0000":1}}}')), "event Added: field m: a key has a NUL"),
                (outcome(event(b"[]")), "not a JSON object"),
                (outcome(event(b" " * 262145)), "262145 bytes, at most 262144"),
                (outcome(event() * 1001), "1001 events"),
                (outcome(event(more=item(4, b"t") * 17)), "17 tags"), (outcome(event(more=item(4, b""))), "a tag is"),
                (outcome(event(), chunk(3, "{")), "the reply: not JSON"),
                (outcome(number(1, wire.REFUSED), event()), "only an accepted command"),
                (outcome(number(1, wire.UNKNOWN)), "the code of an outcome"),
                (item(1, b""), "at least one outcome"), (item(1, item(1, b"") * 2), "at most one"),
                (item(1, number(3, True)), "cannot be missing"), (item(1, b"\x0a"), "malformed")):
            turn, answer = self.by_hand(hand, self.add(), results)
            self.assertEqual((answer.code, turn.data(ID)), (wire.INTERNAL, b"a"), said)
            self.assertIn(said, answer.error)
        self.by_hand(hand, self.add(), outcome(event(b' {\r\n"n": 1}\n', more=item(4, b"red"))))
        stored, = self.client.events(self.type, "a", json=False).events
        self.assertEqual((stored.payload, stored.tags), (b'{  "n": 1}', ["red"]))

    def test_damaged_results_leave_only_events_that_can_be_read(self) -> None:
        rng, hand = random.Random(2), self.hand()
        right = item(1, event(b'{"n":[1.5,"\\n"]}', more=item(4, b"t")) + chunk(3, "{}")) + chunk(2, "{}")
        codes = set()
        for i in range(300):
            result = bytearray(right)
            result[rng.randrange(len(result))] = rng.randrange(256)
            answer = self.by_hand(hand, self.add(id="e%d" % i), item(1, bytes(result)))[1]
            self.assertEqual(len(self.client.events(self.type, "e%d" % i).events), answer.events)
            codes.add(answer.code)
        self.assertLessEqual({wire.OK, wire.INTERNAL}, codes)

    def test_results_that_fit_no_batch_end_the_session(self) -> None:
        hand = self.hand()
        answer = self.later(self.add())
        hand.take()
        hand.give(outcome(event()) * 2)
        self.assertRaisesRegex(wire.CallFailed, "one Result for each turn", hand.heard)
        self.assertRaisesRegex(wire.CallFailed, "no such batch", self.hand().work, 9)
        self.worker()
        self.assertEqual(answer.result()[0].seq, 1)

    def test_an_entity_that_cannot_be_replayed_waits_for_a_better_program(self) -> None:
        hand = self.hand()
        answer = self.by_hand(hand, self.add(), item(1, chunk(4, "é" * 900)))[1]
        self.assertEqual((answer.code, set(answer.error)), (wire.QUARANTINED, {"é"}))
        self.assertIn(self.type + "/a: éé", self.sessions()[0]["lastUnfit"])
        self.assertEqual(self.by_hand(hand, self.add())[1].code, wire.OK)

    def test_an_old_program_gets_no_entity_with_newer_events_not_even_by_a_snapshot(self) -> None:
        newer = {"events": [{"name": "Added", "version": 2, "oldest": 1}]}
        self.hand().link.close()
        self.by_hand(self.hand(**newer), self.add({"n": 1, "times": 10}))
        self.restart()
        old = self.worker()
        answer = self.do(self.add(timeout_ms=1000))
        self.assertEqual(answer.code, wire.UNAVAILABLE)
        self.assertIn("reads event Added of version 2", answer.error)
        self.assertEqual(self.sessions()[0]["lastUnfit"], self.type + "/a: it does not read event Added of version 2")
        self.assertEqual(self.do(self.add(id="b")).code, wire.OK)
        new = self.worker(**newer)
        self.assertEqual(self.do(self.add()).payload, {"total": 11})
        self.assertEqual((old.aggregate.replayed, new.aggregate.replayed), (0, 0))

    def test_entities_are_dealt_out_and_stay_until_a_command_needs_another_program(self) -> None:
        self.worker(commands=[{"name": "Add"}, {"name": "More"}])
        self.worker()
        self.worker()
        for name, spread in (("Add", [0, 3, 3]), ("Add", [0, 3, 3]), ("More", [6, 0, 0])):
            answers = self.client.send_batch([wire.command(self.type, id, name, {"n": 1}) for id in "abcdef"])
            self.assertEqual([s["entities"] for s in self.sessions()], spread)
        self.assertEqual([a.payload for a in answers], [{"total": 3}] * 6)

    def test_a_node_that_stops_answers_what_is_away(self) -> None:
        hand = self.hand()
        answer = self.later(self.add())
        hand.take()
        self.restart()
        self.assertEqual(answer.result()[0].error, "the node is shutting down")


class Checks(OneNode):
    args = OneNode.args[:-2]

    def test_a_check_replays_in_small_turns_and_its_failure_is_not_retried_or_logged(self) -> None:
        deep, sizes = self.hand(), list[int]()
        self.by_hand(deep, self.add({"n": 1, "times": 600}))
        self.type += "b"
        ending = self.hand()
        self.by_hand(ending, self.add({"n": 1, "times": 600}))
        while sum(sizes) < 600:
            sizes.append(len(deep.take().all[EVENTS]))
            deep.give(outcome(chunk(3, "[" * 40 + "]" * 40)) if sum(sizes) == 600 else None)
        while not ending.take().all[EVENTS]:
            ending.give()
        successor = self.hand()
        ending.link.close()
        until(self, lambda: len(self.sessions()) == 1)
        self.later(self.add(id="other"))
        with self.subTest("small turns"):
            self.assertEqual(max(sizes), 128)
        with self.subTest("no retry"):
            self.assertEqual(successor.take().data(ID), b"other")
        successor.give()
        self.assertNotIn(self.type[:-1] + "|", self.node.log())


class Crowds(OneNode):
    args = OneNode.args + ["--memory", "64K"]

    def test_the_worker_forgets_what_the_node_passivates(self) -> None:
        worker = self.worker()
        for total in (1, 2):
            answers = self.client.send_batch([self.add(id="e%d" % i) for i in range(1000)])
            self.assertEqual([a.payload for a in answers], [{"total": total}] * 1000)
        until(self, lambda: len(worker.sessions[1].states) < 200)

    def test_a_worker_gets_into_a_node_that_is_full_of_calls_for_it(self) -> None:
        def crowd(messages: list[bytes]) -> None:
            link = wire.Link(self.node.host, self.node.port)
            self.addCleanup(link.close)
            for message in messages:
                link.send(message)

        def is_full() -> bool:
            crowd([wire.encode_call(self.add(id="rest"), 1) for _ in range(200)])
            return self.do(wire.query("account", "x", "Balance")).code == wire.BUSY

        hand = self.hand()
        first = self.later(self.add(id="first"))
        hand.take()
        queries = wire.encode_call(wire.query(self.type, "first", "Total"), 1) * 999
        for k in range(5):
            crowd([queries + wire.encode_call(self.add(id="e%d-%d" % (k, i)), 1) for i in range(16)])
        until(self, is_full)
        hand.give()
        self.assertEqual(first.result(10)[0].code, wire.OK)
        self.restart()


class Cluster(cluster.ClusterTest):
    def test_a_worker_finds_all_nodes_and_a_state_that_was_overtaken_is_not_used(self) -> None:
        first, *others = self.start(3)
        worker = Worker(first.url, Counter(), patience_ms=60000)
        self.addCleanup(worker.close)
        everywhere = self.enterContext(wire.RetryingClient(",".join(n.url for n in others)))

        def add_to_all(total: int) -> list[wire.Answer]:
            answers = everywhere.send_batch([wire.command("counter", "e%d" % i, "Add", {"n": 1}) for i in range(40)])
            self.assertEqual([a.payload for a in answers], [{"total": total}] * 40)
            return answers

        self.assertEqual({a.node for a in add_to_all(1)}, {1, 2, 3})
        first.signal(signal.SIGSTOP)
        self.addCleanup(first.signal, signal.SIGCONT)
        add_to_all(2)
        first.signal(signal.SIGCONT)
        self.wait_even(3)
        answers = add_to_all(3)
        for node in self.nodes:
            with wire.RetryingClient(node.url) as client:
                stale = client.query("counter", "e0", "Total", stale=True, after=answers[0].offset)
                self.assertEqual(stale.payload, {"total": 3})


if __name__ == "__main__":
    unittest.main()
