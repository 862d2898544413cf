#!/usr/bin/env python3
"""Why is this order stuck? The runs of process managers in the console, in Chromium.

    python3 tests/integration/pages_runs.py        TROUPED names the program; SHOTS, a directory for screenshots
"""
import os
import sys
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
from browser import Browser  # noqa: E402
from node import Node, until  # noqa: E402
from pages_console import DESKTOP, LEFT_OVER, NUMBER, PHONE, TAB  # noqa: E402
from process_runs import STUCK, declare, get_stuck, place, run_of, shop  # noqa: E402
from web import Web  # noqa: E402

ON_FIRST_SCREEN = "return document.querySelector(arguments[0])?.getBoundingClientRect().bottom <= innerHeight"


class Runs(unittest.TestCase):
    node: Node
    web: Web
    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--shards", "4", "--examples", "no"]))
        cls.web = cls.enterClassContext(Web(cls.node))
        cls.enterClassContext(shop(cls.node.url))
        cls.browser = cls.enterClassContext(Browser())
        get_stuck(cls(), cls.node, cls.web)

    def setUp(self) -> None:
        self.browser.emulate(*DESKTOP)

    def tearDown(self) -> None:
        self.assertEqual(self.browser.errors(), [])

    def open(self, view: str = "") -> None:
        self.browser.open("about:blank")
        self.browser.open("http://%s:%d/console" % self.node.http + view)
        self.browser.until("return document.querySelector('#view > [data-shown]') !== null")

    def click(self, selector: str, view: str = "") -> None:
        """Clicks what is there, or will be, and waits for a view whose URL has this part."""
        self.browser.until("return document.querySelector(arguments[0])?.checkVisibility()", selector)
        self.browser.click(selector)
        self.browser.until("return document.querySelector('#view > div').dataset.shown?.includes(arguments[0])", view)

    def texts(self, selector: str) -> list[str]:
        return list(self.browser.run("return [...document.querySelectorAll(arguments[0])].map((one) => one.innerText)",
                                     selector))

    def shoot(self, name: str, height: int = 0) -> None:
        if "SHOTS" in os.environ and height:
            self.browser.emulate(DESKTOP[0], height)
            self.shoot(name)
            self.browser.emulate(*DESKTOP)
        elif "SHOTS" in os.environ:
            self.browser.screenshot(os.path.join(os.environ["SHOTS"], name + ".png"))

    def test_each_of_six_reasons_is_within_two_clicks_of_the_first_page(self) -> None:
        self.open()
        for id_, (_, _, reason) in STUCK.items():
            self.browser.run("location.hash = ''")
            self.browser.until_text("#types", "order")
            self.browser.until_text("#to-runs", "2 halted, 2 retrying")
            self.shoot("first-page")
            self.click("#to-runs", "#runs")
            self.shoot("runs", 1100)
            card, = [text for text in self.texts(".runs > li") if text.startswith("order/" + id_)]
            self.assertIn(reason, card)
            self.click('.runs a[href*="order/%s"]' % id_, "#entity")
            self.browser.until_text("#runs .reason", reason)
            self.assertRegex(self.texts("#runs .operations > li")[0], r"ok\s+command Reserve to stock/tea")
            self.shoot("order-" + id_)

    def test_stuck_runs_come_first_and_a_phone_reaches_all(self) -> None:
        self.browser.emulate(*PHONE, dark=True)
        self.open("#runs")
        self.assertEqual(self.texts("#stuck strong a"), ["order/1001", "order/1002", "order/1003", "order/1004"])
        self.assertEqual(self.texts("#unfinished strong a")[:3], ["order/1000", "order/1005", "order/1006"])
        for name, view in (("runs", "#runs"), ("order", "#entity?of=order/1005")):
            self.open(view)
            self.browser.until_text(".runs", "checkout")
            self.shoot("phone-" + name)
            self.browser.keys(TAB * self.browser.run(NUMBER, "#view"))
            self.assertEqual(self.browser.run(LEFT_OVER, PHONE[0]), [])

    def test_the_buttons_cancel_continue_and_skip(self) -> None:
        for verb, item, ends in (("cancel", "costly", "cancelled"), ("continue", "changed", ""),
                                 ("skip", "bug", "skipped")):
            place(self.web, verb, item)
            if verb == "skip":
                place(self.web, verb, "plain")
            self.open("#entity?of=order/" + verb)
            if verb == "skip":
                self.browser.until_text("#runs", "queued")
                self.shoot("queued")
            self.click('#runs [data-verb="%s"]' % verb)
            self.click("#yes")
            self.browser.until_text(".outcome.good", "order/%s event 1 (Placed)" % verb)
            until(self, lambda: run_of(self.web, verb)["state"] in (ends, "done"))
            self.browser.until("return document.querySelector('#runs').children.length === 0")

    def test_a_failed_run_is_listed_and_its_error_stays_text(self) -> None:
        place(self.web, "failed", "expired")
        self.open("#runs")
        self.click("#show-failed", "failed")
        self.browser.until_text("#stuck", "the card has <b>expired</b>")
        self.assertEqual(self.texts("#stuck strong a"), ["order/failed"])
        self.click("#stuck strong a", "#entity")
        self.browser.until_text("#runs .operations", "the card has <b>expired</b>")

    def test_an_event_links_to_its_cause_and_its_consequences(self) -> None:
        self.open("#entity?of=order/1005")
        self.click("#commands a", "of=stock/tea&at=")
        self.browser.until_text("#causes", "order/1005 #1 Placed")
        self.click("#causes a", "of=order/1005&at=1")

        # This run leaves no row. The events after it are more than one search reads.
        position = place(self.web, "plain", "plain")
        self.assertEqual(self.web.get("/processes/checkout/result?wait=25s&event=" + position).status, 200)
        for _ in range(210):
            self.web.post("/v1/stock/tea/Reserve", {"count": 1})
        self.open("#entity?of=order/plain")
        self.click("#search-consequences")
        self.browser.until_text("#searched", "The search has stopped at")
        self.shoot("consequences")
        self.click("#search-consequences")
        self.browser.until_text("#searched", "reached the end of the feed")
        self.assertRegex("|".join(self.texts("#consequences a")), r"^stock/tea #\d+ Reserved$")
        self.click("#consequences a", "of=stock/tea")
        self.browser.until_text("#causes", "order/plain #1 Placed")

    def test_unused_types_do_not_push_a_halted_process_manager_off_the_first_screen(self) -> None:
        for number in range(8):
            declare(self.node, "draft%d" % number)
        until(self, lambda: sum("type draft" in text for text in self.web.get("/v1/status")["attention"]) == 8)
        self.open()
        self.assertIn("The process manager checkout has stopped", self.texts(".trouble")[0])
        self.assertRegex(self.browser.text(".alike summary"), r"^\d more alerts of this kind$")
        self.shoot("many-alerts")
        self.assertTrue(self.browser.run(ON_FIRST_SCREEN, ".trouble a"))
        self.click(".trouble a", "#runs?process=checkout")


if __name__ == "__main__":
    unittest.main()
