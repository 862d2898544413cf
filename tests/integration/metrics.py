#!/usr/bin/env python3
"""The metrics are right: of calls whose number is known, of elections and of lag, also while a node is in trouble.
tests/interop/prometheus.py has a real Prometheus read them.

    python3 tests/integration/metrics.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import json
import os
import re
import socket
import sys
import tempfile
import time
import unittest
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "..", "client"))

import cluster  # noqa: E402
import health  # noqa: E402
import troupe_client as t  # noqa: E402
from node import ROOT, Node, trouped, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from scrape import OPEN, TEXT, Scrape, fetch, scrape  # noqa: E402
from web import Web, connection_to  # noqa: E402
from workers_status import application  # noqa: E402

NAME = re.compile(r"\b(?!process_stopped)(?:troupe|process)_[a-z_]+[a-z]\b")  # that one is a kind of trouble
OWN_METRICS = """
#include <troupe/application.h>
#include <troupe/route.h>

static void own(const struct troupe_http_request *request, struct troupe_http *http)
{
    troupe_http_respond_text(http, 200, "text/plain", "own 1", 5);
}
static const struct troupe_route routes[] = {{.method = "GET", .path = "/metrics", .handle = own}, {0}};
const struct troupe_application troupe_application = {.abi = TROUPE_APPLICATION_ABI, .name = "own", .routes = routes};
"""


def read(*path: str) -> str:
    with open(os.path.join(ROOT, *path)) as file:
        return file.read()


def module_of(folder: str, name: str, source: str) -> str:
    path = os.path.join(folder, name + ".c")
    with open(path, "w") as file:
        file.write(source)
    return str(health.compiled(folder, name, path))


class ViewNode(Node):
    def command(self) -> list[str]:
        return [trouped(), "--data", self.data, "--rpc", self.url, "--roles", "view", "--http", "127.0.0.1:0",
                *self.args]


class Counts(unittest.TestCase):
    def setUp(self) -> None:
        self.node = self.enterContext(Node(args=["--roles", "write", "--shards", "4", "--workers", "2"]))
        self.web = self.enterContext(Web(self.node))
        self.client = self.enterContext(t.TroupeClient(self.node.host, self.node.port))

    def test_calls_are_counted_by_door_kind_type_and_code(self) -> None:
        before = scrape(self.node)
        calls = [t.command("account", "a%d" % i, "Open", {}) for i in range(30)]
        calls += [t.command("account", "a0", "Open", {})] * 2 + [t.command("nobody", "x", "Y", {})]
        calls += [t.query("account", "a1", "Balance", {})] * 7 + [t.command("account", "a1", "Deposit", {"amount": 1})]
        began = time.monotonic()
        self.client.send_batch([call._replace(command_id=b"") for call in calls])
        took = time.monotonic() - began
        with t.TroupeClient(self.node.host, self.node.port) as other:  # on the other worker
            other.command("account", "a1", "Deposit", {"amount": 1}, expected=99)
            other.send_batch([calls[0]._replace(kind=77)])
        for _ in range(3):
            self.assertEqual(self.web.post("/v1/account/a2/Deposit", {"amount": 1}).status, 200)
        self.assertEqual(self.web.get("/v1/views/bank_totals/totals").status, 503)
        seen = scrape(self.node)
        wanted: tuple[tuple[str, str, str, int, dict[str, int]], ...] = (
                ("rpc", "command", "account", 34, {"refused": 2, "conflict": 1}),
                ("rpc", "command", "", 1, {"not_found": 1}), ("rpc", "query", "account", 7, {}),
                ("rpc", "other", "", 1, {"bad_request": 1}), ("http", "command", "account", 3, {}),
                ("http", "view", "bank_totals", 1, {"unavailable": 1}))
        for door, kind, type_, count, errors in wanted:
            labels = {"door": door, "kind": kind, "type": type_}
            self.assertEqual(seen.one("troupe_requests_total", **labels), count, labels)
            self.assertEqual(seen.sum("troupe_request_errors_total", **labels), sum(errors.values()), labels)
            self.assertEqual({code: seen.one("troupe_request_errors_total", code=code, **labels) for code in errors},
                             errors)
            buckets = seen.all("troupe_request_duration_seconds_bucket", **labels)
            self.assertEqual((buckets, buckets[-1]), (sorted(buckets), count))
        self.assertEqual([seen.one("troupe_request_failures_total", door=door) for door in ("rpc", "http")], [0, 1])
        # They were answered with the commands of their message, after a sync and before the client had them.
        each = seen.one("troupe_request_duration_seconds_sum", kind="query") / 7
        self.assertTrue(0 < each <= took, (each, took))
        for name in ("troupe_events_total", "troupe_commits_total"):
            self.assertGreaterEqual(seen.one(name) - before.one(name), 34)
        self.assertLessEqual(seen.one("troupe_commits_total"), self.client.status()["offsets"] + 10)
        self.assertEqual((seen.one("troupe_elections_total"), seen.one("troupe_shards_led")), (0, 5))
        self.assertGreaterEqual(seen.one("troupe_sync_duration_seconds_count"),
                                before.one("troupe_sync_duration_seconds_count") + 4)

    def test_responses_are_counted_by_route_and_status(self) -> None:
        self.assertEqual([self.web.post("/v1/account/a/Open", {}).status for _ in range(3)], [200, 422, 422])
        self.assertEqual([self.web.get(path).status for path in ("/no", "/nor/this", "/health/live")], [404, 404, 200])
        with contextlib.closing(connection_to(self.node)) as connection:
            connection.request("GET", "/")
            connection.getresponse().read()
        self.assertEqual(self.web.get("/v1/account/a/events?from=9&wait=300").status, 200)
        seen = scrape(self.node)
        for method, route, code, count in (("POST", "/v1/{type}/{id}/{name}", "200", 1), ("", "none", "404", 2),
                                           ("POST", "/v1/{type}/{id}/{name}", "422", 2), ("GET", "page", "200", 1),
                                           ("GET", "/health/live", "200", 1)):
            self.assertEqual(seen.one("troupe_http_requests_total", method=method, route=route, code=code), count)
        for name, labels in (("troupe_http_request", {"route": "/v1/{type}/{id}/events"}),
                             ("troupe_request", {"door": "http", "kind": "events"})):
            self.assertEqual([seen.one(name + "_duration_seconds_bucket", le=le, **labels) for le in ("0.25", "+Inf")],
                             [0, 1])

    def test_what_callers_choose_makes_no_line(self) -> None:
        def lines_after(first: int, count: int) -> set[Any]:
            numbers = range(first, first + count)
            self.client.send_batch([t.command("account", "id%d" % i, "Open", {}) for i in numbers])
            self.client.send_batch([t.command("type%d" % i, "x", "Name%d" % i, {}) for i in numbers])
            self.client.send_batch([t.view("view%d" % i, "q%d" % i)._replace(kind=kind)
                                    for i in numbers[:100] for kind in (t.view("", "").kind, 100 + i)])
            for i in numbers[:50]:
                self.web.get("/path%d" % i)
                self.web.request(("PUT", "PATCH", "OPTIONS")[i % 3], "/v1/status")
                self.web.post("/v1/account/web%d/Open" % i, {})
                self.web.post("/v1/type%d/x/Open" % i, {})
            scrape(self.node)
            return set(scrape(self.node).samples)
        few = lines_after(0, 1)
        self.assertEqual(lines_after(1, 1000) ^ few, set())

    def test_the_process_is_as_the_system_sees_it(self) -> None:
        proc = "/proc/%d/" % self.node.pid
        self.client.ping()
        self.web.get("/health/live")

        def agrees() -> bool:
            with contextlib.closing(connection_to(self.node)) as connection:
                connection.request("GET", "/metrics")
                seen = Scrape(connection.getresponse().read().decode())
                resident = int(read(proc, "statm").split()[1]) * os.sysconf("SC_PAGESIZE")
                return (seen.one("process_open_fds") == len(os.listdir(proc + "fd")) and
                        seen.one("process_threads") == len(os.listdir(proc + "task")) and
                        abs(seen.one("process_resident_memory_bytes") / resident - 1) < .1 and
                        [seen.one("troupe_connections", door=door) for door in ("rpc", "http")] == [1, 2])
        until(self, agrees)

    def test_each_scraper_gets_its_format(self) -> None:
        type_, text = fetch(self.node, "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5")
        self.assertEqual((type_, text[-6:]), (OPEN, "# EOF\n"))
        self.assertIn("# TYPE troupe_written_bytes counter\n# UNIT troupe_written_bytes bytes\n", text)
        type_, older = fetch(self.node, "*/*")
        self.assertEqual((type_, "# EOF" in older, "# UNIT" in older), (TEXT, False, False))
        self.assertIn("# TYPE troupe_written_bytes_total counter\n", older)

    def test_the_history_has_the_commands(self) -> None:
        def shown() -> dict[str, Any] | None:
            self.client.command("account", "a", "Open", {})
            history = self.web.get("/v1/history").body
            last = {series["name"]: series["values"][-1] for series in history["series"]}
            return dict(history, last=last) if last["commands"] and last["sync"] else None
        history = until(self, shown)
        self.assertEqual(history["stepMs"], 10000)
        self.assertTrue(0 < history["last"]["latencyP50"] <= history["last"]["latencyP99"], history)
        self.assertGreater(history["last"]["memory"], 1 << 20)
        self.assertIsNone(history["last"]["replicaLag"])


class Trouble(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))

    def test_a_stuck_worker_and_a_stopped_process_manager_show(self) -> None:
        endless = os.path.join(self.folder, "endless")
        node = self.enterContext(Node(args=["--roles", "write", "--shards", "4", "--workers", "1", "--module",
                                            module_of(self.folder, "faults", health.SOURCE)], env={"ENDLESS": endless}))
        with Web(node) as web:
            self.assertEqual(scrape(node).one("troupe_process_manager_halted_shards", process="faulty"), 0)
            open(endless, "w").close()
            with contextlib.closing(connection_to(node)) as waits:
                waits.request("POST", "/v1/account/endless/Open")
                try:
                    until(self, lambda: Scrape(fetch(node)[1]).one("troupe_worker_silence_seconds") > .5)
                    seen = Scrape(fetch(node)[1])
                    self.assertEqual(web.get("/v1/history").status, 200)
                finally:
                    os.remove(endless)
                waits.getresponse().read()
            self.assertEqual((seen.one("troupe_workers_late"), seen.one("troupe_shards_led")), (1, 5))
            self.assertGreater(seen.one("troupe_disk_free_bytes"), 0)
            until(self, lambda: scrape(node).one("troupe_worker_silence_seconds") == 0)
            web.post("/v1/account/greedy/Open", {})
        until(self, lambda: scrape(node).one("troupe_trouble", kind="process_stopped"))
        self.assertEqual(scrape(node).one("troupe_process_manager_halted_shards", process="faulty"), 1)

    def test_a_node_of_the_view_role_shows_lag_and_parked_events(self) -> None:
        picky = ["--module", module_of(self.folder, "picky", read("tests", "fixtures", "picky", "picky.c"))]
        writes = self.enterContext(Node(args=["--roles", "write", "--shards", "4"]))
        views = self.enterContext(ViewNode(args=["--feed", writes.url, "--projection", "picky", *picky]))

        def shows(**wanted: float) -> None:
            until(self, lambda: all(scrape(views).all("troupe_projection_" + name, projection="picky") == [value]
                                    for name, value in wanted.items()))
        with t.TroupeClient(writes.host, writes.port) as client, t.TroupeClient(views.host, views.port) as viewer:
            client.send_batch([t.command("account", "bad%d" % i, "Open", {}) for i in range(2)])
            shows(parked_events=2, lag_records=0, running=1, paused=0)
            viewer.projection("pause", "picky")
            shows(running=0, paused=1)
            client.send_batch([t.command("account", "good%d" % i, "Open", {}) for i in range(17)])
            shows(lag_records=17)
            viewer.view("picky", "seen")
        seen = scrape(views)
        self.assertEqual(seen.one("troupe_requests_total", door="rpc", kind="view", type="picky"), 1)
        self.assertNotIn("troupe_disk_free_bytes", seen.names())

    def test_a_node_that_waits_to_join_says_so(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as taken, socket.socket() as nobody:
            nobody.bind(("127.0.0.1", 0))
            port = taken.getsockname()[1]
            taken.close()
            node = self.enterContext(Node(start=False, args=[
                "--http", "127.0.0.1:%d" % port, "--join", "tcp://127.0.0.1:%d" % nobody.getsockname()[1]]))
            node.start(wait=False)
            node.screen = "http://127.0.0.1:%d\n" % port  # it prints none before it has joined

            def answer() -> Scrape | None:
                with contextlib.suppress(ConnectionError):
                    return scrape(node)
                return None
            seen = until(self, answer)
            self.assertEqual((seen.one("troupe_serving"), seen.all("troupe_shards_leaderless")), (0, []))
            self.assertEqual(node.terminate(), 0)

    def test_an_application_keeps_its_own_route_of_that_name(self) -> None:
        with Node(args=["--shards", "1", "--module", module_of(self.folder, "own", OWN_METRICS)]) as node:
            self.assertEqual(fetch(node), ("text/plain", "own 1"))
            until(self, lambda: "an application has /metrics" in node.log())

    def test_the_limit_of_a_token_is_no_failure_of_the_node(self) -> None:
        with SafeNode(tls=False, args=["--roles", "write", "--shards", "1"]) as node:
            status = node.token("scraper", "status")
            with node.client(node.token("slow", "command *", rate=1)) as client:
                codes = [a.code for a in client.send_batch([t.command("account", "a", "Open", {})] * 50)]
            with node.client("troupe_" + "0" * 48) as client:
                client.send_batch([t.query("account", "a", "Balance", {})] * 3)
            seen = scrape(node, status)
        self.assertGreater(codes.count(t.BUSY), 0)
        self.assertEqual([seen.sum("troupe_request_errors_total", code=code)
                          for code in ("limited", "busy", "unauthenticated")], [codes.count(t.BUSY), 0, 3])
        self.assertEqual(seen.sum("troupe_request_failures_total"), 0)


class Cluster(cluster.ClusterTest):
    def sums(self, name: str, nodes: list[Node], **labels: str) -> float:
        return sum(scrape(node).sum(name, **labels) for node in nodes)

    def terms(self) -> int:
        return sum(group["term"] for group in self.wait_status(bool, "somebody coordinates")["groups"])

    def test_hand_overs_elections_lag_and_a_lost_majority(self) -> None:
        for name in ("n1", "n2", "n3"):
            self.add(name, args=["--roles", "write"])
        self.wait_even(3)
        groups, (lost, *rest) = cluster.SHARDS + 1, self.nodes
        until(self, lambda: self.sums("troupe_shards_led", self.nodes) == groups and
              self.sums("troupe_shards_under_replicated", self.nodes) == 0)
        # The first has led all. Each change of a leader takes a term, and is one or the other; half of the
        # hand-overs are left out, since an election may cut one short.
        first = scrape(lost)
        self.assertGreater(first.one("troupe_handovers_total"), 0)
        until(self, lambda: groups + self.sums("troupe_handovers_total", self.nodes) / 2 +
              self.sums("troupe_elections_total", self.nodes) <= self.terms())

        elections = self.sums("troupe_elections_total", rest)
        lost.kill9()
        until(self, lambda: self.sums("troupe_shards_under_replicated", rest) == groups and
              self.sums("troupe_shards_leaderless", rest) == 0)
        self.assertGreater(self.sums("troupe_elections_total", rest), elections)
        self.assertEqual([scrape(rest[0]).one("troupe_peer_connected", peer=peer) for peer in "13"], [0, 1])
        self.assertLess(self.sums("troupe_replica_lag_records", rest, peer="1"), 1000)
        with t.RetryingClient(rest[0].url) as client:
            client.send_batch([t.command("account", "a%d" % i, "Open", {}) for i in range(1000)])
        until(self, lambda: 1000 <= self.sums("troupe_replica_lag_records", rest, peer="1") < 2000 and
              self.sums("troupe_replica_lag_records", rest) == self.sums("troupe_replica_lag_records", rest, peer="1"))

        rest[1].kill9()
        until(self, lambda: scrape(rest[0]).one("troupe_shards_leaderless") == groups)
        until(self, lambda: scrape(rest[0]).one("troupe_shards_led") == 0)

    def test_every_name_that_is_used_exists_and_is_explained(self) -> None:
        self.add("n1", args=["--roles", "write,view,effects", "--effects-allow", "localhost"])
        self.add("n2", args=["--roles", "write"])
        self.call("outlet", "add", "hook", "--to", "http://localhost/", "--tag", "unused")
        self.call("send", "$inlets/in", "Add", json.dumps({"inlet": {"from": "webhook:github",
                                                                     "map": '{"ignore": true}'}}))
        self.enterContext(application(self.directory, self.url))
        with SafeNode(args=["--roles", "write", "--shards", "1"]) as safe, Web(safe) as web:
            web.get("/v1/status")
            with safe.client(None) as client:
                client.command("account", "a", "Open", {})
            names = scrape(safe, safe.token("scraper", "status", lasts_ms=10**10)).names()
        page = read("docs", "metrics.md")
        explained = {name for row in re.findall(r"^\| (`.*?) \|", page, re.M) for name in NAME.findall(row)}

        def family(name: str) -> str:
            return re.sub(r"(?<=_duration_seconds)_(bucket|count|sum)$", "", name)
        # Lags and the clocks of peers are known after a moment.
        served = self.wait_for(lambda seen: seen >= explained,
                               lambda: {family(name) for name in names | scrape(self.nodes[0]).names()})
        self.assertEqual(served ^ explained, set())
        alerts = read("packaging", "prometheus", "alerts.yml")
        dashboard = json.dumps(json.loads(read("packaging", "grafana", "troupe.json")))
        for text in (page, alerts, dashboard, read("docs", "operate.md")):
            self.assertEqual({family(name) for name in NAME.findall(text)} - served, set())
        kinds = re.findall(r'^troupe_trouble\{kind="(.*)"\}', scrape(self.nodes[0]).text, re.M)
        self.assertEqual(re.findall(r'troupe_trouble\{kind="(.*?)"\}', alerts), kinds)
        headings = re.findall(r"^#+ (\w+)$", read("docs", "operate.md").lower(), re.M)
        self.assertEqual(set(re.findall(r"docs/operate\.md#(\w+)", alerts)) - set(headings), set())


if __name__ == "__main__":
    unittest.main()
