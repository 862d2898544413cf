#!/usr/bin/env python3
"""Tokens over HTTP: every route with every sort of token, as the table of docs/http.md says it; the cookie, limits,
streams, loads, and which routes a node serves.

    python3 tests/integration/http_tokens.py        TROUPED names the program, else build/release
"""
import concurrent.futures
import http.client
import json
import os
import re
import sys
import tempfile
import unittest
from typing import Any, NamedTuple

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import health  # noqa: E402
from cli import run_trouped  # noqa: E402
from modules import build  # noqa: E402
from node import ROOT, Node, until  # noqa: E402
from safe import TRAIL, SafeNode, new_token  # noqa: E402
from streams import Stream  # noqa: E402
from web import Web, connection_to  # noqa: E402

PAGES = os.path.join(ROOT, "cmd", "examples", "web")
SESSION = "/.troupe/session"
METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
UUID = "00000000-0000-4000-8000-000000000001"
VERBS = ("command *", "query *", "events *", "feed *", "view *", "work *", "projection *", "process *", "status",
         "cluster", "audit", "tokens", "gate", "timers", "effects")
FOLDER = tempfile.TemporaryDirectory(prefix="troupe-test-")
MODULE = os.path.join(FOLDER.name, "stars", "stars.so")


def setUpModule() -> None:
    unittest.addModuleCleanup(FOLDER.cleanup)
    build(FOLDER.name, "stars", "bool given")


def page(name: str) -> bytes:
    with open(os.path.join(PAGES, name), "rb") as file:
        return file.read()


FORM = "multipart/form-data; boundary=end-of-part"
SCHEDULE = b"".join(b'--end-of-part\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n' % (name, page(file))
                    for name, file in ((b"ssim", "example.ssim.gz"), (b"assignment", "example.csv.gz"))
                    ) + b"--end-of-part--\r\n"
FILES = {"/loads": (SCHEDULE, FORM), "/config/airports": (page("example-airports.csv"), "text/csv"),
         "/config/airplanes": (page("example-airplanes.csv"), "text/csv")}
# A route looks at its body before it makes a call: by the name of a field, a value that all take.
FIELDS = {"amount": 1, "from": "ann", "to": "bob", "subject": "milk", "value": 1, "operation": "ADD", "items": ["milk"],
          "shop": "X", "minutes": 30, "registration": "N1", "rotationId": UUID, "carrier": "ZZ", "flightNumber": 1,
          "departureAirport": "HNL", "arrivalAirport": "OGG", "dayOfOrigin": "2015-01-03",
          "departure": "2015-01-03T12:00:00Z", "arrival": "2015-01-03T12:40:00Z"}


class Said(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    text: bytes


def ask(node: Node, token: str | None, method: str, path: str, body: bytes | None = None, **headers: str) -> Said:
    """On a connection of its own. Of a stream only the header is read."""
    connection = connection_to(node)
    try:
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request(method, path, body, dict(sent, **({"Authorization": "Bearer " + token} if token else {})))
        response = connection.getresponse()
        follows = response.headers["Content-Type"] == "text/event-stream"
        return Said(response.status, response.headers, b"" if follows else response.read())
    finally:
        connection.close()


def events_by(node: SafeNode, token: str) -> list[str | None]:
    """Of every event that there is, sorted, since the feed mixes the shards in any order."""
    found: list[str | None] = []
    answer = {"more": True, "position": ""}
    with Web(node, token=token) as web:
        while answer["more"]:
            body = web.get("/v1/feed?position=%s" % answer["position"]).body
            found += [event.get("by") for event in body["events"]]
            answer = body
    return sorted(found, key=str)


def views_of(node: Node, token: str) -> list[dict[str, Any]]:
    return list(json.loads(ask(node, token, "GET", "/models").text))


def upload(test: unittest.TestCase, node: Node, token: str | None) -> dict[str, Any]:
    """The report of a load of the example."""
    said = ask(node, token, "POST", "/loads", SCHEDULE, Content_Type=FORM)
    test.assertEqual(said.status, 202, said)

    def report() -> dict[str, Any] | None:
        answer = json.loads(ask(node, token, "GET", "/loads/" + json.loads(said.text)["loadId"]).text)
        return dict(answer, loadId=json.loads(said.text)["loadId"]) if answer["state"] != "running" else None
    return dict(until(test, report))


class Row(NamedTuple):
    rights: list[str]
    none: int
    bad: int
    other: int
    right: int | None  # None: the route's own


def successor(path: str) -> str:
    """The documented route that replaces a deprecated one, and whose permissions that one must share."""
    return re.sub("^/(models|admin/consumers|admin/views|admin)", "/v1/projections", path)


# The status of a permitted request, where it is not 200. None: it depends on what exists.
STATUSES = {"POST /v1/inlets/.*|any other path": 404, "any other method": 405, "DELETE /.troupe/session": 204,
            "POST /v1/projections/.*rebuild|POST /loads": 202,
            "POST /v1/projections/.*/(abort|swap-back|skip|reset|redrive|drop|remove)": None,
            "POST /v1/timers/clear|POST /v1/schedules/(pause|resume|run|remove)": None,
            "POST /v1/together|POST /processes/.*|GET /processes/.*/result|a route of an application": None}


def documented() -> dict[str, Row]:
    with open(os.path.join(ROOT, "docs", "http.md")) as file:
        table = file.read().split("| route | permission |")[1].split("\n\n")[0]
    rows = {}
    for line in table.splitlines()[2:]:
        routes, right = (cell.strip() for cell in line.strip("|").split("|"))
        is_open = right.startswith("none")
        rights = [] if is_open else re.findall("`(.*?)`", right)
        prefix = ""
        for route in re.findall("`(.*?)`", routes) or [routes]:
            prefix = prefix if route.startswith("...") else route.rpartition("/")[0]
            route = route.replace("...", prefix)
            good = next((status for some, status in STATUSES.items() if re.fullmatch(some, route)), 200)
            # The rule above the table gives the other statuses.
            without_token = good if is_open else 401
            without_right = good if is_open or right == "any" or "only that part gets 403" in right else 403
            rows[route] = Row(rights, without_token, without_token, without_right, good)
    return rows


class Door(NamedTuple):
    method: str
    path: str
    row: Row
    rights: tuple[str, ...]
    body: bytes | None = None
    type: str = "application/json"


class Table(unittest.TestCase):
    node: SafeNode
    admin: str
    document: dict[str, Any]
    rows = documented()

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(args=["--roles", "write,view", "--shards", "4"]))
        cls.admin = cls.node.token("admin", "admin")
        cls.document = json.loads(ask(cls.node, cls.admin, "GET", "/openapi.json").text)

    def body_of(self, operation: dict[str, Any]) -> bytes | None:
        if "requestBody" not in operation:
            return None
        schema = operation["requestBody"]["content"]["application/json"]["schema"]
        schema = self.document["components"]["schemas"][schema["$ref"].split("/")[-1]]
        return json.dumps({name: FIELDS[name] for name in schema.get("properties", {}) if name in FIELDS}).encode()

    def own_door(self, method: str, path: str, load: str) -> Door:
        """KeyError: the manual lacks a route."""
        row = self.rows["%s %s" % (method, successor(path))]
        if re.match("/v1/(timers|schedules|effects)", path):
            asks = {"clear": "?entity=account/ann&name=x", "retry": "?all=true", "drop": "?all=true", "add": ""}.get(
                path.split("/")[-1], "?name=x" if method == "POST" else "")
            new = b'{"name":"x","rule":"every 1d","entity":"account/bob","command":"Open"}'
            return Door(method, path + asks, row, ("timers", "command account/bob Open")[:len(row.rights)],
                        new if path.endswith("add") else None)
        if path in ("/v1/together", "/v1/batch"):
            parts = [{"type": "account", "id": id, "command": "Deposit", "payload": {"amount": 1}}
                     for id in ("ann", "bob")]
            return Door(method, path, row, ("command account/* Deposit",), json.dumps({"parts": parts}).encode())
        name = "account_list" if "{type}" not in path else "Deposit" if method == "POST" else "Balance"
        words = {"type": "account", "id": load if "/loads" in path else "ann", "name": name, "view": "account_list",
                 "query": "accounts"}
        rights = [re.sub("([A-Z]{2,})", r"{\1}", right).lower().format(**words) for right in row.rights]
        body = FILES.get(path, (b'{"amount":1}' if name == "Deposit" else None, "application/json"))
        asks = {"reset": "?to=end", "redrive": "?event=all", "drop": "?event=all", "continue": "?event=0:1",
                "result": "?event=0:1&wait=1", "cancel": "?event=0:1", "start": "?from=now",
                "skip": "?event=0:1" if "/processes/" in path else ""}.get(path.split("/")[-1], "")
        return Door(method, path.format(**words) + asks, row, tuple(rights), *body)

    def doors(self, load: str) -> list[Door]:
        doors = [Door("GET", "/" + name, self.rows["a page"], ()) for name in ["", *os.listdir(PAGES)]]
        doors += [Door(method, "/nothing", self.rows["any other path"], ()) for method in METHODS]
        for path, operations in self.document["paths"].items():
            filled = re.sub("{.*?}", UUID, path.replace("{code}", "HNL"))
            typed = path.startswith("/v1/") and not any(one["tags"] == ["troupe"] for one in operations.values())
            for method, operation in ((name.upper(), one) for name, one in operations.items()):
                if typed or "." in operation["operationId"]:  # A case of the general route; the entity may refuse.
                    row = self.rows["%s /v1/{type}/{id}/{name}" % method]._replace(right=None)
                    right = "%s %s/%s %s" % ("command" if method == "POST" else "query", *filled.split("/")[2:])
                    right = "admin" if filled.split("/")[2] in ("cluster", "process") else right
                    doors.append(Door(method, filled, row, (right,), b"{}" if method == "POST" else None))
                elif operation["tags"] == ["troupe"]:
                    doors.append(self.own_door(method, path, load))
                else:
                    doors.append(Door(method, filled, self.rows["a route of an application"], ("write",),
                                      self.body_of(operation)))
            taken = {method.upper() for other, all_ in self.document["paths"].items() for method in all_
                     if re.fullmatch(re.sub("{.*?}", "[^/]+", other), filled)}
            if path.startswith("/health/"):
                taken.add("OPTIONS")
                doors.append(Door("OPTIONS", path, self.rows["GET " + path], ()))
            doors += [Door(method, filled, self.rows["any other method"], ()) for method in METHODS
                      if method not in taken and not typed]
        return doors

    def test_the_manual_and_the_document_have_the_same_routes_of_the_gateway(self) -> None:
        listed = {"%s %s" % (method.upper(), successor(path) if one.get("deprecated") else path)
                  for path, operations in self.document["paths"].items()
                  for method, one in operations.items() if one["tags"] == ["troupe"] and "." not in one["operationId"]}
        self.assertEqual(listed, {route for route in self.rows if "/" in route})

    def test_the_document_says_which_routes_need_a_token(self) -> None:
        self.assertEqual(self.document["security"], [{"token": []}])
        self.assertEqual(self.document["components"]["securitySchemes"],
                         {"token": {"type": "http", "scheme": "bearer"}})
        for path, operations in self.document["paths"].items():
            for method, operation in operations.items():
                row = self.rows.get("%s %s" % (method.upper(), path), self.rows["a route of an application"])
                self.assertEqual(operation.get("security") != [], row.none == 401, path)
                self.assertEqual({"401", "403", "429"} <= set(operation["responses"]), row.none == 401, path)
                named = {one["$ref"].split("/")[-1] for one in operation["responses"].values() if "$ref" in one}
                self.assertLessEqual(named, set(self.document["components"]["responses"]))

    def test_every_route_with_every_sort_of_token(self) -> None:
        node = self.node
        tokens: dict[tuple[str, ...], str] = {}
        for name in ("ann", "bob"):
            ask(node, self.admin, "POST", "/v1/account/%s/Open" % name, b"{}")
        doors = self.doors(upload(self, node, self.admin)["loadId"])
        self.assertGreater(len(doors), 300)
        bad = {"unknown": new_token(), "expired": node.token("expired", "admin", lasts_ms=1),
               "revoked": node.token("revoked", "admin")}
        node.revoke("revoked")
        until(self, lambda: ask(node, bad["expired"], "GET", "/openapi.json").status == 401)
        for rights in {door.rights for door in doors}:
            needed = VERBS[:5] if rights == ("write",) else tuple(right.split()[0] for right in rights)
            needed += ("projection",) if rights == ("status",) else ()  # Who gives them orders may list them.
            others = tuple(verb for verb in VERBS if not verb.startswith(needed))
            others = ("write",) if rights == ("admin",) else others  # No * stands for Troupe's own entities.
            for some in (rights, others):
                if some not in tokens:
                    tokens[some] = node.token("t%d" % len(tokens), *(some or ["work nothing"]))
            tokens[("not", *rights)] = tokens[others]
        # One connection for each sort: a new one for each unknown token would be a guess, and wait.
        kept = {sort: connection_to(node) for sort in ("none", "other", "right", *bad)}
        for connection in kept.values():
            self.addCleanup(connection.close)
        texts = []

        def knock(door: Door, sort: str, token: str | None, status: int | None) -> None:
            with self.subTest(route="%s %s" % (door.method, door.path), token=sort):
                kept[sort].request(door.method, door.path, door.body, {
                    "Content-Type": door.type, **({"Authorization": "Bearer " + token} if token else {})})
                response = kept[sort].getresponse()
                follows = response.headers["Content-Type"] == "text/event-stream"
                text = "" if follows else response.read().decode("latin-1")
                if follows:
                    kept[sort].close()
                texts.append(text + str([one for one in response.headers.items() if one[0] != "Set-Cookie"]))
                if status is None:
                    waits = [504] if "/result?" in door.path else []
                    self.assertIn(response.status, (200, 201, 202, 204, 400, 404, 409, 422, *waits), text)
                else:
                    self.assertEqual(response.status, status, text)
                error = {401: ', error="invalid_token"' if token else "", 403: ', error="insufficient_scope"'}
                self.assertEqual(response.headers["WWW-Authenticate"], 'Bearer realm="troupe"' + error[response.status]
                                 if response.status in error else None)
                self.assertEqual("Set-Cookie" in response.headers,
                                 door.path == SESSION and door.method != "GET" and response.status < 300)
                if response.status == 403:
                    self.assertRegex(json.loads(text)["error"], 'lacks the permission "(%s)' % (
                        door.rights[0].split()[0].replace("write", "command|query|events|feed|view")
                        .replace("admin", "admin|cluster|process")))

        before = events_by(node, self.admin), os.listdir(os.path.join(node.data, "loads"))
        for door in doors:
            knock(door, "none", None, door.row.none)
            for sort, token in bad.items():
                knock(door, sort, token, door.row.bad)
            knock(door, "other", tokens[("not", *door.rights)], door.row.other)
        self.assertEqual((events_by(node, self.admin), os.listdir(os.path.join(node.data, "loads"))), before)
        self.assertEqual([view for view in views_of(node, self.admin)
                          if view["state"] == "paused" or view["rebuild"]], [])
        for door in sorted(doors, key=lambda door: "rebuild" in door.path):
            if "rebuild" in door.path:
                until(self, lambda: not any(isinstance(view["rebuild"], dict) for view in views_of(node, self.admin)))
            if "/ready" in door.path:
                until(self, lambda: ask(node, None, "GET", door.path).status == 200)
            knock(door, "right", tokens[door.rights], door.row.right)
        self.assertEqual(ask(node, None, "GET", "/v1/status?access_token=" + self.admin).status, 401)
        self.assertEqual(ask(node, None, "GET", "/v1/views/%s/last" % self.admin).status, 401)
        with node.local() as local:
            def trail() -> str:
                said = str(local.events(*TRAIL, limit=100000))
                return said if "GET /v1/views/{view}/{query}" in said else ""
            texts.append(until(self, trail))
        self.assertEqual(re.findall("troupe_[0-9a-f]{16}", "".join(texts) + node.log() + node.screen), [])


class OneNode(unittest.TestCase):
    node: SafeNode
    admin: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(args=["--roles", "write,view", "--shards", "4", "--module", MODULE]))
        cls.admin = cls.node.token("admin", "admin")

    def web(self, name: str, *rights: str, **more: int) -> Web:
        return self.enterContext(Web(self.node, token=self.node.token(name, *rights, **more)))

    def cookie(self, token: str) -> str:
        return str(ask(self.node, token, "POST", SESSION).headers["Set-Cookie"]).split(";")[0]

    def test_a_token_is_taken_as_it_is_pasted(self) -> None:
        token = self.admin
        for text in ("bearer  %s " % token, "BEARER " + token.upper(), 'Bearer "%s"' % token, token):
            self.assertEqual(ask(self.node, None, "GET", "/models", Authorization=text).status, 200)
        said = ask(self.node, self.admin[:-1], "GET", "/models")
        self.assertEqual((said.status, b"cut off" in said.text), (401, True))
        self.assertEqual(ask(self.node, self.node.token("joins", nodes=1), "GET", "/stars/headers/x").status, 403)

    def test_a_writer_and_a_reader_of_views_need_no_other_right(self) -> None:
        shop, board = self.web("shop", "command account/*"), self.web("board", "view account_list/*")
        opened = shop.post("/accounts")
        path = "/accounts/%s/deposits" % opened["accountId"]
        booked = shop.post(path, {"amount": 7}, X_Depends_On=opened.headers["X-Position"])
        asked = "/v1/views/account_list/account?id=" + opened["accountId"]
        self.assertEqual(board.get(asked, X_Position=booked.headers["X-Position"])["rows"][0]["balance"], 7)
        self.assertEqual(board.get(asked, X_Position="account|%s:99" % opened["accountId"]).status, 200,
                         "it cannot count the events of an entity")
        refused = shop.post(path, {"amount": 1}, X_Depends_On="notebook|notes:1")
        self.assertEqual(refused.body, {"error": 'the token shop lacks the permission "events notebook/notes"'})
        events = json.loads(ask(self.node, self.admin, "GET", "/v1/account/%s/events" % opened["accountId"]).text)
        self.assertEqual([event["by"] for event in events["events"]], ["shop", "shop"])
        self.assertEqual(self.web("lost", "view transfers").get("/transfers/" + UUID).status, 404,
                         "the end of the feed is the gateway's own question")

    def test_a_sharded_note_is_deleted_by_a_token_that_may_not_send_begin(self) -> None:
        author = self.web("author", "command note/*", "command subject/*")
        remover = self.web("remover", "command note/* Delete", "command subject/* Release")
        note = "/sharded/notes/" + author.post("/sharded/notes", {"subject": "milk"})["noteId"]
        self.assertEqual(remover.delete(note, If_Match="2").status, 409)
        self.assertEqual([remover.delete(note, Idempotency_Key="1").status for _ in range(2)], [204, 204])
        self.assertEqual(remover.delete(note).status, 404)
        again = author.post("/sharded/notes", {"subject": "milk"})
        self.assertEqual(again.status, 201)
        releaser = self.web("releaser", "command subject/* Release")
        self.assertEqual(releaser.delete("/sharded/notes/" + again["noteId"]).status, 403)

    def test_who_may_not_write_does_not_learn_that_a_key_was_used(self) -> None:
        owner, other = self.web("owner", "command account/k"), self.web("other", "command account/l")
        owner.post("/v1/account/k/Open", {})
        statuses = [web.post("/accounts/k/deposits", {"amount": amount}, Idempotency_Key="1").status
                    for web, amount in ((owner, 1), (other, 1), (other, 2), (owner, 2))]
        self.assertEqual(statuses, [200, 403, 403, 422])

    def test_nothing_is_rebuilt_for_one_who_may_rebuild_some(self) -> None:
        names = [view["name"] for view in views_of(self.node, self.admin) if view["strategy"] == "transactional"]
        some = self.web("some", *("projection " + name for name in names[:-1]))
        self.assertEqual(some.post("/admin/rebuild").status, 403)
        self.assertNotIn("rebuild", self.node.log())

    def test_a_large_body_is_refused_before_it_is_sent(self) -> None:
        for token, status in ((None, 401), (self.node.token("reads", "read"), 403)):
            connection = connection_to(self.node)
            self.addCleanup(connection.close)
            connection.request("POST", "/loads", None, {"Content-Length": "100000000", "Expect": "100-continue",
                                                        **({"Authorization": "Bearer " + token} if token else {})})
            self.assertEqual(connection.getresponse().status, status)

    def test_over_its_limit_a_token_is_told_when_to_come_again(self) -> None:
        slow = self.web("slow", "status", rate=1)
        answers = [slow.get("/v1/status") for _ in range(4)]
        late = [answer for answer in answers if answer.status != 200]
        self.assertEqual(answers[0].status, 200)
        self.assertEqual({(answer.status, answer["error"]) for answer in late},
                         {(429, "the token slow may make 1 calls a second")})
        self.assertGreaterEqual(int(late[0].headers["Retry-After"]), 1)

    def test_streams_and_polls_end_with_their_token(self) -> None:
        poller = self.web("poller", "read")
        revoked, expiring = self.node.token("follower", "read"), self.node.token("brief", "read", lasts_ms=1500)
        with (Stream(self.node, Authorization="Bearer " + revoked) as one,
              Stream(self.node, Authorization="Bearer " + expiring) as other,
              concurrent.futures.ThreadPoolExecutor() as pool):
            poll = pool.submit(poller.get, "/v1/account/nobody/events?wait=25000")
            self.node.revoke("follower")
            for stream, why in ((one, "revoked"), (other, "expired")):
                last = list(stream)[-1]
                self.assertEqual((last["event"], json.loads(last["data"])["status"]), ("refused", 401))
                self.assertIn(why, last["data"])
            self.node.revoke("poller")
            self.assertEqual(poll.result(10).status, 401)

    def test_a_route_gets_the_name_and_never_the_token(self) -> None:
        cookie = self.cookie(self.admin)

        def told(token: str | None, name: str, **headers: str) -> str:
            said = ask(self.node, token, "GET", "/stars/headers/" + name, None, **headers)
            return str(json.loads(said.text)["error"])
        self.assertEqual(told(self.admin, "authorization"), "admin: none")
        self.assertEqual(told(self.admin, "X-Copy", X_Copy="it is " + self.admin.upper()), "admin: none")
        self.assertEqual(told(self.admin, "X-Own", X_Own="troupe_of_actors"), "admin: troupe_of_actors")
        self.assertEqual(told(None, "Cookie", Cookie=cookie), "admin: none")
        self.assertEqual(told(None, "Cookie", Cookie="a=1; %s;b=2; troupe-token-1=x" % cookie), "admin: a=1; b=2")
        self.assertEqual(told(None, "Authorization", Cookie=cookie, Authorization="Bearer own"), "admin: Bearer own")

    def test_the_cookie_writes_only_for_our_own_pages(self) -> None:
        here = "https://%s:%d" % self.node.http
        self.assertEqual(ask(self.node, self.admin, "POST", SESSION).headers["Set-Cookie"],
                         "__Host-troupe-token-%d=%s; Path=/; HttpOnly; SameSite=Strict; Secure"
                         % (self.node.http[1], self.admin))
        cookie = self.cookie(self.admin)
        before = events_by(self.node, self.admin)
        others: list[dict[str, str]] = [
            {}, {"Origin": "https://127.0.0.1:1"}, {"Origin": here.replace("https", "http")}, {"Origin": "null"},
            {"Sec_Fetch_Site": "same-site"}, {"Sec_Fetch_Site": "cross-site", "Origin": here},
            {"Sec_Fetch_Site": "none"}]
        for headers in others:
            for method, path in (("POST", "/accounts"), ("POST", "/admin/rebuild"), ("GET", "/stars/click")):
                with self.subTest(path=path, **headers):
                    self.assertEqual(ask(self.node, None, method, path, None, Cookie=cookie, **headers).status, 403)
        self.assertEqual(events_by(self.node, self.admin), before)
        self.assertEqual(ask(self.node, None, "POST", "/accounts", Cookie=cookie, Origin=here).status, 201)
        clicked = ask(self.node, None, "GET", "/stars/click", Cookie=cookie, Sec_Fetch_Site="same-origin")
        self.assertEqual((clicked.status, clicked.headers.get_all("Cache-Control")), (204, ["no-store"]))
        self.assertEqual(ask(self.node, None, "GET", "/models", Cookie=cookie, Sec_Fetch_Site="none").status, 200)
        self.assertEqual(ask(self.node, None, "GET", "/models", Cookie=cookie, Sec_Fetch_Site="same-site").status, 403)
        self.assertEqual(ask(self.node, None, "GET", "/models", Cookie=cookie.removeprefix("__Host-")).status, 401,
                         "a page without TLS could have set it")
        self.assertEqual(ask(self.node, None, "POST", SESSION, Cookie=cookie, Origin=here).status, 401,
                         "no script gets the cookie said again")


class Projections(unittest.TestCase):
    def test_a_projection_has_the_same_operations_and_permissions_under_its_old_paths(self) -> None:
        node = self.enterContext(SafeNode(args=["--roles", "write,view", "--shards", "1"]))
        admin = node.token("admin", "admin")
        operator = node.token("operator", "projection notes")
        other = node.token("other-operator", "status", "projection transfers")

        def both(token: str | None, method: str, tail: str) -> tuple[int, Any]:
            old, new = (ask(node, token, method, start + tail) for start in ("/models/", "/v1/projections/"))
            self.assertEqual((old.status, old.text), (new.status, new.text), tail)
            return new.status, json.loads(new.text)

        for operation in ("pause", "resume", "rebuild", "abort", "swap-back", "skip", "reset?to=end", "parked",
                          "redrive?event=all", "drop?event=all", "remove"):
            method = "GET" if operation == "parked" else "POST"
            self.assertEqual([both(token, method, "notes/" + operation)[0] for token in (None, other)], [401, 403])
            self.assertEqual(both(admin, method, "nothing/" + operation)[0], 404, operation)
        self.assertEqual(both(operator, "GET", "notes/parked")[1]["parked"], [])
        self.assertEqual(both(operator, "POST", "notes/reset?to=end&clear=perhaps")[0], 400)
        for start in ("/models/", "/v1/projections/"):
            for operation, paused in (("pause", True), ("resume", False)):
                said = json.loads(ask(node, operator, "POST", start + "notes/" + operation).text)
                self.assertEqual((said["name"], said["state"] == "paused"), ("notes", paused))
        self.assertEqual(ask(node, operator, "POST", "/v1/projections/rebuild").status, 403)


class Loads(unittest.TestCase):
    RIGHTS = ("command rotation", "command airplane", "command registration")

    def test_a_load_has_the_name_of_its_sender_also_on_a_node_of_views(self) -> None:
        with SafeNode(tls=False, args=["--shards", "4"]) as node:
            admin = node.token("admin", "admin")
            self.assertEqual(upload(self, node, node.token("planner", *self.RIGHTS))["state"], "done")
            self.assertEqual(set(events_by(node, admin)), {"planner"})
            narrow = node.token("narrow", "command rotation/* CreateRotation", *self.RIGHTS[1:])
            self.assertEqual(ask(node, narrow, "POST", "/loads", SCHEDULE, Content_Type=FORM).status, 403)
            with SafeNode(tls=False, env={"TROUPE_TOKEN": admin}, args=[
                    "--roles", "view", "--feed", node.url, "--projection", "bank_totals"]) as views:
                self.assertEqual(upload(self, views, node.token("far", *self.RIGHTS))["state"], "done")
                self.assertEqual(set(events_by(node, admin)), {"planner", "far"})
                narrow = node.token("ledger", "feed account", "query account/ann")
                self.assertEqual(events_by(views, narrow), [])
                self.assertEqual(ask(views, narrow, "GET", "/v1/account/bob/Balance").status, 403)
                join = "/v1/$consumers/copy/Join?kind=KIND_PROJECTION&database=d"
                self.assertEqual(ask(views, narrow, "GET", join).status, 404)
                until(self, lambda: ask(views, None, "GET", "/health/ready").status == 200)
                node.revoke("admin")
                until(self, lambda: b"has not loaded the" in ask(views, None, "GET", "/health/ready").text)

    def test_a_load_without_a_token_has_no_name(self) -> None:
        with SafeNode(args=["--shards", "4", "--tokens", "optional"]) as node:
            self.assertEqual(upload(self, node, None)["state"], "done")
            self.assertEqual(set(events_by(node, node.token("admin", "admin"))), {None})

    def test_a_load_that_was_cut_off_goes_on_as_its_sender_or_not_at_all(self) -> None:
        with SafeNode(tls=False, args=["--shards", "4"]) as node:
            admin = node.token("admin", "admin")
            node.token("planner", *self.RIGHTS)
            node.token("gone", *self.RIGHTS)
            node.revoke("gone")
            node.terminate()
            loads = {"planner": UUID, "gone": UUID[:-1] + "2"}
            for name, load in loads.items():
                os.makedirs(os.path.join(node.data, "loads", load))
                for file, content in (("ssim", page("example.ssim.gz")), ("assignment", page("example.csv.gz")),
                                      ("order", b"strict -\n" + name.encode())):
                    with open(os.path.join(node.data, "loads", load, file), "wb") as out:
                        out.write(content)
            node.start()

            def states() -> list[str]:
                now = [json.loads(ask(node, admin, "GET", "/loads/" + load).text).get("state")
                       for load in loads.values()]
                return now if {"running", None}.isdisjoint(now) else []
            self.assertEqual(until(self, states), ["done", "failed"])
            self.assertEqual(set(events_by(node, admin)), {"planner"})


class Open(unittest.TestCase):
    def test_without_options_an_authorization_is_the_applications(self) -> None:
        with Node(args=["--module", MODULE]) as node, Web(node) as web:
            for text in ("Bearer eyJhbGciOi.J9.x", "Basic YTpi"):
                told = web.get("/stars/headers/Authorization", Authorization=text)
                self.assertEqual(told["error"], "nobody: " + text)
            self.assertEqual(web.get("/stars/headers/Cookie", Cookie="a=1;b=2")["error"], "nobody: a=1;b=2")
            self.assertEqual(web.get("/openapi.json")["security"], [])
            self.assertEqual(ask(node, new_token(), "GET", "/models").status, 401)

    def test_health_says_why_not_only_to_who_may_see_the_status(self) -> None:
        source = os.path.join(FOLDER.name, "faults.c")
        with open(source, "w") as file:
            file.write(health.SOURCE)
        module = health.compiled(FOLDER.name, "faults", source)
        with SafeNode(tls=False, args=["--shards", "4", "--module", module]) as node:
            operator, writer = node.token("operator", "operate"), node.token("writer", "write")
            ask(node, writer, "POST", "/v1/account/greedy/Open", b"{}")
            until(self, lambda: b"faulty has stopped" in ask(node, operator, "GET", "/health/ready").text)
            for token in (None, writer, new_token()):
                said = ask(node, token, "GET", "/health/ready?role=write")
                self.assertEqual((said.status, b"faulty" in said.text), (503, False))

    def test_routes_says_which_groups_are_served(self) -> None:
        probes = {"application": "/stars/headers/x", "examples": "/households/h/events", "v1": "/v1/feed",
                  "operations": "/v1/status", "pages": "/notes.html"}
        for args, groups in ((["--routes", "application"], {"application"}),
                             (["--routes", "/V1, Pages"], {"v1", "pages"}),
                             (["--routes", "operations", "--routes", "examples"], {"operations", "examples"}),
                             (["--routes", "v1,examples", "--general-routes", "no"], {"examples"})):
            with self.subTest(args=args), Node(args=["--shards", "4", "--module", MODULE, *args]) as node:
                self.assertEqual({group: ask(node, None, "GET", path).status for group, path in probes.items()},
                                 {group: 200 if group in groups else 404 for group in probes})
                self.assertEqual(ask(node, None, "GET", "/health/live").status, 200)
                paths = json.loads(ask(node, None, "GET", "/openapi.json").text)["paths"]
                listed = {"application": "/stars/click", "examples": "/loads", "v1": "/v1/stars/{id}/Deposit",
                          "operations": "/models", "pages": SESSION}
                self.assertEqual({group for group, path in listed.items() if path in paths}, groups)

    def test_an_unknown_group_is_refused_with_the_choices(self) -> None:
        refused = run_trouped("--data", os.path.join(FOLDER.name, "data"), "--rpc", "tcp://127.0.0.1:0", "--cluster",
                              "tcp://127.0.0.1:0", "--http", "127.0.0.1:0", "--routes", "v1,page")
        self.assertNotEqual(refused.code, 0)
        self.assertIn('"page"; there are application, v1, operations, pages and examples; did you mean pages?',
                      refused.err)


if __name__ == "__main__":
    unittest.main()
