#!/usr/bin/env python3
"""Projections in a node, and troupe projection and troupe view. view_nodes.py is about crashes and
nodes with the view role only.

    python3 tests/integration/projections.py        TROUPED and TROUPE name the programs, else build/release
"""
import json
import os
import pty
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]

from cli import DONE, REFUSED, UNAVAILABLE, USAGE, OneNode, run_troupe, run_trouped  # noqa: E402
from node import ROOT, Node, let_the_clock_move, troupe, until  # noqa: E402
import troupe_client as t  # noqa: E402

SHARDS = 16


def place(answer):
    """Where a command's answer says its events are."""
    return "%d:%d" % (answer.shard, answer.offset)


class WithProjections(OneNode):
    """One node with the projections that are built in."""

    @classmethod
    def setUpClass(cls):
        cls.node = Node(args=["--roles", "write,view", *cls.arguments()])
        cls.client = t.TroupeClient(cls.node.host, cls.node.port)

    @classmethod
    def tearDownClass(cls):
        cls.client.close()
        super().tearDownClass()

    @classmethod
    def arguments(cls):
        return ["--shards", str(SHARDS)]

    def standing(self, name):
        return self.client.projection("status", projection=name)

    def open_account(self, name, amount=0):
        """The answer of its last command."""
        answer = self.client.command("account", name, "Open", {})
        if amount:
            answer = self.client.command("account", name, "Deposit", {"amount": amount})
        self.assertEqual(answer.code, t.OK)
        return answer

    def load(self, count, prefix):
        """Many accounts with one deposit of 1 each; the position of the feed behind them."""
        calls = [t.command("account", "%s-%d" % (prefix, i), name, body)
                 for i in range(count) for name, body in (("Open", {}), ("Deposit", {"amount": 1}))]
        for at in range(0, len(calls), 500):
            self.assertTrue(all(a.code == t.OK for a in self.client.send_batch(calls[at:at + 500])))
        return self.client.feed("end").position


class Views(WithProjections):
    def test_a_view_has_what_a_command_did(self):
        """Read your writes, 200 times."""
        self.open_account("mine")
        for balance in range(1, 201):
            sent = self.client.command("account", "mine", "Deposit", {"amount": 1})
            rows = self.client.view_page("account_list", "account", {"id": "mine"}, place(sent), 10000)["rows"]
            self.assertEqual((rows[0]["balance"], rows[0]["last_seq"]), (balance, balance + 1))

    def test_an_answer_says_where_the_view_is(self):
        sent = self.open_account("placed", 7)
        got = self.client.view_page("account_list", "account", {"id": "placed"}, place(sent), 10000)
        again = self.client.view_page("account_list", "account", {"id": "placed"}, got["position"], 10000)
        self.assertEqual(got["rows"], again["rows"])

    def test_a_position_that_is_not_reached_is_a_timeout(self):
        sent = self.open_account("future")
        self.client.view_page("account_list", "accounts", {}, place(sent), 30000)  # It has started.
        for timeout_ms in (100, 700):
            began = time.monotonic()
            with self.assertRaises(t.CallFailed) as caught:
                self.client.view_page("account_list", "accounts", {},
                                 "%d:%d" % (sent.shard, sent.offset + 10**6), timeout_ms)
            took = (time.monotonic() - began) * 1000
            self.assertEqual(caught.exception.answer.code, t.TIMEOUT)
            self.assertRegex(caught.exception.answer.error, r"the view is at %d:\d+ only" % sent.shard)
            self.assertGreaterEqual(took, timeout_ms - 5)

    def test_who_waits_holds_up_nobody(self):
        sent = self.open_account("others", 5)
        late = t.view("account_list", "accounts", {}, "%d:%d" % (sent.shard, sent.offset + 10**6), 6000)
        codes = []

        def wait():
            with t.TroupeClient(self.node.host, self.node.port, 30) as client:
                codes.extend(a.code for a in client.send_batch([late] * 20))

        threads = [threading.Thread(target=wait) for _ in range(30)]
        for thread in threads:
            thread.start()
        until(self, lambda: self.client.status()["rpc"]["messagesUnderWay"] > len(threads))
        served = 0
        while served < 100 and not codes:  # They wait for 6 s; a busy machine has less time for others.
            sent = self.client.command("account", "others", "Deposit", {"amount": 1})
            self.client.view_page("account_list", "account", {"id": "others"}, place(sent), 3000)
            served += 1
        self.assertGreater(served, 10, "they did not wait, or held up who did not")
        for thread in threads:
            thread.join()
        self.assertEqual(codes, [t.TIMEOUT] * 600)

    def test_what_is_not_known_is_named(self):
        for call, code, text in (
                (t.view("accounts", "account"), t.NOT_FOUND, "no projection \"accounts\" runs here; there are"),
                (t.view("account_list", "acount"), t.NOT_FOUND, "has no query \"acount\"; it has account, accounts"),
                (t.view("account_list", "account"), t.BAD_REQUEST, "needs the parameter id"),
                (t.view("account_list", "account", {"id": 5}), t.BAD_REQUEST, "parameter id: expected text"),
                (t.view("account_list", "account", {"id": "x", "y": 1}), t.BAD_REQUEST, "no parameter \"y\""),
                (t.view("account_list", "accounts", {}, "here"), t.BAD_REQUEST, "position: neither"),
                (t.view("account_list", "accounts", {}, "%d:1" % SHARDS), t.BAD_REQUEST, "position: neither"),
                (t.view("", ""), t.NOT_FOUND, "no projection"),
                (t.view("account_list", "accounts")._replace(payload=b"["), t.BAD_REQUEST, "a JSON object")):
            answer = self.client.send_batch([call])[0]
            self.assertEqual(answer.code, code, call)
            self.assertIn(text, answer.error)

    def test_through_the_command_line(self):
        sent = self.send("account/shell", "Open")
        sent = self.send("account/shell", "Deposit", {"amount": 12})
        at = "%d:%d" % (sent["shard"], sent["offset"])
        row = self.call("view", "account_list", "account", "id=shell", "--position", at).answer
        self.assertEqual((row["id"], row["balance"]), ("shell", 12))
        whole = self.call("view", "account_list", "account", '{"id":"shell"}', "--json").answer
        self.assertEqual(whole["rows"], [row])
        again = self.call("view", "account_list", "account", "id=shell", "--position", whole["position"]).answer
        self.assertEqual(again, row)
        self.assertEqual(len(self.call("view", "account_list", "accounts", "limit=1").lines), 1)
        late = self.call("view", "account_list", "accounts", "--position", "%d:999999999" % sent["shard"],
                         "--timeout", "0.5", code=UNAVAILABLE)
        self.assertRegex(late.err, r"timeout: the view is at %d:\d+ only" % sent["shard"])
        self.assertIn("expected NAME=VALUE", self.call("view", "account_list", "accounts", "x", code=USAGE).err)
        self.assertIn("twice", self.call("view", "account_list", "account", "id=a", "id=b", code=USAGE).err)
        self.assertIn("it has account", self.call("view", "account_list", "acount", code=USAGE).err)
        self.assertIn("expected a whole number",
                      self.call("view", "account_list", "accounts", "limit=x", code=USAGE).err)

    def test_the_browser_finds_an_event(self):
        sent = self.open_account("browsed", 3)
        rows = self.client.view_page("event_browser", "entity", {"type": "account", "id": "browsed"}, place(sent),
                                10000)["rows"]
        self.assertEqual([r["event"] for r in rows], ["AccountOpened", "MoneyDeposited"])


class Orders(WithProjections):
    def test_all_are_listed(self):
        lines = self.call("projection", "list").out.splitlines()
        self.assertRegex(lines[0], r"^PROJECTION +STATE +LAG EVENTS +LAG MS +EVENTS/S +PARKED +SHARDS +GEN$")
        named = [line.split()[0] for line in lines[1:] if not line.startswith(" ")]
        self.assertLessEqual({"bank_totals", "account_list", "transfers", "event_browser"}, set(named))
        self.assertLessEqual(max(map(len, lines)), 120)
        listed = self.call("projection", "list", "--json").answer["projections"]
        self.assertEqual([(p["name"], p["shardCount"]) for p in listed], [(name, SHARDS) for name in named])
        self.assertIn("instance", self.call("projection", "status", "bank_totals").out)

    def test_the_status_of_the_node_has_them(self):
        until(self, lambda: all(p["caughtUp"] for p in self.client.status()["projections"]))
        until(self, lambda: all((p["state"], p["lagEvents"], p["lagMs"]) == ("running", 0, 0)
                                for p in self.client.status()["projections"]))

    def test_paused_it_stays_where_it_is(self):
        self.open_account("before", 1)
        self.call("projection", "pause", "account_list")
        sent = self.open_account("meanwhile", 1)
        self.load(50, "paused")
        until(self, lambda: self.standing("account_list")["lagMs"] >= 200)
        standing = self.standing("account_list")
        self.assertEqual((standing["state"], standing["lagEvents"] >= 102), ("paused", True))
        short = until(self, lambda: [p for p in self.client.status()["projections"]
                                     if p["name"] == "account_list" and (p["lagEvents"] or 0) >= 102])
        self.assertEqual(short[0]["state"], "paused")
        self.assertEqual(self.client.view_page("account_list", "account", {"id": "meanwhile"})["rows"], [])
        self.assertRegex(self.call("projection", "list").out, r"account_list +paused +1\d\d ")
        self.call("projection", "resume", "account_list")
        rows = self.client.view_page("account_list", "account", {"id": "meanwhile"}, place(sent), 10000)["rows"]
        self.assertEqual(rows[0]["balance"], 1)
        until(self, lambda: self.standing("account_list")["lagEvents"] == 0)

    def test_reset_to_the_beginning_counts_once(self):
        end = self.load(100, "reset")
        before = self.client.view_page("bank_totals", "totals", {}, end, 20000)["rows"]
        self.call("projection", "reset", "bank_totals", "--to", "beginning")
        until(self, lambda: self.standing("bank_totals")["lagEvents"] == 0)
        self.assertEqual(self.client.view_page("bank_totals", "totals", {}, end, 20000)["rows"], before)

    def test_reset_to_a_place_and_a_time(self):
        self.open_account("early", 5)
        middle = self.client.feed("end").position
        let_the_clock_move()
        moment = time.time()
        let_the_clock_move()
        end = self.load(20, "later")
        self.client.view_page("account_list", "accounts", {}, end, 20000)
        stamp = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(moment)) + ".%03dZ" % (moment % 1 * 1000)
        for to in (middle, stamp):
            self.call("projection", "reset", "account_list", "--to", to, "--clear")
            until(self, lambda: self.standing("account_list")["lagEvents"] == 0)
            self.assertEqual(self.client.view_page("account_list", "account", {"id": "early"}, end, 20000)["rows"], [])
            rows = self.client.view_page("account_list", "account", {"id": "later-3"}, end, 20000)["rows"]
            self.assertEqual(rows[0]["balance"], 1)
        self.call("projection", "reset", "account_list", "--to", "beginning")
        self.assertEqual(len(self.client.view_page("account_list", "account", {"id": "early"}, end, 20000)["rows"]), 1)
        self.call("projection", "reset", "account_list", "--to", "end", "--keep")
        self.assertIn("needs --to", self.call("projection", "reset", "account_list", code=USAGE).err)
        self.assertIn("not both", self.call("projection", "reset", "account_list", "--to", "end", "--keep",
                                            "--clear", code=USAGE).err)
        self.assertIn("--to: expected", self.call("projection", "reset", "account_list", "--to", "soon",
                                                  code=USAGE).err)

    def test_a_rebuild_goes_on_beside_questions(self):
        end = self.load(3000, "rebuild")
        whole = self.client.view_page("bank_totals", "totals", {}, end, 60000)["rows"][0]
        seen, stop = [], threading.Event()

        def ask():
            with t.TroupeClient(self.node.host, self.node.port) as client:
                while not stop.is_set():
                    seen.append(client.view_page("bank_totals", "totals")["rows"][0]["events"])

        thread = threading.Thread(target=ask)
        thread.start()
        before = self.standing("bank_totals")["generation"]
        result = self.call("projection", "rebuild", "bank_totals", "--wait")
        stop.set()
        thread.join()
        self.assertIn("bank_totals: generation %d is live" % (before + 1), result.err)
        self.assertTrue(seen and min(seen) >= whole["events"], "the view was incomplete for a while")
        self.assertEqual(self.client.view_page("bank_totals", "totals", {}, end, 60000)["rows"][0], whole)
        self.call("projection", "swap-back", "bank_totals")
        until(self, lambda: self.standing("bank_totals")["generation"] == before)
        self.assertEqual(self.client.view_page("bank_totals", "totals", {}, end, 60000)["rows"][0], whole)

    def test_a_rebuild_on_a_terminal_has_a_bar_and_goes_on_without_us(self):
        self.load(2000, "bar")
        primary, secondary = pty.openpty()
        process = subprocess.Popen([troupe(), "projection", "rebuild", "event_browser", "--wait", "--url",
                                    self.node.url], stdout=subprocess.DEVNULL, stderr=secondary)
        os.close(secondary)
        shown = b""
        while b"events/s" not in shown and b"/s" not in shown:
            try:
                shown += os.read(primary, 4096)
            except OSError:
                break
        process.send_signal(signal.SIGINT)
        code = process.wait(30)
        try:
            shown += os.read(primary, 4096)
        except OSError:
            pass
        os.close(primary)
        if code == DONE:
            self.assertIn(b"is live", shown)  # it was faster than we were
            return
        self.assertEqual(code, 130)
        self.assertRegex(shown.decode(), r"\[[#.]{30}\] +\d+\.\d %, ")
        self.assertIn(b"the rebuild continues", shown)
        until(self, lambda: not isinstance(self.standing("event_browser")["rebuild"], dict))

    def test_what_cannot_be_done_is_said(self):
        for words, code, text in (
                (["pause", "nothing"], USAGE, "no projection \"nothing\" runs here; there are bank_totals"),
                (["skip", "bank_totals"], USAGE, "nothing to skip"),
                (["abort", "account_list"], USAGE, "not being rebuilt"),
                (["drop", "bank_totals"], USAGE, "or --all"),
                (["drop", "bank_totals", "1:2", "--all"], USAGE, "not both"),
                (["redrive", "bank_totals", "1"], USAGE, "expected SHARD:OFFSET"),
                (["puase", "bank_totals"], USAGE, "did you mean projection pause?"),
                (["pause"], USAGE, "projection pause needs NAME")):
            self.assertIn(text, self.call("projection", *words, code=code).err)
        with self.assertRaises(t.CallFailed) as caught:
            self.client.projection("dance", projection="bank_totals")
        self.assertEqual(caught.exception.answer.code, t.NOT_FOUND)

    def test_watched_it_is_shown_again(self):
        process = subprocess.Popen([troupe(), "projection", "list", "--watch", "--json", "--url", self.node.url],
                                   stdout=subprocess.PIPE, text=True)
        names = [[p["name"] for p in json.loads(process.stdout.readline())["projections"]] for _ in range(2)]
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(10), DONE)
        process.stdout.close()
        self.assertEqual(names[0], names[1])


class Poison(WithProjections):
    """Projections of a module that do not like some events (tests/fixtures/picky)."""

    @classmethod
    def arguments(cls):
        cls.directory = tempfile.TemporaryDirectory(prefix="troupe-test-")
        cls.addClassCleanup(cls.directory.cleanup)
        module = os.path.join(cls.directory.name, "picky.so")
        flags = subprocess.run(["pkg-config", "--cflags", "libprotobuf-c"], check=True, capture_output=True,
                               text=True).stdout
        subprocess.run(["cc", "-std=c11", "-D_GNU_SOURCE", "-Wall", "-O1", "-shared", "-fPIC", "-I",
                        os.path.join(ROOT, "proto", "include"), *shlex.split(flags), "-o", module,
                        os.path.join(ROOT, "tests", "fixtures", "picky", "picky.c")], check=True)
        os.chmod(module, 0o755)
        cls.lenient = os.path.join(cls.directory.name, "lenient")
        os.environ["PICKY_LENIENT"] = cls.lenient
        cls.addClassCleanup(os.environ.pop, "PICKY_LENIENT")
        return super().arguments() + ["--module", module, "--projection", "picky", "--projection", "strict"]

    def set_lenient(self, on):
        if on:
            open(self.lenient, "w").close()
        elif os.path.exists(self.lenient):
            os.remove(self.lenient)

    def ids(self, name, **parameters):
        return [r["id"] for r in self.client.view_page(name, "seen", parameters)["rows"]]

    def test_a_bad_event_is_parked_and_the_others_go_on(self):
        self.set_lenient(False)
        self.client.projection("drop", projection="picky", all=True)
        bad = self.open_account("bad-one")
        good = self.open_account("good-one", 1)
        until(self, lambda: self.standing("picky")["parked"] == 1)
        self.client.view_page("picky", "seen", {}, place(good), 20000)
        self.assertIn("good-one", self.ids("picky"))
        self.assertEqual(self.ids("picky", part=0.3), ["good-one"])
        line = self.call("view", "picky", "seen", "part=0.3").answer
        self.assertEqual(line["id"], "good-one")
        shown = self.call("projection", "parked", "picky").out
        self.assertIn("%s:0  account/bad-one  1  AccountOpened" % place(bad), shown)
        self.assertIn("bad-one is not liked", shown)
        again = self.call("projection", "redrive", "picky")
        self.assertEqual(again.out, "applied 0, failed 1\n")
        self.set_lenient(True)
        again = self.call("projection", "redrive", "picky", place(bad))
        self.assertEqual(again.out, "applied 1, failed 0\n")
        self.assertIn("bad-one", self.ids("picky"))
        self.assertEqual(self.standing("picky")["parked"], 0)

    def test_a_parked_event_is_dropped(self):
        self.set_lenient(False)
        self.client.projection("drop", projection="picky", all=True)
        one, two = self.open_account("bad-two"), self.open_account("bad-three")
        until(self, lambda: self.standing("picky")["parked"] == 2)
        self.assertIn("1 more", self.call("projection", "parked", "picky", "--limit", "1").out)
        self.assertEqual(self.call("projection", "drop", "picky", place(one)).out, "dropped 1\n")
        left = self.call("projection", "parked", "picky", "--json").answer
        self.assertEqual([(p["shard"], p["offset"]) for p in left["parked"]], [(two.shard, two.offset)])
        self.assertEqual(self.call("projection", "drop", "picky", "--all").out, "dropped 1\n")

    def test_a_strict_one_stops_until_told(self):
        self.set_lenient(False)
        bad = self.open_account("bad-strict")
        until(self, lambda: self.standing("strict")["state"] == "stopped")
        listed = self.call("projection", "list").out
        self.assertRegex(listed, r"strict +stopped")
        self.assertRegex(listed, r"\n  error: .*bad-.* is not liked")
        self.assertTrue(self.standing("strict")["lagEvents"] > 0 or bad)
        late = run_troupe("view", "strict", "seen", "--position", place(bad), "--timeout", "1s", url=self.node.url)
        self.assertIn("its projection has stopped", late.out + late.err)

        def skipped():  # those of other tests as well
            standing = self.standing("strict")
            if standing["state"] == "stopped":
                self.call("projection", "skip", "strict")
            return standing["state"] == "running" and standing["lagEvents"] == 0

        until(self, skipped)
        parked = self.client.projection("parked", "strict")["parked"]
        self.assertIn((bad.shard, bad.offset), [(p["shard"], p["offset"]) for p in parked])
        self.assertTrue(all(p["id"].startswith("bad") and p["id"] in p["error"] for p in parked), parked)
        self.assertNotIn("bad-strict", self.ids("strict"))


class Options(unittest.TestCase):
    def test_what_contradicts_itself_is_refused(self):
        with tempfile.TemporaryDirectory() as directory:
            for words, text in (
                    (["--roles", "reader"], "roles: expected write, view or effects"),
                    (["--roles", "view"], "with --feed"),
                    (["--roles", "view", "--feed", "tcp://127.0.0.1:1", "--projection", "none"], "cannot be used"),
                    (["--roles", "view", "--feed", "nonsense"], "feed: \"nonsense\" is not a URL"),
                    (["--roles", "view", "--feed", "tcp://127.0.0.1:1", "--join", "tcp://127.0.0.1:1"],
                     "join: cannot be used"),
                    (["--roles", "write", "--feed", "tcp://127.0.0.1:1"], "lacks the view role"),
                    (["--view", "oracle:x"], "view: expected sqlite:DIR or postgresql://")):
                result = run_trouped("--data", directory + "/d", "--rpc", "tcp://127.0.0.1:0", *words)
                self.assertEqual((result.code, text in result.err), (2, True), result.err)
            result = run_trouped("--data", directory + "/d", "--rpc", "tcp://127.0.0.1:0", "--projection", "bank_totls")
            self.assertEqual(result.code, 1)
            self.assertIn("has a projection called \"bank_totls\"", result.err)
            self.assertIn("did you mean bank_totals?", result.err)
            self.assertFalse(os.path.exists(directory + "/d"))

    def test_without_the_view_role_questions_go_elsewhere(self):
        with Node(args=["--roles", "write"]) as node, t.TroupeClient(node.host, node.port) as client:
            answer = client.send_batch([t.view("account_list", "accounts")])[0]
            self.assertEqual((answer.code, answer.error), (
                t.UNAVAILABLE, "this node has the write role only; use a node with the view role (--roles write,view)"))
            self.assertIn('no worker has the projection "typo"',
                          run_troupe("projection", "abort", "typo", url=node.url).err)
            self.assertNotIn("projections", client.status())
            self.assertFalse(os.path.exists(os.path.join(node.data, "views")))

    def test_one_projection_or_none(self):
        with Node(args=["--projection", "bank_totals"]) as node, t.TroupeClient(node.host, node.port) as client:
            self.assertEqual([p["name"] for p in client.projection()["projections"]], ["bank_totals"])
        with Node(args=["--projection", "none"]) as node:
            self.assertIn("no projections are running", run_troupe("projection", "list", url=node.url).out)
            self.assertEqual(run_troupe("projection", "list", "--json", url=node.url).answer, {"projections": []})


if __name__ == "__main__":
    unittest.main()
