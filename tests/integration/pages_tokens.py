#!/usr/bin/env python3
"""The pages of a node that asks for tokens, in Chromium over https: signing in and out, and what is offered to whom.

    python3 tests/integration/pages_tokens.py        TROUPED names the program, else build/release
"""
import base64
import hashlib
import os
import ssl
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from browser import Browser  # noqa: E402
from safe import SafeNode, new_token  # noqa: E402
from web import Web  # noqa: E402

LEG = {"carrier": "ZZ", "flightNumber": 42, "departureAirport": "HNL", "arrivalAirport": "OGG",
       "dayOfOrigin": "2015-01-03", "departure": "2015-01-03T12:00:00Z", "arrival": "2015-01-03T12:40:00Z"}
# Of each page: what shows that it has been read, and what it offers to a writer.
PAGES = {"notes.html": ("#notes", "milk", {"Create", "Edit", "Delete"}),
         "bank.html#ann": ("#name", "ann", {"Open", "Book"}),
         "calculator.html": ("#live", "live", {"Create"}),
         "schedule.html": ("#sums", "1 legs", {"Add a leg", "×"})}
ONLY_SHOW = {"−", "+", "All days", "ann0.00", "0continuity", "0ground time", "0duplicate flights"}
SHOWN = """return [...document.querySelectorAll(arguments[0])]
    .filter((one) => one.checkVisibility()).map((one) => one.textContent.trim())"""


def key_of(node: SafeNode) -> str:
    """The hash of its certificate's key, which is all that the browser is to trust."""
    pem = subprocess.run(["openssl", "x509", "-pubkey", "-noout"], capture_output=True, text=True, check=True,
                         input=ssl.get_server_certificate(node.http, ca_certs=node.ca)).stdout
    return base64.b64encode(hashlib.sha256(base64.b64decode("".join(pem.splitlines()[1:-1]))).digest()).decode()


class SignedIn(unittest.TestCase):
    node: SafeNode
    web: Web
    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(args=["--roles", "write,view", "--shards", "4"]))
        cls.web = cls.enterClassContext(Web(cls.node, token=cls.node.token("admin", "admin")))
        cls.browser = cls.enterClassContext(Browser(key=key_of(cls.node)))
        cls.web.post("/notes", {"subject": "milk"})
        cls.web.post("/v1/account/ann/Open", {})
        cls.web.post("/rotations/%s/legs" % cls.web.post("/rotations", {"label": "one"})["rotationId"], LEG)

    def tearDown(self) -> None:
        self.browser.run("return fetch('/.troupe/session', {method: 'DELETE'})")
        self.browser.open("about:blank")
        self.browser.errors()

    def open(self, page: str) -> None:
        self.browser.open("https://%s:%d/%s" % (*self.node.http, page))
        self.browser.until("return document.body.matches('.begun')")

    def enter(self, text: str) -> None:
        self.browser.type("#token", text)
        self.browser.click("#sign-in button")

    def sign_in(self, name: str, *rights: str) -> None:
        self.open("")
        self.enter(" “%s” " % self.node.token(name, *rights))
        self.browser.until_text("#who", name)

    def shown(self, selector: str) -> list[str]:
        return list(self.browser.run(SHOWN, selector))

    def offered(self, page: str) -> set[str]:
        """What writes, of all buttons."""
        self.open(page)
        self.browser.until_text(*PAGES[page][:2])
        if page == "schedule.html":
            self.browser.until("""
                document.getElementById("gantt").dispatchEvent(new KeyboardEvent("keydown", {key: "ArrowDown"}));
                return document.querySelector("#legs tr")""")
        return set(self.shown("main button, main summary")) - ONLY_SHOW

    def test_a_person_signs_in_and_out_and_no_script_sees_the_token(self) -> None:
        self.open("notes.html")
        self.assertEqual((self.shown("h1"), self.shown("nav a"), self.browser.errors()), (["Sign in"], ["Troupe"], []))
        self.enter("hunter2")
        self.browser.until_text("#wrong-token", "not a token")
        self.enter(new_token())
        self.browser.until_text("#wrong-token", "not known to this cluster")
        self.enter(self.node.token("pat", "read"))
        self.browser.until_text("#notes", "milk")
        self.assertEqual(self.browser.run("return document.cookie"), "")
        self.assertNotIn("troupe_", self.browser.run("""
            return fetch("/.troupe/session").then((answer) => answer.text()).then((text) => JSON.stringify(
                [text, localStorage, sessionStorage, location.href, document.documentElement.outerHTML]))"""))
        self.browser.click("#sign-out")
        self.browser.until_text("h1", "Sign in")
        self.assertEqual(self.browser.run("return fetch('/notes').then((answer) => answer.status)"), 401)

    def test_a_reader_is_offered_no_command_and_sees_the_form_when_revoked(self) -> None:
        self.sign_in("reader", "read")
        self.browser.until_text("#curl", "/v1/feed")
        self.assertEqual(self.shown("h2"), ["Your token", "From a terminal"])
        self.assertNotRegex(self.browser.text("#curl"), "POST|--json|cluster")
        self.assertEqual({page: self.offered(page) for page in PAGES}, {page: set() for page in PAGES})
        self.browser.until_text("#live", "live")
        self.assertEqual(self.browser.errors(), [])
        self.node.revoke("reader")
        self.browser.until_text("#wrong-token", "revoked")

    def test_a_writer_is_offered_all_and_writes_under_its_name(self) -> None:
        self.sign_in("writer", "write")
        self.assertEqual({page: self.offered(page) for page in PAGES}, {page: PAGES[page][2] for page in PAGES})
        self.open("calculator.html")
        self.browser.click("#create button")
        self.browser.until_text("#result", "= 3")
        self.assertEqual({event["by"] for event in self.web.get("/v1/feed?type=calculator")["events"]}, {"writer"})

    def test_an_operator_sees_the_nodes_and_no_business(self) -> None:
        self.sign_in("operator", "operate")
        self.browser.until_text("#nodes", "up")
        self.assertEqual((self.shown("nav a"), self.shown("#applications a")), (["Troupe", "Console", "API"], []))
        self.open("routes.html")
        self.browser.until_text("#routes", "/v1/status")
        statuses = self.browser.run("""return Promise.all([...document.querySelectorAll("#routes a")]
            .map((link) => fetch(link.href).then((answer) => answer.status)))""")
        self.assertEqual(set(statuses), {200})
        self.open("bank.html")
        self.assertIn("lacks the permission “view bank_totals/*”", self.browser.text("main"))
        self.assertEqual(self.browser.errors(), [])

    def test_narrow_rights_show_their_part_and_need_no_feed(self) -> None:
        self.sign_in("tidy", "view notes", "command notebook/notes Delete*")
        self.assertEqual(self.shown("nav a"), ["Troupe", "Console", "Notes", "API"])
        self.assertEqual(self.offered("notes.html"), {"Delete"})
        made = self.web.post("/notes", {"subject": "bread"})
        self.browser.until_text("#notes", "bread")
        self.web.delete("/notes/" + made["noteId"])
        self.assertEqual(self.browser.errors(), [])


if __name__ == "__main__":
    unittest.main()
