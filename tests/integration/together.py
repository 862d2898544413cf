#!/usr/bin/env python3
"""Commands that are sent together, over the wire, over HTTP and from the command line (docs/together.md)."""
import collections
import itertools
import json
import os
import random
import sys
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
import unpacked  # noqa: E402
from cli import DONE, REFUSED, USAGE, run_troupe  # noqa: E402
from command_ids import murmur  # noqa: E402
from node import Node, until  # noqa: E402
from safe import SafeNode, wire  # noqa: E402
from web import Web  # noqa: E402

ids = ("a%05d" % n for n in itertools.count())


def part(id, name, expected=None, type="account", **fields):
    return wire.command(type, id, name, fields, expected=expected)._replace(command_id=b"")


def transfer(source, target, amount):
    return part(source, "WithdrawAtm", amount=amount), part(target, "Deposit", amount=amount)


def call_of(parts, command_id=None, timeout_ms=0):
    batch = b"".join(wire.encode_call(one, 0) for one in parts)
    return wire.command(parts[0].type, parts[0].id, "$Together", batch, command_id, json=False, timeout_ms=timeout_ms)


def together(client, parts, **options):
    """Returns the response, and the responses of the parts by their index."""
    answer, = client.send_batch([call_of(parts, **options)])
    return answer, {one.call_id: one for one in wire.decode_answers(answer.payload)}


def accounts(client, *balances, names=None):
    names = names or [next(ids) for _ in balances]
    for name, balance in zip(names, balances):
        client.command("account", name, "Open")
        client.command("account", name, "Deposit", {"amount": balance})
    return names


def balances(client, names, **options):
    return [client.query("account", name, "Balance", **options).payload["balance"] for name in names]


def total(client, name):
    return sum(thread["together"][name] for thread in client.status()["threads"])


class OneNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node(args=["--shards", "4", "--snapshot-every", "3", "--threads", "2"]))

    def setUp(self):
        self.client = self.enterContext(wire.RetryingClient(self.node.url))

    def test_each_part_has_its_response_in_the_order_of_the_call(self):
        names = accounts(self.client, *range(10, 90, 10))[::-1]
        answer, parts = together(self.client, [part(name, "Deposit", amount=1) for name in names], command_id="eight")
        self.assertEqual((answer.code, answer.events), (wire.OK, 8))
        self.assertEqual([json.loads(parts[i].payload)["balance"] for i in range(8)], list(range(81, 1, -10)))
        shown = [run_troupe("events", "account/" + name, url=self.node.url).lines for name in names]
        self.assertEqual([(events[-1]["shard"], events[-1]["offset"]) for events in shown],
                         [(parts[i].shard, parts[i].offset) for i in range(8)])
        self.assertEqual({(events[-1]["together"], events[-1]["togetherEvents"], events[-1]["commandId"])
                          for events in shown}, {(shown[0][-1]["together"], 8, "eight")})
        self.assertNotIn("together", shown[0][0])

    def test_the_parts_of_one_shard_share_their_sync(self):
        client = self.enterContext(wire.RetryingClient(self.enterContext(Node(args=["--shards", "1"])).url))
        names = accounts(client, 200, 1)
        before = client.status()["store"]["syncs"]
        for _ in range(100):
            together(client, transfer(*names, 1))
        self.assertLess(client.status()["store"]["syncs"] - before, 300)
        self.assertEqual(balances(client, names), [100, 101])

    def test_a_failure_in_any_place_changes_nothing_and_names_its_part(self):
        failures = [(wire.REFUSED, "WithdrawAtm", {"amount": 11}), (wire.CONFLICT, "Deposit", {"expected": 7}),
                    (wire.NOT_FOUND, "Dposit", {}), (wire.BAD_REQUEST, "Deposit", {"amount": "much"})]
        names = accounts(self.client, 10, 10, 10)
        for (code, name, fields), at in itertools.product(failures, range(3)):
            with self.subTest(name=name, at=at):
                sent = [part(id, "Deposit", amount=1) for id in reversed(names)]
                sent[at] = part(sent[at].id, name, **fields)
                answer, parts = together(self.client, sent)
                self.assertEqual((answer.code, list(parts), parts[at].error), (code, [at], answer.error))
                self.assertEqual(balances(self.client, names), [10, 10, 10])

    def test_a_retry_gets_the_first_responses_also_after_a_kill(self):
        a, b, c = accounts(self.client, 10, 20, 30)
        sent = [*transfer(c, a, 5), part(b, "Deposit", amount=1)]
        _, first = together(self.client, sent, command_id="once")
        self.client.command("account", c, "Deposit", {"amount": 100})
        self.node.kill9()
        self.node.start()
        answer, again = together(self.client, sent, command_id="once")
        self.assertTrue(answer.repeated)
        self.assertEqual({i: one._replace(repeated=False) for i, one in again.items()}, first)
        self.assertEqual(balances(self.client, [a, b, c]), [15, 21, 125])
        for other in (transfer(c, a, 5), [*transfer(c, a, 6), sent[2]]):
            self.assertIn("used before", together(self.client, other, command_id="once")[0].error)
        self.assertIn("used before", self.client.command("account", a, "Deposit", {"amount": 5}, "once").error)

    def test_a_refusal_is_remembered_only_if_the_call_asks_for_it(self):
        a, b = accounts(self.client, 10, 10)

        def send(id, settled):
            body = next(wire.fields(wire.encode_call(call_of(transfer(b, a, 50), id), 1)))[1]
            link = wire.Link(self.node.host, self.node.port)
            self.addCleanup(link.close)
            return wire.decode_answers(link.ask(wire.chunk(1, body + wire.number(15, settled))))[0]

        first = [send("kept", True), send("anew", False)]
        self.assertEqual([one.code for one in first], [wire.REFUSED] * 2)
        self.client.command("account", b, "Deposit", {"amount": 90})
        kept = send("kept", True)
        self.assertEqual((kept.code, kept.error, kept.repeated), (wire.REFUSED, first[0].error, True))
        self.assertEqual(send("anew", False).code, wire.OK)
        self.assertEqual(balances(self.client, [a, b]), [60, 50])

    def test_a_malformed_call_is_rejected_as_a_whole(self):
        a, b = accounts(self.client, 10, 10)
        good = part(a, "Deposit", amount=1)
        for parts, code, words in [
                ([good], wire.BAD_REQUEST, "at least 2"),
                ([part(str(i), "Open") for i in range(9)], wire.BAD_REQUEST, "at most 8"),
                ([good, part(b, "Open"), good], wire.BAD_REQUEST, "parts 0 and 2 are for the same entity"),
                ([good, part("b c", "Open")], wire.BAD_REQUEST, "part 1: field id"),
                ([good, part(b, "$Delete")], wire.BAD_REQUEST, "part 1: field name"),
                ([good, part("cluster", "Upgrade", type="cluster")], wire.BAD_REQUEST, "part 1: field type"),
                ([good, part(b, "Open", type="acount")], wire.NOT_FOUND, '"acount"'),
                ([good, wire.command("account", b, "Open")], wire.BAD_REQUEST, "its own command id"),
                ([good, part(b, "Deposit", ref="x" * 140_000)], wire.TOO_LARGE, "131072")]:
            answer, _ = together(self.client, parts)
            self.assertEqual(answer.code, code, answer)
            self.assertIn(words, answer.error)
        self.assertIn("only nodes", self.client.command("account", a, "$Part").error)
        self.assertEqual(balances(self.client, [a, b]), [10, 10])

    def test_calls_in_opposite_directions_all_end_and_leave_no_rows(self):
        names = accounts(self.client, 50, 50, 50, 50)
        draw = random.Random(1)
        sent = [(*draw.sample(names, 2), draw.randint(1, 40)) for _ in range(400)]
        answers = self.client.send_batch([call_of(transfer(*one)) for one in sent])
        self.assertEqual({answer.code for answer in answers}, {wire.OK, wire.REFUSED})
        expected = collections.Counter(dict.fromkeys(names, 50))
        for (source, target, amount), answer in zip(sent, answers):
            expected.update({source: -amount, target: amount} if answer.code == wire.OK else {})
        self.assertEqual(balances(self.client, names), [expected[name] for name in names])
        until(self, lambda: total(self.client, "locked") + total(self.client, "verdicts") == 0)
        self.node.restart()
        self.assertEqual(balances(self.client, names), [expected[name] for name in names])

    def test_deleting_an_entity_reaches_its_prepared_events_and_its_reply(self):
        for gone, kept in (sorted(accounts(self.client, 10, 10), reverse=order) for order in (False, True)):
            mark = "mark-" + os.urandom(8).hex()
            sent = [part(gone, "Deposit", amount=1, ref=mark), part(kept, "Deposit", amount=1)]
            together(self.client, sent, command_id="marked")
            self.assertIn(mark, unpacked.found([mark], self.node.data))
            for words in (["delete", "account/" + gone, "--why", "a test"], ["sweep", "--now"]):
                self.assertEqual(run_troupe(*words, url=self.node.url).code, DONE)
            self.assertEqual(unpacked.found([mark], self.node.data), {})
            self.assertIn(together(self.client, sent, command_id="marked")[0].code, (wire.GONE, wire.NOT_FOUND))
            self.assertEqual(balances(self.client, [kept]), [11])

    def test_over_http(self):
        a, b = accounts(self.client, 10, 10)
        web = self.enterContext(Web(self.node))

        def post(amount, expected=None, **headers):
            return web.post("/v1/together", {"parts": [
                {"type": "account", "id": b, "command": "WithdrawAtm", "payload": {"amount": amount}},
                {"type": "account", "id": a, "command": "Deposit", "payload": {"amount": amount, "ref": 'x",}]'},
                 "expected": expected}]}, **headers)

        done = post(4, 2, Idempotency_Key="k", Troupe_Metadata='{"user":"ann"}')
        self.assertEqual([(one["sequenceNr"], one["reply"]["balance"]) for one in done["parts"]], [(3, 6), (3, 14)])
        self.assertEqual(done.headers["X-Position"], "account|%s:3,account|%s:3" % (b, a))
        self.assertEqual(post(4, 2, Idempotency_Key="k").body, done.body)
        self.assertEqual(web.get("/v1/account/%s/events?from=3" % b)["events"][0]["metadata"], {"user": "ann"})
        self.assertEqual([(said.status, said["part"]) for said in (post(7), post(1, 2), post("much"))],
                         [(422, 0), (409, 1), (400, 1)])
        self.assertEqual(post(1, Idempotency_Key="k").status, 422)
        opens = {"type": "account", "id": "x", "command": "Open"}
        for body, field in [({}, "parts"), ({"parts": [opens]}, "parts"), ({"parts": [opens] * 9}, "parts"),
                            ({"part": []}, "part"), ({"parts": [opens, 1]}, "parts[1]"),
                            ({"parts": [opens, dict(opens, id=7)]}, "parts[1].id"),
                            ({"parts": [dict(opens, expect=1), opens]}, "parts[0].expect"),
                            ({"parts": [dict(opens, payload=[]), opens]}, "parts[0].payload"),
                            ({"parts": [{"type": "account", "id": "x"}, opens]}, "parts[0].command")]:
            said = web.post("/v1/together", "\ufeff" + json.dumps(body, indent=2))
            self.assertEqual((said.status, said["field"]), (400, field), said)

    def test_from_the_command_line(self):
        a, b = ("account/" + name for name in accounts(self.client, 10, 10))

        def send(*words, code=DONE):
            result = run_troupe("send", *words, url=self.node.url)
            self.assertEqual(result.code, code, result.out + result.err)
            return result

        words = b, "WithdrawAtm", '{"amount": 6}', "+", a, "Deposit", '{"amount": 6}'
        self.assertEqual([(line["entity"], line["reply"]["balance"]) for line in send(*words).lines], [(b, 4), (a, 16)])
        self.assertEqual(send(*words, code=REFUSED).answer["entity"], b)
        conflict = send(*words, "expect=2", code=REFUSED).answer
        self.assertEqual((conflict["entity"], conflict["seq"], conflict["expected"]), (a, 3, 2))
        self.assertIn("Dposit of " + a, send(*words[:5], "Dposit", code=USAGE).err)
        self.assertIn("each command needs", send(*words, "+", code=USAGE).err)
        self.assertIn('send: unexpected argument "more"', send(*words[:3], "more", code=USAGE).err)
        self.assertIn("join several commands with +", send(*words[:3], *words[4:], code=USAGE).err)

    def test_a_restore_to_any_record_has_both_parts_or_neither(self):
        with Node(args=["--shards", "4"]) as node, wire.RetryingClient(node.url) as client, \
                tempfile.TemporaryDirectory(prefix="troupe-test-") as directory:
            names = accounts(client, *[1000] * 8)
            draw, busy = random.Random(2), threading.Event()

            def load():
                with wire.RetryingClient(node.url) as own:
                    while not busy.is_set():
                        own.send_batch([call_of(transfer(*draw.sample(names, 2), 1)) for _ in range(16)])

            with ThreadPoolExecutor(1) as pool:
                running = pool.submit(load)
                try:
                    until(self, lambda: total(client, "committed") > 200)
                    self.assertEqual(run_troupe("backup", directory + "/backup", url=node.url).code, DONE)
                finally:
                    busy.set()
                running.result()
            events = [one for one in run_troupe("feed", url=node.url).lines if "together" in one]
            events.sort(key=lambda one: one["timeMs"])
            for n, event in enumerate([*draw.sample(events[:300], 4), None]):
                data = "%s/%d" % (directory, n)
                point = ["--at", "%d:%d" % (event["shard"], event["offset"])] if event else []
                result = run_troupe("restore", directory + "/backup", "--data", data, *point)
                self.assertEqual(result.code, DONE, result.err)
                with Node(data) as restored, wire.RetryingClient(restored.url) as reader:
                    until(self, lambda: total(reader, "locked") == 0)
                    self.assertEqual(sum(balances(reader, names)), 8000)


class Permissions(unittest.TestCase):
    def test_each_part_needs_its_own(self):
        permissions = "command account/a* Deposit", "command account/b WithdrawAtm"
        with SafeNode() as node, node.client(node.token("admin", "admin")) as admin, \
                node.client(node.token("teller", *permissions)) as teller:
            accounts(admin, 10, 10, names=["a", "b"])
            self.assertEqual(together(teller, transfer("b", "a", 1))[0].code, wire.OK)
            deposits = [part("a", "Deposit", amount=1), part("b", "Deposit", amount=1)]
            for parts, lacks in ((transfer("a", "b", 1), "account/a WithdrawAtm"), (deposits, "account/b Deposit")):
                answer, _ = together(teller, parts)
                self.assertEqual(answer.code, wire.FORBIDDEN)
                self.assertIn(lacks, answer.error)
            self.assertEqual([admin.events("account", name).events[-1].by for name in "ab"], ["teller"] * 2)


class AShardThatIsAway(cluster.ClusterTest):
    def setUp(self):
        """Each shard has one replica. `near` and `other` are with the coordinator, and `far` is not."""
        super().setUp()
        self.add("n1", args=["--replication", "1"])
        self.add("n3")  # with one shard thread
        leaders = [group["leader"] for group in self.wait_even(2, copies=1)["groups"]]
        self.stays, self.goes = self.nodes[::1 if leaders[-1] == 1 else -1]
        self.client = self.enterContext(wire.RetryingClient(self.stays.url))

        def find(stays):
            name = next(name for name in ids if (leaders[self.shard_of(name)] == leaders[-1]) == stays)
            return accounts(self.client, 10, names=[name])[0]

        self.near, self.other, self.far = find(True), find(True), find(False)

    def shard_of(self, name):
        return murmur(b"account|" + name.encode()) % cluster.SHARDS

    def test_the_lock_is_shown_survives_a_kill_and_ends_when_the_shard_is_back(self):
        sent, waits = transfer(self.near, self.far, 4), "waits for shard %d" % self.shard_of(self.far)
        self.goes.kill9()
        with wire.TroupeClient(self.stays.host, self.stays.port) as once:
            answer, _ = together(once, sent, command_id="slow", timeout_ms=500)
        self.assertEqual(answer.code, wire.TIMEOUT)
        self.assertIn(waits, answer.error)
        self.stays.kill9()
        self.stays.start()
        self.assertEqual(balances(self.client, [self.near], stale=True), [10])
        alert = until(self, lambda: [one["text"] for one in self.client.status().get("troubles", [])
                                     if one["kind"] == "entities_locked"])[0]
        self.assertIn("account/%s %s" % (self.near, waits), alert)
        with wire.TroupeClient(self.stays.host, self.stays.port) as once, Web(self.stays) as web:
            for call in (wire.query("account", self.near, "Balance", timeout_ms=300),
                         wire.command("account", self.near, "Deposit", {"amount": 1}, timeout_ms=300),
                         wire.query("account", self.near, "", timeout_ms=300)._replace(kind=wire.STATE)):
                answer, = once.send_batch([call])
                self.assertEqual(answer.code, wire.UNAVAILABLE)
                self.assertIn(waits, answer.error)
            self.assertIn("cannot be reached", together(once, transfer(self.other, self.far, 1))[0].error)
            self.assertEqual(balances(once, [self.other]), [10])
            web.request("GET", "/health/live")
            web.connection.request("GET", "/metrics")
            self.assertIn("\ntroupe_entities_locked 1\n", web.connection.getresponse().read().decode())
        self.goes.start()
        self.assertTrue(together(self.client, sent, command_id="slow")[0].repeated)
        self.assertEqual(balances(self.client, [self.near, self.far]), [6, 14])

    def test_a_recovery_names_the_parts_that_have_lost_another(self):
        together(self.client, transfer(self.near, self.other, 1))
        together(self.client, transfer(self.near, self.far, 1))
        for node in self.nodes:
            node.terminate()
        torn = run_troupe("cluster", "recover", self.stays.data, "--accept-loss").answer["torn"]
        self.assertEqual([(one["entity"], one["seq"], one["lostInShard"]) for one in torn],
                         [("account/" + self.near, 4, self.shard_of(self.far))])


if __name__ == "__main__":
    unittest.main()
