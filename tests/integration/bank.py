#!/usr/bin/env python3
"""The account register and the groceries over HTTP.

The ledger workload of tests/fixtures/apps is played by one client and by 64 at once; answers, balances
and ledgers are those of summary.json there.
"""

import http.client
import json
import os
import sys
import threading
import time
import unittest
import uuid

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from calc import CLIENTS, digest, summary, workload  # noqa: E402
from node import Node, until  # noqa: E402

WITH_VIEWS = ["--roles", "write,view"]
CYCLE = ["CarDrivenToMarket", "GroceriesPickedUp", "CarDrivenHome", "GroceriesPutAway"]


class Browser:
    """Requests of one client, which finds the node again after it was started anew."""

    def __init__(self, node):
        self.node, self.connection = node, None

    def once(self, method, path, body=None, headers=None):
        """(status, body, headers); OSError when there was no answer."""
        try:
            if self.connection is None:
                self.connection = http.client.HTTPConnection(*self.node.http, timeout=30)
            self.connection.request(method, path, None if body is None else json.dumps(body),
                                    {"Content-Type": "application/json", **(headers or {})})
            response = self.connection.getresponse()
            text = response.read()
            return response.status, json.loads(text), response.headers
        except (OSError, http.client.HTTPException, AssertionError) as error:
            self.close()
            raise OSError(repr(error)) from error

    def ask(self, method, path, body=None, headers=None):
        """(status, body). What got no answer, or 503 or 504, is repeated: with the same key, it counts once."""
        headers = {"Idempotency-Key": str(uuid.uuid4()), **(headers or {})}
        end = time.monotonic() + 60
        while True:
            try:
                status, got, _ = self.once(method, path, body, headers)
                if status not in (503, 504):
                    return status, got
            except OSError as error:
                got = error
            if time.monotonic() > end:
                raise TimeoutError("%s %s: %s" % (method, path, got))
            time.sleep(.01)

    def close(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None


def in_parallel(node, count, work):
    """work(browser, number) in so many threads; what went wrong, as text."""
    failures = []

    def run(number):
        browser = Browser(node)
        try:
            work(browser, number)
        except Exception as error:  # a thread's exception must fail the test
            failures.append(repr(error))
        finally:
            browser.close()

    threads = [threading.Thread(target=run, args=(number,)) for number in range(count)]
    for thread in threads:
        thread.start()
    return threads, failures


def wait_transfer(browser, transfer):
    """How it ended."""
    end = time.monotonic() + 30
    while time.monotonic() < end:
        status, got = browser.ask("GET", "/transfers/" + transfer)
        if status == 200 and got["state"] != "pending":
            return got["state"]
    raise TimeoutError("transfer %s goes on" % transfer)


class BankTest(unittest.TestCase):
    def setUp(self):
        self.node = Node(args=WITH_VIEWS)
        self.addCleanup(self.node.close)
        self.browser = Browser(self.node)
        self.addCleanup(self.browser.close)

    def ask(self, *words):
        return self.browser.ask(*words)

    def opened(self):
        status, got = self.ask("POST", "/accounts")
        self.assertEqual(status, 201)
        return got["accountId"]

    def test_the_article(self):
        account = self.opened()
        path = "/accounts/" + account
        self.assertEqual(self.ask("POST", path + "/deposits", {"amount": 1000000, "ref": "salary"}),
                         (200, {"balance": 1000000, "sequenceNr": 2}))
        self.assertEqual(self.ask("POST", path + "/checks", {"number": 1, "amount": 400000}),
                         (200, {"balance": 600000, "sequenceNr": 3}))
        self.assertEqual(self.ask("POST", path + "/withdrawals", {"amount": 20000}),
                         (200, {"balance": 580000, "sequenceNr": 4}))
        self.assertEqual(self.ask("POST", path + "/withdrawals", {"amount": 580001}),
                         (422, {"error": "insufficient funds", "balance": 580000}))
        self.assertEqual(self.ask("GET", path),
                         (200, {"accountId": account, "balance": 580000, "sequenceNr": 4}))
        status, ledger = self.ask("GET", path + "/ledger?from=3", None,
                                  {"X-Position": "account|%s:4" % account})
        self.assertEqual((status, [(e["kind"], e["delta"], e["balance"]) for e in ledger]),
                         (200, [("check", -400000, 600000), ("atm", -20000, 580000)]))
        self.assertEqual(self.ask("GET", "/accounts/nobody")[0], 404)

    def test_what_is_missing_is_named(self):
        path = "/accounts/" + self.opened()
        for route, body, field in ((path + "/deposits", {"ref": "x"}, "amount"), (path + "/checks", {"number": 1}, "amount"),
                                   (path + "/withdrawals", {"amount": None}, "amount"),
                                   ("/transfers", {"to": "a", "amount": 1}, "from"),
                                   ("/transfers", {"from": "a", "amount": 1}, "to"),
                                   ("/transfers", {"from": "a", "to": "b"}, "amount"),
                                   ("/households/h/pickups", {"items": ["milk"]}, "shop")):
            status, got = self.ask("POST", route, body)
            self.assertEqual((status, got.get("field")), (400, field), (route, body, got))

    def test_a_total_that_lacks_events_says_so(self):
        """Two accounts may have more together than a number holds."""
        for _ in range(2):
            status, answer = self.ask("POST", "/accounts/%s/deposits" % self.opened(), {"amount": 2**63 - 1})
            self.assertEqual(status, 200, answer)
        until(self, lambda: self.browser.once("GET", "/bank")[2]["X-Parked"] == "1")
        self.assertIsNone(self.browser.once("GET", "/health/live")[2]["X-Parked"])

    def test_transfers_arrive_or_come_back(self):
        source, target = self.opened(), self.opened()
        self.ask("POST", "/accounts/%s/deposits" % source, {"amount": 1000})
        for to, state, balances in ((target, "done", [900, 100]), ("nobody", "reverted", [900, 100])):
            status, got = self.ask("POST", "/transfers", {"from": source, "to": to, "amount": 100})
            self.assertEqual(status, 202)
            self.assertEqual(wait_transfer(self.browser, got["transferId"]), state)
            self.assertEqual([self.ask("GET", "/accounts/" + a)[1]["balance"] for a in (source, target)],
                             balances)
        self.assertEqual(self.ask("POST", "/transfers", {"from": source, "to": source, "amount": 1}),
                         (422, {"error": "same account", "balance": 900}))
        self.assertEqual(self.ask("POST", "/transfers", {"from": source, "to": target, "amount": 901}),
                         (422, {"error": "insufficient funds", "balance": 900}))
        self.assertEqual(self.ask("POST", "/transfers", {"from": source, "to": target, "amount": 0})[0], 400)
        until(self, lambda: self.ask("GET", "/bank") == (200, {"total": 1000, "accounts": 2, "inFlight": 0}))


class Ledger:
    """Plays the workload: requests of one account in their order, others at once."""

    def __init__(self, test, node):
        self.test, self.node = test, node
        self.requests = workload("ledger")
        self.ids, self.accepted, self.refused = {}, 0, 0
        self.turn = threading.Lock()
        self.next, latest = 0, {}
        for request in self.requests:
            accounts = {request["h"], request.get("to", request["h"])}
            request["after"] = [latest[account] for account in accounts if account in latest]
            request["done"] = threading.Event()
            latest.update(dict.fromkeys(accounts, request["done"]))

    def play(self, browser, _=0):
        while True:
            with self.turn:
                if self.next == len(self.requests):
                    return
                request = self.requests[self.next]
                self.next += 1
            if not all(before.wait(120) for before in request["after"]):
                raise TimeoutError("a request before %s was not answered" % request)
            self.one(browser, request)
            request["done"].set()

    def one(self, browser, request):
        op, h, amount = request["op"], request["h"], request.get("amount")
        if op == "open":
            status, got = browser.ask("POST", "/accounts")
            self.ids[h] = got.get("accountId")
        elif op == "transfer":
            status, got = browser.ask("POST", "/transfers", {
                "from": self.ids[h], "to": self.ids[request["to"]], "amount": amount})
        else:
            kind = {"deposit": "deposits", "check": "checks", "atm": "withdrawals"}[op]
            status, got = browser.ask("POST", "/accounts/%s/%s" % (self.ids[h], kind), {"amount": amount})
        wanted = 202 if op == "transfer" and request["status"] == 200 else request["status"]
        if (status, got.get("error")) != (wanted, request.get("reason")):
            raise ValueError("%s was answered %s %s" % (request, status, got))
        if status == 202:
            if wait_transfer(browser, got["transferId"]) != "done":
                raise ValueError("%s did not arrive" % request)
            got = browser.ask("GET", "/accounts/" + self.ids[h])[1]
        if "balance" in request and got["balance"] != request["balance"]:
            raise ValueError("%s leaves %s" % (request, got))
        with self.turn:
            self.refused += status == 422
            self.accepted += status in (200, 202)

    def entries(self, browser, h):
        """All of the account's ledger, as the digest has it."""
        account = browser.ask("GET", "/accounts/" + self.ids[h])[1]
        sees = {"X-Position": "account|%s:%d" % (self.ids[h], account["sequenceNr"])}
        entries, at = [], 1
        while at <= account["sequenceNr"]:
            page = browser.ask("GET", "/accounts/%s/ledger?limit=1000&from=%d" % (self.ids[h], at),
                               None, sees)[1]
            entries += page
            at = page[-1]["sequenceNr"] + 1
        return ["%d %s %d" % (h, e["kind"], e["delta"]) for e in entries]

    def check(self):
        expected = summary("ledger")
        browser = Browser(self.node)
        handles = range(expected["accounts"])
        balances = [browser.ask("GET", "/accounts/" + self.ids[h])[1]["balance"] for h in handles]
        entries = [line for h in handles for line in self.entries(browser, h)]
        bank = {"total": expected["total_cents"], "accounts": expected["accounts"], "inFlight": 0}
        until(self.test, lambda: browser.ask("GET", "/bank") == (200, bank))
        browser.close()
        self.test.assertEqual((self.accepted, self.refused), (expected["accepted"], expected["rejected"]))
        self.test.assertEqual(balances[:5], expected["first_balances"])
        self.test.assertEqual(sum(balances), expected["total_cents"])
        self.test.assertEqual(digest("%d %d" % pair for pair in enumerate(balances)), expected["sha_balances"])
        self.test.assertEqual(len(entries), expected["entries"])
        self.test.assertEqual(digest(entries), expected["sha_ledgers"])


class LedgerTest(unittest.TestCase):
    def play(self, clients):
        with Node(args=WITH_VIEWS) as node:
            ledger = Ledger(self, node)
            threads, failures = in_parallel(node, clients, ledger.play)
            for thread in threads:
                thread.join()
            self.assertEqual(failures[:3], [])
            ledger.check()

    def test_one_client(self):
        self.play(1)

    def test_64_clients(self):
        self.play(CLIENTS)


class GroceriesTest(unittest.TestCase):
    PICKUPS = 10000
    HOUSEHOLDS = 50

    def test_four_events_in_their_order(self):
        with Node() as node:
            browser = Browser(node)
            self.addCleanup(browser.close)
            for i in range(2):
                self.assertEqual(browser.ask("POST", "/households/h/pickups", {"items": ["milk"], "shop": "X"}),
                                 (201, {"events": CYCLE, "firstSequenceNr": 4 * i + 1}))
            self.assertEqual(browser.ask("POST", "/households/h/pickups", {"items": [], "shop": "X"}),
                             (422, {"error": "the list is empty"}))
            events = browser.ask("GET", "/households/h/events")[1]["events"]
            self.assertEqual([e["event"] for e in events], CYCLE * 2)

    def pick_up(self, browser, number):
        for i in range(number, self.PICKUPS, CLIENTS):
            status, got = browser.ask("POST", "/households/h%d/pickups" % (i % self.HOUSEHOLDS),
                                      {"items": ["milk", "bread"], "shop": "shop %d" % i})
            if status != 201 or got["firstSequenceNr"] % 4 != 1:
                raise ValueError("pickup %d: %s %s" % (i, status, got))
            self.done += 1

    def events(self, browser, household):
        events, at, more = [], 1, True
        while more:
            page = browser.ask("GET", "/v1/household/h%d/events?from=%d" % (household, at))[1]
            events += page["events"]
            at, more = page["next"], page["more"]
        return events

    def test_all_or_none_over_a_kill(self):
        self.done = 0
        with Node() as node:
            threads, failures = in_parallel(node, CLIENTS, self.pick_up)
            for part in (1, 2, 3):
                until(self, lambda: self.done > part * self.PICKUPS // 5 or failures)
                node.kill9()
                node.restart()
            for thread in threads:
                thread.join()
            self.assertEqual(failures[:3], [])
            browser = Browser(node)
            self.addCleanup(browser.close)
            shops = []
            for household in range(self.HOUSEHOLDS):
                events = self.events(browser, household)
                self.assertEqual([e["event"] for e in events], CYCLE * (len(events) // 4))
                self.assertEqual([e["seq"] for e in events], list(range(1, len(events) + 1)))
                shops += [e["data"]["shop"] for e in events if e["event"] == CYCLE[0]]
            self.assertEqual(sorted(shops), sorted("shop %d" % i for i in range(self.PICKUPS)))


if __name__ == "__main__":
    unittest.main()
