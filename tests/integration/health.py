#!/usr/bin/env python3
"""What balancers and those who start processes are told when something of a node stands still."""
import http.client
import os
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cli import DONE, USAGE, run_troupe  # noqa: E402
from node import ROOT, Node, until  # noqa: E402
from web import Web  # noqa: E402

# A process manager that one event stops, and another one holds for as long as a file is there.
SOURCE = """
#include <troupe/application.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	for (int i = 0; i < 100000 && strcmp(event->id, "greedy") == 0; i++) {
		troupe_order(orders, 0, "account", "x", "Open", NULL);
	}
	while (strcmp(event->id, "endless") == 0 && access(getenv("ENDLESS"), F_OK) == 0) {
	}
}
static const char *const types[] = {"account", NULL};
static const struct troupe_process faulty = {.name = "faulty", .types = types, .react = react};
static const struct troupe_process *const processes[] = {&faulty, NULL};
const struct troupe_application troupe_application = {
	.abi = TROUPE_APPLICATION_ABI, .name = "faults", .processes = processes};
"""


def compiled(folder, name, source):
    module = os.path.join(folder, name + ".so")
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-I", os.path.join(ROOT, "proto", "include"), "-I", folder, "-o", module, source],
                   check=True)
    return module


class Health(unittest.TestCase):
    def setUp(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        with open(os.path.join(folder, "faults.c"), "w") as file:
            file.write(SOURCE)
        picky = os.path.join(ROOT, "tests", "fixtures", "picky", "picky.c")
        self.endless = os.path.join(folder, "endless")
        self.node = self.enterContext(Node(
            args=["--roles", "write,view", "--workers", "1", "--module", compiled(folder, "picky", picky),
                  "--module", compiled(folder, "faults", os.path.join(folder, "faults.c"))],
            env={"ENDLESS": self.endless, "PICKY_LENIENT": os.path.join(folder, "none")}))
        self.web = self.enterContext(Web(self.node))
        self.assertHealth("ready", 200)

    def assertHealth(self, what, status, text=""):
        with Web(self.node, timeout=2) as web:
            def asked():
                try:
                    answer = web.get("/health/" + what)
                except TimeoutError:
                    return None
                return answer if answer.status == status and text in str(answer.body) else None
            return until(self, asked)

    def open(self, account):
        self.assertEqual(self.web.post("/v1/account/%s/Open" % account, {}).status, 200)

    def test_a_process_manager_that_stopped_is_told(self):
        self.open("greedy")
        self.assertHealth("ready", 503, "the process manager faulty has stopped")
        self.assertHealth("ready?role=view", 200)
        self.assertHealth("live", 200)
        # The status begins with the command that helps.
        status = run_troupe("status", url=self.node.url)
        self.assertTrue(status.out.startswith('{"attention":["The process manager faulty has stopped'), status.out)
        command = status.answer["attention"][0].rsplit("troupe ", 1)[1]
        self.assertIn(command, run_troupe("process", "list", url=self.node.url).out)
        place = command.rsplit(" ", 1)[1]
        unknown = run_troupe("process", "skip", "fault", place, url=self.node.url)
        self.assertEqual((unknown.code, "there are" in unknown.err), (USAGE, True), unknown.err)
        self.assertEqual(run_troupe(*command.split(), url=self.node.url).code, DONE)
        self.assertHealth("ready", 200)
        self.assertNotIn("attention", run_troupe("status", url=self.node.url).answer)

    def test_a_view_that_stands_still_is_told(self):
        self.open("bad")
        self.assertHealth("ready", 503, "the view strict is stalled")
        self.assertHealth("ready?role=write", 200)
        self.assertHealth("started", 200)

    def test_a_worker_that_does_not_come_back_is_told(self):
        open(self.endless, "w").close()
        waits = http.client.HTTPConnection(*self.node.http)
        self.addCleanup(waits.close)
        waits.request("POST", "/v1/account/endless/Open")
        self.assertHealth("ready", 503, "a shard thread is not responding")
        self.assertHealth("live", 200)
        os.remove(self.endless)
        self.assertHealth("ready", 200)


if __name__ == "__main__":
    unittest.main()
