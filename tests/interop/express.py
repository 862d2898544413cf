#!/usr/bin/env python3
"""docs/examples/express copied out of the checkout, installed and tested, with its page tried in Chromium.

Needs the npm registry and `make sdk-typescript`. TARBALL names another tarball of the package, such as one in
build/dist, whose own node the tests then use. SCREENSHOT names a file for a picture of the page.
"""
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from browser import Browser  # noqa: E402
from node import ROOT, Node, trouped  # noqa: E402
from typescript import INSTALL, do  # noqa: E402

VERSION = json.loads(Path(ROOT, "sdk/typescript/package.json").read_text())["version"]


class Express(unittest.TestCase):
    project: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.project = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        shutil.copytree(f"{ROOT}/docs/examples/express", cls.project, dirs_exist_ok=True)
        tarball = os.environ.get("TARBALL", f"{ROOT}/build/sdk/troupe-{VERSION}.tgz")
        do(cls.project, *INSTALL, "--ignore-scripts", os.path.abspath(tarball))
        do(cls.project, "npm", "run", "build")

    def test_its_own_tests(self) -> None:
        daemon = {} if "TARBALL" in os.environ else {"TROUPED": os.path.abspath(trouped())}
        self.assertIn("pass 2", do(self.project, "npm", "test", **daemon))

    def test_the_page_follows_an_auction_across_a_restart_of_the_node(self) -> None:
        node = self.enterContext(Node(args=["--examples", "no", "--shards", "4"]))
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        settings = {"PORT": str(port), "TROUPE_URL": node.url, "NODE_HTTP": "http://%s:%d" % node.http}
        server = self.enterContext(subprocess.Popen(["node", "main.ts"], cwd=self.project, text=True,
                                                    env={**os.environ, **settings}, stderr=subprocess.PIPE))
        self.addCleanup(server.kill)
        assert server.stderr
        self.assertTrue(any("serving auction" in line for line in server.stderr))

        def call(method: str, path: str, user: str, **body: object) -> None:
            request = urllib.request.Request(f"http://127.0.0.1:{port}/auctions/{path}", json.dumps(body).encode(),
                                             {"Content-Type": "application/json", "X-User": user}, method=method)
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60).close()

        browser = self.enterContext(Browser(width=700, height=450))
        browser.open(f"http://127.0.0.1:{port}/#lamp")
        call("PUT", "lamp", "eve", title="A brass lamp", minutes=60)
        call("POST", "lamp/bids", "ann", euros=5)
        browser.until_text("ol", "ann bids €5", seconds=120)
        self.assertEqual(browser.errors(), [])
        node.args += ["--http", "%s:%d" % node.http]  # Otherwise it takes another free port.
        node.restart()
        call("POST", "lamp/bids", "bob", euros=7)
        browser.until_text("ol", "bob bids €7", seconds=120)
        self.assertEqual(browser.text().split(), "A brass lamp ann bids €5 bob bids €7".split())
        if "SCREENSHOT" in os.environ:
            browser.screenshot(os.environ["SCREENSHOT"])

        # The same client straight to a node on another origin, whose CORS rules Chromium enforces.
        other = self.enterContext(Node(args=["--shards", "4", "--allowed-origins", f"http://127.0.0.1:{port}"]))
        shutil.copytree(self.project / "node_modules/troupe/dist", self.project / "public/troupe")
        browser.run("""
            import("/troupe/browser.js").then(async ({ Client }) => {
              const client = new Client(arguments[0]);
              const options = { commandId: "k", expected: 0, metadata: { user: "Zoë" } };
              const open = () => client.send("account", "a", "Open", {}, options);
              const repeated = [(await open()).repeated, (await open()).repeated];
              return [...repeated, (await client.events("account", "a").next()).value.metadata];
            }).catch(String).then((result) => (window.result = result));""", "http://%s:%d" % other.http)
        self.assertEqual(browser.until("return window.result", seconds=120), [False, True, {"user": "Zoë"}])


if __name__ == "__main__":
    unittest.main(verbosity=2)
