#!/usr/bin/env python3
"""What operators see of workers and their consumers at every node, and the commands that help. How long each trouble
took to be seen is printed.

    python3 tests/integration/workers_status.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import os
import shlex
import sqlite3
import subprocess
import sys
import time
import unittest
from typing import Any, Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from cli import REFUSED, USAGE  # noqa: E402
from node import ROOT, Node, trouped, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from scrape import scrape  # noqa: E402
from web import Web  # noqa: E402

NAMES = ["fulfil", "notify", "orders"]


@contextlib.contextmanager
def application(directory: str, url: str, **env: str) -> Iterator["subprocess.Popen[bytes]"]:
    """A worker of tests/fixtures/watched/app.py. It is killed at the end."""
    env = dict(os.environ, PYTHONPATH=os.path.join(ROOT, "sdk", "python"), TROUPE_RELEASE="v1.4.2", **env)
    with open(os.path.join(directory, "worker.log"), "ab") as log, subprocess.Popen(
            [sys.executable, os.path.join(ROOT, "tests", "fixtures", "watched", "app.py"), directory, url],
            env=env, stdout=log, stderr=log) as process:
        try:
            yield process
        finally:
            process.kill()


def fix(directory: str, name: str) -> None:
    open(os.path.join(directory, name + ".fixed"), "w").close()


def states_in(status: Any) -> dict[str, str]:
    return {one["name"]: one["state"] for one in status["consumers"] if one["runsIn"] == "worker"}


def status_of(node: Node) -> Any:
    with Web(node) as web:
        return web.get("/v1/status")


class ViewNode(Node):
    def command(self) -> list[str]:
        return [trouped(), "--data", self.data, "--rpc", self.url, "--roles", "view", "--http", "127.0.0.1:0",
                *self.args]


class Watched(cluster.ClusterTest):
    def work(self) -> "subprocess.Popen[bytes]":
        worker = self.enterContext(application(self.directory, self.url))
        self.all_is_well(dict.fromkeys(NAMES, "running"))
        return worker

    def all_is_well(self, states: dict[str, str]) -> None:
        def look(node: Node) -> Any:
            status = status_of(node).body
            return (states_in(status), status.get("attention"),
                    [line for line in scrape(node).text.splitlines() if line.startswith("troupe_trouble")
                     and line.endswith(" 1")])
        for node in self.nodes:
            self.assertEqual(self.wait_for(lambda seen: seen == (states, None, []), lambda: look(node)),
                             (states, None, []))

    def seen(self, since: float, kind: str, words: str, nodes: list[Node] | None = None) -> str:
        """The one sentence with these words, when every node has it for the command line, the console and scrapers."""
        def said(node: Node) -> list[str]:
            return [one["text"] for one in status_of(node).body.get("troubles", [])
                    if one["kind"] == kind and words in one["text"]]
        for node in nodes or self.nodes:
            until(self, lambda: said(node))
        print("%-16s seen at every node after %4.1f s: %s" % (kind, time.monotonic() - since, ascii(said(node)[0])))
        for node in nodes or self.nodes:
            self.assertEqual(scrape(node).one("troupe_trouble", kind=kind), 1)
            sentence, = [text for text in self.call("status", url=node.url).answer["attention"] if words in text]
        return str(sentence)

    def obey(self, sentence: str, node: Node) -> str:
        program, *words = shlex.split(sentence.rsplit(": ", 1)[1])
        self.assertEqual(program, "troupe")
        return str(self.call(*words, url=node.url).out)

    def rows(self) -> list[str]:
        with contextlib.closing(sqlite3.connect(os.path.join(self.directory, "orders.db"))) as db:
            return [id_ for id_, in db.execute("SELECT id FROM placed ORDER BY id")]

    def shipped(self, id_: str) -> bool:
        return any(event["event"] == "Shipped" for event in self.call("events", "order/" + id_).lines)

    def test_what_fails_in_workers_shows_at_every_node_and_goes_away(self) -> None:
        n1, n2, n3 = self.start(3, "--examples", "no", "--roles", "write")
        worker = self.work()
        began = time.monotonic()
        self.send("order/b", "Place", {"item": "bad"})
        self.send("order/s", "Place", {"item": "slow"})
        throws = self.seen(began, "process_stopped", "fulfil has stopped at order/b event 1 (Placed)")
        stopped = self.seen(began, "projection_stuck", "orders has stopped at order/b event 1 (Placed)")
        self.seen(began, "process_stopped", "notify is stalled at order/s event 1 (Placed)")
        self.assertIn("(LookupError: no <b>stock</b> [2J : none)", throws)
        for node in self.nodes:
            metrics = scrape(node)
            self.assertEqual(states_in(status_of(node).body),
                             {"fulfil": "stopped", "notify": "stalled", "orders": "stopped"})
            self.assertEqual([metrics.one("troupe_process_manager_halted_shards", process="fulfil"),
                              metrics.one("troupe_process_manager_running", process="notify"),
                              metrics.one("troupe_projection_running", projection="orders"),
                              metrics.one("troupe_projection_workers", projection="orders"),
                              metrics.one("troupe_type_workers", type="order")], [1, 0, 0, 1, 1])
            self.assertGreater(metrics.one("troupe_process_manager_lag_seconds", process="notify"), 4)
            with Web(node) as web:
                self.assertEqual(web.get("/health/ready").status, 200)
        for words in (["process", "list"], ["projection", "list"], ["projection", "status", "orders"], ["status"]):
            shown = self.call(*words, url=n2.url).out
            self.assertIn("no <b>stock</b>", shown)
            self.assertNotRegex(shown, "[\x1b\u202e]")

        self.obey(throws, n2)
        self.obey(stopped, n3)
        fix(self.directory, "notify")
        parked = self.seen(time.monotonic(), "projection_stuck", "orders lacks 1 event")
        self.assertIn("order/b", self.call("projection", "parked", "orders", url=n1.url).out)
        fix(self.directory, "orders")
        self.assertEqual(self.obey(parked, n1), "applied 1, failed 0\n")
        self.all_is_well(dict.fromkeys(NAMES, "running"))
        until(self, lambda: self.shipped("s") and self.rows() == ["b", "s"])
        self.assertFalse(self.shipped("b"))
        # Only the node that feeds a process manager counts for it, so that a sum over the nodes is right.
        until(self, lambda: [line for node in self.nodes for line in scrape(node).text.splitlines() if line.startswith(
            'troupe_process_manager_commands_total{process="fulfil"}')] == [
            'troupe_process_manager_commands_total{process="fulfil"} 1'])

        began = time.monotonic()
        worker.kill()
        sentences = [self.seen(began, "worker_missing", "The type order has no worker"),
                     self.seen(began, "process_stopped", "fulfil has no worker"),
                     self.seen(began, "process_stopped", "notify has no worker"),
                     self.seen(began, "projection_stuck", "orders has no worker")]
        self.assertEqual([scrape(node).one("troupe_type_workers", type="order") for node in self.nodes], [0, 0, 0])
        for sentence, node, removal in zip(sentences[1:], self.nodes, ("process remove fulfil", "process remove notify",
                                                                       "projection remove orders")):
            self.assertNotIn("remove", sentence)
            self.obey(sentence, node)
            self.call(*removal.split(), url=node.url)
        until(self, lambda: all(status_of(node)["attention"] == sentences[:1] for node in self.nodes))
        self.work()

    def test_the_verbs_reach_workers_from_a_node_of_any_role_or_say_that_they_do_not_apply(self) -> None:
        writer = self.add("n1", args=["--roles", "write"])
        self.work()
        viewer = self.enterContext(ViewNode(args=["--feed", writer.url, "--projection", "account_list"]))
        self.call("process", "pause", "fulfil", url=writer.url)
        self.assertEqual(self.call("projection", "pause", "orders", "--json", url=viewer.url).answer["state"], "paused")
        self.send("order/1", "Place", {"item": "tea"})
        until(self, lambda: scrape(viewer).text.count("_paused{") == 4 and
              scrape(viewer).one("troupe_process_manager_paused", process="fulfil") == 1)
        self.assertRegex(self.call("process", "list", url=viewer.url).out, r"fulfil +paused .*\n  in worker .*v1\.4\.2")
        self.assertEqual([[one["name"] for one in self.call("projection", "list", "--json", url=node.url).answer[
            "projections"]] for node in (writer, viewer)], [["orders"], ["orders", "account_list"]])
        self.assertEqual((self.shipped("1"), self.rows()), (False, []))
        self.call("process", "resume", "fulfil", url=writer.url)
        self.call("projection", "resume", "orders", url=writer.url)
        until(self, lambda: self.shipped("1") and self.rows() == ["1"])
        rebuilt = self.call("projection", "rebuild", "orders", "--wait", url=writer.url)
        self.assertIn("generation 2 is live", rebuilt.err)
        self.assertEqual(self.rows(), ["1"])
        self.all_is_well(dict.fromkeys(NAMES, "running"))

        for words, node, code, said in (
                ("projection swap-back orders", writer, USAGE, "runs in workers, which support only"),
                ("projection drop-old orders", writer, USAGE, "take-over"),
                ("projection remove account_list", viewer, USAGE, "only a worker's projection can be"),
                ("projection remove orders", writer, REFUSED, "worker"),
                ("projection pause fulfil", viewer, USAGE, 'no projection "fulfil"'),
                ("process pause transfers", writer, USAGE, "which runs in the nodes"),
                ("process pause orders", writer, USAGE, 'no process manager "orders" is known; there are fulfil'),
                ("process remove fulfil", writer, REFUSED, "worker")):
            with self.subTest(words):
                self.assertIn(said, self.call(*words.split(), url=node.url, code=code).err)
        shapes = {one["name"]: one for one in status_of(writer)["consumers"] + status_of(viewer)["consumers"]}
        self.assertEqual([(shapes[name]["kind"], shapes[name]["runsIn"], shapes[name]["types"])
                          for name in ("fulfil", "orders", "transfers", "account_list")],
                         [("process", "worker", ["order"]), ("projection", "worker", ["order"]),
                          ("process", "node", ["account"]), ("projection", "node", ["account"])])
        self.assertEqual(set(shapes["transfers"]) ^ set(shapes["account_list"]), {"commands"})
        self.assertLessEqual(set(shapes["transfers"]), set(shapes["orders"]))

    def test_each_order_needs_the_right_for_its_kind_and_name(self) -> None:
        node = self.enterContext(SafeNode(args=["--examples", "no", "--shards", "2"]))
        tokens = {right: node.token(right.replace(" ", "-").replace("*", "all"), right) for right in (
            "admin", "status", "process fulfil", "projection orders", "process *", "projection *")}
        self.enterContext(application(self.directory, node.url, TROUPE_TOKEN=tokens["admin"], TROUPE_CA=node.ca))
        with Web(node, token=tokens["status"]) as web:
            until(self, lambda: states_in(web.get("/v1/status").body) == dict.fromkeys(NAMES, "running"))
        for right, path, status in (
                ("status", "/processes/fulfil/pause", 403), ("status", "/models/orders/pause", 403),
                ("projection *", "/processes/fulfil/pause", 403), ("process *", "/models/orders/pause", 403),
                ("process fulfil", "/processes/notify/pause", 403), ("process *", "/processes/orders/pause", 404),
                ("process fulfil", "/processes/fulfil/skip?event=1", 400),
                ("process fulfil", "/processes/fulfil/pause", 204), ("projection orders", "/models/orders/pause", 200)):
            with self.subTest(right=right, path=path), Web(node, token=tokens[right]) as web:
                self.assertEqual(web.post(path, None).status, status)
        with node.client(tokens["process *"]) as client:
            answer, = client.send_batch([wire.command("$consumers", "orders", "Resume", {"kind": "process"})])
            self.assertEqual(answer.code, wire.NOT_FOUND)
        with Web(node, token=tokens["status"]) as web:
            until(self, lambda: states_in(web.get("/v1/status").body) == {
                "fulfil": "paused", "notify": "running", "orders": "paused"})


if __name__ == "__main__":
    unittest.main()
