#!/usr/bin/env python3
"""The web pages of a node in a real browser: each opens without a complaint and does what it is for.

    python3 tests/integration/pages.py        TROUPED names the program, else build/release
"""
import os
import sys
import unittest
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "..", "client"))
import catalog  # noqa: E402
from browser import Browser  # noqa: E402
from node import Node  # noqa: E402
from troupe_worker import Counter, Session  # noqa: E402
from web import Web  # noqa: E402

PAGES = ["", "console.html", "schedule.html", "notes.html", "bank.html", "calculator.html", "routes.html"]
LEG = {"carrier": "ZZ", "flightNumber": 42, "departureAirport": "HNL", "arrivalAirport": "OGG",
       "dayOfOrigin": "2015-01-03", "departure": "2015-01-03T12:00:00Z", "arrival": "2015-01-03T12:40:00Z"}
# Scrolls through all rotations for some frames; how long those took, sorted, in ms.
SCROLL = """
const chart = document.getElementById("gantt"), took = [];
return new Promise((done) => {
	let before = performance.now();
	function frame() {
		const now = performance.now();
		took.push(now - before);
		before = now;
		chart.scrollTop = (chart.scrollTop + 137) % (chart.scrollHeight - chart.clientHeight);
		took.length < 200 ? requestAnimationFrame(frame) : done(took.sort((a, b) => a - b));
	}
	requestAnimationFrame(frame);
});"""


class PagesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node(args=["--roles", "write,view"]))
        cls.web = cls.enterClassContext(Web(cls.node))
        cls.browser = cls.enterClassContext(Browser())

    def open(self, page):
        self.browser.open("http://%s:%d/%s" % (*self.node.http, page))
        self.browser.until("return document.body.matches('.begun')")
        self.browser.errors()

    def choose(self, field, value):
        self.browser.run("""
            const field = document.querySelector(arguments[0]);
            field.value = arguments[1];
            field.dispatchEvent(new Event("change", {bubbles: true}));""", field, value)

    def test_every_page_opens_without_a_complaint(self):
        for width in (1280, 390):
            with Browser(width=width) as browser:
                for page in PAGES:
                    with self.subTest(page=page, width=width):
                        browser.open("http://%s:%d/%s" % (*self.node.http, page))
                        browser.until("return document.readyState === 'complete'")
                        browser.until_text("h1", "")
                        if page not in ("", "routes.html"):
                            browser.until_text("#live", "live")
                        self.assertEqual(browser.errors(), [])
                        self.assertLessEqual(browser.run(
                            "return document.documentElement.scrollWidth - innerWidth"), 0, "wider than the window")

    def links(self, page):
        """Where its links lead, when all of them are there."""
        last = {"": "#applications a[href*='#']", "routes.html": "#routes a"}.get(page, "nav a")
        self.open(page)
        self.browser.until("return document.querySelector(arguments[0]) !== null", last)
        return self.browser.run("return [...document.links].map((link) => link.href)")

    def test_every_link_leads_somewhere(self):
        home = "http://%s:%d/" % self.node.http
        found = {link for page in PAGES for link in self.links(page)}
        self.assertLessEqual({home + page for page in PAGES}, found)
        for link in sorted(found):
            with self.subTest(link=link):
                self.assertTrue(link.startswith(home))
                with urllib.request.urlopen(link, timeout=60) as answer:  # a stream's header, and no more
                    self.assertEqual(answer.status, 200)
                if "#" in link and "console" not in link:
                    self.browser.open(link)
                    self.browser.until("return document.getElementById(arguments[0]) !== null", link.split("#")[1])

    def test_leads_to_no_application_that_is_switched_off(self):
        with Node(args=["--examples", "no"]) as node:
            for page in ("", "routes.html"):
                self.browser.open("http://%s:%d/%s" % (*node.http, page))
                self.browser.until("return document.querySelectorAll('a[href=\"/notes.html\"]').length === 0")
                self.assertEqual(self.browser.errors(), [])
            self.browser.open("http://%s:%d/console" % node.http)
            self.browser.until_text("#nodes", "up")
            self.assertEqual(self.browser.text("header nav").split(), ["Troupe", "Console", "API"])
            self.assertEqual(self.browser.errors(), [])
            with Web(node) as web:
                self.assertEqual({web.get(path).status for path in ("/bank", "/notes.html", "/gantt.js")}, {404})
        self.open("")
        self.browser.until_text("#applications", "Notes")

    def test_the_users_application_and_the_gravest_alert_come_first(self):
        def first(page, selector):
            self.browser.open("http://%s:%d/%s" % (*node.http, page))
            self.browser.until("return document.querySelector(arguments[0]) !== null", selector)
            return self.browser.run("return document.querySelector(arguments[0]).textContent", selector)

        with Node(args=["--shards", "1"]) as node, Web(node) as web:
            Session(node.url, Counter(), types=[dict(Counter.declaration, name="zebra")]).link.close()
            self.assertEqual(first("console#send", "select option"), "zebra")
            self.assertEqual(first("routes", "#routes h2"), "zebra")
            self.assertEqual(first("", "#own strong"), "zebra")
            web.post("/v1/zebra/z/Add", {"n": 1})  # No worker serves it.
            self.browser.until_text("#alert", "zebra")
            self.browser.open("about:blank")

    def test_leads_to_no_example_that_has_lost_a_type_to_a_worker(self):
        with Node(args=["--shards", "1"]) as node:
            catalog.declare(node, dict(Counter.declaration, name="note"))
            self.browser.open("http://%s:%d/" % node.http)
            self.browser.until_text("#applications", "household")
            self.assertNotIn("notes", self.browser.text("#applications").lower())
            self.browser.open("about:blank")

    def test_shows_the_nodes_and_their_views(self):
        self.open("")
        self.browser.until_text("#nodes", "up")
        self.browser.until_text("#views", "account_list")

    def test_a_letter_of_two_characters_makes_no_second_note(self):
        made = self.web.post("/notes", {"subject": "caf\u00e9"})
        self.open("notes.html")
        self.browser.type("[name=subject]", "cafe\u0301")
        self.browser.click("#save")
        self.browser.until_text("#wrong", "another note")
        self.web.delete("/notes/" + made["noteId"])

    def test_notes_are_created_changed_and_deleted_and_a_taken_subject_is_shown(self):
        self.open("notes.html")
        subject = "<img src=x onerror=alert(1)>"
        self.browser.type("[name=subject]", subject)
        self.browser.type("[name=body]", "2 l")
        self.browser.click("#save")
        self.browser.until_text("#notes", subject)
        self.browser.type("[name=subject]", subject)
        self.browser.click("#save")
        self.browser.until_text("#wrong", "another note")
        self.browser.run("document.querySelector('.note').id = 'before'")
        other = self.web.post("/notes", {"subject": "another", "body": ""})
        self.browser.until_text("#notes", "another")
        self.web.delete("/notes/" + other["noteId"])
        self.browser.until("return document.querySelectorAll('.note').length === 1")
        self.assertTrue(self.browser.run("return document.querySelector('#before.taken') !== null"),
                        "a card that did not change keeps its element")
        self.browser.click("#notes button")
        self.browser.type("[name=body]", "3 l")
        self.browser.click("#save")
        self.browser.until_text("#notes", "3 l")
        self.browser.click("#notes button:last-child")
        self.browser.until_text("#none", "no notes")

    def test_a_note_of_somebody_else_appears(self):
        self.open("notes.html")
        self.browser.until_text("#live", "live")
        made = self.web.post("/notes", {"subject": "from elsewhere", "body": ""})
        self.browser.until_text("#notes", "from elsewhere")
        self.web.delete("/notes/" + made["noteId"])
        self.browser.until("return !document.getElementById('notes').innerText.includes('from elsewhere')")

    def look(self, hidden):
        """As when the tab of the page is left, or chosen again."""
        self.browser.run("""
            Object.defineProperty(document, "hidden", {value: arguments[0], configurable: true});
            document.dispatchEvent(new Event("visibilitychange"));""", hidden)

    def test_a_page_that_nobody_sees_keeps_no_connection_and_catches_up(self):
        self.open("notes.html")
        self.browser.until_text("#live", "live")
        self.browser.run("""
            const Real = EventSource;
            window.open_ = new Set();
            window.EventSource = class extends Real {
                constructor(path) { super(path); window.open_.add(this); }
                close() { super.close(); window.open_.delete(this); }
            };""")
        self.look(hidden=True)
        self.look(hidden=False)
        self.browser.until("return window.open_.size === 1")
        self.look(hidden=True)
        self.assertEqual(self.browser.run("return window.open_.size"), 0)
        made = self.web.post("/notes", {"subject": "while away", "body": ""})
        self.look(hidden=False)
        self.browser.until_text("#notes", "while away")
        self.web.delete("/notes/" + made["noteId"])
        self.browser.until("return !document.getElementById('notes').innerText.includes('while away')")

    def test_a_page_outlives_a_restart_of_its_node(self):
        with Node(args=["--roles", "write,view"]) as node:
            address = "%s:%d" % node.http
            self.browser.open("http://%s/notes.html" % address)
            self.browser.until_text("#live", "live")
            node.terminate()
            self.browser.until_text("#live", "not connected")
            node.args += ["--http", address]
            node.start()
            self.browser.until_text("#live", "live")
            with Web(node) as web:
                web.post("/notes", {"subject": "after the restart", "body": ""})
            self.browser.until_text("#notes", "after the restart")
        self.browser.errors()

    def test_an_account_may_be_called_anything(self):
        self.open("bank.html")
        for name in ("Smith,Ann", "52:30,13:24", "Zoë"):
            self.browser.type("#open input", name)
            self.browser.click("#open button")
            self.browser.until_text("#name", name + ": 0.00")
            self.assertEqual(self.browser.text("#problem"), "")

    def test_large_amounts_are_shown_to_the_cent(self):
        self.web.post("/v1/account/rich/Open", {})
        self.web.post("/v1/account/rich/Deposit", {"amount": "900719925474099364"})
        self.open("bank.html#rich")
        self.browser.until_text("#name", "rich: 9,007,199,254,740,993.64")

    def test_money_is_deposited_and_transferred(self):
        self.open("bank.html")
        for name in ("alice", "bob"):
            self.browser.type("#open input", name)
            self.browser.click("#open button")
            self.browser.until_text("#name", name + ": 0.00")
        self.browser.type("[name=amount]", "10.50")
        self.browser.click("#book button")
        self.browser.until_text("#name", "bob: 10.50")
        self.choose("[name=what]", "transfers")
        self.browser.type("[name=to]", "alice")
        self.browser.type("[name=amount]", "0.29")
        self.browser.click("#book button")
        self.browser.until_text("#transfers", "done")
        self.browser.until_text("#name", "bob: 10.21")
        self.browser.type("[name=amount]", "99")
        self.browser.click("#book button")
        self.browser.until_text("#wrong", "insufficient funds")

    def test_a_value_is_calculated_and_its_commands_are_followed(self):
        self.open("calculator.html")
        self.browser.until_text("#live", "live")
        self.browser.click("#create button")
        self.browser.until_text("#result", "= 3")
        self.choose("[name=operation]", "MULTIPLY")
        self.browser.click("#change button")
        self.browser.until_text("#result", "= 9")
        self.browser.until("return document.querySelectorAll('#commands .good').length === 2")

    def test_the_example_schedule_is_loaded_checked_and_followed(self):
        self.open("schedule.html")
        self.browser.until("return !document.getElementById('empty').hidden")
        self.browser.click("#example")
        self.browser.until_text("#sums", "43 rotations, 737 legs")
        self.browser.until_text("#checks", "344")
        self.browser.click("#violations button")
        self.browser.until_text("#label", "HA-N488HA")
        legs = int(self.browser.text("#label").split()[1])
        rotation = self.web.get("/rotations?label=HA-N488HA")["rotations"][0]["rotationId"]
        added = self.web.post("/rotations/%s/legs" % rotation, LEG)
        self.assertEqual(added.status, 201, added)
        self.browser.until_text("#legs", "ZZ42")
        self.browser.until_text("#label", "%d legs" % (legs + 1))
        self.browser.until_text("#sums", "738 legs")
        took = self.browser.run(SCROLL)
        print("frames while scrolling: median %.0f ms, 95 %% below %.0f ms, longest %.0f ms" % (
            took[100], took[190], took[-1]))
        self.assertEqual(self.browser.errors(), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
