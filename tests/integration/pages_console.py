#!/usr/bin/env python3
"""The console in Chromium, on a desktop and a phone.

    python3 tests/integration/pages_console.py        TROUPED names the program, else build/release
"""
import os
import resource
import subprocess
import sys
import tempfile
import unittest
import urllib.parse
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
from browser import Browser  # noqa: E402
from cli import REFUSED, run_troupe  # noqa: E402
from find import Diary  # noqa: E402
from node import ROOT, Node, until  # noqa: E402
from pages_tokens import key_of  # noqa: E402
from safe import SafeNode  # noqa: E402
from troupe_worker import Json, Worker  # noqa: E402
from web import Web  # noqa: E402
from workers_status import application, fix  # noqa: E402

TAB, ENTER, LEFT = "\ue004", "\ue007", "\ue012"
DESKTOP, PHONE = (1280, 800), (360, 700)
MARKUP = "<img/src=x/onerror=alert(1)>&#?%"
# Opens all that is folded, and numbers what a person could use. How often Tab has to be pressed for all of it.
NUMBER = """
document.querySelectorAll("details").forEach((one) => one.open = true);
const shown = [...document.querySelectorAll(arguments[0] + " *")].filter((one) => one.checkVisibility());
window.wanted = new Set(shown.filter((one) => one.matches("a, button, input, select, textarea, summary, [role=slider]")
    || (getComputedStyle(one).cursor === "pointer" && !one.closest("a, button, summary, label"))));
window.nameless = [...wanted].filter((one) => !(one.labels?.length || one.ariaLabel || one.innerText.trim()));
onfocusin = ({target}) => getComputedStyle(target).outlineStyle !== "none" || target.type === "datetime-local"
    ? wanted.delete(target) : 0;
document.addEventListener("focusin", onfocusin);
[...wanted][0].focus({focusVisible: true});
wanted.delete(document.activeElement);
return wanted.size + 8 * document.querySelectorAll("[type=datetime-local]").length"""
LEFT_OVER = """return [[...wanted].filter((one) => one.isConnected), nameless,
    [...document.querySelectorAll("main *")].filter((one) => one.getBoundingClientRect().right > arguments[0] + 1)]
    .flat().map((one) => one.outerHTML.slice(0, 200))"""


class Order(Diary):
    """Has a field of each kind."""
    declaration: Json = {
        "name": "order", "commands": [{"name": "Place", "message": "Place"}, {"name": "Free"}],
        "events": [{"name": "Noted"}], "enums": [{"name": "Speed", "values": ["SLOW", "FAST"]}], "messages": [
            {"name": "Line", "fields": [{"name": "sku", "type": "string"}, {"name": "count", "type": "int32"},
                                        {"name": "instead", "type": "Line", "optional": True}]},
            {"name": "Place", "fields": [
                {"name": "total", "type": "int64"}, {"name": "weight", "type": "double"},
                {"name": "gift", "type": "bool"}, {"name": "speed", "type": "Speed"},
                {"name": "lines", "type": "Line", "repeated": True}, {"name": "tags", "type": "string", "map": True},
                {"name": "note", "type": "string", "nullable": True}, {"name": "extra", "type": "any"},
                {"name": "seal", "type": "bytes", "optional": True}]}]}


def build(folder: str, name: str, *more: str) -> str:
    module = os.path.join(folder, name + ".so")
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-I", os.path.join(ROOT, "proto", "include"), "-I.",
                    "-o", module, os.path.join(ROOT, "tests", "fixtures", name, name + ".c"), *more],
                   check=True, cwd=folder)
    os.chmod(module, 0o755)
    return module


class Console(unittest.TestCase):
    folder: str
    node: SafeNode
    web: Web
    browser: Browser
    admin: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        cls.node = cls.enterClassContext(SafeNode(
            args=["--roles", "write,view", "--shards", "4", "--module", build(cls.folder, "picky"), "--projection",
                  "picky", "--projection", "strict", "--projection", "account_list"],
            env={"PICKY_LENIENT": os.path.join(cls.folder, "lenient")}))
        cls.admin = cls.node.token("admin", "admin")
        cls.web = cls.enterClassContext(Web(cls.node, token=cls.admin))
        cls.browser = cls.enterClassContext(Browser(key=key_of(cls.node)))
        for id_ in ("ann", "anna", "bad-1", MARKUP):
            cls.web.post("/v1/account/%s/Open" % urllib.parse.quote(id_, safe=""), {})
        for i in range(1, 50):
            cls.web.post("/v1/account/ann/Deposit", {"amount": i, "ref": MARKUP if i == 7 else "rent %d" % i})
        cls.web.post("/v1/account/tenant/Open", {})
        cls.web.post("/v1/schedules/add", {"name": "rent", "rule": "every 10000d", "entity": "account/tenant",
                                           "command": "Deposit", "payload": {"amount": 9, "ref": "<b>rent"}})

    def setUp(self) -> None:
        self.browser.emulate(*PHONE, dark=True)

    def tearDown(self) -> None:
        self.assertEqual(self.browser.errors(), [])

    def enter(self, token: str | None = None) -> None:
        self.browser.open("https://%s:%d/health/live" % self.node.http)
        self.browser.run("return fetch('/.troupe/session', {method: 'POST', headers: {Authorization: arguments[0]}})",
                         "Bearer " + (token or self.admin))
        self.browser.errors()
        self.open("https://%s:%d" % self.node.http)

    def open(self, origin: str) -> None:
        self.browser.open(origin + "/console")
        self.browser.until("return document.querySelector('#view > [data-shown]') !== null")

    def settle(self, part: str) -> None:
        """Until a view is shown whose URL has this part."""
        self.browser.until("return document.querySelector('#view > div').dataset.shown?.includes(arguments[0])", part)

    def go(self, view: str, **parameters: Any) -> None:
        url = "#%s?%s" % (view, urllib.parse.urlencode(parameters))
        self.browser.run("location.hash = arguments[0]", url)
        self.settle(url)

    def all(self, selector: str) -> list[str]:
        return list(self.browser.run("""return [...document.querySelectorAll(arguments[0])]
            .filter((one) => one.checkVisibility()).map((one) => one.innerText.trim())""", selector))

    def use(self, selector: str) -> None:
        """By the keyboard, when it is there."""
        self.browser.until("return document.querySelector(arguments[0])?.checkVisibility()", selector)
        self.browser.press(selector, ENTER)

    def choose(self, selector: str, value: str) -> None:
        self.browser.run("""const field = document.querySelector(arguments[0]);
            field.value = arguments[1];
            field.dispatchEvent(new Event("change"))""", selector, value)

    def order(self, selector: str, outcome: str, asks: bool = True) -> None:
        self.use(selector)
        if asks:
            self.use("#yes")
        self.browser.until_text(".outcome", outcome)

    def refused(self, status: int) -> None:
        """Chromium itself complains of every answer that is no success."""
        complaint, = until(self, self.browser.errors)
        self.assertIn("status of %d" % status, complaint)

    def check_view(self, width: int, part: str = "#view") -> None:
        self.browser.keys(TAB * self.browser.run(NUMBER, part))
        self.assertEqual(self.browser.run(LEFT_OVER, width), [])
        self.assertLessEqual(self.browser.run("return document.documentElement.scrollWidth"), width)

    def test_all_of_every_view_is_reached_by_keyboard_and_fits_the_screen(self) -> None:
        until(self, lambda: self.web.get("/models/picky/parked")["count"] > 0)
        self.enter()
        views: list[tuple[str, Json, str]] = [
            ("now", {}, ".chart"), ("find", {"text": "img"}, "#found a"),
            ("entity", {"of": "account/ann", "at": 8, "with": "account/" + MARKUP}, "#state"),
            ("send", {"type": "rotation", "id": "x", "name": "AddLegToRotation"}, "#fields"),
            ("projections", {}, "#projections a"), ("projection", {"name": "picky"}, "#parked li"),
            ("processes", {}, "#processes li"), ("timers", {"show": "schedules"}, "#schedules li"),
            ("usage", {}, "#views td")]
        for size in (DESKTOP, PHONE):
            self.browser.emulate(*size, dark=size == PHONE)
            for view, parameters, last in views:
                with self.subTest(view=view, size=size):
                    self.go(view, **parameters)
                    self.browser.until("return document.querySelector(arguments[0]) !== null", last)
                    self.check_view(size[0], "body" if view == "now" else "#view")
            ground = self.browser.run("return getComputedStyle(document.body).backgroundColor")
            self.assertEqual(int(ground[4:].split(",")[0]) < 128, size == PHONE)

    def test_nodes_shards_and_charts_are_shown_and_a_chart_is_read_by_keys(self) -> None:
        self.enter()
        self.browser.until_text("#nodes", "Leads")
        self.browser.until_text("#shards", "All 4 have a leader")
        self.browser.until_text("#charts", "Commands")
        self.browser.press(".chart", LEFT)
        self.assertRegex(self.browser.text(".chart b"), r" at \d\d:\d\d:\d\d")

    def test_the_disk_is_shown_by_part_type_and_view(self) -> None:
        def shown() -> list[str]:
            row, = [row.split("\t") for row in self.all("#types tr") if row.startswith("account\t")]
            return row[3:5]
        self.browser.emulate(*DESKTOP)
        self.enter()
        self.go("now")
        self.use("#usage")
        self.settle("usage")
        before = [int(cell) for cell in shown()]
        self.assertGreaterEqual(before[1], 54)
        self.assertIn("journal", self.all("#parts td"))
        self.assertEqual(sorted(self.all("#views a")), ["account_list", "picky", "strict"])
        self.assertEqual(self.web.post("/v1/account/one-more/Open", {}).status, 200)
        self.use("#refresh")
        self.browser.until("return document.querySelector('#types')?.innerText.includes(arguments[0])",
                           "\t%d\t%d\t" % (before[0] + 1, before[1] + 1))

    def test_an_entity_that_a_sweep_leaves_alone_is_counted(self) -> None:
        with Node(args=["--shards", "1"]) as node:
            self.open("http://%s:%d" % node.http)
            self.go("usage")
            self.browser.until("return document.querySelector('#sweeps dd') !== null")
            self.assertEqual(self.all("#sweeps dd"), ["0", "0"])
            run_troupe("send", "account/ann", "Open", url=node.url)
            run_troupe("keep", "account", "1s", "--carry", "Open", url=node.url)  # A second Open is refused.
            until(self, lambda: run_troupe("sweep", "--now", url=node.url).code == REFUSED)
            self.browser.until("return document.querySelector('#sweeps dd.bad')?.innerText === '1'")
            self.browser.open("about:blank")

    def test_an_entity_is_found_and_its_past_is_compared(self) -> None:
        self.enter()
        self.go("find")
        self.browser.type("#what", " account/an " + ENTER)
        self.settle("type=account&id=an")
        self.assertEqual(self.all("#found a"), ["account/ann", "account/anna"])
        self.choose("#by", "text")
        self.browser.type("#what", "RENT" + ENTER)
        self.browser.until_text("#progress", "20 events in the newest")
        self.use("#further")
        self.browser.until_text("#progress", "40 events")
        self.use("#further")
        self.browser.until_text("#progress", "48 events in all")
        self.use("#found li:nth-child(40) a")
        self.settle("at=11")
        self.assertEqual((self.all("#point"), self.all("#timeline [aria-current] .name")),
                         (["State after #11"], ["#11 MoneyDeposited"]))
        self.use("#changes")
        self.browser.until_text("#state", "≠\u00a0balance\t45\t55")
        self.use("#next")
        self.browser.until_text("#state", "≠\u00a0balance\t55\t66")
        self.settle("at=12")
        self.assertEqual(self.browser.run("return document.activeElement.id"), "next")
        self.assertIn("\nopen\ttrue\ttrue", self.browser.text("#state"))
        self.use("#newest")
        self.settle("upto=50")
        self.assertEqual(self.all("#timeline .name .quiet"), ["#%d" % n for n in range(50, 30, -1)])
        self.use("#compare summary")
        self.browser.type("#with", "account/anna")
        self.browser.type("#with-at", ENTER)
        self.browser.until_text("#state", "≠\u00a0balance\t0\t66")
        self.browser.run("window.old = true; location.reload()")
        self.browser.until("return !window.old && document.querySelector('#state')?.innerText.includes('anna #1')")

    def test_what_users_wrote_stays_text(self) -> None:
        self.enter()
        self.go("find", text="<img")
        self.assertIn(MARKUP, self.browser.text("#found"))
        self.go("find", id="<")
        self.use("#found a")
        self.browser.until_text("#timeline", "AccountOpened")
        self.assertEqual(self.all("h1"), ["account/" + MARKUP])
        self.go("entity", of="account/ann", at=8)
        self.assertIn(MARKUP, self.browser.text("#timeline"))
        self.assertEqual(self.browser.run("return document.images.length"), 0)

    def test_a_command_is_confirmed_and_takes_effect_once_when_its_answer_is_lost(self) -> None:
        self.web.post("/v1/account/payee/Open", {})
        self.enter()
        self.go("send", type="account", id="payee", name="Deposit")
        self.browser.type("[name=amount]", "1,000" + ENTER)
        self.browser.until_text("#wrong", "amount: expected a whole number, digits only, found “1,000”")
        self.browser.type("[name=amount]", " 9007199254740993 " + ENTER)
        self.browser.until_text("dialog", "Send Deposit to account/payee?")
        self.browser.keys(ENTER)  # The focus is on no.
        self.browser.until("return !document.querySelector('dialog')")
        self.assertEqual(self.web.get("/v1/account/payee")["seq"], 1)
        self.browser.run("""const real = fetch;
            window.fetch = (path, options) => real(path, options).then((answer) => options?.method !== "POST"
                ? answer : (window.fetch = real, Promise.reject(new TypeError())))""")
        self.use("#submit")
        self.use("#yes")
        self.browser.until_text("#wrong", "may have taken effect")
        self.use("#submit")
        self.use("#yes")
        self.browser.until_text("#answer", "account/payee is at #2")
        self.choose("#name", "?Balance")
        self.use("#submit")
        self.browser.until_text("#answer", '"balance": "9007199254740993"')
        self.go("send", type="account", id="anna", name="WithdrawAtm", fields='{"amount":5}')
        self.use("#submit")
        self.use("#yes")
        self.browser.until_text("#wrong", "insufficient funds")
        self.refused(422)

    def test_every_kind_of_field_of_a_worker_is_typed(self) -> None:
        node = self.enterContext(Node(args=["--examples", "no", "--shards", "1"]))
        worker = Worker(node.url, Order(), patience_ms=60000)
        self.addCleanup(worker.close)
        self.addCleanup(self.browser.open, "about:blank")
        self.open("http://%s:%d" % node.http)
        self.go("send", id="17")
        for path in ("lines", "lines", "lines[1].instead", "tags"):
            self.use("[aria-label='Add to %s']" % path)
        self.use("[aria-label='Remove from lines']:last-child")
        for name, text in (("total", "−9007199254740993"), ("weight", ".5"), ("lines[1].sku", 'a"b'),
                           ("lines[1].count", "+02"), ("lines[1].instead.count", "3"), ("tags[0].key", "__proto__"),
                           ("tags[0]", "red"), ("extra", "[1, null]")):
            self.browser.type("[name='%s']" % name, text)
        self.choose("[name=gift]", "false")
        self.choose("[name=speed]", '"FAST"')
        self.browser.press("[name='note is null']", " ")
        self.check_view(PHONE[0])
        self.use("#other-way")
        self.use("#other-way")
        self.assertEqual(self.all("#other-way"), ["Edit as JSON"])
        self.use("#submit")
        self.use("#yes")
        self.use("#answer a")
        self.browser.until_text("#timeline", "-9007199254740993")
        self.browser.until_text("#state", "total\t1")
        with Web(node) as web:
            self.assertEqual(web.get("/v1/order/17/events")["events"][0]["data"], {
                "total": -9007199254740993, "weight": .5, "gift": False, "speed": "FAST", "tags": {"__proto__": "red"},
                "lines": [{"sku": 'a"b', "count": 2, "instead": {"sku": "", "count": 3}}], "note": None,
                "extra": [1, None]})
        self.go("send", id="17", name="Free")
        self.assertEqual(self.all("#fields label"), ["Fields as JSON"])

    def test_projections_take_their_orders(self) -> None:
        def standing(name: str) -> Json:
            return next(one for one in self.web.get("/v1/projections")["projections"] if one["name"] == name)

        until(self, lambda: standing("strict")["state"] == "stopped")
        self.enter()
        self.use("#attention a[href$=strict]")
        self.browser.until_text("#standing", "is not liked")
        self.order("[data-verb=skip]", "continues")
        until(self, lambda: standing("strict")["parked"] == 1)
        self.web.post("/v1/account/bad-2/Open", {})
        until(self, lambda: standing("picky")["parked"] == 2)
        self.go("projection", name="picky")
        self.order("#parked [data-verb=redrive]", "0 applied, 1 failed")
        self.order("#parked [data-verb=drop]", "1 dropped")
        until(self, lambda: len(self.all("#parked li")) == 1)
        open(os.path.join(self.folder, "lenient"), "w").close()
        self.addCleanup(self.web.post, "/v1/account/bad-3/Open", {})
        self.addCleanup(os.remove, os.path.join(self.folder, "lenient"))
        self.order("section > .buttons [data-verb=redrive]", "1 applied")
        self.go("projection", name="account_list")
        self.order("[data-verb=pause]", "paused", asks=False)
        self.assertEqual(standing("account_list")["state"], "paused")
        self.use("#reset summary")
        self.order("#reset button", "from there")
        self.assertEqual(self.web.get("/v1/views/account_list/accounts")["rows"], [])
        self.order("[data-verb=resume]", "continues", asks=False)
        self.order("[data-verb=rebuild]", "has begun")
        until(self, lambda: standing("account_list")["generation"] == 2 and
              not isinstance(standing("account_list")["rebuild"], dict))
        self.order("[data-verb=swap-back]", "old view")
        until(self, lambda: standing("account_list")["generation"] == 1)
        for wrong in ("drop", "drop?event=1:2", "redrive?event=1:2:0x", "reset", "reset?to=end&clear=1"):
            self.assertEqual(self.web.post("/models/picky/" + wrong).status, 400, wrong)

    def test_a_process_manager_that_has_stopped_is_at_the_top_and_is_helped_from_there(self) -> None:
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        subprocess.run(["protoc-c", "--c_out=" + self.folder, "-I", os.path.join(ROOT, "tests", "fixtures", "faulty"),
                        "faulty.proto"], check=True)
        module = build(self.folder, "faulty", "-DVERSION=1", "-DMENDED=0", "faulty.pb-c.c")
        node = self.enterContext(Node(args=["--examples", "no", "--shards", "1", "--module", module],
                                      env={"FAULT_IN": "react", "FAULT_BY": "assert"}))
        self.addCleanup(self.browser.open, "about:blank")
        with Web(node) as web:
            try:
                web.post("/v1/faulty/bad/Do", {"bad": True})
            except OSError:
                pass
        for last in (False, True):
            node.wait()
            node.start(wait=last)
        self.open("http://%s:%d" % node.http)
        self.browser.until_text("#attention", "troupe process skip manager")
        self.use("#attention a[href*=processes]")
        self.browser.until_text("#attention", "attention")
        self.browser.until_text("#processes", "stopped")
        self.check_view(PHONE[0])
        self.order("#skip button", "is told to skip")
        self.browser.until_text("#processes", "running")
        node.kill9()
        self.browser.until_text("#attention", "The node does not respond. The data shown is from")
        self.browser.open("about:blank")
        self.assertEqual([one for one in self.browser.errors() if "net::ERR" not in one], [])

    def test_it_opens_on_the_users_application_and_helps_what_fails_in_its_workers(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        node = self.enterContext(Node(args=["--shards", "2", "--projection", "account_list"]))
        self.addCleanup(self.browser.open, "about:blank")
        origin = "http://%s:%d" % node.http
        self.open(origin)
        self.assertEqual(self.all("#tabs [aria-current]"), ["Now"])
        worker = self.enterContext(application(folder, node.url))
        with Web(node) as web:
            until(self, lambda: len(web.get("/v1/status")["sessions"]) == 1)
            web.post("/v1/order/b/Place", {"item": "bad"})
        self.browser.open(origin + "/")
        self.browser.until_text("#own", "Place, Ship")
        self.assertEqual(self.all("main h2")[:2], ["Your application", "Examples"])
        self.open(origin)
        self.assertEqual(self.all("#tabs [aria-current]"), ["App"])
        for words in ("troupe process skip fulfil", "troupe projection skip orders"):
            self.browser.until_text("#attention", words)
        self.assertEqual(self.all("#consumers .title > *"),
                         ["fulfil", "stopped", "orders", "stopped", "notify", "running"])
        self.assertIn("no <b>stock</b>", self.browser.text("#consumers"))
        self.assertEqual(self.all("main b"), [])
        self.assertNotRegex(self.browser.text("main"), "[\x1b\u202e]")
        self.assertEqual(self.all("#types .title > *"), ["order", "1 worker"])
        self.assertIn("release 1 (v1.4.2)", self.browser.text("#workers"))
        for size in (DESKTOP, PHONE):
            self.browser.emulate(*size)
            self.check_view(size[0], "body")
        self.go("now")
        self.browser.until_text("#figures", "Consumers not running")
        self.go("processes")
        self.order("#consumers [data-verb=skip]", "fulfil is told to skip")
        self.order("#consumers [aria-label='Pause notify']", "notify is paused", asks=False)
        self.order("#consumers [data-verb=resume]", "notify continues", asks=False)
        self.go("projections")
        self.browser.until_text("#projections", "in 1 worker")
        self.go("projection", name="orders")
        self.order("#orders [data-verb=skip]", "continues")
        self.browser.until_text("#parked", "order/b")
        self.assertEqual(self.all("#orders button, #reset"), ["Pause", "Rebuild…"])
        fix(folder, "orders")
        self.order("#parked [data-verb=redrive]", "1 applied")
        self.go("app")
        self.browser.until_text("#attention", "Nothing needs attention")
        worker.kill()
        self.browser.until_text("#types", "no worker")
        self.order("#consumers [aria-label='Remove… notify']", "notify is removed")
        until(self, lambda: self.all("#consumers strong") == ["fulfil", "orders"])

    def test_schedules_and_effects_take_their_orders(self) -> None:
        self.enter()
        self.go("timers", show="schedules")
        self.browser.until_text("#schedules", '"ref":"<b>rent"')
        self.use("[data-verb=pause]")
        self.browser.until("return document.activeElement.dataset.verb === 'resume'")
        self.assertEqual(self.web.get("/v1/schedules")["schedules"][0]["state"], "paused")
        self.use("[data-verb=run]")
        self.use("#yes")
        until(self, lambda: self.web.get("/v1/account/tenant/Balance")["balance"] == 9)
        url = "http://%s:%d/<b>" % self.node.http  # No node has the role that sends it.
        self.assertEqual(self.web.post("/v1/account/tenant/$Effect", {"url": url}).status, 200)
        self.go("entity", of="account/tenant")
        self.use("#pending > :last-child summary")
        self.browser.until_text("#pending", url)
        self.use("#effects [data-verb=drop]")
        self.use("#yes")
        self.browser.until("return document.activeElement.innerText === '1 dropped.'")
        self.assertEqual(self.web.get("/v1/effects")["effects"], [])

    def test_what_a_token_may_not_do_is_not_offered(self) -> None:
        self.enter(self.node.token("watcher", "status"))
        self.assertEqual([tab for tab in self.all("#tabs a") if tab != "App"], ["Now", "Projections", "Processes"])
        for view, last in (("projection", "#standing dl"), ("processes", "#processes li")):
            self.go(view, name="picky")
            self.browser.until("return document.querySelector(arguments[0]) !== null", last)
            self.assertEqual(self.all("#view button, #view summary"), [])
        self.go("find", id="ann")
        self.assertEqual(self.all("#view"), ["This token lacks the permission “events”."])
        self.enter(self.node.token("clerk", "events account/anna", "command account/ann Dep*",
                                   "query account/* Balance"))
        self.assertEqual(self.all("#tabs a"), ["Find", "Send"])
        self.go("find", id="a")
        self.assertEqual(self.all("#found a"), ["account/anna"])
        for id_, offered in (("ann", ["Balance", "Deposit"]), ("anna", ["Balance"])):
            self.go("send", id=id_)
            self.assertEqual(self.browser.run("""return ["type", "name"].map((id) =>
                [...document.getElementById(id).options].map((one) => one.text))"""), [["account"], offered])


if __name__ == "__main__":
    unittest.main()
