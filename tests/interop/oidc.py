#!/usr/bin/env python3
"""Logging in at a real OpenID provider, in Chromium. `make interop-oidc` installs oidc-provider."""
import functools
import http.server
import json
import re
import shutil
import subprocess
import sys
import threading
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
import single_sign_on  # noqa: E402
from browser import Browser  # noqa: E402
from node import ROOT, troupe, until  # noqa: E402

ISSUER = """
issuer = user
url = %s
audience = urn:shop
client = troupe
scope = openid api
parameters = resource=urn:shop
allow = command cart/{sub} Add
allow = events cart/{sub}
allow = feed cart/{sub}
allow = admin if sub = boss
"""
SHOP = """
const [url, token, mine, other] = arguments;
const client = new (await import("/browser.js")).Client({url, token});
await client.send("cart", mine, "Add", {item: mine});
const seen = [];
for await (const event of client.feed(["cart"])) seen.push(event.metadata["troupe.subject"]);
const denied = [client.send("cart", other, "Add", {item: "x"}), client.state("cart", other)];
const errors = await Promise.all(denied.map((call) => call.catch((error) => error.constructor.name)));
return [(await client.state("cart", mine)).state.items, seen, errors];
"""


class Files(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class RealProvider(single_sign_on.Case):
    def options(self, rules):
        (self.home / "issuers").write_text(rules)
        return ["--shards", "2", "--issuers", str(self.home / "issuers"), "--allowed-origins", self.shop]

    def setUp(self):
        super().setUp()
        # The shop is static files on another origin.
        site = shutil.copytree(ROOT + "/build/typescript/node_modules/troupe/dist", self.home / "site")
        shutil.copy(ROOT + "/cmd/trouped/http/web/login.js", site)
        (site / "console.html").write_text("<h1>Shop</h1>")
        server = self.enterContext(
            http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Files, directory=site)))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.shop = f"http://127.0.0.1:{server.server_port}"
        self.provider = self.enterContext(subprocess.Popen(
            ["node", shutil.copy(ROOT + "/tests/interop/oidc_provider.mjs", ROOT + "/build/interop/oidc")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.addCleanup(self.provider.kill)
        self.start(ISSUER % self.provider.stdout.readline().strip())
        self.url = "http://%s:%d" % self.node.http
        print(json.dumps([url + "/console.html" for url in (self.url, self.shop)]), file=self.provider.stdin,
              flush=True)
        with self.node.local() as client:
            self.login, = until(self, lambda: [one for one in client.cluster("logins") if one["tokenUrl"]])

    def consent(self, browser, user):
        browser.until("return document.querySelector('[name=login]')")
        browser.type("[name=login]", user)
        browser.type("[name=password]", "any")
        browser.click("button")
        browser.until_text("h1", "Authorize")
        browser.click("button")

    def jwt_of(self, browser, user, **login):
        browser.open(self.shop + "/console.html")
        browser.run("import('/login.js').then((m) => m.beginLogin(arguments[0]))", {**self.login, **login})
        self.consent(browser, user)
        browser.until_text("h1", "Shop")
        return browser.run("return import('/login.js').then((m) => m.finishLogin())")

    def test_two_users_have_their_own_carts_also_while_the_provider_is_down(self):
        self.carts()
        browsers = [self.enterContext(Browser()) for _ in range(2)]
        jwts, ids = [*map(self.jwt_of, browsers, ["ann", "auth0|123"])], ["ann", "auth0~7C123"]
        for browser, jwt, mine, other in zip(browsers, jwts, ids, reversed(ids)):
            self.assertEqual(browser.run(f"return (async () => {{{SHOP}}})()", self.url, jwt, mine, other),
                             [[mine], ["user/" + mine], ["Forbidden"] * 2])
            self.provider.kill()

    def test_a_jwt_for_another_audience_is_refused(self):
        for login in {"parameters": "resource=urn:other"}, {"field": "id_token"}:
            with Browser() as browser:
                self.assert_refused(self.jwt_of(browser, "ann", **login), "(aud)")

    def test_the_console(self):
        browser = self.enterContext(Browser())
        browser.open(self.url + "/")
        browser.until("return document.querySelector('#login-user')")
        browser.click("#login-user")
        self.consent(browser, "boss")
        browser.until_text("#who", "user/boss")
        self.assertEqual(browser.run("return location.pathname + location.search"), "/")

    def test_the_command_line(self):
        self.cli("context add prod --url " + self.node.url, "")
        login = self.enterContext(subprocess.Popen([troupe(), "login", "--context", "prod"], text=True,
                                                   env={"HOME": str(self.home)}, stdout=subprocess.DEVNULL,
                                                   stderr=subprocess.PIPE))
        self.addCleanup(login.kill)
        browser = self.enterContext(Browser())
        browser.open(next(found[0] for line in login.stderr if (found := re.search(r"http://\S+", line))))
        browser.until_text("h1", "Confirm Device")
        browser.click("button[autofocus]")
        self.consent(browser, "boss")
        self.assertEqual(login.wait(60), 0)
        self.assertIn("user/boss", self.cli("whoami --context prod", "").out)


if __name__ == "__main__":
    unittest.main()
