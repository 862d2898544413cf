#!/usr/bin/env python3
"""What operators see of the runs of process managers: `troupe process`, the HTTP routes, alerts and metrics.

    python3 tests/integration/process_runs.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import os
import pty
import subprocess
import sys
import unittest
from datetime import datetime, timezone
from typing import Any, Iterator
from urllib.parse import quote

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
from cli import REFUSED, UNAVAILABLE, USAGE, Result, run_troupe  # noqa: E402
from node import ROOT, Node, let_the_clock_move, troupe, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from scrape import scrape  # noqa: E402
from troupe_worker import Counter, Worker  # noqa: E402
from web import Web  # noqa: E402


# For each order: its item, and the state of its run with a part of its reason.
STUCK = {
    "1001": ("declined", "running", "the bank refuses connections"),
    "1002": ("bug", "halted", "KeyError: 'vat_rate'"),
    "1003": ("changed", "halted", "differs"),
    "1004": ("bulky", "running", "no worker"),
    "1005": ("costly", "waiting", "Approved"),
    "1006": ("labelled", "running", "printer/hall"),
}


@contextlib.contextmanager
def shop(url: str, *name: str, env: dict[str, str] | None = None) -> Iterator[None]:
    """A worker of tests/fixtures/stuck/app.py. It is killed at the end."""
    env = dict(env or os.environ, PYTHONPATH=os.path.join(ROOT, "sdk", "python"))
    with subprocess.Popen([sys.executable, os.path.join(ROOT, "tests", "fixtures", "stuck", "app.py"), url, *name],
                          env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as worker:
        try:
            yield
        finally:
            worker.kill()


def consumer(web: Web, name: str = "checkout") -> dict[str, Any]:
    return next((one for one in web.get("/v1/status")["consumers"] if one["name"] == name), {})


def place(web: Web, id_: str, item: str) -> str:
    """Returns the position of the event."""
    seq = web.post("/v1/order/%s/Place" % id_, {"item": item})["sequenceNr"]
    return "%(shard)d:%(offset)d" % web.get("/v1/order/%s/events?from=%d" % (id_, seq))["events"][0]


def run_of(web: Web, id_: str) -> dict[str, Any]:
    return next(iter(web.get("/processes/runs?entity=order/" + id_)["runs"]), {"state": "", "reason": ""})


def declare(node: Node, type_: str) -> None:
    """Leaves a type whose worker has gone."""
    aggregate = Counter()
    aggregate.declaration = {"name": type_, "commands": [{"name": "Book"}], "events": [{"name": "Booked"}]}
    Worker(node.url, aggregate).close()


def get_stuck(test: unittest.TestCase, node: Node, web: Web) -> dict[str, str]:
    """Places the orders of STUCK, and order 1000, whose slow step uses up the limit. Returns their positions."""
    until(test, lambda: consumer(web).get("state") == "running")
    declare(node, "courier")
    positions = {"1000": place(web, "1000", "labelled")}
    until(test, lambda: any(op["name"] == "label" and op["attempts"]
                            for op in run_of(web, "1000").get("operations", [])))
    positions |= {id_: place(web, id_, item) for id_, (item, _, _) in STUCK.items()}
    for id_, (_, state, reason) in STUCK.items():
        until(test, lambda: (run := run_of(web, id_))["state"] == state and reason in run["reason"])
    until(test, lambda: [consumer(web)[name] for name in ("halted", "retrying", "waiting")] == [2, 2, 1])
    return positions


def on_terminal(url: str, *words: str) -> str:
    ours, theirs = pty.openpty()
    command = [troupe(), *words, "--url", url]
    with subprocess.Popen(command, stdout=theirs, stderr=theirs), open(ours, "rb", 0) as screen:
        os.close(theirs)
        shown = b""
        with contextlib.suppress(OSError):  # A terminal ends with EIO.
            while part := screen.read(4096):
                shown += part
    return shown.decode().replace("\r", "")


class Shop(unittest.TestCase):
    def setUp(self) -> None:
        self.node = self.enterContext(Node(args=["--shards", "4", "--examples", "no"]))
        self.web = self.enterContext(Web(self.node))
        self.worker = self.enterContext(contextlib.ExitStack())
        self.worker.enter_context(shop(self.node.url))
        until(self, lambda: consumer(self.web).get("state") == "running")

    def process(self, *words: str, code: int = 0) -> Result:
        result = run_troupe("process", *words, url=self.node.url)
        self.assertEqual(result.code, code, result.err)
        return result

    def ids(self, *words: str) -> list[str]:
        return sorted(run["id"] for run in self.process("runs", *words).lines)

    def alerts(self) -> list[str]:
        return [one["text"] for one in self.web.get("/v1/status").body.get("troubles", [])
                if one["kind"] == "process_stopped"]

    def test_a_run_that_differs_names_the_causes_and_the_log_does_not_offer_to_skip(self) -> None:
        position = place(self.web, "1", "changed")
        until(self, lambda: "differs" in run_of(self.web, "1")["reason"])
        self.assertRegex(run_of(self.web, "1")["reason"],
                         "now asks for .*code has changed.*random values or the clock.* in a step.*continue.*skip")
        until(self, lambda: any("random values or the clock" in alert for alert in self.alerts()))
        until(self, lambda: "troupe process runs checkout " + position in self.node.log())
        self.assertNotIn("process skip", self.node.log())

    def test_each_stuck_order_shows_why_and_can_be_helped(self) -> None:
        positions = get_stuck(self, self.node, self.web)
        self.assertEqual(self.ids(), sorted(positions))
        self.assertEqual(self.ids("checkout", "--state", "stuck"), ["1001", "1002", "1003", "1004"])
        self.assertEqual(self.ids("checkout", positions["1005"]), ["1005"])
        reserve, charge = self.process("runs", "--entity", "order/1001").answer["operations"]
        self.assertEqual((reserve["name"], reserve["state"], charge["name"]), ("Reserve", "ok", "charge"))
        self.assertGreater(charge["attempts"], 1)
        self.assertRegex(on_terminal(self.node.url, "process", "runs", "--entity", "order/1001"),
                         r"(?s)^checkout \d+:\d+  order/1001 event 1 \(Placed\)  running, stuck\n.*"
                         r"ok +command Reserve to stock/tea.*pending +step +charge, \d+ attempts.*refuses")

        self.assertRegex(on_terminal(self.node.url, "process", "runs"),
                         r"\ncheckout +\d+:\d+ +order/1001 +Placed +\S*stuck.*\n.*the bank refuses")

        alert, = self.alerts()
        self.assertIn("2 runs have halted and 2 runs are stalled", alert)
        self.assertIn("troupe process runs checkout --state stuck", alert)
        self.assertIn("runs: 2 halted, 2 retrying, 1 waiting", self.process("list").out)
        self.assertEqual([scrape(self.node).one("troupe_process_manager_runs_" + state, process="checkout")
                          for state in ("halted", "retrying", "waiting")], [2, 2, 1])

        # The oldest halted run has another cause than a difference.
        self.process("continue", "checkout", "all")
        self.process("result", "checkout", positions["1003"])
        self.assertEqual(self.process("skip", "checkout", positions["1002"]).err, "")
        for verb, position, notice in (("skip", "0:99999", "no run"), ("continue", "0:99999", "no unfinished run"),
                                       ("continue", positions["1002"], "no unfinished run")):
            self.assertIn("checkout has %s at %s" % (notice, position), self.process(verb, "checkout", position).err)
        until(self, lambda: any('is stalled at order/1001' in text and "charge" in text for text in self.alerts()))
        self.assertEqual(self.process("cancel", "checkout", positions["1001"]).answer["id"], "1001")
        self.process("skip", "checkout", positions["1004"])
        ended = self.process("result", "checkout", positions["1001"], code=REFUSED)
        self.assertEqual(ended.answer["state"], "cancelled")
        # A slow step, a used-up limit and a wait are left.
        until(self, lambda: self.ids() == ["1000", "1005", "1006"] and not self.alerts())

    def test_a_run_has_a_result_or_is_cancelled(self) -> None:
        approved, cancelled = place(self.web, "a", "costly"), place(self.web, "c", "costly")
        until(self, lambda: self.ids("--state", "waiting") == ["a", "c"])
        self.assertEqual(self.web.get("/processes/checkout/result?wait=1&event=" + approved).status, 504)
        self.assertIn("Approved", self.process("result", "checkout", approved, "--timeout", "1s", code=UNAVAILABLE).err)
        self.web.post("/v1/order/a/Approve", {})
        self.assertEqual(self.process("result", "checkout", approved).answer["result"], "charge-1")
        self.assertEqual(self.web.post("/processes/checkout/cancel?event=" + cancelled).status, 200)
        run, = self.web.get("/processes/checkout/result?wait=25s&event=" + cancelled)["runs"]
        self.assertEqual((run["state"], run["entity"], run["position"]), ("cancelled", "order/c", cancelled))
        self.assertEqual(self.web.get("/v1/order/c/events")["events"][-1]["data"], {"why": "cancelled"})
        self.assertIn(self.web.post("/processes/checkout/cancel?event=0:99999").status, (404, 409))
        self.process("cancel", "checkout", "0:99999", code=REFUSED)

    def paged(self, limit: int) -> list[tuple[str, str]]:
        found, after = [], None
        while after != "":
            page = self.web.get("/processes/runs?state=unfinished&limit=%d&after=%s" % (limit, quote(after or "")))
            self.assertLessEqual(len(page["runs"]), limit)
            found += [(run["process"], run["id"]) for run in page["runs"]]
            after = page["next"]
        return sorted(found)

    def test_pages_have_each_run_of_each_process_manager_once(self) -> None:
        self.enterContext(shop(self.node.url, "audit"))
        until(self, lambda: consumer(self.web, "audit").get("state") == "running")
        expected = sorted((name, "o%d" % i) for name in ("audit", "checkout") for i in range(23))
        for i in range(23):
            place(self.web, "o%d" % i, "costly")
        until(self, lambda: len(self.ids("--state", "waiting")) == len(expected))
        for limit in (1, 4, 7, 46, 1000):
            # A run that has just begun to wait may leave the node's memory between two pages, and is then in both.
            until(self, lambda: self.paged(limit) == expected)
        self.assertEqual(len(self.ids("--limit", "5")), 5)
        self.assertEqual(self.ids("audit", "--entity", "order/o7"), ["o7"])
        for wrong in ("after=x", "after=checkout/4/", "state=lost", "entity=order", "limit=1001", "event=1"):
            self.assertEqual(self.web.get("/processes/runs?" + wrong).status, 400, wrong)
        for words in (["chekout"], ["order/o7"], ["--state", "lost"], ["checkout", "7"]):
            self.process("runs", *words, code=USAGE)

    def test_events_without_a_handler_are_no_runs_while_no_worker_takes_them(self) -> None:
        self.enterContext(shop(self.node.url, "audit"))  # It goes on serving the orders.
        self.worker.close()
        until(self, lambda: [consumer(self.web, name).get("state") for name in ("checkout", "audit")]
              == ["no worker", "running"])
        self.web.post("/v1/order/a/Approve", {})
        place(self.web, "b", "plain")
        until(self, lambda: consumer(self.web)["lagEvents"] == 2)
        self.assertEqual((self.ids("checkout"), self.ids("checkout", "--entity", "order/a")), (["b"], []))

    def test_a_renamed_process_manager_raises_an_alert_until_it_is_started(self) -> None:
        self.process("result", "checkout", place(self.web, "old", "tea"))
        self.worker.close()
        until(self, lambda: consumer(self.web)["state"] == "no worker")
        self.enterContext(shop(self.node.url, "fulfil"))
        alert, = until(self, lambda: [text for text in self.alerts() if "fulfil" in text])
        self.process("start", "fulfil", code=USAGE)
        self.assertEqual(self.web.post("/processes/fulfil/start?from=now&after=checkout").status, 400)
        self.assertEqual(alert.rsplit(": ", 1)[1], "troupe process start fulfil --after checkout")
        self.process("start", "fulfil", "--after", "checkout")
        self.process("result", "fulfil", place(self.web, "new", "tea"))
        self.assertEqual(len(self.web.get("/v1/stock/tea/events")["events"]), 2)
        until(self, lambda: not [text for text in self.alerts() if "fulfil" in text])


class Permissions(unittest.TestCase):
    def test_the_permission_status_shows_numbers_but_no_text_of_users(self) -> None:
        node = self.enterContext(SafeNode(args=["--shards", "4", "--examples", "no"]))
        admin = node.token("admin", "admin")
        self.enterContext(shop(node.url, env=node.environment(admin)))
        web, watcher, operator = (self.enterContext(Web(node, token=token)) for token in (
            admin, node.token("watcher", "status"), node.token("operator", "process checkout")))
        until(self, lambda: consumer(web).get("state") == "running")
        position = place(web, "secret-order", "bug")
        until(self, lambda: consumer(watcher).get("halted") == 1)
        self.assertIn("vat_rate", str(web.get("/v1/status").body))
        self.assertNotRegex(str(watcher.get("/v1/status").body), "vat_rate|secret-order")
        for path in ("runs", "runs?process=checkout", "runs?entity=order/secret-order",
                     "checkout/result?event=" + position):
            self.assertEqual(watcher.get("/processes/" + path).status, 403, path)
        for right, status in (("events order/secret-order", 200), ("events order/other", 403)):
            with Web(node, token=node.token("reader%d" % status, right)) as reader:
                for query in ("entity=order/secret-order", "process=checkout&event=" + position):
                    self.assertEqual(reader.get("/processes/runs?" + query).status, status, (right, query))
                self.assertEqual(reader.get("/processes/runs?process=checkout").status, 403)
        self.assertEqual(operator.get("/processes/runs").status, 403)
        self.assertEqual(len(operator.get("/processes/runs?process=checkout")["runs"]), 1)


class FeedOfOneShard(unittest.TestCase):
    def test_starts_at_an_offset_or_at_a_time(self) -> None:
        with Node(args=["--shards", "4"]) as node, Web(node) as web:
            for id_ in "abcdef":
                web.post("/v1/account/%s/Open" % id_, {})
            for amount in range(1, 40):
                let_the_clock_move()
                web.post("/v1/account/a/Deposit", {"amount": amount})
            events = web.get("/v1/account/a/events")["events"]
            feed = "/v1/feed?shard=%d" % events[0]["shard"]
            for event in events[1:]:
                time = datetime.fromtimestamp(event["timeMs"] / 1000, timezone.utc).isoformat()[:-6] + "Z"
                # The node's clock ticks apart from this one, so two events can still have one time.
                earliest = next(one for one in events if one["timeMs"] >= event["timeMs"])
                for start, expected in ("&offset=%d" % event["offset"], event), ("&time=" + time, earliest):
                    if expected is not events[0]:  # Another account may have been opened in that millisecond.
                        self.assertEqual(web.get(feed + start + "&limit=1")["events"], [expected])
            first = web.get(feed + "&time=2001-01-01T00:00:00Z&type=account&id=a&limit=7")
            rest = web.get(feed + "&type=account&id=a&position=" + first["position"])
            self.assertEqual(first["events"] + rest["events"], events)
            self.assertEqual({event["shard"] for event in web.get(feed)["events"]}, {events[0]["shard"]})
            for late in ("&time=2999-01-01T00:00:00Z", "&offset=99999"):
                self.assertEqual(web.get(feed + late)["events"], [])
            for wrong in ("shard=4&offset=1", "shard=4", "offset=1", "shard=0&offset=1&position=end", "shard=x"):
                self.assertEqual(web.get("/v1/feed?" + wrong).status, 400, wrong)


if __name__ == "__main__":
    unittest.main()
