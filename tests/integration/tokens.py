#!/usr/bin/env python3
"""Tokens of nng clients: every kind of call with every sort of token, feeds, limits, the trail.
HTTP has the same table in a test of its own.

    python3 tests/integration/tokens.py        TROUPED names the program, else build/release
"""
import concurrent.futures
import json
import os
import re
import resource
import signal
import struct
import subprocess
import sys
import tempfile
import unittest
from typing import Any, NamedTuple

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cluster import ClusterTest  # noqa: E402
from node import ROOT, Node, let_the_clock_move, troupe, until  # noqa: E402
from safe import TOKENS, TRAIL, LocalClient, SafeNode, addition, new_token, wire  # noqa: E402
from troupe_client import BUSY, FORBIDDEN, OK, UNAUTHENTICATED, chunk, number  # noqa: E402
from troupe_worker import WORK, Counter  # noqa: E402

call = wire._call
TIMERS = ("$timers", "all")
MINE = ("$consumers", "mine")
VERBS = ("command *", "query *", "events *", "feed *", "view *", "work *", "projection *", "process *", "status",
         "cluster", "audit", "tokens", "gate", "backup", "timers", "erase *", "inlet *", "effects")


class Case(NamedTuple):
    """A call, the least right that lets it in, and others that do: a token with all but those is refused."""
    call: wire.Call
    right: str
    also: tuple[str, ...] = ()
    code: int = OK


ANY, NONE = "any token", "no token"
CASES = [
    Case(call(wire.COMMAND, "account", "ann", "Deposit", {"amount": 1}), "command account/ann Deposit"),
    Case(call(wire.QUERY, "account", "ann", "Balance"), "query account/ann Balance"),
    Case(call(wire.QUERY, "account", "ann", "Balance", stale=True), "query account/ann Balance"),
    Case(call(wire.EVENTS, "account", "ann"), "events account/ann"),
    Case(call(wire.STATE, "account", "ann"), "events account/ann"),
    Case(call(wire.ENTITIES, "account", payload={"prefix": "ann"}), "events account/ann*"),
    Case(call(wire.FEED), "feed account/ann"),
    Case(call(wire.TYPES), ANY),
    Case(call(wire.EVENTS, "$catalog", "types"), ANY),
    Case(call(wire.STATUS), "status"),
    Case(call(wire.PING), NONE),
    Case(call(wire.CLUSTER, name="presence", json=False), NONE),
    Case(call(wire.CLUSTER, name="logins"), NONE),
    Case(call(wire.CLUSTER, name="caller"), ANY),
    Case(call(wire.CLUSTER, name="authority"), ANY),
    Case(call(wire.CLUSTER, name="status"), "status"),
    Case(call(wire.CLUSTER, name="hash"), "status"),
    Case(call(wire.CLUSTER, name="usage"), "status"),
    Case(call(wire.CLUSTER, name="scrub"), "cluster"),
    Case(call(wire.CLUSTER, name="sweeps"), "status"),
    Case(call(wire.COMMAND, "account", "nobody", "$Delete", {}), "erase account/nobody", code=wire.NOT_FOUND),
    Case(call(wire.COMMAND, "process", "transfers", "$Delete", {}), "admin", code=wire.BAD_REQUEST),
    Case(call(wire.COMMAND, "$sweeps", "all", "Start", {"id": 1, "dry_run": True}), "erase *"),
    Case(call(wire.COMMAND, "$sweeps", "all", "Keep", {"type": "account"}), "erase *"),
    Case(call(wire.COMMAND, "$sweeps", "all", "Rewrite", {"id": 1}), "erase *", code=wire.BAD_REQUEST),
    Case(call(wire.QUERY, "$sweeps", "all", "Status"), "erase *"),
    Case(call(wire.QUERY, "$sweeps", "all", "Removals"), "erase *"),
    Case(call(wire.QUERY, "$sweeps", "all", "Rules"), "erase *", ("status",)),
    Case(call(wire.QUERY, "$sweeps", "0", "Status"), "admin", code=wire.BAD_REQUEST),
    Case(call(wire.CLUSTER, name="enter", payload=b"\xff"), "admin", code=wire.BAD_REQUEST),
    Case(call(wire.CLUSTER, name="certify", payload=b"\xff"), "gate", code=wire.BAD_REQUEST),
    Case(call(wire.CLUSTER, name="new-next-year"), "admin", code=wire.BAD_REQUEST),
    Case(call(wire.PROJECTION, name="list"), "status", ("projection",)),
    Case(call(wire.PROJECTION, name="status", payload={"projection": "bank_totals"}), "status", ("projection",)),
    Case(call(wire.PROJECTION, name="parked", payload={"projection": "bank_totals"}), "projection bank_totals"),
    Case(call(wire.PROJECTION, name="resume", payload={"projection": "bank_totals"}), "projection bank_totals"),
    Case(call(wire.VIEW, "bank_totals", "", "totals"), "view bank_totals/totals"),
    Case(call(WORK, name="hello", payload={"types": [Counter.declaration]}), "work counter"),
    Case(call(WORK, name="bye", payload=number(1, 7), json=False), "work counter", code=wire.NOT_FOUND),
    Case(call(wire.COMMAND, "cluster", "cluster", "Configure", {"moves_max": 9}), "cluster"),
    Case(call(wire.EVENTS, "cluster", "cluster"), "cluster"),
    Case(call(wire.COMMAND, "cluster", "cluster", "Join", {}), "admin", code=wire.REFUSED),
    Case(call(wire.COMMAND, "cluster", "cluster", "Announce", {"node": 9}), "admin", code=wire.REFUSED),
    Case(call(wire.COMMAND, "process", "mine", "Reach", {"shards": [0], "offsets": [1]}), "process mine", ("work",)),
    Case(call(wire.COMMAND, "process", "mine", "Skip", {"shard": 0, "offset": 9}), "process mine"),
    Case(call(wire.QUERY, "process", "mine", "Offsets"), "process mine", ("work", "status")),
    Case(call(wire.COMMAND, *TOKENS, "Revoke", {"name": "revoked"}), "tokens"),
    Case(call(wire.COMMAND, *TOKENS, "Add", {}), "tokens", code=wire.REFUSED),
    Case(call(wire.COMMAND, *TOKENS, "Redeem", {}), "admin", code=wire.REFUSED),
    Case(call(wire.COMMAND, *TOKENS, "Use", {}), "gate"),
    Case(call(wire.QUERY, *TOKENS, "List"), "tokens", ("gate",)),
    Case(call(wire.EVENTS, *TOKENS), "tokens", ("gate",)),
    Case(call(wire.QUERY, "$log", "0", "End", json=False), "backup"),
    Case(call(wire.QUERY, "$log", "meta", "Read", number(1, 1) + number(2, 1), json=False), "backup"),
    Case(call(wire.QUERY, "$log", "1024", "End", json=False), "backup", code=wire.BAD_REQUEST),
    Case(call(wire.COMMAND, "account", "ann", "$Copy", json=False), "admin", code=wire.BAD_REQUEST),
    *(Case(call(wire.COMMAND, "account", "ann", name, json=False), "admin") for name in ("$Import", "$ImportAndReact")),
    Case(call(wire.QUERY, *TIMERS, "Timers", {"entity": "account/ann"}), "events account/ann", ("timers",)),
    *(Case(call(wire.QUERY, *TIMERS, name, {}), "timers") for name in ("Timers", "Schedules", "Effects")),
    Case(call(wire.COMMAND, *TIMERS, "Add", b"\xff", json=False), "timers", code=wire.BAD_REQUEST),
    Case(call(wire.COMMAND, *TIMERS, "Clear", {"entity": "account/ann", "name": "x"}), "timers", code=wire.NOT_FOUND),
    *(Case(call(wire.COMMAND, *TIMERS, name, {"name": "x"}), "timers", code=wire.NOT_FOUND)
      for name in ("Pause", "Resume", "Run", "Remove")),
    *(Case(call(wire.COMMAND, *TIMERS, name, {"all": True}), "timers") for name in ("Retry", "Drop")),
    Case(call(wire.QUERY, "$timers", "0", "Take", {"taker": 1}), "effects"),
    Case(call(wire.COMMAND, "$timers", "0", "Report", {}), "effects"),
    Case(call(wire.QUERY, "$timers", "0", "Timers", b"\xff", json=False), "admin", code=wire.BAD_REQUEST),
    Case(call(wire.QUERY, "$catalog", "types", "Releases", {}), "status"),
    Case(call(wire.COMMAND, "$catalog", "types", "Drop", b"\xff", json=False), "cluster", code=wire.BAD_REQUEST),
    Case(call(wire.QUERY, *MINE, "Join", {"kind": "KIND_PROJECTION", "types": ["account"]}), "feed account/ann"),
    *(Case(call(wire.QUERY, *MINE, name, {}), "feed account/ann", also, code=wire.NOT_FOUND)
      for name, also in {"Poll": ("effects",), "Report": ("effects",), "Step": (), "Record": ()}.items()),
    Case(call(wire.QUERY, *MINE, "Join", {"kind": "KIND_OUTLET"}), "effects", code=wire.NOT_FOUND),
    Case(call(wire.COMMAND, *MINE, "Add", {}), "admin", code=wire.BAD_REQUEST),
    *(Case(call(wire.QUERY, *MINE, "Wait", {}), right, ("command", "process", "status", "work"))
      for right in ("status", "process mine", "command account/ann Balance")),
    Case(call(wire.QUERY, *MINE, "List", {}), "status", ("gate", "process", "projection")),
    *(Case(call(wire.COMMAND, "$consumers", "other", name, {"kind": kind}), kind + " other", code=wire.NOT_FOUND)
      for name in ("Pause", "Resume", "Remove") for kind in ("process", "projection")),
    Case(call(wire.COMMAND, "$consumers", "other", "Pause", {"kind": "outlet"}), "projection other",
         code=wire.NOT_FOUND),
    *(Case(call(wire.COMMAND, *MINE, name, {"kind": "process"}), "process mine", code=wire.REFUSED)
      for name in ("Skip", "Continue")),
    Case(call(wire.COMMAND, "$consumers", "other", "Order", {"kind": "process"}), "projection other",
         code=wire.NOT_FOUND),
    Case(call(wire.COMMAND, "$consumers", "other", "Start", {"kind": "projection"}), "process other",
         code=wire.NOT_FOUND),
    Case(call(wire.COMMAND, "troupe.consumers", "other", "Put", {}), "admin"),
    Case(call(wire.EVENTS, *TRAIL), "audit"),
    Case(call(wire.COMMAND, *TRAIL, "Note", {}), "gate"),
]


def read(path: str) -> str:
    with open(os.path.join(ROOT, path)) as f:
        return f.read()


def ask(node: SafeNode, token: str | None, one: wire.Call) -> wire.Answer:
    with node.client(token) as client:
        return client.send_batch([one])[0]


def trail(node: Node) -> list[dict[str, Any]]:
    entries: list[dict[str, Any]] = []
    with LocalClient(node.data) as client:
        while events := client.events(*TRAIL, from_seq=len(entries) + 1).events:
            entries += [dict(event.payload, event=event.manifest) for event in events]
    return entries


class Table(unittest.TestCase):
    def test_every_call_with_every_sort_of_token(self) -> None:
        codes = {name: int(n) for n, name in re.findall(r"^\| (\d+) ([A-Z_]+) \|", read("docs/errors.md"), re.M)}
        with SafeNode(args=["--projection", "bank_totals", "--log-level", "debug"]) as node:
            tokens: dict[tuple[str, ...], str] = {}

            def having(*rights: str) -> str:
                if rights not in tokens:
                    tokens[rights] = node.token("t%d" % len(tokens), *rights)
                return tokens[rights]

            with node.local() as local:
                self.assertEqual(local.command("account", "ann", "Open").code, OK)
            bad = {"none": None, "unknown": new_token(), "cut off": new_token()[:-1], "another's": "secret",
                   "expired": node.token("expired", "admin", lasts_ms=1), "revoked": node.token("revoked", "admin")}
            node.revoke("revoked")
            invitation = node.token("invite-1", nodes=1)
            let_the_clock_move()
            clients = {sort: self.enterContext(node.client(token)) for sort, token in bad.items()}
            said = []
            for case in CASES:
                with self.subTest(case.call):
                    for sort, client in clients.items():
                        answer = client.send_batch([case.call])[0]
                        said.append(answer)
                        open_to_all = case.right == NONE and sort == "none"
                        self.assertEqual(answer.code, OK if open_to_all else codes["UNAUTHENTICATED"], sort)
                        self.assertTrue(open_to_all or not answer.payload)
                    if case.right not in (ANY, NONE):
                        lets_in = {case.right.split()[0], *case.also}
                        lets_in |= {"effects"} if "gate" in lets_in else set()  # The role has it.
                        others = having(*(verb for verb in VERBS if verb.split()[0] not in lets_in))
                        for token in [others] + [invitation] * (case.call.name != "enter"):
                            said.append(ask(node, token, case.call))
                            self.assertEqual((said[-1].code, said[-1].payload), (codes["FORBIDDEN"], b""), said[-1])
                    for right in ("audit" if case.right in (ANY, NONE) else case.right, "admin"):
                        said.append(ask(node, having(right), case.call))
                        self.assertEqual(said[-1].code, case.code, said[-1])
            with node.local() as local:
                self.assertEqual(local.query("account", "ann", "Balance").payload, {"balance": 2})
            self.assertEqual(node.terminate(), 0)
            stored = b""
            for folder, _, names in os.walk(node.data):
                for name in names:
                    with open(os.path.join(folder, name), "rb") as f:
                        stored += f.read().replace(b"\0", b"")
            self.assertIn(b"command account/ann Deposit", stored)
            for token in [*tokens.values(), invitation, *(t for t in bad.values() if t and t != "secret")]:
                self.assertNotIn(token[7:], repr(said) + node.log() + node.screen)
                self.assertNotIn(token[7:].encode(), stored)


class OneNode(unittest.TestCase):
    node: SafeNode

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(tls=False, args=["--projection", "bank_totals"]))

    @classmethod
    def tearDownClass(cls) -> None:
        """A sanitizer tells by the exit code."""
        assert cls.node.terminate() == 0, cls.node.log()

    def client(self, name: str, *rights: str, **more: int) -> wire.TroupeClient:
        client: wire.TroupeClient = self.enterContext(self.node.client(self.node.token(name, *rights, **more)))
        return client

    def test_a_right_ends_where_its_parts_end(self) -> None:
        client = self.client("narrow", "command account/eu-* Open", "query account/eu-1", "view bank_totals/to*",
                             "work count", "projection bank")
        self.assertEqual(client.command("account", "eu-1", "Open").code, OK)
        self.assertEqual(client.query("account", "eu-1", "Balance").code, OK)
        self.assertEqual(client.send_batch([wire.view("bank_totals", "totals")])[0].code, OK)
        hello = {"types": [dict(Counter.declaration, name="count"), Counter.declaration]}
        two_names = chunk(2, chunk(1, "count") + chunk(1, "other"))
        for one, lacks in [(wire.command("account", "eu", "Open"), "command account/eu Open"),
                           (wire.command("account", "eu-1", "OpenAll"), "command account/eu-1 OpenAll"),
                           (wire.command("accounts", "eu-1", "Open"), "command accounts/eu-1 Open"),
                           (wire.query("account", "eu-10", "Balance"), "query account/eu-10 Balance"),
                           (wire.view("bank_totals", "t"), "view bank_totals/t"),
                           (call(WORK, name="hello", payload=hello), "work counter"),
                           (call(WORK, name="hello", json=False, payload=two_names), "work other"),
                           (call(wire.PROJECTION, name="pause", payload={"projection": "bank_totals"}),
                            "projection bank_totals")]:
            answer = client.send_batch([one])[0]
            self.assertEqual((answer.code, answer.error),
                             (FORBIDDEN, 'the token narrow lacks the permission "%s"' % lacks))

    def test_no_schedule_and_no_effect_goes_beyond_the_rights_of_its_maker(self) -> None:
        def add(entity: str, command: str) -> wire.Call:
            return call(wire.COMMAND, *TIMERS, "Add", {"name": "s", "rule": "?", "entity": entity, "command": command})

        def effect(type_: str, id_: str) -> wire.Call:
            return call(wire.COMMAND, type_, id_, "$Effect", {})

        last_counts = call(wire.COMMAND, *TIMERS, "Add", json=False,
                           payload=chunk(1, "account/eu-1") + chunk(12, "Open") + chunk(1, "account/us-1"))
        for i, (rights, calls) in enumerate({
            ("timers", "command account/eu-* Open"): [
                (add("account/eu-1", "Open"), None), (add("account/us-1", "Open"), "command account/us-1 Open"),
                (add("account/eu-1", "Deposit"), "command account/eu-1 Deposit"),
                (last_counts, "command account/us-1 Open")],
            ("operate", "write"): [
                (add("account/1", "$Effect"), "work *"), (effect("account", "1"), "work *"),
                (add("account/1", "$Copy"), "admin"), (add("cluster/cluster", "Drain"), "admin"),
                (add("troupe.access/tokens", "Add"), "admin"), (add("$timers/0", "Report"), "admin")],
            ("work order", "command account/1 $Effect"): [
                (effect("account", "1"), None), (effect("account", "2"), "command account/2 $Effect"),
                (add("account/1", "$Effect"), "timers")],
            ("work *", "write", "effects"): [(effect("process", "mine"), "admin"), (effect(*TRAIL), "admin")],
            ("events */eu-*",): [
                (call(wire.QUERY, *TIMERS, "Timers", {"entity": entity}), lacks) for entity, lacks in [
                    ("account/eu-1", None), ("account/us-1", "events account/us-1"), ("", "timers"),
                    ("process/eu-1", "timers")]],
        }.items()):
            client = self.client("maker-%d" % i, *rights)
            for one, lacks in calls:
                answer = client.send_batch([one])[0]
                self.assertEqual(answer.error.split('"')[1] if answer.code == FORBIDDEN else None, lacks, one)
        # The guard tidies no spelling, so the node must not either.
        client = self.client("speller", "timers", "write")
        for entity, command in ((" cluster/cluster", "Drain"), ("Cluster/cluster", "Drain"), ("account|1", "Open"),
                                ("account/1", " $Effect")):
            answer = client.send_batch([add(entity, command)])[0]
            self.assertRegex(answer.error, "^field entity: expected|has no command", entity)

    def test_no_read_of_the_catalog_lists_releases_without_the_permission(self) -> None:
        answer, = self.client("curious", "audit").send_batch([call(wire.STATE, "$catalog", "types", "Releases")])
        self.assertEqual(answer.code, wire.NOT_FOUND)

    def test_one_refused_call_leaves_the_others_of_its_message_alone(self) -> None:
        answers = self.client("mixed", "command account/mixed-*").send_batch(
            [wire.command("account", id_, "Open") for id_ in ("mixed-1", "foreign", "mixed-2")])
        self.assertEqual([answer.code for answer in answers], [OK, FORBIDDEN, OK])

    def test_an_event_names_its_token_and_nobody_can_name_another(self) -> None:
        client = self.client("teller", "write")
        body = wire.encode_call(wire.command("account", "by-1", "Open"), 1)[2:] + chunk(18, "boss")
        answer, = wire.decode_answers(client.link.ask(chunk(1, body) + chunk(2, client.token)))
        self.assertEqual(answer.code, OK)
        with self.node.local() as local, self.node.local("as:teller") as for_teller:
            local.command("account", "by-1", "Deposit", {"amount": 5})
            for_teller.command("account", "by-1", "Deposit", {"amount": 5})
            self.assertEqual(for_teller.command("cluster", "cluster", "Configure", {}).code, FORBIDDEN)
        self.assertEqual(ask(self.node, "as:teller", call(wire.TYPES)).code, UNAUTHENTICATED)
        for page in (client.events("account", "by-1"), client.feed(type="account", id="by-1")):
            self.assertEqual([event.by for event in page.events], ["teller", "local", "teller"])

    def test_a_process_manager_hands_the_name_on(self) -> None:
        with self.node.local() as local:
            for id_ in ("payer", "payee"):
                local.command("account", id_, "Open")
            local.command("account", "payer", "Deposit", {"amount": 100})
            answer = self.client("payer", "command account/payer").command(
                "account", "payer", "Transfer", {"to": "payee", "amount": 10, "transfer_id": "t1"})
            self.assertEqual(answer.code, OK, answer)
            credited, = local.events("account", "payee", from_seq=2, wait_ms=30000).events
        self.assertEqual(credited.by, "payer")

    def test_a_feed_shows_what_may_be_seen_and_moves_on(self) -> None:
        reader = self.client("reader", "feed account/seen-*")
        start = reader.feed("end").position
        with self.node.local() as local:
            for i in range(20):
                local.command("account", "%s-%d" % ("seen" if i % 2 else "hidden", i), "Open")
            end = local.feed("end").position
        position, ids = start, []
        for _ in range(40):
            page = reader.feed(position, limit=1)
            position = page.position
            ids += [event.id for event in page.events]
        self.assertEqual((sorted(ids), position), (sorted("seen-%d" % i for i in range(1, 20, 2)), end))
        for request in (chunk(2, "notebook"), chunk(2, "account") + chunk(7, "hidden-0"), chunk(11, "notebook"),
                        chunk(2, "account") + chunk(2, "notebook")):
            self.assertEqual(reader.send_batch([call(wire.FEED, payload=request)])[0].code, FORBIDDEN, request)

    def test_polls_end_with_their_token(self) -> None:
        polls = [call(wire.FEED, payload=chunk(1, "end") + chunk(2, "quiet") + number(5, 60000), timeout_ms=60000),
                 call(wire.EVENTS, "account", "quiet", payload=number(3, 60000), timeout_ms=60000),
                 wire.view("bank_totals", "totals", position="0:999999", timeout_ms=60000)]
        for name, lasts_ms, why in (("brief", 1500, "the token has expired"), ("gone", 0, "the token was revoked")):
            client = self.client(name, "read", lasts_ms=lasts_ms)
            for poll in polls:
                client.link.send(wire.encode_call(poll, 1) + chunk(2, client.token))
            if not lasts_ms:
                self.assertTrue(client.ping())  # The polls came before it.
                self.node.revoke(name)
            for _ in polls:
                answer, = wire.decode_answers(client.link.receive()[1])
                self.assertEqual((answer.code, answer.error, answer.payload), (UNAUTHENTICATED, why, b""))

    def test_limits(self) -> None:
        def codes(client: wire.TroupeClient, calls: list[wire.Call]) -> list[int]:
            answers = client.send_batch(calls)
            self.assertTrue(all(answer.retry_after_ms > 0 for answer in answers if answer.code == BUSY))
            return [answer.code for answer in answers]

        deposits = [call(wire.COMMAND, "account", "limited", "Deposit", {"amount": 1})] * 5
        free = self.client("free", "write")
        free.command("account", "limited", "Open")
        paced = self.client("paced", "write", rate=2)
        self.assertEqual(codes(paced, deposits), [OK, OK, BUSY, BUSY, BUSY])
        self.assertEqual(codes(free, deposits), [OK] * 5)
        until(self, lambda: codes(paced, deposits[:1]) == [OK])
        few = self.client("few", "write", calls=3, readers=1)
        poll = call(wire.EVENTS, "account", "nobody", payload=number(3, 1))
        for _ in range(2):
            self.assertEqual(codes(few, [poll, poll] + deposits), [OK, BUSY, OK, OK, OK, BUSY, BUSY])
        self.assertEqual(free.query("account", "limited", "Balance").payload, {"balance": 2 + 5 + 1 + 6})

    def test_a_token_as_it_is_pasted(self) -> None:
        token = self.node.token("pasted", "status")
        for text in (token.upper(), " %s\r\n" % token, '"%s"' % token, "\ufeff" + token, "Bearer  " + token,
                     token + "\xa0"):
            self.assertEqual(ask(self.node, text, call(wire.CLUSTER, name="caller")).payload["name"], "pasted", text)
        self.assertIn("cut off", ask(self.node, token[:-3], call(wire.TYPES)).error)

    def test_the_trail_has_operators_and_refusals(self) -> None:
        client = self.client("watched", "cluster", "projection *")
        client.command("cluster", "cluster", "Configure", number(2, 7), json=False)
        client.command("cluster", "cluster", "Remove", {"node": 77})
        client.projection("resume", "bank_totals")
        client.projection("list")
        client.send_batch([wire.command("account", "\x1b[2J" + client.token, "Open")] * 3)

        def seen() -> list[dict[str, Any]]:
            return [entry for entry in trail(self.node) if entry["token"] == "watched"]

        until(self, lambda: sum(entry["times"] for entry in seen()) >= 6)
        done = [(entry["what"], entry["outcome"].split(":")[0]) for entry in seen() if entry["event"] == "Done"]
        self.assertEqual(done, [("command cluster/cluster Configure", "ok"),
                                ("command cluster/cluster Remove", "refused"), ("projection resume", "ok")])
        self.assertEqual(json.loads(seen()[0]["detail"])["moves_max"], 7)
        refused = [entry for entry in seen() if entry["event"] == "Refused"]
        self.assertEqual({(entry["what"], entry["from"]) for entry in refused},
                         {("command account/?[2Jtroupe_... Open", "127.0.0.1")})
        self.assertEqual(sum(entry["times"] for entry in refused), 3)
        added, = [entry for entry in trail(self.node) if '"watched"' in entry["detail"]]
        self.assertEqual(added["token"], "local")
        self.assertEqual(json.loads(added["detail"])["rights"], ["cluster", "projection *"])

    def test_a_flood_of_refusals_is_counted(self) -> None:
        self.client("flood", "status").send_batch([wire.command("account", "f%d" % i, "Open") for i in range(1000)])

        def seen() -> list[dict[str, Any]]:
            return [entry for entry in trail(self.node) if entry["token"] == "flood" or "with a token" in entry["what"]]

        until(self, lambda: sum(entry["times"] for entry in seen()) >= 1000)
        self.assertLess(len(seen()), 250)

    def test_the_last_use_is_kept_also_of_a_token_that_was_revoked_at_once(self) -> None:
        self.node.token("idle", "status")
        self.client("busy", "status").status()
        self.node.revoke("busy")
        with self.node.local() as local:
            def used() -> dict[str, int]:
                return {token["name"]: token["used_ms"] for token in local.query(*TOKENS, "List").payload["tokens"]}

            until(self, lambda: used()["busy"])
            self.assertEqual(used()["idle"], 0)

    def test_no_list_of_types_and_no_feed_has_tokens_or_the_trail(self) -> None:
        self.node.token("listed", "status")
        with self.node.local() as local:
            self.assertEqual([known["name"] for known in local.types()["types"] if "." in known["name"]], [])
            self.assertEqual([event for event in local.feed().events if event.type.startswith("troupe.")], [])


class Guessing(unittest.TestCase):
    def test_a_connection_that_guesses_has_to_wait_and_good_tokens_do_not(self) -> None:
        with SafeNode(tls=False) as node, node.client(None) as guesser:
            good = node.token("good", "status")
            for guesser.token in [new_token() for _ in range(14)]:
                self.assertEqual(guesser.send_batch([call(wire.TYPES)])[0].code, UNAUTHENTICATED)
            # Two at once, and the second is good: it is not looked at while the first waits.
            messages = [wire.encode_call(call(wire.TYPES), 1) + chunk(2, token) for token in (new_token(), good)]
            guesser.link.socket.sendall(b"".join(struct.pack(">QI", 4 + len(m), 1 << 31) + m for m in messages))
            second, first = (wire.decode_answers(guesser.link.receive()[1])[0] for _ in messages)
            self.assertEqual((first.code, second.code), (UNAUTHENTICATED, BUSY))
            self.assertIn("has sent a wrong token", second.error)
            self.assertEqual(ask(node, good, call(wire.STATUS)).code, OK)
            for _ in range(20):  # It stops while some wait.
                guesser.link.send(wire.encode_call(call(wire.TYPES), 1) + chunk(2, new_token()))
            self.assertEqual(node.terminate(), 0, node.log())


class OpenNode(unittest.TestCase):
    def test_nothing_is_asked_for_and_tokens_count_all_the_same(self) -> None:
        with Node(env={"TROUPE_TOKEN": new_token()}, args=["--projection", "bank_totals"]) as node, \
                wire.TroupeClient(node.host, node.port) as client:
            token = new_token()
            self.assertEqual(client.command(*TOKENS, "Add", addition("shop", token, "command account")).code, OK)
            opened = client.command("account", "ann", "Open")
            for client.token, code in (("an application's own", OK), (token, OK), (new_token(), UNAUTHENTICATED)):
                self.assertEqual(client.command("account", "ann", "Deposit", {"amount": 1}).code, code)
            client.token = token
            self.assertEqual(client.query("account", "ann", "Balance").code, FORBIDDEN)
            client.token = None
            deposit = wire.encode_call(wire.command("account", "ann", "Deposit", {"amount": 1}), 1)
            client.link.ask(chunk(1, deposit[2:] + chunk(18, "shop")))
            self.assertEqual([event.by for event in client.events("account", "ann").events], ["", "", "shop", ""])
            totals, = client.view("bank_totals", "totals", position="%d:%d" % (opened.shard, opened.offset))
            self.assertEqual(totals["accounts"], 1)
            self.assertFalse(os.path.exists(os.path.join(node.data, "local.sock")))


class Secrets(unittest.TestCase):
    def test_the_own_socket_is_the_owners_also_in_a_long_path(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        with SafeNode(tls=False, data=os.path.join(folder, "long" * 40), preexec=lambda: os.umask(0)) as node:
            self.assertEqual(os.stat(os.path.join(node.data, "local.sock")).st_mode & 0o777, 0o600)
            token = node.token("kept", "status")
            node.kill9()
            node.start()
            self.assertEqual(ask(node, token, call(wire.STATUS)).code, OK)

    def test_a_recovered_cluster_keeps_tokens_and_the_trail(self) -> None:
        with SafeNode(tls=False) as node:
            kept, revoked = node.token("kept", "status"), node.token("revoked", "status")
            node.revoke("revoked")
            for times in (1, 2):
                node.terminate()
                subprocess.run([troupe(), "cluster", "recover", node.data], check=True, capture_output=True)
                node.start()
                self.assertEqual(ask(node, kept, call(wire.STATUS)).code, OK)
                self.assertEqual(ask(node, revoked, call(wire.STATUS)).error, "the token was revoked")
                self.assertEqual(len([entry for entry in trail(node) if entry["event"] == "Done"]), 2 + times)
                node.token("more-%d" % times, "status")

    def test_a_node_that_has_seen_tokens_leaves_no_core_file(self) -> None:
        def dumps(make: type[Node], **more: Any) -> bool:
            folder = self.enterContext(tempfile.TemporaryDirectory())

            def allow() -> None:
                os.chdir(folder)
                signal.signal(signal.SIGQUIT, signal.SIG_DFL)  # A shell has its background jobs ignore it.
                resource.setrlimit(resource.RLIMIT_CORE, (1 << 20, resource.getrlimit(resource.RLIMIT_CORE)[1]))

            with make(preexec=allow, **more) as node:
                node.signal(signal.SIGQUIT)
                ended = until(self, lambda: os.waitid(os.P_PID, node.pid, os.WEXITED | os.WNOWAIT | os.WNOHANG))
                return bool(ended.si_code == os.CLD_DUMPED)

        if resource.getrlimit(resource.RLIMIT_CORE)[1] == 0 or not dumps(Node):
            self.skipTest("this system makes no core files")
        self.assertFalse(dumps(SafeNode, tls=False))
        self.assertFalse(dumps(SafeNode))


class Cluster(ClusterTest):
    """Nodes that take calls without a token join as ever."""

    def test_every_node_knows_a_token_at_once_and_forgets_it(self) -> None:
        nodes = self.start(3)
        admin = self.enterContext(wire.RetryingClient(self.url))
        clients = [self.enterContext(wire.TroupeClient(node.host, node.port)) for node in nodes]
        for n in range(6):
            token = new_token()
            self.assertEqual(admin.command(*TOKENS, "Add", addition("t%d" % n, token, "write")).code, OK)
            for i, client in enumerate(clients):
                client.token = token
                self.assertEqual(client.command("account", "a%d-%d" % (n, i), "Open").code, OK)
                self.assertEqual(client.events("account", "a%d-%d" % (n, i)).events[0].by, "t%d" % n)
        nodes[self.status()["coordinator"] - 1].kill9()
        left = [client for node, client in zip(nodes, clients) if node.running()]
        poll = call(wire.EVENTS, "account", "quiet", payload=number(3, 60000), timeout_ms=60000)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            polls = [pool.submit(client.send_batch, [poll]) for client in left]
            self.assertEqual(admin.command(*TOKENS, "Revoke", {"name": "t5"}).code, OK)
            self.assertEqual([poll.result()[0].code for poll in polls], [UNAUTHENTICATED] * 2)

    def test_a_node_that_cannot_ask_keeps_what_it_knew_and_after_a_start_takes_none(self) -> None:
        nodes = self.start(3)
        token = new_token()
        stale = wire.query("account", "ann", "Balance", stale=True)
        with wire.RetryingClient(nodes[0].url) as client:
            client.command(*TOKENS, "Add", addition("kept", token, "write"))
        with wire.TroupeClient(nodes[0].host, nodes[0].port, token=token) as client:
            opened = client.command("account", "ann", "Open")
            self.assertEqual(client.send_batch([stale._replace(after=opened.offset)])[0].code, OK)
            nodes[1].kill9()
            nodes[2].kill9()
            client.token = new_token()
            until(self, lambda: nodes[0].log().count("tokens cannot be read"))
            self.assertEqual(client.send_batch([stale])[0].code, wire.UNAVAILABLE)
            client.token = token
            self.assertEqual(client.send_batch([stale])[0].code, OK)
        nodes[0].restart()
        with wire.TroupeClient(nodes[0].host, nodes[0].port, token=token) as client:
            self.assertEqual(client.send_batch([stale])[0].code, wire.UNAVAILABLE)
            nodes[1].start()
            until(self, lambda: client.query("account", "ann", "Balance").code == OK)


class WithoutTls(unittest.TestCase):
    def test_a_node_joins_with_the_token_of_an_admin(self) -> None:
        with SafeNode(tls=False) as first:
            admin = first.token("admin", "admin")
            with SafeNode(tls=False, env={"TROUPE_TOKEN": admin}, args=["--join", first.url], timeout=30) as second:
                self.assertEqual(len(ask(second, admin, call(wire.CLUSTER, name="status")).payload["nodes"]), 2)


class ViewNode(unittest.TestCase):
    def test_it_asks_its_cluster_and_takes_no_token_once_its_own_is_revoked(self) -> None:
        with SafeNode(tls=False) as writer:
            own, reader = writer.token("views", "view-node"), writer.token("reader", "view bank_totals")
            with writer.local() as local:
                opened = local.command("account", "ann", "Open")
            totals = wire.view("bank_totals", "totals", position="%d:%d" % (opened.shard, opened.offset))
            with SafeNode(tls=False, env={"TROUPE_TOKEN": own}, args=[
                    "--roles", "view", "--feed", writer.url, "--projection", "bank_totals", "--name", "v1"]) as views:
                self.assertEqual(ask(views, reader, totals).payload["rows"][0]["accounts"], 1)
                self.assertEqual(ask(views, None, totals).code, UNAUTHENTICATED)
                self.assertEqual(ask(views, reader, call(wire.STATUS)).code, FORBIDDEN)
                until(self, lambda: ("v1", "reader") in [(entry["node"], entry["token"]) for entry in trail(writer)])
                writer.revoke("views")
                until(self, lambda: ask(views, reader, totals).code != OK)


if __name__ == "__main__":
    unittest.main()
