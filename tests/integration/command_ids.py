#!/usr/bin/env python3
"""A command id belongs to whoever used it, and the `random` of a command is the cluster's secret.

    python3 tests/integration/command_ids.py        TROUPED names the program, else build/release
"""
import contextlib
import json
import os
import struct
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cluster import ClusterTest  # noqa: E402
from node import ROOT, Node, program, troupe, until  # noqa: E402
from receiver import Receiver  # noqa: E402
from safe import SafeNode, wire  # noqa: E402
from troupe_client import BAD_REQUEST, FORBIDDEN, OK, REFUSED, chunk, number  # noqa: E402
from troupe_worker import Counter, Refused, Session, Worker, item  # noqa: E402
from web import Web  # noqa: E402

TIMERS = ("$timers", "all")
AHEAD = 6
MASK = (1 << 64) - 1


def murmur(data):
    """rt_hash, as anybody can read it in the source."""
    m = 0xc6a4a7935bd1e995
    h = len(data) * m & MASK
    whole = len(data) & ~7
    for (word,) in struct.iter_unpack("<Q", data[:whole]):
        k = word * m & MASK
        h = (h ^ ((k ^ k >> 47) * m & MASK)) * m & MASK
    if data[whole:]:
        h = (h ^ int.from_bytes(data[whole:], "little")) * m & MASK
    h = (h ^ h >> 47) * m & MASK
    return h ^ h >> 47


def process_id(name, shard, offset):
    """The id of a process manager's first command for the first event at that position."""
    return struct.pack(">IQI", murmur(name.encode()) & 0xffffffff, shard << 48 | offset, 0)


def send(client, entity, name, payload, id, content=0, settled=False, cause="", more=b""):
    """A command with the fields that the plain client leaves out."""
    call = wire.command(*entity.split("/"), name, payload, id, depends_on=cause)
    (_, body), = wire.fields(wire.encode_call(call, 1))
    body += number(15, settled) + number(16, content) + more
    answer, = wire.decode_answers(client.link.ask(chunk(2, client.token or "") + item(1, body)))
    return answer


def disguises(cause=""):
    """What a caller can add to pass for the node or a process manager."""
    return [{}, {"content": 1}, {"content": 1, "settled": True}, {"content": 1, "cause": cause},
            {"cause": cause, "settled": True}, {"content": 1, "settled": True, "cause": cause and "0" + cause},
            {"content": 1, "more": number(20, 0) + chunk(18, "admin")}]


class OpenNode(SafeNode):
    """Takes calls without a token too. Tokens that are shown to it count as everywhere."""

    def __init__(self, **more):
        super().__init__(tls=False, **more)

    command, answers = Node.command, Node.answers

    def local(self, token=None):
        return self.client(token)


class Ids(unittest.TestCase):
    """One node. Each test has entities of its own."""

    @classmethod
    def setUpClass(cls):
        cls.stack = contextlib.ExitStack()
        cls.addClassCleanup(cls.stack.close)
        cls.receiver = cls.stack.enter_context(Receiver())
        cls.node = cls.stack.enter_context(OpenNode(args=[
            "--shards", "1", "--effects-allow", cls.receiver.destination,
            "--module", program("ALARM", "tests/fixtures/alarm/alarm.so")]))
        cls.admin = cls.client("admin", "admin")
        cls.narrow = cls.client("narrow", "command account/* Deposit", "command alarm/* Clear")
        cls.nobody = cls.stack.enter_context(cls.node.client(None))

    @classmethod
    def client(cls, name, *rights):
        return cls.stack.enter_context(cls.node.client(cls.node.token(name, *rights)))

    def ok(self, answer, repeated=False):
        self.assertEqual((answer.code, bool(answer.repeated)), (OK, repeated), answer)
        return answer

    def account(self):
        id = uuid.uuid4().hex
        self.ok(self.admin.command("account", id, "Open"))
        return "account/" + id

    def alarm(self):
        return "alarm/" + uuid.uuid4().hex

    def next_offset(self):
        """The node has one shard, and each test waits until its own work is done."""
        return self.ok(send(self.admin, self.alarm(), "Clear", {"name": "x"}, os.urandom(16))).offset + 1

    def balance(self, entity):
        return int(self.admin.query(*entity.split("/"), "Balance").payload.get("balance", 0))

    def events(self, entity, name):
        return [event for event in self.admin.events(*entity.split("/")).events if event.manifest == name]

    def attempts(self):
        """Who takes an id first, and how."""
        return [(client, index) for client in (self.narrow, self.nobody) for index in range(len(disguises()))]

    def take(self, client, entity, id, how):
        command = ("Deposit", {"amount": 1}) if entity.startswith("account") else ("Clear", {"name": "none"})
        return send(client, entity, *command, id, **how)

    def keeps_its_reply(self, entity, id, cause=""):
        """Asks for the reply to a command that has been decided, with a token that has not used the id."""
        for index, how in enumerate(disguises(cause)):
            client = self.client("late-%s" % uuid.uuid4().hex, "command account/* Deposit", "command alarm/* Clear",
                                 "view v%d" % index)
            with self.subTest(late=how):
                answer = self.take(client, entity, id, how)
                self.assertNotEqual(answer.offset, self.decided.offset, answer)

    def decided_with(self, entity, name, ids):
        """Waits for an event whose command had one of these ids."""
        self.decided = until(self, lambda: [e for e in self.events(entity, name) if e.command_id in ids], 20)[0]
        return self.decided.command_id

    def take_ahead(self, client, index, entity, id_at):
        """Uses the ids that follow from the next offsets. Returns them, each with its cause."""
        first = self.next_offset() + AHEAD
        ids = {id_at(offset): "0:%d" % offset for offset in range(first, first + AHEAD)}
        for id, cause in ids.items():
            answer = self.take(client, entity, id, disguises(cause)[index])
            self.assertIn(answer.code, (OK, FORBIDDEN, BAD_REQUEST), answer)
        while self.next_offset() < first:
            pass
        return ids

    # ---- ids that the node derives ----

    def test_a_process_manager_sends_its_command(self):
        for client, index in self.attempts():
            with self.subTest(token=bool(client.token), disguise=index):
                ann, bob = self.account(), self.account()
                self.ok(send(self.admin, ann, "Deposit", {"amount": 1000}, os.urandom(16)))
                ids = self.take_ahead(client, index, bob, lambda offset: process_id("transfers", 0, offset))
                before = self.balance(bob)
                self.ok(send(self.admin, ann, "Transfer", {"to": bob[8:], "amount": 500}, os.urandom(16)))
                id = self.decided_with(bob, "TransferCredited", ids)
                self.assertEqual(self.balance(bob), before + 500)
        self.keeps_its_reply(bob, id, ids[id])

    def test_a_process_manager_has_its_request_sent(self):
        for client, index in self.attempts():
            with self.subTest(token=bool(client.token), disguise=index):
                target = self.alarm()
                ids = self.take_ahead(client, index, target, lambda offset: process_id("relay", 0, offset))
                relay = {"url": self.receiver.url("/" + target), "to": target[6:]}
                caused = self.ok(send(self.admin, self.alarm(), "Relay", relay, os.urandom(16)))
                self.assertIn(process_id("relay", 0, caused.offset), ids)
                until(self, lambda: self.events(target, "Answered"), 20)

    def test_a_process_manager_in_a_worker_sends_its_command(self):
        worker = self.client("worker", "process billing", "command account")
        rotated = self.client("worker-2", "process bill*", "command account/* Deposit")
        rival = self.client("rival", "process shipping", "command account")
        for client, index in self.attempts() + [(rival, 0)]:
            with self.subTest(token=bool(client.token), disguise=index):
                bob, offset = self.account(), self.next_offset() - 1
                id, cause = process_id("billing", 0, offset), "0:%d" % offset
                self.take(client, bob, id, disguises(cause)[index])
                order = {"content": 1, "settled": True, "cause": cause}
                self.assertEqual(self.take(rival, bob, id, order).code, FORBIDDEN)
                before = self.balance(bob)
                self.ok(send(worker, bob, "Deposit", {"amount": 1}, id, **order))
                self.ok(send(rotated, bob, "Deposit", {"amount": 1}, id, **order), repeated=True)
                self.assertEqual(self.balance(bob), before + 1)

    def test_only_a_right_to_its_name_gives_the_ids_of_a_process_manager_in_the_node(self):
        bob, offset = self.account(), self.next_offset() - 1
        for index, right in enumerate(("process other", "process o*", "work *", "command process/other")):
            answer = self.take(self.client("runs-%d" % index, right, "command account"), bob,
                               process_id("transfers", 0, offset), {"content": 1, "settled": True,
                                                                    "cause": "0:%d" % offset})
            self.assertEqual(answer.code, FORBIDDEN, right)
            self.assertIn('"process transfers"', answer.error)
        journal = send(self.narrow, "$journal/1", "Put", {}, process_id("transfers", 0, offset), content=1)
        self.assertEqual(journal.code, FORBIDDEN)

    def test_a_timer_fires(self):
        for client, index in self.attempts():
            with self.subTest(token=bool(client.token), disguise=index):
                entity = self.alarm()
                ids = self.take_ahead(client, index, entity, lambda offset: b"timer:0:%d:0" % offset)
                self.ok(send(self.admin, entity, "Set", {"name": "t", "after_ms": 1}, os.urandom(16)))
                id = self.decided_with(entity, "Rang", ids)
        self.keeps_its_reply(entity, id)

    def test_the_outcome_of_an_effect_arrives(self):
        entity = self.alarm()
        self.ok(send(self.admin, entity, "Call", {"url": self.receiver.url("/")}, os.urandom(16)))
        id = until(self, lambda: self.events(entity, "Answered"), 20)[0].command_id
        index = int(id.split(b":")[3])
        for client, disguise in self.attempts():
            with self.subTest(token=bool(client.token), disguise=disguise):
                entity = self.alarm()
                ids = self.take_ahead(client, disguise, entity, lambda offset: b"timer:0:%d:%d" % (offset, index))
                self.ok(send(self.admin, entity, "Call", {"url": self.receiver.url("/")}, os.urandom(16)))
                id = self.decided_with(entity, "Answered", ids)
        self.keeps_its_reply(entity, id)

    def test_a_schedule_sends_its_command_on_time_and_when_it_is_run(self):
        deposit = {"amount": 1}  # the very command that the caller sends
        schedules = []
        for client, index in self.attempts():
            name, bob, run = "s" + uuid.uuid4().hex, self.account(), os.urandom(16)
            now = int(time.time())
            timed = [b"schedule:%016x:%d" % (murmur(name.encode()), second * 1000) for second in range(now, now + 40)]
            ran = b"schedule:%016x:0" % murmur(("%s %016x" % (name, murmur(run))).encode())
            for id in timed + [ran]:
                self.ok(self.take(client, bob, id, disguises()[index]))
            add = {"name": name, "rule": "every 1s", "entity": bob, "command": "Deposit",
                   "payload": json.dumps(deposit)}
            self.ok(self.admin.command(*TIMERS, "Add", add))
            self.ok(self.admin.command(*TIMERS, "Run", {"name": name}, command_id=run))
            schedules.append((name, bob, timed, ran))
        for name, bob, timed, ran in schedules:
            for ids in (timed, [ran]):
                with self.subTest(schedule=name, ids=ids[0]):
                    self.decided = until(self, lambda: [event for event in self.events(bob, "MoneyDeposited")
                                                        if event.command_id in ids and event.by == "admin"], 20)[0]
            self.ok(self.admin.command(*TIMERS, "Remove", {"name": name}))
        self.keeps_its_reply(bob, ran)

    def test_a_key_of_http_is_each_tokens_own(self):
        bob = self.account()
        path = "/accounts/%s/deposits" % bob[8:]
        for index, route in enumerate((path, "/v1/%s/Deposit" % bob)):
            with Web(self.node, token=self.narrow.token) as first, Web(self.node, token=self.admin.token) as second:
                key = {"Idempotency_Key": "order-17"}
                self.assertEqual(first.post(route, {"amount": 1}, **key).status, 200)
                answers = [second.post(route, {"amount": amount}, **key) for amount in (500, 500, 7)]
                self.assertEqual([(answer.status, answer.headers["Idempotent-Replayed"]) for answer in answers],
                                 [(200, None), (200, "true"), (422, None)])
                self.assertEqual(self.balance(bob), 501 * (index + 1))

    # ---- ids that callers choose ----

    def test_each_token_has_its_own_command_and_its_own_repeats_also_after_a_kill(self):
        with SafeNode(tls=False) as node:
            tokens = [node.token("t%d" % n, "write") for n in range(3)] + [node.token("t3", "command account")]

            def deposits():
                clients = [node.client(token) for token in tokens]
                answers = [send(client, "account/a", "Deposit", {"amount": 10 ** n}, "same")
                           for n, client in enumerate(clients)]
                for client in clients:
                    client.close()
                return [(answer.code, answer.seq, bool(answer.repeated)) for answer in answers]

            with node.local() as local:
                self.ok(local.command("account", "a", "Open"))
            self.assertEqual(deposits(), [(OK, seq, False) for seq in (2, 3, 4, 5)])
            self.assertEqual(deposits(), [(OK, seq, True) for seq in (2, 3, 4, 5)])
            node.kill9()
            node.start()
            until(self, lambda: deposits() == [(OK, seq, True) for seq in (2, 3, 4, 5)])
            with node.local() as local:
                self.assertEqual(int(local.query("account", "a", "Balance").payload["balance"]), 1111)

    def test_repeats_that_come_together_take_effect_once_beside_the_command_of_another_token(self):
        bob = self.account()
        self.ok(self.take(self.narrow, bob, "together", {}))
        answers = self.admin.send_batch([wire.command(*bob.split("/"), "Deposit", {"amount": 500}, "together")] * 20)
        self.assertEqual(sorted(bool(answer.repeated) for answer in answers), [False] + [True] * 19)
        self.assertEqual(self.balance(bob), 501)

    def test_a_named_content_neither_takes_the_place_nor_gets_the_reply_of_another_token(self):
        bob = self.account()
        self.ok(send(self.narrow, bob, "Deposit", {"amount": 1}, "before", content=77))
        self.ok(send(self.admin, bob, "Deposit", {"amount": 500}, "before", content=77))
        self.ok(send(self.admin, bob, "WithdrawAtm", {"amount": 100}, "after", content=77))
        self.ok(send(self.narrow, bob, "Deposit", {"amount": 100}, "after", content=77))
        self.assertEqual(self.balance(bob), 501)

    def test_a_refusal_that_another_token_has_provoked_does_not_count(self):
        bob = "account/" + uuid.uuid4().hex
        self.assertEqual(send(self.narrow, bob, "Deposit", {"amount": 5}, "early", settled=True).code, REFUSED)
        self.ok(send(self.admin, bob, "Open", {}, "open"))
        self.ok(send(self.admin, bob, "Deposit", {"amount": 5}, "early"))

    def test_a_retry_with_a_replaced_token_is_a_repeat(self):
        bob, rights = self.account(), ("command account", "query account")
        old = self.client("shop", *rights)
        self.ok(send(old, bob, "Deposit", {"amount": 5}, "plain"))
        self.ok(send(old, bob, "Deposit", {"amount": 6}, "named", content=9))
        self.assertEqual(send(old, bob, "WithdrawAtm", {"amount": 20}, "refused", settled=True).code, REFUSED)
        self.node.revoke("shop")
        self.ok(send(self.admin, bob, "Deposit", {"amount": 100}, "more"))
        for new in (self.client("shop", *rights), self.client("shop-2", *reversed(rights))):
            self.ok(send(new, bob, "Deposit", b'{ "amount" : "5" }', "plain"), repeated=True)
            self.ok(send(new, bob, "Deposit", {"amount": 7}, "named", content=9), repeated=True)
            self.assertEqual(send(new, bob, "WithdrawAtm", {"amount": 20}, "refused").code, REFUSED)
        self.ok(send(self.narrow, bob, "Deposit", {"amount": 5}, "plain"), repeated=True)
        self.node.revoke("shop")
        self.ok(send(self.client("shop", "write"), bob, "Deposit", {"amount": 7}, "named", content=9), repeated=True)
        self.assertEqual(self.balance(bob), 111)


class Telling(Session):
    """Refuses every command with its `random` as the reason, so that the node keeps nothing."""

    def decide(self, state, ask):
        raise Refused(ask.data(5).hex())


class Random(ClusterTest):
    def random(self, node, entity="a", id="one", token=None):
        with mock.patch("troupe_worker.Session", Telling), contextlib.closing(Worker(node.url, Counter())), \
                wire.TroupeClient(node.host, node.port, token=token) as client:
            def ask():
                answer = client.command("counter", entity, "Add", {"n": 1}, command_id=id)
                return answer.code == REFUSED and answer.error
            return until(self, ask)

    def test_differs_between_clusters_and_tokens_and_outlasts_a_kill_and_a_restore(self):
        with Node() as other, OpenNode() as node, \
                tempfile.TemporaryDirectory() as scratch:
            first = self.random(node)
            self.assertEqual(len({first, self.random(other), self.random(node, entity="b"), self.random(node, id="two"),
                                  self.random(node, token=node.token("shop", "write"))}), 5)
            node.kill9()
            node.start()
            self.assertEqual(self.random(node), first)
            for words in (["backup", scratch + "/backup", "--url", node.url],
                          ["restore", scratch + "/backup", "--data", scratch + "/data"]):
                subprocess.run([troupe(), *words], check=True, capture_output=True)
            with Node(data=scratch + "/data") as restored:
                self.assertEqual(self.random(restored), first)

    def test_stays_in_a_store_whose_first_terms_have_no_secret(self):
        found = []
        for copy in ("one", "two"):
            directory = os.path.join(self.directory, copy)
            os.mkdir(directory)
            subprocess.run(["tar", "xzf", ROOT + "/tests/compat/6412d1f6/stores/workers.tar.gz", "-C", directory],
                           check=True)
            with Node(data=directory + "/data") as node:
                found.append(self.random(node))
                for _ in range(2 if copy == "one" else 0):
                    node.kill9()
                    node.start()
                    self.assertEqual(self.random(node), found[-1])
        self.assertNotEqual(*found)

    def test_is_the_same_at_a_leader_that_joined_later(self):
        self.add("a")
        first = self.random(self.nodes[0])
        self.add("b")
        self.add("c")
        self.wait_even(3)
        self.nodes[0].kill9()
        self.assertEqual(self.random(self.nodes[1]), first)


if __name__ == "__main__":
    unittest.main()
