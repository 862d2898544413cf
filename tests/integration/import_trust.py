#!/usr/bin/env python3
"""An import writes only what workers can read, changes no value in silence, and can be corrected (docs/import.md).

SEED=N chooses other declarations and values.
"""
import json
import lzma
import os
import random
import sqlite3
import struct
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe  # noqa: E402
from effects import LOOPBACK  # noqa: E402
from importing import THEN, Importing, account, as_json, counts, without  # noqa: E402
from node import Node, trouped, until  # noqa: E402
from people import Person, directory  # noqa: E402
from programs import start_worker  # noqa: E402
from receiver import Receiver  # noqa: E402
from troupe import Aggregate, command  # noqa: E402
from troupe.testing import TestNode  # noqa: E402


@dataclass
class Paid:
    at: datetime
    sum: Decimal = Decimal(0)
    other: object = None


class Till(Aggregate):
    sum: Decimal = Decimal(0)

    @command
    def pay(self, at: datetime) -> Paid:
        return Paid(at)

    def evolve(self, event: Paid) -> None:
        self.sum += event.sum
        assert self.sum >= 0, "overdrawn"


def paid(id="a", at="2020-01-01T10:00:00Z", **more):
    return {"type": "till", "id": id, "event": "Paid", "data": {"at": at, **more}, "timeMs": THEN}


def noted(id, text, second=0):
    return {"type": "person", "id": id, "event": "Noted", "data": {"text": text}, "timeMs": THEN + 1000 * second}


class Values(Importing):
    def test_a_history_that_runs_backwards_is_named(self):
        said = run_troupe("import", url=self.node.url, stdin=as_json(without(account(self.id, 4)[::-1], "seq")))
        self.assertRegex(said.err, "the oldest first")

    def test_numbers_keep_their_digits(self):
        numbers = '{"at":1583323200.123456,"sum":12345678901234567.89,"n":4611686018427387905}'
        self.load(as_json([{**account(self.id, 1)[0], "metadata": "M"}]).replace('"M"', numbers))
        self.assertEqual(self.events()[0]["metadata"], json.loads(numbers, parse_float=str, parse_int=str))

    def test_a_last_cell_that_may_be_cut_off_is_named(self):
        head = f"type,event,timeMs,data,id\naccount,AccountOpened,{THEN},{{}},"
        self.assertEqual([self.load(head + end).err for end in (self.id + "\n", f'"{self.id}"')], ["", ""])
        self.assertRegex(self.load(head + self.id).err, "line 2.*cut off")

    def test_a_date_without_signs_is_no_unix_time(self):
        self.rejects([{**without(account(self.id, 1), "timeMs")[0], "time": "202003041200"}], "202003041200")

    def test_an_array_is_read_whole_or_not_at_all(self):
        text = json.dumps(account(self.id, 3, ref='],"{\\'), indent=1)
        for damaged, cause in (text[:-1], "array"), (text[:-40], "array"), (text + "x", "line 34"):
            self.rejects(damaged, cause)
        self.assertEqual(counts(self.load(text)), {"imported": 3})

    def test_a_source_that_counts_from_0_keeps_its_checks(self):
        events = [{**each, "seq": each["seq"] - 1} for each in account(self.id, 4)]
        self.assertIn("one is missing", self.load(events[:2] + events[3:], "--renumber", "--dry-run", code=USAGE).err)
        self.rejects(events[:2] + events[3:], "line 3", flags=["--seq-from", "0"])
        self.assertEqual([counts(self.load(part, "--seq-from", "0")) for part in (events[:2], events[2:])],
                         [{"imported": 2}] * 2)

    def test_messages_name_the_cause(self):
        self.rejects([{**account(self.id, 1)[0], "metadata": {"a": "1", "$correlationId": "2"}}], "$correlationId")
        for content, name in (lzma.compress(b"{}"), "xz"), (b"\x28\xb5\x2f\xfd\0", "zstd"), (b"PAR1\x15\0", "Parquet"):
            self.rejects(content, name)
        self.rejects("", "empty", flags=["--fail-if-empty"])

    def test_a_mapping_renames_and_drops(self):
        events = [{**each, "type": "Bank", "metadata": {"$cause": "c"}} for each in account(self.id, 2)]
        events[1].update(event="in", data={"Cents": 10, "balance": 10, "old": [1], "of_another_event": None})
        mapping = {"types": {"Bank": "account"}, "events": {"in": "MoneyDeposited", "misspelt": "X"},
                   "fields": {"MoneyDeposited": {"Cents": "amount"}, "*": {"old": None}}, "metadata": {"$cause": "by"}}
        self.rejects(events, "in turn", flags=["--map", '{"fields": {"*": {"Cents": "amount", "amount": null}}}'])
        self.assertIn('"misspelt"', self.load(events, "--map", json.dumps(mapping)).err)
        self.assertEqual((self.events()[1]["data"]["amount"], self.events()[1]["metadata"]), (10, {"by": "c"}))


class WithWorkers(Importing):
    def call(self, *words, code=DONE):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def serve(self, *parts, **more):
        os.environ["TROUPED"] = trouped()
        self.node = self.enterContext(TestNode(*parts, **more))

    def test_the_times_of_other_tools_are_read(self):
        self.serve(Till)
        said = self.load([paid(at="2020-01-01T10:00:00.1234567Z"), paid(at="2020-01-01 10:00:00+01")])
        self.assertEqual([event.data.at.isoformat() for event in self.node.client.events(Till, "a")],
                         ["2020-01-01T10:00:00.123456+00:00", "2020-01-01T10:00:00+01:00"])
        self.assertIn("microsecond", said.err)

    def test_a_decimal_may_be_a_number(self):
        self.serve(Till)
        self.load([paid(sum=19.99)])
        self.assertEqual(self.node.client.state(Till, "a").sum, Decimal("19.99"))
        self.assertIn("decimal", self.load([paid("b", sum="19,99")], code=USAGE).err)

    def test_nothing_is_written_if_a_worker_cannot_replay_it(self):
        self.serve(Till)
        for events, cause in (([paid(at="2020-01-01 10:00")], "line 2.*--data-time-zone"),
                              ([paid(sum="1")] * 2500 + [paid(sum="-2501")], "line 2502.*overdrawn")):
            self.assertRegex(self.load([paid("b"), *events], code=USAGE).err, cause)
        self.assertEqual(self.events("b", "till"), [])
        self.load([{**paid(sum="2", at="2020-01-01 10:00"), "seq": 1}], "--data-time-zone", "Europe/Berlin")
        self.load([{**paid(sum="-3"), "seq": 2}], code=USAGE)
        self.load([{**paid(sum="-2"), "seq": 2}])

    def test_a_wrong_import_is_replaced_also_in_a_view(self):
        self.serve(Person, directory(self.directory + "/view"))
        self.load([noted(id, "wrong") for id in "aabc"])
        self.node.client.send("b", Person.note("own"))
        self.call("delete", "person/c", "--why", "asked")
        right = [noted(id, "right") for id in "abc"]
        self.assertIn("person/c is left out", self.load(right, code=REFUSED).err)
        self.load(right, "--replace", "--in-time-order", code=USAGE)
        for flags in ["--dry-run"], []:
            self.assertEqual(len(self.events("a", "person")), 2)
            said = self.load(right, "--replace", *flags, code=REFUSED)
            self.assertEqual(counts(said), {"imported": 1, "refused": 1, "removed": 1, "replacedEntities": 1})
            self.assertIn("person/a has 2 events, and is replaced by only 1", said.err)
        self.assertEqual(self.node.client.send("a", Person.note("next")).seq, 2)
        self.node.wait_until_idle()
        self.assertEqual(sorted(sqlite3.connect(self.directory + "/view").execute("SELECT * FROM notes")),
                         [("a", "next"), ("a", "right"), ("b", "own"), ("b", "wrong")])
        self.assertIn("c", [event["id"] for event in self.call("feed").lines if event["event"] == "Noted"])

    def test_commands_wait_while_their_entity_is_replaced(self):
        self.serve(Person, options=LOOPBACK)
        seen, answers = threading.Event(), threading.Event()
        hook = self.enterContext(Receiver(
            lambda request: (b"$Deleted" not in request.body or seen.set() or answers.wait(60)) and 200))
        self.load([noted("a", "wrong")])
        self.call("outlet", "add", "out", "--to", hook.url())
        self.call("outlet", "pause", "out")
        self.assertIn("paused", self.load([noted("a", "right")], "--replace", code=UNAVAILABLE).err)
        self.assertEqual(len(self.events("a", "person")), 1)
        self.call("outlet", "resume", "out")
        with ThreadPoolExecutor() as pool:
            replaced = pool.submit(self.load, [noted("a", "right")], "--replace", "--timeout", "60")
            self.assertTrue(seen.wait(60))
            sent = pool.submit(self.call, "send", "person/a", "Note", '{"text": "own"}', "--timeout", "50")
            self.call("send", "person/a", "Touch", "--timeout", "500ms", code=UNAVAILABLE)
            answers.set()
            self.assertEqual((counts(replaced.result())["imported"], sent.result().answer["seq"]), (1, 2))

    def test_events_that_differ_in_a_last_digit_are_not_equal(self):
        self.serve(Till)
        events = [{**paid(other=2**64 + n), "seq": 1, "tags": "{NULL}"} for n in (0, 1)]
        self.assertIn("line 2", self.load(events, code=USAGE).err)
        self.load(events[:1])
        self.assertNotIn("tags", self.events("a", "till")[0])

    def test_views_get_the_events_in_the_order_of_their_times(self):
        self.serve(Person, directory(self.directory + "/view"))
        self.call("projection", "pause", "directory")
        self.load([noted(f"p{n * 7 % 11}", str(n), n) for n in range(60)], "--in-time-order")
        self.call("projection", "resume", "directory")
        self.node.wait_until_idle()
        rows = sqlite3.connect(self.directory + "/view").execute("SELECT text FROM notes ORDER BY rowid")
        self.assertEqual([int(text) for text, in rows], list(range(60)))


class Interrupted(Importing):
    def interrupt(self):
        """Leaves account/a without events, as an import does that ends between its sweep and its writes."""
        listens = threading.Event()
        hook = self.enterContext(Receiver(lambda sent: 200 if b"$Deleted" not in sent.body or listens.wait(60) else 0))
        self.load(account("a", 2, ref="wrong"))
        self.call("outlet", "add", "out", "--to", hook.url())
        until(self, lambda: "are deleted" in self.load(account("a", 2, ref="Ann"), "--replace", "--timeout", "1",
                                                       code=UNAVAILABLE).err)
        listens.set()
        until(self, lambda: run_troupe("sweep", "--now", url=self.node.url) and
              not self.call("feed", "--deletions").lines)

    def test_the_hold_outlasts_the_leader_and_a_failed_second_run(self):
        self.node = self.enterContext(Node(args=["--shards", "2", *LOOPBACK]))
        self.interrupt()
        self.node.kill9()
        self.node.start()
        self.load(account("b", 2))
        self.call("outlet", "pause", "out")
        self.load(account("a", 2, ref="Ann") + account("b", 2, ref="other"), "--replace", code=UNAVAILABLE)
        self.call("send", "account/b", "Deposit", '{"amount": 1}')
        for words in ("send", "account/a", "Open"), ("query", "account/a", "Balance"):
            self.assertIn("is replacing", self.call(*words, "--timeout", "500ms", code=UNAVAILABLE).err)
        self.assertIn("is replacing", self.call("erase", "account/a", "--why", "asked", code=REFUSED).err)
        self.load(account("a", 2, ref="Ann"), "--replace")
        self.node.restart()
        self.assertEqual(self.call("send", "account/a", "Deposit", '{"amount": 1}').answer["seq"], 3)

    def test_an_abandoned_hold_raises_an_alert(self):
        os.environ["TROUPED"] = trouped()
        self.node = self.enterContext(TestNode(options=["--examples", "yes", *LOOPBACK]))
        self.interrupt()
        self.assertNotIn("is replacing", run_troupe("status", "--json", url=self.node.url).out)
        self.node.advance(timedelta(minutes=11))
        until(self, lambda: "account/a accepts no calls" in run_troupe("status", "--json", url=self.node.url).out)


# Both workers show each value as text, or as the bits of its double.
PYTHON = """
import dataclasses, json, struct
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Optional
from troupe import Aggregate, command, query, run

def show(v):
    if dataclasses.is_dataclass(v) or isinstance(v, list):
        return [show(one) for one in (v if isinstance(v, list) else vars(v).values())]
    if isinstance(v, datetime):
        return str((v - datetime.fromtimestamp(0, timezone.utc)) // timedelta(milliseconds=1))
    return struct.pack(">d", v).hex() if isinstance(v, float) else None if v is None else str(v)

Got = dataclasses.make_dataclass("Got", [%s])

class Py(Aggregate):
    text: str = ""

    @command
    def idle(self) -> None: ...

    def evolve(self, event: Got) -> None:
        self.text = json.dumps(show(event))

run(Py)
"""
JAVASCRIPT = """
import { aggregate, t, work } from "troupe";
const bits = (v) => Buffer.from(new Float64Array([v]).buffer).reverse().toString("hex");
const show = (v) => v === null ? v : v instanceof Date ? String(v.getTime()) : typeof v === "number" ? bits(v) :
  typeof v === "object" ? Object.values(v).map(show) : String(v);
await work([aggregate("js", { state: { text: t.string.default("") }, commands: { Idle: {} }, events: { Got: { %s } },
  decide: { Idle() {} }, evolve: { Got: (_, event) => ({ text: JSON.stringify(show(event)) }) } })]);
"""


def spell_time(dice):
    """Returns JSON text, and the value that is meant."""
    minutes = dice.choice([0, 0, 60, -480, 330])
    seconds = dice.randrange(-10**8, 17 * 10**8)
    at = datetime.fromtimestamp(seconds, timezone(timedelta(minutes=minutes)))
    digits = "".join(dice.choices("0123456789", k=dice.choice([0, 2, 3, 6, 7, 9])))
    zone = at.strftime("%z")
    zones = [zone, f"{zone[:3]}:{zone[3:]}", " " + zone, *[zone[:3]] * (minutes % 60 == 0),
             *["Z", "z", " UTC"] * (minutes == 0)]
    text = f"{at:%Y-%m-%d}{dice.choice('T ')}{at:%H:%M:%S}{digits and '.' + digits}{dice.choice(zones)}"
    return json.dumps(text), str(seconds * 1000 + int(f"{digits:0<3.3}"))


def spell_integer(dice):
    number = dice.choice([0, -7, 2**53 + 1, -2**63, dice.randrange(2**63), dice.randrange(10**6)])
    return dice.choice(["%d", '"%d"', *["%d.0"] * (abs(number) < 2**53 or dice.random() < .1)]) % number, str(number)


def spell_double(dice):
    text = dice.choice(["%r", "%.17g", "%.3E", "%.20f"]) % (dice.uniform(-1, 1) * 10 ** dice.randrange(-5, 12))
    return text, struct.pack(">d", float(text)).hex()


def spell_decimal(dice):
    text = "%d.%02d" % (dice.randrange(10 ** dice.randrange(1, 22)), dice.randrange(100))
    return text if dice.random() < .1 else json.dumps(text), text


SCALARS = [("datetime", "t.date", spell_time), ("int", "t.bigint", spell_integer), ("float", "t.number", spell_double),
           ("Decimal", "t.string", spell_decimal)]


def wrapped(dice, field):
    """Returns the declarations and the speller of a random container of the field, or of the field itself."""
    hint, schema, spell = field

    def within(form):
        return lambda dice: (form % (one := spell(dice))[0], [one[1]])

    if dice.random() < .4:
        return field
    return wrapped(dice, dice.choice([
        (f"list[{hint}]", f"t.array({schema})", within("[%s]")),
        (f"dataclasses.make_dataclass('C{dice.getrandbits(40)}', [('x', {hint})])", f"t.object({{ x: {schema} }})",
         within('{"x": %s}')),
        (f"Optional[{hint}]", f"{schema}.nullable()", lambda dice: dice.choice([("null", None), spell(dice)]))]))


class BothLanguages(Importing):
    def test_what_is_accepted_is_read_as_it_was_meant(self):
        dice = random.Random(int(os.environ.get("SEED", 1)))
        fields = {f"f{n}": wrapped(dice, field) for n, field in enumerate(SCALARS * 2)}
        start_worker(self, self.node.url, "py", PYTHON % ", ".join(f"('{k}', {v[0]})" for k, v in fields.items()))
        worker = start_worker(self, self.node.url, "mjs",
                              JAVASCRIPT % ", ".join(f"{k}: {v[1]}" for k, v in fields.items()))
        accepted = {"py": 0, "js": 0}
        for id in range(40):
            values = {name: field[2](dice) for name, field in fields.items()}
            data = ", ".join(f'"{name}": {text}' for name, (text, _) in values.items())
            for type in accepted:
                line = f'{{"type": "{type}", "id": "{id}", "event": "Got", "timeMs": {THEN}, "data": {{{data}}}}}\n'
                said = run_troupe("import", url=self.node.url, stdin=line)
                if said.code != DONE:
                    self.assertRegex(said.err, r"line 1: .*f\d")
                    self.assertEqual(self.events(str(id), type), [])
                    continue
                accepted[type], good = accepted[type] + 1, line
                self.assertEqual(json.loads(self.call("state", f"{type}/{id}").answer["state"]["text"]),
                                 [meant for _, meant in values.values()], line)
        self.assertGreater(min(accepted.values()), 10)
        worker.terminate()
        worker.wait()
        said = run_troupe("import", "--timeout", "1", url=self.node.url,
                          stdin=good.replace('"py"', '"js"').replace('"id": "', '"id": "new'))
        self.assertRegex(said.err, "worker")
        self.assertNotEqual(said.code, DONE)


if __name__ == "__main__":
    unittest.main()
