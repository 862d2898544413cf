#!/usr/bin/env python3
"""Timers, schedules and effects as operators see and handle them: the command line, HTTP, the trail and what needs
attention. The nodes send no effect; the test takes them and says that they have failed.

    python3 tests/integration/timers_operator.py        TROUPED and TROUPE name the programs, else build/release
"""
import datetime
import os
import re
import socket
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import troupe_client as wire  # noqa: E402
from cli import DONE, UNAVAILABLE, USAGE, Result, run_troupe  # noqa: E402
from node import ROOT, Node, troupe, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from tokens import trail  # noqa: E402
from web import Web  # noqa: E402

DENIED = 4
SHARDS = 3
HOUR_MS, DAY_MS = 3600 * 1000, 86400 * 1000
NASTY = "\x1b[2J\x9b\u202e\n"
FOLDER = tempfile.TemporaryDirectory(prefix="troupe-test-")
ALARM, ROUTES = (os.path.join(FOLDER.name, name + ".so") for name in ("alarm", "routes"))
SOURCE = r"""
#include <troupe/application.h>
#include <troupe/route.h>

static void relay(const struct troupe_http_request *request, struct troupe_http *http)
{
    if (request->step == 0) {
        troupe_http_command(http, request->path[0], request->path[1], request->path[2], 0);
    } else {
        troupe_http_respond_text(http, 200, 0, "{}", 2);
    }
}
static void own(const struct troupe_http_request *request, struct troupe_http *http)
{
    (void)request;
    troupe_http_respond_text(http, 200, 0, "\"own\"", 5);
}
static const struct troupe_route routes[] = {
    {"POST", "/relay/{type}/{id}/{name}", "", 0, 0, 0, relay}, {"GET", "/v1/schedules", "", 0, 0, 0, own}, {0}};
const struct troupe_application troupe_application = {
    .abi = TROUPE_APPLICATION_ABI, .name = "routes", .routes = routes};
"""


def setUpModule() -> None:
    unittest.addModuleCleanup(FOLDER.cleanup)
    alarm = "tests/fixtures/alarm/alarm"
    with open(os.path.join(FOLDER.name, "routes.c"), "w") as file:
        file.write(SOURCE)
    subprocess.run(["protoc-c", "--c_out=.", "-I", ROOT, "%s/%s.proto" % (ROOT, alarm)], check=True, cwd=FOLDER.name)
    for module, sources in ((ALARM, ["%s/%s.c" % (ROOT, alarm), alarm + ".pb-c.c"]), (ROUTES, ["routes.c"])):
        subprocess.run(["cc", "-shared", "-fPIC", "-I", ROOT + "/proto/include", "-I.", "-o", module, *sources],
                       check=True, cwd=FOLDER.name)
        os.chmod(module, 0o755)


def ms_of(text: str) -> int:
    return int(datetime.datetime.fromisoformat(text).timestamp()) * 1000


class Operator(unittest.TestCase):
    node: SafeNode
    admin: str
    web: Web
    client: wire.TroupeClient
    destinations: list[str]
    partial: Future[tuple[Result, set[int], set[str]]]

    @classmethod
    def setUpClass(cls) -> None:
        # It waits for seconds, in which the others run.
        cls.partial = cls.enterClassContext(ThreadPoolExecutor(1)).submit(cls.list_without_a_node)
        cls.node = cls.enterClassContext(SafeNode(tls=False, args=[
            "--roles", "write", "--shards", str(SHARDS), "--module", ALARM]))
        cls.admin = cls.node.token("admin", "admin")
        cls.web = cls.enterClassContext(Web(cls.node, token=cls.admin))
        cls.client = cls.enterClassContext(cls.node.client(cls.admin))
        cls.destinations = ["%s:%d" % cls.enterClassContext(socket.create_server(("127.0.0.1", 0))).getsockname()
                            for _ in range(2)]

    @classmethod
    def tearDownClass(cls) -> None:
        assert cls.node.terminate() == 0, cls.node.log()

    def troupe(self, *words: str, code: int = DONE, token: str = "", stdin: bytes = b"") -> Result:
        done: Any = subprocess.run([troupe(), *words], env=self.node.environment(token or self.admin), input=stdin,
                                   capture_output=True, timeout=120)
        done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
        self.assertEqual(done.returncode, code, (words, done.stdout[-1000:], done.stderr))
        self.assertNotRegex(done.stdout + done.stderr, "[\x1b\x9b\u202e]")
        return Result(done)

    def send(self, entity: str, command: str, **fields: Any) -> None:
        answer = self.client.command(*entity.split("/"), command, fields)
        self.assertEqual(answer.code, wire.OK, answer)

    def balance(self, id_: str) -> int:
        return int(self.client.query("account", id_, "Balance").payload["balance"])

    def park(self, count: int) -> None:
        """So many effects fail for good."""
        left = [count]

        def fail() -> bool:
            for shard in map(str, range(SHARDS)):
                tasks = self.client.query("$timers", shard, "Take", {"taker": 7, "most": 200}).payload["tasks"]
                tries = [{"ticket": task["ticket"], "verdict": "VERDICT_FAILED", "status": 410, "error": "gone" + NASTY}
                         for task in tasks]
                for i in range(0, len(tries), 256):
                    self.send("$timers/" + shard, "Report", tries=tries[i:i + 256])
                left[0] -= len(tasks)
            return left[0] <= 0
        until(self, fail)

    def effects(self, *words: str) -> list[dict[str, Any]]:
        return list(self.troupe("effects", "list", "--json", *words).lines)

    def kinds(self) -> list[str]:
        return [one["kind"] for one in self.web.get("/v1/status").body.get("troubles", [])]

    def test_the_timers_of_an_entity_are_shown_and_cleared(self) -> None:
        self.send("alarm/ann", "Set", name="remind", after_ms=30 * DAY_MS, mark=2 ** 53)
        self.send("alarm/ann", "Set", name="büro", after_ms=3 * DAY_MS, url=NASTY)
        self.send("alarm/bob", "Set", name="other", after_ms=40 * DAY_MS)
        head, first, second = self.troupe("timers", " alarm/ann\xa0").out.splitlines()
        self.assertRegex(first, r'^\S+Z  in 3 d +alarm/ann  büro    waiting  Ring \{"name":"büro".*\.\.\.$')
        self.assertEqual({head.index("STATE"), first.index("waiting")}, {second.index("waiting")})
        listed = self.troupe("timers", "alarm/ann", "--json").lines
        self.assertEqual([(one["name"], one["payload"]["url"], one["payload"]["mark"], one["by"]) for one in listed],
                         [("büro", NASTY, 0, "admin"), ("remind", "", 2 ** 53, "admin")])
        self.assertEqual(ms_of(first.split()[0]), listed[0]["dueMs"] // 1000 * 1000)
        self.assertEqual(self.web.get("/v1/timers?entity=alarm/ann")["timers"], listed)

        reader = self.node.token("reader", "events alarm/ann")
        self.assertEqual(self.troupe("timers", "alarm/ann", "--json", token=reader).lines, listed)
        for words in (["alarm/bob"], [], ["alarm/ann", "--clear", "remind"]):
            self.troupe("timers", *words, code=DENIED, token=reader)

        self.assertEqual(self.troupe("timers", "alarm/ann", "--clear", "remind").out, "1 cleared\n")
        self.troupe("timers", "alarm/ann", "--clear", "remind", code=USAGE)
        cleared = self.web.post("/v1/timers/clear?entity=alarm/ann&name=b%C3%BCro")
        self.assertEqual((cleared["changed"], cleared.headers["X-Position"]), (1, None))
        self.assertEqual(self.web.post("/v1/timers/clear?entity=alarm/ann&name=remind").status, 404)
        none = self.troupe("timers", "alarm/ann")
        self.assertEqual((none.out, none.err), ("", "troupe: no matching items were found\n"))

    def test_what_is_due_comes_in_order_over_all_pages(self) -> None:
        for i in range(3):
            self.send("alarm/many-%d" % i, "SetMany", count=700, after_ms=HOUR_MS, spread_ms=HOUR_MS)
        self.send("alarm/later", "Set", name="x", after_ms=5 * HOUR_MS)
        listed = self.troupe("timers", "--due", "3 hours", "--json").lines
        self.assertEqual(sorted((one["entity"], one["name"]) for one in listed),
                         sorted(("alarm/many-%d" % i, "n%d" % n) for i in range(3) for n in range(700)))
        self.assertEqual(listed, sorted(listed, key=lambda one: one["dueMs"]))
        some = self.troupe("timers", "--limit", "1001")
        self.assertEqual((len(some.out.splitlines()), some.err),
                         (1002, "troupe: the list was cut off at --limit; more items exist\n"))
        first = self.web.get("/v1/timers?due=3h&limit=30")
        second = self.web.get("/v1/timers?due=3h&after=" + first["next"])
        self.assertEqual(first["timers"] + second["timers"], listed[:130])

    def test_many_timers_are_cleared_by_type_name_or_entity(self) -> None:
        for i in range(12):
            for name in ("nag", "stay"):
                self.send("alarm/bulk-%d" % i, "Set", name=name, after_ms=50 * DAY_MS)
        self.send("alarm/bulk", "SetMany", count=1000, after_ms=50 * DAY_MS)
        self.send("alarm/bulk", "Set", name="one-more", after_ms=50 * DAY_MS)

        def count(*words: str) -> int:
            return len(self.troupe("timers", "--json", *words).lines)
        self.assertEqual([count("--type", "alarm", "--name", "nag"), count("--type", "account"), count("--failing")],
                         [12, 0, 0])
        for query in ("all=true", "name=nag", "entity=&name=nag", "type=alarm", "all=true&type=alarm&state=parked",
                      "all=true&state=any", "all=true&type=alarm&name=", "all=true&name=nag&entity=%20"):
            self.assertEqual(self.web.post("/v1/timers/clear?" + query).status, 400)
        self.troupe("timers", "alarm/bulk", "--clear-all", code=DENIED,
                    token=self.node.token("bulk-reader", "events alarm/bulk"))
        for words, said in [(["--name", "nag", "--type", "account"], 0), (["--name", "nag", "--failing"], 0),
                            (["--name", "nag", "--due", "1d"], 0), (["--name", "nag"], 12), (["alarm/bulk"], 1001)]:
            self.assertEqual(self.troupe("timers", "--clear-all", *words).out, "%d cleared\n" % said)
        self.assertEqual((count("--name", "nag"), count("alarm/bulk"), count("--name", "stay")), (0, 0, 12))
        self.assertEqual(self.web.post("/v1/timers/clear?all=true&type=alarm&name=stay")["changed"], 12)

    def test_a_schedule_that_is_added_again_stays_paused_and_doubtful_rules_get_a_warning(self) -> None:
        new = {"name": "again", "rule": "monthly 1/15 09:00 America/New_York", "entity": "account/a", "command": "Open"}
        self.assertRegex(self.troupe("schedule", "add", *new.values()).err, "^troupe: warning: .* fires on 1,16,31;")
        self.assertRegex(self.troupe("schedule", "next", "again").out,
                         r"^\S+T1[34]:00:00Z .*  [A-Z][a-z]{2} \S+T09:00:00-0[45]:00 America/New_York\n")
        same = self.web.post("/v1/schedules/add", new)
        self.assertEqual((same["changed"], len(same["schedules"][0]["warnings"])), (0, 1))
        self.assertEqual([self.web.post("/v1/schedules/add", dict(new, command="Deposit", payload=payload))["changed"]
                          for payload in ({"ref": '" a'}, '{ "ref": "\\" a" }', {"ref": '"a'})], [1, 0, 1])
        self.troupe("schedule", "pause", "again")
        other = self.troupe("schedule", "add", *dict(new, rule="daily at 9 pm").values(), "--json")
        self.assertEqual((other.answer["state"], other.answer["rule"], other.err), (
            "paused", "daily 21:00 UTC", "troupe: warning: the schedule stays paused until it is resumed\n"))
        self.troupe("schedule", "remove", "again")

    def test_a_schedule_from_the_command_line(self) -> None:
        self.send("account/rent", "Open")
        payload = '\ufeff{"amount": 5,\r\n "ref": "März"}\r\n'.encode("utf-16-le")
        added = self.troupe("schedule", "add", "rent", " Monthly 1 06:00 Europe/Berlin", "account/rent", "Deposit", "-",
                            "--missed", "Skip", "--json", stdin=payload).answer
        self.assertEqual((added["payload"]["ref"], added["missed"], added["state"]), ("März", "skip", "waiting"))
        times = [line.split()[0] for line in self.troupe("schedule", "next", "rent", "--limit", "12").out.splitlines()]
        self.assertEqual((len(set(times)), ms_of(times[0])), (12, added["dueMs"]))
        self.assertEqual({time[8:] for time in times}, {"01T05:00:00Z", "01T04:00:00Z"})
        self.assertRegex(self.troupe("schedule", "pause", "rent").out, r"\nrent +paused +- +never +monthly 1 06:00")
        self.troupe("schedule", "run", "rent")
        until(self, lambda: self.balance("rent") == 5)
        self.assertEqual(self.troupe("schedule", "resume", "rent", "--json").answer["dueMs"], added["dueMs"])
        self.assertIn("rent", [one["name"] for one in self.troupe("schedule", "list", "--json").lines])
        self.assertEqual(self.troupe("schedule", "remove", "rent").out, "1 removed\n")
        for verb in ("next", "pause", "remove"):
            self.troupe("schedule", verb, "rent", code=USAGE)

        def done() -> list[tuple[str, str]]:
            return [(entry["what"].split()[-1], entry["detail"]) for entry in trail(self.node)
                    if '"rent"' in entry["detail"] and entry["outcome"] == "ok"]
        until(self, lambda: len(done()) == 5)
        self.assertEqual(done()[1:], [(verb, '{"name":"rent"}') for verb in ("Pause", "Run", "Resume", "Remove")])

    def test_a_schedule_over_http_fires(self) -> None:
        self.send("account/tick", "Open")
        new = {"name": "tick", "rule": "every 1s", "entity": " account/tick ", "command": "Deposit",
               "payload": {"amount": 1}}
        with Web(self.node, token=self.node.token("oncall", "operate")) as oncall:
            for path, body in (("/v1/schedules/add", new), ("/v1/$timers/all/Add", dict(
                    new, entity="account/tick", payload="{}"))):
                self.assertIn('lacks the permission "command account/tick Deposit"', oncall.post(path, body)["error"])
            self.assertEqual(self.web.post("/v1/schedules/add", new).status, 200)
            until(self, lambda: self.balance("tick") > 0)
            self.assertEqual(oncall.post("/v1/schedules/pause?name=tick")["schedules"][0]["state"], "paused")
            one, = oncall.get("/v1/schedules?name=tick&times=3")["schedules"]
            self.assertEqual([ms - one["nextMs"][0] for ms in one["nextMs"]], [0, 1000, 2000])
            self.assertEqual(oncall.post("/v1/schedules/remove?name=tick")["changed"], 1)
        until(self, lambda: re.search("^troupe_timers_fired_total [1-9]", self.metrics(), re.M))

    def metrics(self) -> str:
        self.web.get("/health/live")
        assert self.web.connection is not None
        self.web.connection.request("GET", "/metrics", headers={"Authorization": "Bearer " + self.admin})
        return str(self.web.connection.getresponse().read().decode())

    def test_parked_effects_are_told_of_sent_again_and_dropped(self) -> None:
        mail, hook = self.destinations
        asks = [wire.command("account", "e%d" % i, "$Effect", {"url": "http://%s/%d" % (hook if i < 2 else mail, i)})
                for i in range(1200)]
        for part in (asks[:600], asks[600:]):
            self.assertEqual({answer.code for answer in self.client.send_batch(part)}, {wire.OK})
        self.assertEqual((len(self.effects()), self.effects("--parked")), (1200, []))
        self.park(1200)
        until(self, lambda: self.kinds() == ["effects_parked"])
        self.assertEqual(self.web.get("/health/ready").status, 200)
        self.assertIn("\ntroupe_effects_parked_shards %d\n" % SHARDS, self.metrics())
        one, = self.effects("account/e0")
        self.assertEqual((one["state"], one["url"], one["error"]), ("parked", "http://%s/0" % hook, "gone" + NASTY))
        self.assertEqual(self.web.get("/v1/effects?state=parked&key=" + one["key"])["effects"], [one])
        self.assertRegex(self.troupe("effects", "list", "account/e0").out,
                         r"\n%s +parked .* account/e0 +POST http://\S+/0\n  gone\\u001b" % re.escape(one["key"]))

        self.assertEqual(self.troupe("effects", "retry", one["key"]).out, "1 to be sent again\n")
        self.assertEqual({each["entity"]: each["state"] for each in self.effects("--to", hook)},
                         {"account/e0": "waiting", "account/e1": "parked"})
        self.assertEqual(self.web.post("/v1/effects/drop?destination=" + hook)["changed"], 1)
        self.assertEqual(self.troupe("effects", "drop", one["key"], "--json").answer, {"changed": 1})
        command = self.web.get("/v1/status")["attention"][0].rsplit(": troupe ", 1)[1]
        self.assertEqual(self.troupe(*command.split()).out, "1198 to be sent again\n")
        until(self, lambda: "effects_parked" not in self.kinds())
        self.park(1198)
        self.assertEqual(self.troupe("effects", "--to", mail, "drop").out, "1198 dropped\n")
        self.assertEqual(self.effects(), [])

    def test_what_is_wrong_is_named(self) -> None:
        add = ["schedule", "add", "x"]
        for words, said in [
                (["timers", "--due", "soon"], '--due: expected .*found "soon"'), (["timers", ""], "TYPE/ID is empty"),
                (["timers", "ann" + NASTY + "x"], "expected TYPE/ID"), (["timers", "--clear", "x"], "needs TYPE/ID"),
                (["timers", "--clear-all"], "needs TYPE/ID, --type"),
                (["timers", "--clear-all", "--type", ""], "empty"),
                ([*add, "every day 9h", "account/a", "Open"], 'not a time of day; .*"daily 09:00"'),
                (["effects", "drop"], "needs one of"), (["effects", "drop", "k", "--all"], "needs one of"),
                (["effects", "drop", "--to", " "], "--to is empty"), (["effects", "retry", NASTY + "k"], "key|effect"),
                ([*add, "every", "15m", "account/a", "Open"], "in quotes"),
                ([*add, "daily 25:00", "account/a", "Open"], "25"), ([*add, "every 1h", "account/a", "Opn"], "Opn"),
                ([*add, "every 1h", "account/a", "Deposit", '{"amout": 1}'], "amout"),
                ([*add, "every 1h", "account/a", "Open", "--missed", "twice"], "twice"),
                (["schedule", "next", "x", "--limit", "101"], "at most 100, but is 101")]:
            self.assertRegex(self.troupe(*words, code=USAGE).err, said)
        new = {"name": "x", "rule": "every 1h", "entity": "account/a", "command": "Open"}
        for method, path, body, field in [
                ("GET", "/v1/timers?due=soon", None, "due"), ("GET", "/v1/timers?limit=1001", None, "limit"),
                ("GET", "/v1/effects?to=x", None, "to"), ("POST", "/v1/effects/drop?all=yes", None, "all"),
                ("POST", "/v1/schedules/add", dict(new, mised="skip"), "mised"),
                ("POST", "/v1/schedules/add", dict(new, name="x\0y"), "name"),
                ("POST", "/v1/schedules/add", dict(new, payload=[]), "payload")]:
            answer = self.web.request(method, path, body)
            self.assertEqual((answer.status, answer.body.get("field")), (400, field), answer)
        for path, body in (("/v1/effects/drop", None), ("/v1/schedules/add", []), ("/v1/schedules/add", "{")):
            self.assertEqual(self.web.post(path, body).status, 400)
        self.assertNotIn("x", [one["name"] for one in self.web.get("/v1/schedules")["schedules"]])

    def test_a_take_ends_with_its_token(self) -> None:
        with self.node.client(self.node.token("sender", "effects")) as sender:
            take = wire.query("$timers", "0", "Take", {"taker": 9, "wait_ms": 30000})._replace(timeout_ms=60000)
            sender.link.send(wire.encode_call(take, 1) + wire.chunk(2, sender.token))
            self.assertTrue(sender.ping())  # The poll came before it.
            self.node.revoke("sender")
            self.assertEqual(wire.decode_answers(sender.link.receive()[1])[0].error, "the token was revoked")

    def test_routes_of_an_application_keep_their_paths_and_lead_to_no_timers(self) -> None:
        with Node(args=["--roles", "write", "--shards", "1", "--module", ROUTES]) as node, Web(node) as web:
            self.assertEqual(web.get("/v1/schedules").body, "own")
            self.assertEqual(web.post("/relay/account/ann/Open").status, 200)
            for path in ("account/ann/$Effect", "$timers/all/Drop"):
                self.assertIn("may not call", web.post("/relay/" + path)["error"])

    @staticmethod
    def list_without_a_node() -> tuple[Result, set[int], set[str]]:
        """What was said, the shards that are gone, and the entities of the others."""
        args = ["--roles", "write", "--shards", "3", "--replication", "1", "--module", ALARM]
        with Node(args=args) as first, Node(args=[*args, "--join", first.url]) as second, \
                wire.RetryingClient(first.url) as client:
            def spread() -> set[int]:
                groups = client.cluster()["groups"]
                settled = sorted(group["leader"] for group in groups if not group["moving"]) == [1, 1, 2, 2]
                return {group["shard"] for group in groups[:3] if settled and group["leader"] == 2}

            gone = until(unittest.TestCase(), spread)
            left = {"alarm/%d" % i for i in range(12)
                    if client.command("alarm", str(i), "Set", {"name": "x", "after_ms": DAY_MS}).shard not in gone}
            second.kill9()
            return run_troupe("timers", "--json", "--timeout", "50", url=first.url), gone, left

    def test_without_some_shards_the_rest_is_listed_and_they_are_named(self) -> None:
        said, gone, left = self.partial.result()
        named = {int(shard) for shard in re.findall(r"^troupe: shard (\d) is left out: .", said.err, re.M)}
        self.assertEqual((said.code, named, {one["entity"] for one in said.lines}), (UNAVAILABLE, gone, left))


if __name__ == "__main__":
    unittest.main()
