#!/usr/bin/env python3
"""Modules whose messages and functions are named like those of the node and of its libraries.

    python3 tests/integration/modules.py        TROUPED and TROUPE name the programs, else build/release
"""
import os
import subprocess
import tempfile
import unittest

from cli import OneNode, run_troupe, run_trouped
from node import ROOT, Node
from web import Web

PROTO = """
syntax = "proto3";
package account;
message Deposit { %(field)s = 1; }
message MoneyDeposited { uint32 sum = 1; string who = 2; %(field)s = 3; }
message Balance {}
message Shown { uint32 deposits = 1; }
"""
# zlib has a crc32 as well, and the node uses zlib.
SOURCE = """
#include <troupe/application.h>
#include "names.pb-c.h"

unsigned crc32(const char *text);
unsigned crc32(const char *text)
{
	return text[0] == '\\0' ? 0 : 42;
}
static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Account__Deposit *deposit = (const void *)command->message;
	Account__MoneyDeposited deposited = ACCOUNT__MONEY_DEPOSITED__INIT;
	(void)state;
	deposited.sum = crc32("x");
	deposited.who = (char *)command->entity_id;
	deposited.%(name)s = deposit->%(name)s;
	troupe_emit(out, &deposited.base);
	return true;
}
static bool evolve(void *state, const struct troupe_event *event)
{
	*(uint32_t *)state += ((const Account__MoneyDeposited *)event->message)->sum == 42;
	return true;
}
static bool answer(const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	Account__Shown shown = ACCOUNT__SHOWN__INIT;
	(void)query, (void)message;
	shown.deposits = *(const uint32_t *)state;
	troupe_reply(out, &shown.base);
	return true;
}
static const struct troupe_command_type commands[] = {{"Deposit", &account__deposit__descriptor, 0}, {0}};
static const struct troupe_event_type events[] = {{"MoneyDeposited", 1, &account__money_deposited__descriptor, 0}, {0}};
static const struct troupe_query_type queries[] = {
	{"Balance", &account__balance__descriptor, &account__shown__descriptor}, {0}};
static const struct troupe_aggregate all = {.name = "%(type)s", .state_size = 4, .commands = commands,
	.queries = queries, .events = events, .decide = decide, .evolve = evolve, .answer = answer};
static const struct troupe_aggregate *const aggregates[] = {&all, 0};
static void greet(const struct troupe_http_request *request, struct troupe_http *http)
{
	const char *who = troupe_http_request_header(http, "X-Remote-User");
	(void)request;
	troupe_http_fail(http, who == NULL ? 401 : 403, "%%s", who == NULL ? "nobody" : who);
}
static void tell(const struct troupe_http_request *request, struct troupe_http *http)
{
	const char *caller = troupe_http_caller(http), *value = troupe_http_request_header(http, request->path[0]);
	troupe_http_fail(http, 200, "%%s: %%s", caller == NULL ? "nobody" : caller, value == NULL ? "none" : value);
}
static void click(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		troupe_http_command(http, "%(type)s", "clicks", "Deposit", NULL);
	} else {
		troupe_http_header(http, "Cache-Control", "public, max-age=60");
		troupe_http_respond(http, 204, NULL);
	}
}
static const struct troupe_route routes[] = {
	{.method = "GET", .path = "/%(type)s/headers/{name}", .about = "Says a header.", .handle = tell},
	{.method = "GET", .path = "/%(type)s/click", .about = "Writes, though it is a GET.", .handle = click},
	{.method = "GET", .path = "/%(type)s/greeting", .about = "Says who asks.", .handle = greet}, {0}};
const struct troupe_application troupe_application = {
	.abi = TROUPE_APPLICATION_ABI, .name = "%(type)s", .aggregates = aggregates, .routes = routes};
"""


def build(folder, type_, field):
    """A module with one aggregate; its command and event carry the field as well."""
    place = os.path.join(folder, type_)
    os.mkdir(place)
    words = {"type": type_, "field": field, "name": field.split()[-1]}
    for name, text in (("names.proto", PROTO), ("names.c", SOURCE)):
        with open(os.path.join(place, name), "w") as out:
            out.write(text % words)
    subprocess.run(["protoc-c", "--c_out=" + place, "-I", place, "names.proto"], check=True)
    module = os.path.join(place, type_ + ".so")
    subprocess.run(["cc", "-shared", "-fPIC", "-I", os.path.join(ROOT, "proto", "include"), "-I", place, "-o", module,
                    os.path.join(place, "names.c"), os.path.join(place, "names.pb-c.c")], check=True)
    return module


class Names(OneNode):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="troupe-test-")
        cls.addClassCleanup(folder.cleanup)
        cls.folder = folder.name
        cls.node = Node(args=["--module", build(cls.folder, "points", "string text"),
                              "--module", build(cls.folder, "stars", "bool given")])

    def test_each_module_has_its_own_messages_and_functions(self):
        self.send("points/ann", "Deposit", {"text": "a long text that is no number"})
        self.send("stars/ann", "Deposit", {"given": True})
        self.send("account/ann", "Open")
        self.send("account/ann", "Deposit", {"amount": 7})
        self.node.kill9()
        self.node.restart()
        for entity, data in (("points/ann", {"text": "a long text that is no number"}), ("stars/ann", {"given": True})):
            event = self.call("events", entity, "--timeout", "30").answer
            self.assertEqual(event["data"], {"sum": 42, "who": "ann", **data})
            self.assertEqual(self.call("query", entity, "Balance").answer["reply"], {"deposits": 1})
        self.assertEqual(self.call("query", "account/ann", "Balance").answer["reply"], {"balance": 7})

    def test_a_route_knows_who_asks(self):
        with Web(self.node) as web:
            self.assertEqual(web.get("/stars/greeting", x_remote_user="ann").body, {"error": "ann"})
            self.assertEqual(web.get("/stars/greeting").body, {"error": "nobody"})

    def test_a_name_that_is_taken_is_refused_once(self):
        module = build(self.folder, "account", "string text")
        refused = run_trouped("--data", os.path.join(self.folder, "data"), "--rpc", "tcp://127.0.0.1:0",
                              "--module", module)
        self.assertEqual(refused.code, 1)
        self.assertIn("aggregate account: the name is taken by the application account", refused.err)
        self.assertEqual(refused.err.count(module), 1, refused.err)
        self.assertIn("--examples no", refused.err)
        with Node(args=["--examples", "no", "--general-routes", "no", "--module", module]) as node, Web(node) as web:
            said = run_troupe("describe", "account", url=node.url).out
            self.assertIn("text", said)
            self.assertEqual(run_troupe("send", "account/ann", "Deposit", '{"text":"x"}', url=node.url).code, 0)
            self.assertEqual(web.get("/account/greeting").status, 401)
            self.assertEqual(web.get("/health/live").status, 200)
            self.assertEqual(sorted(web.get("/openapi.json")["paths"]),
                             ["/account/click", "/account/greeting", "/account/headers/{name}", "/health/live",
                              "/health/ready", "/health/started", "/openapi.json"])
            for path in ("/v1/status", "/models", "/notes", "/", "/loads/x"):
                self.assertEqual(web.get(path).status, 404, path)


if __name__ == "__main__":
    unittest.main()
