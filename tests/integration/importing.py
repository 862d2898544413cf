#!/usr/bin/env python3
"""troupe import, as someone who moves a history into a cluster uses it (docs/import.md)."""
import contextlib
import csv
import gzip
import io
import itertools
import json
import os
import pty
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from dataclasses import dataclass, make_dataclass
from datetime import datetime, timezone
from pathlib import Path
from typing import Literal

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
from cli import DONE, REFUSED, USAGE, OneNode, run_troupe  # noqa: E402
from node import ROOT, Node, let_the_clock_move, troupe, trouped, until  # noqa: E402
from people import Person  # noqa: E402
from postgres import Postgres  # noqa: E402
from safe import SafeNode, wire  # noqa: E402
from troupe import Aggregate, Send, Stored, Worker, command, event, process  # noqa: E402
from troupe.testing import TestNode  # noqa: E402

THEN = 1_600_000_000_000  # 2020-09-13T12:26:40Z
DENIED = 4
NUMBERS = itertools.count()


def account(id, count, first=1, ref=""):
    """The events of an account that is opened, and then gets 10 cents each second."""
    return [{"type": "account", "id": id, "seq": seq, "timeMs": THEN + 1000 * seq,
             "event": "AccountOpened" if seq == 1 else "MoneyDeposited",
             "data": {} if seq == 1 else {"amount": 10, "balance": 10 * (seq - 1), "ref": ref}}
            for seq in range(first, count + 1)]


def as_json(events):
    return "".join(json.dumps(each, ensure_ascii=False) + "\n" for each in events)


def as_csv(events, **dialect):
    out = io.StringIO()
    writer = csv.DictWriter(out, list(events[0]), **{"lineterminator": "\n", **dialect})
    writer.writeheader()
    writer.writerows({name: json.dumps(value, ensure_ascii=False) if isinstance(value, (dict, list)) else value
                      for name, value in each.items()} for each in events)
    return out.getvalue()


def without(events, *names):
    return [{name: value for name, value in each.items() if name not in names} for each in events]


def kept(events):
    """What an import keeps of printed events."""
    return sorted(without(events, "commandId", "by", "shard", "offset", "position", "dependsOn"),
                  key=lambda each: (each["type"], each["id"], each["seq"]))


def counts(result):
    return {name: count for name, count in result.answer.items() if count and name not in ("ok", "dryRun", "entities")}


def recipe(name):
    return Path(ROOT, "docs/examples/import", name).read_text()


class Importing(OneNode):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.id = f"e{next(NUMBERS)}"

    def save(self, content):
        path = os.path.join(self.directory, "events")
        with open(path, "wb") as file:
            file.write(content if isinstance(content, bytes) else content.encode())
        return path

    def load(self, content, *flags, code=DONE):
        return self.call("import", self.save(as_json(content) if isinstance(content, list) else content), "--json",
                         *flags, code=code)

    def events(self, id=None, type="account"):
        return self.call("events", f"{type}/{id or self.id}").lines

    def rejects(self, content, *parts, flags=()):
        said = self.load(content, *flags, code=USAGE).err
        for part in parts:
            self.assertIn(part, said)
        self.assertEqual(self.events(), [])


class Events(Importing):
    def test_events_keep_what_they_had_and_the_entity_goes_on(self):
        events = [{**each, "version": 1, "tags": ["old", "a b"], "metadata": {"user": "zoë"},
                   "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
                  for each in account(self.id, 3, ref='"é"\n\\')]
        self.assertEqual(counts(self.call("import", "--json", stdin=as_json(events))), {"imported": 3})
        self.assertEqual(kept(self.events()), events)
        self.assertEqual(self.call("state", f"account/{self.id}", "--at", str(THEN + 2500)).answer["seq"], 2)
        self.assertEqual(self.send(f"account/{self.id}", "Deposit", {"amount": 1})["reply"], {"balance": 21})
        self.assertEqual(counts(self.load(as_csv(events))), {"present": 3})

    def test_a_dry_run_counts_like_the_import_and_writes_nothing(self):
        self.load(account(self.id, 2100))
        events = account(self.id, 6500) + account(self.id + "-new", 2)
        self.assertEqual(counts(self.load(events, "--dry-run")), {"imported": 4402, "present": 2100})
        self.assertEqual((len(self.events()), self.events(self.id + "-new")), (2100, []))
        self.assertEqual(counts(self.load(events)), {"imported": 4402, "present": 2100})
        self.assertEqual([each["seq"] for each in self.events()], list(range(1, 6501)))

    def test_each_problem_names_its_line_and_field_and_nothing_is_written(self):
        good = account(self.id, 2)
        for change, said in [
                ({"type": "acount"}, 'type: expected one that `troupe types` lists, found "acount"'),
                ({"type": "cluster", "event": "Joined"}, None),
                ({"id": "a b"}, "id: expected 1 to 128 bytes"), ({"id": 1.5}, "id: expected a string"),
                ({"event": "MoneyDeposit"}, "did you mean MoneyDeposited?"),
                ({"version": 2}, "version: the aggregate reads the versions 1 to 1"),
                ({"data": {"amount": "ten"}}, "data: field amount: expected an integer"),
                ({"data": {"amuont": 1}}, "amuont"), ({"data": None}, "data: is empty"),
                ({"data": {"ref": "x" * 257_000}}, "but the limit is 256000"),
                ({"timeMs": THEN // 1000}, "looks like seconds"), ({"timeMs": THEN * 1000}, "looks like microseconds"),
                ({"timeMs": THEN * 3}, "is in the future"), ({"seq": -2}, "seq: expected a whole number"),
                ({"metadata": {"$user": "x"}}, "metadata: "), ({"tags": [7]}, "tags: expected a list"),
                ({"traceparent": "abc"}, "traceparent: expected"), ({"time": THEN}, "is given twice")]:
            with self.subTest(change=str(change)[:50]):
                self.rejects([good[0], {**good[1], **change}], *(["line 2: ", said] if said else []))
        self.rejects(without(good, "data"), "line 1: data: is missing", "because of 2 problems")

    def test_lines_may_be_in_any_order_and_repeated_but_not_missing_or_contradictory(self):
        events = account(self.id, 4)
        self.rejects(events[:2] + events[3:], f"line 3: account/{self.id} lacks event 3")
        self.rejects(events + [{**events[1], "timeMs": THEN}], "line 5", "in line 2 too, which differs in time")
        self.rejects(events[:3] + without(events[3:], "seq"), "line 4", "has no seq here")
        self.assertIn("event 1 is missing", self.load(events[1:], code=REFUSED).err)
        self.assertEqual(counts(self.load(events[::-1] + events[1:3])), {"imported": 4})

    def test_a_source_may_count_from_0_or_for_all_entities_or_not_at_all(self):
        events = account(self.id, 100)
        from_0 = [{**each, "seq": each["seq"] - 1} for each in events]
        self.rejects(from_0, "line 1: seq: is 0", "--renumber")
        self.rejects(without(events[::-1][::70], "seq"), "the lines must be in the order of the events")
        self.assertEqual(counts(self.load(from_0[:2], "--renumber")), {"imported": 2})
        self.assertEqual(counts(self.load([{**each, "seq": each["seq"] * 7} for each in events[3::-1]], "--renumber")),
                         {"imported": 2, "present": 2})
        self.assertEqual(counts(self.load(without(events, "seq"))), {"imported": 96, "present": 4})
        self.assertIn("differs in event", self.load(without(events[50:], "seq"), code=REFUSED).err)

    def test_an_entity_with_other_events_is_refused_and_the_others_are_imported(self):
        self.load(account(self.id, 2000))
        for number, change in enumerate([{"data": {"amount": 10, "balance": 10, "ref": "x"}}, {"timeMs": THEN},
                                         {"metadata": {"user": "x"}}, {"tags": ["x"]}]):
            events = account(self.id, 4100)
            events[1].update(change)
            for flags in ["--dry-run"], []:
                result = self.load(events + account(f"{self.id}-{number}", 1), *flags, code=REFUSED)
                self.assertEqual(counts(result), {"present": 1, "refused": 4099, "imported": 1})
                self.assertIn(f"line 2: account/{self.id}: the cluster has another event 2, which differs in "
                              + next(iter(change)).removesuffix("Ms"), result.err)
        self.assertEqual(len(self.events()), 2000)

    def test_events_that_contradict_the_aggregate_do_not_quarantine_it(self):
        events = account(self.id, 3)
        events[2]["data"]["balance"] = 999
        self.assertIn(f"line 3: account/{self.id}: event 3: it contradicts", self.load(events, code=REFUSED).err)
        self.assertEqual(self.send(f"account/{self.id}", "Open")["seq"], 1)

    def test_an_entity_that_was_deleted_here_stays_deleted(self):
        self.load(account(self.id, 2))
        self.call("delete", f"account/{self.id}", "--why", "a test")
        self.assertEqual(counts(self.load(account(self.id, 2))), {"removed": 2})
        self.assertIn("was deleted at", self.load(account(self.id, 3), code=REFUSED).err)

    def test_process_managers_act_only_when_told_to(self):
        def debit(seq, balance):
            return {"type": "account", "id": self.id, "seq": seq, "event": "TransferDebited", "timeMs": THEN + 9000,
                    "data": {"transfer_id": f"t{seq}", "to": f"{self.id}-to", "amount": seq, "balance": balance}}
        self.load(account(self.id, 2) + [debit(3, 7)] + account(f"{self.id}-to", 1))
        self.load([debit(4, 3)], "--react")
        until(self, lambda: len(self.events(f"{self.id}-to")) > 1)
        self.assertEqual([each["data"]["transfer_id"] for each in self.events(f"{self.id}-to")[1:]], ["t4"])
        self.assertEqual([(each["tags"], each["by"]) for each in self.events()[2:]],
                         [(["transfer"], "copy:"), (["transfer"], "import:")])

    def test_an_older_version_is_stored_as_it_is_and_not_upcast_twice(self):
        old = {"type": "notebook", "id": self.id, "seq": 1, "event": "NoteCreated", "timeMs": THEN,
               "data": {"note_id": "n", "subject": "s", "body": "b"}}
        self.rejects([old], "version: is missing, and NoteCreated has the versions 1 to 2")
        self.rejects([{**old, "version": 1, "data": {"colour": "red"}}], "colour")
        self.load([{**old, "version": 1}])
        printed, = self.events(type="notebook")
        self.assertEqual((printed["version"], printed["dataVersion"]), (1, 2))
        self.load([{**printed, "id": self.id + "-copy"}])
        self.assertEqual(*(self.call("state", f"notebook/{id}").answer["state"] for id in (self.id, self.id + "-copy")))

    def test_the_largest_events_are_imported_and_compared(self):
        events = account(self.id, 1) + [{**each, "metadata": {"note": "m" * 2000}, "tags": ["t" * 64] * 16, "data": {
            **each["data"], "ref": "x" * 255_900}} for each in account(self.id, 4, first=2)]
        self.assertEqual(counts(self.load(events[:3])), {"imported": 3})
        self.assertEqual(counts(self.load(events)), {"imported": 1, "present": 3})

    def test_the_node_checks_an_import_itself(self):
        def page(*fields, name="AccountOpened", seq=1, time_ms=THEN):
            return wire.chunk(1, b"".join([wire.number(3, seq), wire.chunk(6, name), wire.number(7, 1),
                                           wire.number(9, time_ms), *fields]))
        with wire.TroupeClient(self.node.host, self.node.port) as client:
            for payload in (b"\xff", page(seq=2), page(time_ms=0), page(name="Unknown"), page(wire.chunk(8, b"\xff")),
                            page(wire.chunk(11, "t" * 65)), page(wire.chunk(15, "trace")), page(wire.chunk(16, "[]")),
                            page(name="$Deleted") + page(seq=2), page() + page(seq=3), page() * 2001):
                self.assertEqual(client.command("account", self.id, "$Import", payload, json=False).code,
                                 wire.BAD_REQUEST, payload[:50])
            self.assertEqual(client.command("account", self.id, "$Import", page(), json=False).seq, 1)

    def test_a_terminal_shows_a_progress_bar(self):
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        subprocess.run([troupe(), "import", self.save(as_json(account(self.id, 2))), "--url", self.node.url],
                       stderr=theirs, stdout=subprocess.DEVNULL, check=True, timeout=60)
        os.close(theirs)
        self.assertRegex(os.read(ours, 4096), rb"reading +\[=+\] 100%")


class AsSaved(Importing):
    def sample(self, id):
        return [{**each, "metadata": {"user": "zoë"}} for each in account(id, 3, ref='a;b, "c"\u00a0e\u0301')]

    def test_files_are_read_as_tools_save_them(self):
        def times(events, pattern):
            return as_csv([{**without([each], "timeMs")[0], "time": datetime.fromtimestamp(
                each["timeMs"] / 1000 + 7200, timezone.utc).strftime(pattern)} for each in events])
        ways = {
            "semicolons and CRLF": lambda events: as_csv(events, delimiter=";", lineterminator="\r\n"),
            "tabs in UTF-16": lambda events: as_csv(events, delimiter="\t").encode("utf-16"),
            "all quoted, CR": lambda events: as_csv(events, quoting=csv.QUOTE_ALL, lineterminator="\r"),
            "a title and empty rows": lambda events: "\ufeffsep=,\nEvents of 2020,,,\n,,,\n" + as_csv(events).replace(
                "\n", "\n,,,,,,\n\n"),
            "another header": lambda events: as_csv(events).replace("type,id", " Type , ID").replace(
                "timeMs", "TIME_MS"),
            "two files in one": lambda events: "\ufeff" + as_csv(events[:1]) + "\ufeff" + as_csv(events[1:]),
            "lines in a cell": lambda events: as_csv(events).replace(', ""balance', ',\n\n  ""balance'),
            "no last line end": lambda events: as_csv(events).rstrip(),
            "nulls and a footer": lambda events: as_csv([{**each, "tags": "NULL", "version": "\\N"}
                                                         for each in events]) + "(3 rows)\n",
            "PostgreSQL's times": lambda events: times(events, "%Y-%m-%d %H:%M:%S.000000+02"),
            "German times": lambda events: times(events, "%d.%m.%Y %H:%M:%S"),
            "twelve hours": lambda events: times(events, "%Y/%m/%d %I:%M:%S %p"),
            "JSON from PowerShell": lambda events: as_json(events).replace("\n", "\r\n").encode("utf-16"),
            "an array": json.dumps, "an indented array": lambda events: json.dumps(events, indent=1),
            "JSON in gzip": lambda events: gzip.compress(as_json(events).encode()),
            "JSON with text columns": lambda events: as_json(
                {name: value if isinstance(value, str) else json.dumps(value) for name, value in each.items()}
                for each in events)}
        for number, (name, save) in enumerate(ways.items()):
            with self.subTest(name):
                events = self.sample(f"{self.id}-{number}")
                self.assertEqual(self.load(save(events), "--time-zone", "Europe/Berlin").err, "")
                self.assertEqual(without(kept(self.events(events[0]["id"])), "version"), events)

    def test_what_cannot_be_read_for_sure_is_rejected_with_its_cause(self):
        events = account(self.id, 2, ref="é\\")
        text, stamp = as_csv(events), str(THEN + 2000)
        for content, said in [
                (text.encode("cp1252"), "line 3: is not UTF-8"), (text.encode("utf-16-le"), "NUL byte"),
                (text.replace(stamp, "1.6E+12"), "a spreadsheet has rounded it"),
                (text.replace(self.id, "1.23457E+15"), "rounded by a spreadsheet"),
                (text.replace(stamp, "01/02/2020 10:00"), "day and month"),
                (text.replace(stamp, "2020-02-01 10:00"), "--time-zone"),
                (text.replace('"', ""), "line 3: has 8 cells, but the header has 6"),
                (text.replace('""', '\\"'), 'write a quote inside a cell as ""'),
                (text.replace("timeMs", "when"), "line 1: timeMs: is missing"),
                (text.replace(",{}", ',"{}').rstrip(), "line 2: cell 6"),
                (as_csv(events, delimiter="\t", quoting=csv.QUOTE_NONE, quotechar=None), "backslashes doubled"),
                (json.dumps(events[0], indent=1), "on one line"),
                (b"PK\x03\x04" + bytes(50), "save the sheet as CSV"),
                (gzip.compress(text.encode())[:-9], "unexpected end of file")]:
            with self.subTest(said):
                self.rejects(content, said)
        self.rejects(text.replace(stamp, "2020-10-25 02:30"), "clocks were changed",
                     flags=["--time-zone", "Europe/Berlin"])
        self.assertIn('ignoring the column "sqe"; did you mean seq?', self.load(text.replace("seq", "sqe")).err)

    def test_a_file_that_is_still_written_is_imported_up_to_its_last_whole_line(self):
        for number, (save, cut) in enumerate([(as_json, 9), (as_csv, 9), (as_csv, 2)]):
            id = f"{self.id}-{number}x"
            # With the id last, a row that is cut off looks complete.
            whole = save([{**without([each], "id")[0], "id": id} for each in account(id, 3)])
            with open(os.path.join(self.directory, "growing"), "w") as file:
                print(whole[:-cut], end="", file=file, flush=True)
                result = self.call("import", file.name, "--json")
                self.assertEqual(counts(result), {"imported": 2})
                self.assertIn("left out the last line", result.err)
                print(whole[-cut:], end="", file=file, flush=True)
                self.assertEqual(counts(self.call("import", file.name, "--json")), {"imported": 1, "present": 2})


class Recipes(Importing):
    def test_the_recipes_in_sql(self):
        with Postgres(durable=False) as server:
            def run(tables, name):
                server.sql(tables)
                rows = subprocess.run(["psql", "-qX", "-v", "ON_ERROR_STOP=1", "-h", server.folder, "-U", "postgres"],
                                      input=recipe(name), capture_output=True, text=True, check=True).stdout
                self.assertRegex(self.call("import", stdin=rows).err, r"\A(.*below a millisecond.*\n)?\Z")

            run(r"""
                CREATE TABLE events (stream_id text, position int, event_type text, payload jsonb,
                                     created_at timestamptz, metadata jsonb);
                INSERT INTO events VALUES
                  ('plain', 2, 'MoneyDeposited', '{"amount": 5, "balance": 5, "ref": "é\n\\"}',
                   '2020-09-13 14:26:41.999999+02', '{"try": 2, "none": null}'),
                  ('plain', 1, 'AccountOpened', '{}', '2020-09-13 12:26:40Z', NULL)""", "table.sql")
            self.assertEqual([(each["timeMs"], each["data"].get("ref"), each.get("metadata"))
                              for each in self.events("plain")],
                             [(THEN, None, None), (THEN + 1999, "é\n\\", {"try": "2"})])
            guid = "0b0e2ab5-7f0c-4b8e-9d0e-3f1c2a9d8e77"
            run(f"""
                CREATE TABLE mt_streams (id uuid, type varchar, version bigint, timestamp timestamptz DEFAULT now(),
                                         tenant_id varchar DEFAULT '*DEFAULT*', is_archived bool DEFAULT false);
                CREATE TABLE mt_events (seq_id bigserial, id uuid DEFAULT gen_random_uuid(), stream_id uuid,
                                        version bigint, data jsonb, type varchar, timestamp timestamptz DEFAULT now(),
                                        tenant_id varchar DEFAULT '*DEFAULT*', mt_dotnet_type varchar,
                                        correlation_id varchar, is_archived bool DEFAULT false);
                INSERT INTO mt_streams (id, type) VALUES ('{guid}', 'account'), ('{"0" * 32}', NULL);
                INSERT INTO mt_events (stream_id, version, type, data, correlation_id) VALUES
                  ('{guid}', 1, 'account_opened', '{{}}', NULL), ('{"0" * 32}', 1, 'tombstone', '{{}}', NULL),
                  ('{guid}', 2, 'transfer_credited',
                   '{{"TransferId": "t", "From": "x", "Amount": 7, "Balance": 7, "DebitSeq": 3}}', 'c1')
                """, "marten.sql")
            last = self.events(guid)[1]
            self.assertEqual((last["data"]["transfer_id"], last["data"]["balance"], last["metadata"]),
                             ("t", 7, {"correlation_id": "c1"}))


@dataclass
class Line:
    sku: str
    size: Literal["S", "L"]


@event(version=2, upcast={1: lambda old: {"cents": old["euros"] * 100, "lines": []}})
@dataclass
class Paid:
    cents: int
    lines: list[Line]


class Till(Aggregate):
    cents: int = 0

    @command
    def pay(self, cents: int) -> Paid:
        return Paid(cents, [])

    def evolve(self, event: Paid) -> None:
        self.cents += event.cents


@process(Till)
async def receipts(event: Stored[Paid], send: Send) -> None:
    await send("clerk", Person.note(str(event.data.cents)))


class InWorkers(unittest.TestCase):
    def start(self, *parts):
        os.environ["TROUPED"] = os.path.abspath(trouped())
        return self.enterContext(TestNode(*parts))

    def call(self, node, *words, code=DONE, **options):
        result = run_troupe(*words, url=node.url, **options)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def test_a_refusal_names_the_release_if_there_are_several(self):
        def release(*fields):
            paid = make_dataclass("Paid", [("cents", int), *fields])

            class Shop(Aggregate):
                @command
                def pay(self) -> paid:
                    return paid(1)

                def evolve(self, event: paid) -> None:
                    pass
            return Shop

        node = self.start(Person)
        for shop in release(), release(("tip", int, 0)):
            with contextlib.ExitStack() as stack:
                node._start_worker(Worker(shop, nodes=node.url), stack)
                node.client.send("s", shop.pay())
                line = {"type": "shop", "id": "t", "seq": 1, "event": "Paid", "data": {"cents": "5"}, "timeMs": THEN}
                said = self.call(node, "import", code=USAGE, stdin=as_json([line])).err
        self.assertRegex(said, "field cents: .*against release 2 of shop.*`troupe release drop`")

    def test_events_are_checked_against_the_workers_types(self):
        node = self.start(Till, Person, receipts)

        def load(seq, data, *flags, version=2, code=DONE):
            return self.call(node, "import", *flags, code=code, stdin=as_json([
                {"type": "till", "id": "t", "seq": seq, "event": "Paid", "version": version, "data": data,
                 "timeMs": THEN}]))
        for data, said in [({"cents": "5", "lines": []}, 'field cents: expected the type that `troupe types` '
                                                         'shows for till, found "5"'),
                           ({"lines": []}, "field cents: is missing"), ([], "expected a JSON object"),
                           ({"cents": 5, "lines": [{"sku": "a", "size": "S", "x": 1}]}, "field lines.x: Paid has no"),
                           ({"cents": 5, "lines": [{"sku": "a", "size": "M"}]}, "field lines.size: expected a value")]:
            self.assertIn("line 1: data: " + said, load(1, data, code=USAGE).err)
        self.assertIn("so they are not checked", load(1, {"euros": 2}, version=1).err)
        self.assertEqual(node.client.state(Till, "t").cents, 200)
        load(2, {"cents": 5, "lines": []}, "--react")
        self.assertIn("1 already there", load(2, {"lines": [], "cents": 5}).out)
        node.client.wait_for(receipts, node.client.send("t", Till.pay(1)).position)
        self.assertEqual(node.client.state(Till, "t").cents, 206)
        self.assertEqual([each.data.text for each in node.client.events(Person, "clerk")], ["5", "1"])

    def test_the_feed_of_one_cluster_gives_another_the_same_states(self):
        old, new, third = (self.start(Person) for _ in range(3))
        ids = ["expired", "swept", "deleted", "redacted", "later"]

        def states(node):
            asked = [(f"person/{id}",) for id in ids] + [("person/expired", "--at", "1")] + [
                (f"person/{each['id']}", "--at", str(each["timeMs"])) for each in feed]
            return [(said.out, said.err) for words in asked for said in [run_troupe("state", *words, url=node.url)]]

        def note(*ids):
            for id in ids:
                old.client.send(id, Person.note("secret", tag="t"), metadata={"user": id})
                let_the_clock_move()
        note("expired", "expired", "swept")
        old.client.send("swept", Person.leave())
        self.call(old, "keep", "person", "1s", "--carry", "Carry")
        until(self, lambda: self.call(old, "sweep", "--now")
              and next(iter(old.client.events(Person, "expired"))).seq > 1)
        self.call(old, "keep", "person", "forever")
        note("redacted", "redacted", "expired", "later")
        self.call(old, "redact", "person/redacted", "1", "--set", "text=gone", "--why", "a test")
        note("deleted")
        old.client.send("deleted", Person.leave())
        first = self.call(old, "feed")
        self.assertNotIn("$Deleted", [each["event"] for each in first.lines])
        self.assertIn("position", first.lines[-1])
        self.assertEqual(counts(self.call(new, "import", "--json", stdin=first.out)),
                         {"imported": len(first.lines) + 1, "removed": 1})
        note("expired")
        old.client.send("later", Person.leave())
        self.call(new, "import", stdin=self.call(old, "feed", "--from", first.err.split()[-1]).out)
        feed = self.call(old, "feed", "--deletions").lines
        self.assertEqual(counts(self.call(new, "import", "--json", stdin=as_json(feed))), {"present": len(feed)})
        third.client.send("expired", Person.remind("a record without events comes first", 10**6))
        self.call(third, "import", stdin=self.call(new, "feed").out)
        self.assertEqual(kept(self.call(third, "feed", "--deletions").lines),
                         kept(each for each in feed if (each["id"], each["event"]) != ("swept", "Left")))
        self.assertEqual(states(third), states(old))
        self.call(third, "sweep", "--now")
        end = self.call(old, "feed").err.split()[-1]
        self.call(old, "delete", "person/redacted", "--why", "a test")
        self.assertIn("left out 1 deletion,", self.call(old, "feed", "--from", end).err)
        self.assertEqual(third.client.send("expired", Person.note("next")).seq,
                         old.client.send("expired", Person.note("next")).seq)


class InACluster(cluster.ClusterTest):
    def test_each_event_is_there_once_after_the_import_and_a_node_were_killed(self):
        nodes = self.start(3)
        ids = [f"a{n:03}" for n in range(120)]
        events = [each for row in zip(*(account(id, 500) for id in ids)) for each in row]
        events += account("a000-long", 9000)
        path = os.path.join(self.directory, "events")
        with open(path, "w") as file:
            file.write(as_json(events))

        def begin():
            return self.enterContext(subprocess.Popen([troupe(), "import", path, "--url", self.url, "--timeout", "60"],
                                                      stdout=subprocess.DEVNULL))
        first = begin()
        self.call("events", "account/a000", "--follow", "--limit", "1")
        first.kill()
        rivals = begin(), begin()
        self.call("events", "account/a000-long", "--from", "4001", "--follow", "--limit", "1")
        nodes[0].kill9()
        self.assertEqual([each.wait(120) for each in rivals], [DONE, DONE])
        nodes[0].start()
        self.assertEqual(without(kept(self.call("feed").lines), "version"), kept(events))
        self.check()

    def restart_behind(self, node, prefix, wait=True):
        """Imports 20,000 events while the node is down."""
        node.kill9()
        path = os.path.join(self.directory, "events")
        with open(path, "w") as file:
            file.write(as_json(each for n in range(40) for each in account(f"{prefix}-{n}", 500)))
        self.call("import", path)
        node.start(wait=wait)

    def test_an_export_is_whole_at_a_node_that_is_catching_up(self):
        node = self.start(3)[0]
        for round in 1, 2:
            self.restart_behind(node, f"a{round}", wait=round == 1)
            self.assertEqual(self.call("feed", url=node.url).out.count("\n"), round * 20000)

    def test_a_stream_has_all_events_when_it_says_that_it_has_caught_up(self):
        node = self.start(3)[0]
        self.restart_behind(node, "a")
        request = urllib.request.Request("http://%s:%d/v1/feed?position=" % node.http,
                                         headers={"Accept": "text/event-stream"})
        with urllib.request.urlopen(request, timeout=60) as stream:
            lines = itertools.takewhile(lambda line: not line.startswith(b": caught up"), stream)
            self.assertEqual(sum(line.startswith(b"data:") for line in lines), 20000)


class OnDisk(unittest.TestCase):
    def test_a_history_that_begins_late_survives_a_restart_a_check_and_a_backup(self):
        carried = {**account("ann", 1)[0], "seq": 7, "by": "$retention"}
        deleted = {**account("bob", 1)[0], "seq": 9, "event": "$Deleted", "timeMs": time.time_ns() // 10**6}
        with Node() as node, tempfile.TemporaryDirectory(prefix="troupe-test-") as directory:
            run_troupe("import", url=node.url, stdin=as_json([carried, deleted]))
            self.assertEqual(run_troupe("backup", directory + "/backup", url=node.url).code, DONE)
            node.terminate()
            self.assertEqual(run_troupe("verify", node.data).code, DONE)
            self.assertEqual(run_troupe("restore", directory + "/backup", "--data", directory + "/data").code, DONE)
            with Node(data=directory + "/data") as restored:
                for each in node.start(), restored:
                    self.assertEqual(run_troupe("send", "account/ann", "Deposit", '{"amount":1}', url=each.url).answer[
                        "seq"], 8)
                    events = run_troupe("events", "account/ann", url=each.url).lines
                    self.assertEqual([one["seq"] for one in events], [7, 8])
                    self.assertIn("was deleted", run_troupe("state", "account/bob", url=each.url).err)

    def test_only_an_admin_imports_and_the_audit_log_notes_it_once(self):
        with SafeNode() as node:
            def load(name, *rights):
                return subprocess.run([troupe(), "import"], env={**os.environ, **node.environment(
                    node.token(name, *rights))}, input=as_json(account("ann", 2) + account("bob", 2)), text=True,
                    capture_output=True, timeout=60)
            denied = load("app", "command *", "events *")
            self.assertEqual(denied.returncode, DENIED)
            self.assertIn("admin", denied.stderr)
            self.assertEqual(load("mover", "admin").returncode, DONE)
            self.assertEqual(run_troupe("events", "account/bob", "--data", node.data).lines[0]["by"], "copy:mover")
            run_troupe("keep", "account", "forever", "--data", node.data)
            audit = until(self, lambda: (out := run_troupe("audit", "--data", node.data).out).count("Keep") and out)
            self.assertEqual(len([line for line in audit.splitlines() if "$Import" in line and "mover" in line]), 1)


if __name__ == "__main__":
    unittest.main()
