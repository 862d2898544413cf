#!/usr/bin/env python3
"""Effects from real nodes to receivers on loopback: what docs/sending-effects.md says of those who send them.

    python3 tests/integration/effects.py        TROUPED and TROUPE name the programs, else build/release
    EFFECTS_LONG=1 ...                          also what has to wait for a lease to end: `make chaos`
"""
import base64
import contextlib
import gzip
import http.client
import itertools
import os
import re
import resource
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import unittest
import zlib
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "..", "client"))

import cluster  # noqa: E402
import troupe_client as t  # noqa: E402
from manual import Page  # noqa: E402
from node import ROOT, Node, trouped, until  # noqa: E402
from receiver import CLOSE, HANG, Receiver  # noqa: E402
from safe import SafeNode  # noqa: E402
from scrape import scrape  # noqa: E402

ALARM = os.path.join(os.path.dirname(trouped()), "..", "..", "tests", "fixtures", "alarm", "alarm.so")
LOOPBACK = ["--effects-allow", "127.0.0.1:*"]
KEY = "whsec_" + base64.b64encode(b"a key that has 24 bytes.").decode()
TOKEN = "hush-7f3a9c1e5b2d"
LONG = unittest.skipUnless(os.environ.get("EFFECTS_LONG"), "waits for a lease or a time-out")
NUMBERS = itertools.count(1)
RESOLVER = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found)
{
    int (*real)(const char *, const char *, const void *, void *) = dlsym(RTLD_NEXT, "getaddrinfo");
    if (name != NULL && strcmp(name, "two.test") == 0)
        return real("127.0.0.2", service, hints, found) || real("127.0.0.1", service, hints, &(*found)->ai_next);
    while (name != NULL && strstr(name, ".invalid") != NULL)
        pause();
    return real(name, service, hints, found);
}
"""


def ask(client: Any, url: str, body: bytes = b"", **more: Any) -> str:
    """For an effect of an entity of its own, whose id is returned."""
    name = f"e{next(NUMBERS)}"
    effect = {"url": url, "body": base64.b64encode(body).decode(), "command": "Called", **more}
    answer = client.command("alarm", name, "$Effect", effect)
    assert answer.code == t.OK, answer
    return name


def in_turn(*answers: Any) -> Any:
    """A receiver's answers, one for each request. The last one is repeated."""
    return lambda request: answers[min(request.number, len(answers)) - 1]


def save(path: str, text: str) -> str:
    with open(os.open(path + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write(text)
    os.replace(path + ".new", path)
    return path


def certificate(folder: str, name: str) -> tuple[str, str]:
    paths = os.path.join(folder, name + ".pem"), os.path.join(folder, name + ".key")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=" + name, "-addext", "subjectAltName=IP:127.0.0.1", "-out", paths[0],
                    "-keyout", paths[1]], check=True, capture_output=True)
    return paths


class Sender(Node):
    def command(self) -> list[str]:
        return [trouped(), "--data", self.data, "--rpc", self.url, "--roles", "effects", "--http", "127.0.0.1:0",
                *LOOPBACK, *self.args]

    def effects(self) -> Any:
        with t.TroupeClient(self.host, self.port) as client:
            return client.status()["effects"]


class Case(unittest.TestCase):
    client: Any

    def receiver(self, *args: Any, **more: Any) -> Receiver:
        return self.enterContext(Receiver(*args, **more))

    def outcome(self, name: str, number: int = 1) -> dict[str, Any]:
        events = until(self, lambda: self.client.events("alarm", name, from_seq=number, wait_ms=5000).events)
        return {"ok": False, "status": 0, "body": "", "error": "", "tries": 0, **events[0].payload}

    def assert_fails(self, name: str, status: int, tries: int, error: str) -> None:
        outcome = self.outcome(name)
        self.assertEqual((outcome["ok"], outcome["status"], outcome["tries"]), (False, status, tries), outcome)
        self.assertIn(error, outcome["error"])

    def listed(self, **asked: str) -> Any:
        return self.client.query("$timers", "all", "Effects", asked).payload.get("items", [])

    def shown(self, receiver: Receiver) -> dict[str, Any]:
        rows = self.client.status()["effects"]["destinations"]
        return next((row for row in rows if row["destination"] == receiver.destination), {})


class OneNode(Case):
    node: Node
    folder: str
    secrets: str
    trusted: tuple[str, str]
    proxy: Receiver

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.secrets = save(os.path.join(cls.folder, "secrets"), "")
        cls.trusted = certificate(cls.folder, "trusted")
        cls.proxy = cls.enterClassContext(Receiver())
        cls.node = cls.enterClassContext(Node(
            args=["--module", ALARM, "--shards", "4", *LOOPBACK, "--effects-secrets", cls.secrets,
                  "--effects-ca", cls.trusted[0], "--effects-limit", "8"],
            env={"http_proxy": cls.proxy.url(), "ALL_PROXY": cls.proxy.url(), "no_proxy": "", "NO_PROXY": ""}))
        cls.client = cls.enterClassContext(t.TroupeClient(cls.node.host, cls.node.port))

    def keep_secrets_for(self, *receivers: Receiver) -> None:
        save(self.secrets, "".join(f"to = {r.destination}\nheader = X-Token: Bearer {TOKEN}\nkey = {KEY}\n"
                                   for r in receivers))

    def test_a_handled_status_is_neither_retried_nor_parked(self) -> None:
        receiver = self.receiver(lambda request: (int(request.path[1:]), b""))
        for status, parked in ((409, 0), (503, 0), (410, 1)):
            name = ask(self.client, receiver.url("/%d" % status), handled=[409, 503])
            self.assert_fails(name, status, 1, str(status))
            self.assertEqual(len(self.listed(entity="alarm/" + name)), parked)

    def test_409_is_retried_only_after_an_attempt_without_a_response(self) -> None:
        def script(*answers: Any, **more: Any) -> str:
            return ask(self.client, self.receiver(in_turn(*answers)).url(), **more)
        paid = [script(HANG, 409, 200, timeout_ms=1000), script(CLOSE, 409, 200, handled=[409]), script(504, 409, 200)]
        refused, spent = [script(409), script(503, 409)], script(CLOSE, 409, tries=2, handled=[409])
        parked = script(CLOSE, 404, 409, 200)
        self.client.command("$timers", "all", "Retry", {"key": self.outcome(parked)["key"]})
        self.assertEqual([self.outcome(name)["status"] for name in paid + refused], [200, 200, 200, 409, 409])
        self.assert_fails(spent, 409, 2, "an earlier attempt got no response and may still succeed")
        self.assertTrue(self.outcome(parked, 2)["ok"])

    def test_one_attempt_is_one_request_on_a_kept_connection_too(self) -> None:
        together = threading.Barrier(4)
        receiver = self.receiver(lambda request: CLOSE if request.number > 4 else together.wait(60) * 0 + 200)
        for name in [ask(self.client, receiver.url(f"/{n}")) for n in range(4)]:
            self.outcome(name)
        self.assert_fails(ask(self.client, receiver.url(), tries=1), 0, 1, "no answer")
        self.assert_fails(ask(self.client, receiver.url(), within_ms=500), 0, 1, "no answer")
        self.assertEqual(len(receiver.requests), 6)

    def test_a_body_is_decompressed_and_decoded(self) -> None:
        text, receiver = "Grüße, 5 €", self.receiver()
        self.keep_secrets_for(receiver)
        for body, coding, charset, expected in (
                (gzip.compress(text.encode()), "gzip", "UTF-8", text),
                (gzip.compress(zlib.compress(text.encode())), ["deflate", "gzip"], "nonsense", text),
                (text.encode("cp1252"), [], "iso-8859-1", text),
                (text.encode("iso-8859-15"), [], '"ISO-8859-15"', text),
                (text.encode("utf-8-sig"), [], "", text), ("注文".encode("shift_jis"), [], "Shift_JIS", "注文"),
                (gzip.compress(TOKEN.encode("utf-16")), "gzip", "utf-16", "*" * len(TOKEN)),
                (b"\xfc" * 20000, [], "latin1", "ü" * 8192),
                (gzip.compress(b"x" * (8 << 20))[:-100] + b"broken" * 9, "gzip", "", "x" * 16384),
                (text.encode(), "UTF-8", "", text),
                (b"not compressed at all", "gzip", "", "")):
            answer = 200, body, {"Content-Encoding": coding, "Content-Type": "text/plain; charset=" + charset}
            receiver.answer = lambda _: answer
            outcome = self.outcome(ask(self.client, receiver.url(), tries=1))
            self.assertEqual((outcome["ok"], outcome["body"]), (True, expected))
            self.assertEqual("Content-Encoding" in outcome["error"], not expected)

    def test_repeated_header_lines_all_count(self) -> None:
        receiver = self.receiver(lambda _: (503, b"", {"Retry-After": [7200, 1]}))
        save(self.secrets, f"to = {receiver.destination}\nheader = X-One: first\nheader = X-Two: second\n")
        name = ask(self.client, receiver.url(), headers=["Accept: a/b", "X-Tag: 1", "accept: c/d", "X-Tag: 2"])
        item, = until(self, lambda: [item for item in self.listed(entity="alarm/" + name) if item.get("tries")])
        self.assertGreaterEqual(item["due_ms"] - item["asked_ms"], 7200_000)
        self.assertEqual([receiver.requests[0].headers.get_all(name) for name in ("Accept", "X-Tag", "X-One", "X-Two")],
                         [["a/b", "c/d"], ["1", "2"], ["first"], ["second"]])

    def test_a_failing_url_holds_up_no_other_of_its_host(self) -> None:
        """The effects for the sound URL are behind the others in the queue of every shard."""
        receiver = self.receiver(lambda request: HANG if "hang" in request.path else 503 if "down" in request.path
                                 else 200)
        names = [ask(self.client, receiver.url(path), timeout_ms=300000) for n in range(60)
                 for path in (f"/hang/{n}", "/hook?tenant=down")]
        for name in [ask(self.client, receiver.url("/hook?tenant=sound")) for _ in range(8)]:
            self.assertTrue(self.outcome(name)["ok"])
        self.assertLessEqual(sum("hang" in request.path for request in receiver.requests), 16)
        receiver.answer = lambda _: 200
        receiver.release()
        self.assertTrue(all(self.outcome(name)["ok"] for name in names))

    def test_a_request_arrives_as_it_was_asked_for(self) -> None:
        receiver, body = self.receiver(lambda _: (201, b"made \xff\0")), bytes(range(256)) * 400
        outcome = self.outcome(ask(self.client, receiver.url("/a%20b?c=d"), body, method="PUT",
                                   headers=["X-Mine: 1", "X-Empty:"]))
        request, = receiver.requests
        self.assertEqual((request.method, request.path, request.body), ("PUT", "/a%20b?c=d", body))
        self.assertEqual([request.headers[name] for name in ("X-Mine", "X-Empty", "Content-Type", "webhook-signature")],
                         ["1", "", None, None])
        self.assertEqual((request.key, request.headers["webhook-id"]), (outcome["key"], outcome["key"]))
        self.assertEqual((outcome["ok"], outcome["status"], outcome["body"]), (True, 201, "made ??"))
        for method in "GET", "HEAD", "DELETE", "POST":
            self.assertTrue(self.outcome(ask(self.client, receiver.url(), method=method))["ok"])
            self.assertEqual(receiver.requests[-1].method, method)
        self.assertEqual(len({request.key for request in receiver.requests}), 5)
        self.assertEqual(self.proxy.requests, [])

    def test_a_request_belongs_to_the_trace_of_its_command(self) -> None:
        receiver, trace = self.receiver(), "4bf92f3577b34da6a3ce929d0e0e4736"
        with contextlib.closing(http.client.HTTPConnection(*self.node.http)) as web:
            web.request("POST", "/v1/alarm/traced/Call", '{"url": "%s"}' % receiver.url(),
                        {"Content-Type": "application/json", "traceparent": f"00-{trace}-00f067aa0ba902b7-01"})
            self.assertEqual(web.getresponse().status, 200)
        self.assertIn(trace, receiver.wait(1)[0].headers["traceparent"])

    def test_the_status_decides(self) -> None:
        receiver = self.receiver(lambda request: (int(request.path[1:]), b"", {"Retry-After": 7200}))
        self.assertTrue(self.outcome(ask(self.client, receiver.url("/409"), done=[409]))["ok"])
        self.assert_fails(ask(self.client, receiver.url("/200"), done=[409]), 200, 1, "200")
        self.assert_fails(ask(self.client, receiver.url("/404")), 404, 1, "404")
        for status in 408, 425, 429, 500, 503:
            asked = {"entity": "alarm/" + ask(self.client, receiver.url(f"/{status}"))}
            item, = until(self, lambda: [item for item in self.listed(**asked) if item.get("tries")])
            self.assertEqual(item["state"], "waiting")
            self.assertGreaterEqual(item["due_ms"] - item["asked_ms"], 7200_000)

    def test_what_is_parked_is_sent_again_with_its_key(self) -> None:
        receiver = self.receiver(lambda request: 400 if request.number == 1 else 200)
        name = ask(self.client, receiver.url())
        key = self.outcome(name)["key"]
        self.assertEqual(self.client.command("$timers", "all", "Retry", {"key": key}).code, t.OK)
        self.assertTrue(self.outcome(name, 2)["ok"])
        self.assertEqual([request.key for request in receiver.requests], [key, key])

    def test_a_long_answer_is_cut_and_counts(self) -> None:
        receiver = self.receiver(lambda _: (200, b"x" * 16383 + "é".encode() * 1000000, {"Content-Length": 1 << 40}))
        outcome = self.outcome(ask(self.client, receiver.url(), tries=1))
        self.assertEqual((outcome["ok"], outcome["body"]), (True, "x" * 16383 + "?"))

    def test_what_is_not_listed_gets_no_request(self) -> None:
        receiver = self.receiver()
        self.assert_fails(ask(self.client, receiver.url(host="localhost")), 0, 0,
                          f"localhost:{receiver.port} is not in --effects-allow")
        self.assertEqual(receiver.requests, [])

    def test_https_is_verified(self) -> None:
        good, bad = self.receiver(tls=self.trusted), self.receiver(tls=certificate(self.folder, "stranger"))
        self.assertTrue(self.outcome(ask(self.client, good.url()))["ok"])
        self.assert_fails(ask(self.client, bad.url(), tries=1), 0, 1, "certificate")
        plain = self.receiver()
        good.answer = lambda _: (307, b"", {"Location": plain.url()})
        self.assert_fails(ask(self.client, good.url()), 307, 1, "from https to http")
        self.assertEqual(bad.requests + plain.requests, [])

    def test_redirects_keep_or_change_the_request(self) -> None:
        receiver = self.receiver(
            lambda request: 200 if request.path == "/end" else (int(request.path[1:]), b"", {"Location": "/end"}))
        for status, method, then in ((307, "POST", ("POST", b"x")), (308, "PUT", ("PUT", b"x")),
                                     (303, "POST", ("GET", b"")), (302, "GET", ("GET", b"x"))):
            self.assertTrue(self.outcome(ask(self.client, receiver.url(f"/{status}"), b"x", method=method))["ok"])
            first, last = receiver.requests[-2:]
            self.assertEqual((last.path, last.key, (last.method, last.body)), ("/end", first.key, then))
        self.assert_fails(ask(self.client, receiver.url("/301")), 301, 1, "only 307 and 308")
        circle = self.receiver(lambda _: (307, b"", {"Location": "/again"}))
        self.assert_fails(ask(self.client, circle.url()), 307, 1, "limit of 5 redirects")
        self.assertEqual(len(circle.requests), 6)

    def test_secrets_reach_their_destination_and_nothing_else(self) -> None:
        other = self.receiver()
        receiver = self.receiver(lambda request: {
            "/echo": (400, str(request.headers).encode()), "/on": (307, b"", {"Location": other.url()}),
            "/tell": (307, b"", {"Location": other.url("/" + TOKEN)}),
            "/name": (307, b"", {"Location": f"http://{TOKEN}.localhost/"})}[request.path])
        self.keep_secrets_for(receiver, other)
        said = [self.outcome(ask(self.client, receiver.url(path), b"{}", headers=["Authorization: a", "Cookie: c"]))
                for path in ("/echo", "/on", "/tell", "/name")]
        for request in receiver.requests:
            self.assertEqual((request.headers["X-Token"], request.headers["Cookie"]), ("Bearer " + TOKEN, "c"))
            self.assertTrue(request.is_signed_by(KEY))
        moved, = other.requests
        self.assertEqual([moved.headers[name] for name in ("X-Token", "webhook-signature", "Authorization", "Cookie")],
                         [None] * 4)
        self.assertIn("X-Token: ****", said[0]["body"])
        self.assertIn("has a secret in it", said[2]["error"])
        seen = repr([said, self.client.status(), self.node.log(), self.node.screen, self.listed()])
        self.assertNotIn(TOKEN, seen)
        self.assertNotIn(KEY[6:], seen)
        for text, found in (TOKEN, 1), (KEY[6:], 1), (receiver.url("/echo"), 0):
            self.assertEqual(subprocess.run(["grep", "-rqF", text, self.node.data]).returncode, found, text)

    def test_a_wrong_file_of_secrets_is_shown_and_changes_nothing(self) -> None:
        receiver = self.receiver()
        self.keep_secrets_for(receiver)
        self.outcome(ask(self.client, receiver.url()))
        save(self.secrets, TOKEN)
        self.outcome(ask(self.client, receiver.url()))
        self.assertTrue(receiver.requests[1].is_signed_by(KEY))
        self.assertIn("secrets:1: expected name = value", self.client.status()["effects"]["secretsError"])

    def test_four_bad_receivers_hold_up_no_other(self) -> None:
        healthy, beyond, down = self.receiver(), self.receiver(), self.receiver(start=False)
        flaky = self.receiver(lambda request: 500 if request.number % 2 and request.number < 20 else 200)
        silent = self.receiver(lambda _: HANG)
        moved = self.receiver(lambda _: (307, b"", {"Location": beyond.url(host="localhost")}))
        names = {r: [ask(self.client, r.url(), timeout_ms=300000) for _ in range(count)]
                 for r, count in ((silent, 200), (flaky, 20), (moved, 5), (down, 20))}
        silent.wait(8)
        until(self, lambda: self.shown(down).get("breaker") == "open")
        self.assert_fails(names[moved][0], 307, 1,
                          f"localhost:{beyond.port} is not followed: its target is not in --effects-allow")
        self.assertGreaterEqual(scrape(self.node).one("troupe_effect_breakers_open"), 1)
        for _ in range(20):
            self.assertTrue(self.outcome(ask(self.client, healthy.url()))["ok"])
        self.assertEqual((len(silent.requests), self.shown(silent)["underWay"]), (8, 8))
        self.assertLessEqual(self.shown(silent)["held"], 8 * 8)

        down.start()
        silent.answer = lambda _: 200
        silent.release()
        for receiver in silent, flaky, down:
            outcomes = [self.outcome(name) for name in names[receiver]]
            self.assertTrue(all(outcome["ok"] for outcome in outcomes))
            self.assertEqual({request.key for request in receiver.requests}, {outcome["key"] for outcome in outcomes})
        self.assertEqual([len(r.requests) for r in (silent, flaky, down, moved, beyond)], [208, 30, 20, 5, 0])
        self.assertNotIn(flaky.destination, self.node.log())

    def test_time_runs_out_for_a_try_and_behind_a_breaker(self) -> None:
        silent, down = self.receiver(lambda _: HANG), self.receiver(start=False)
        self.assert_fails(ask(self.client, silent.url(), tries=1, timeout_ms=50), 0, 1, "timed out")
        for _ in range(5):
            self.assert_fails(ask(self.client, down.url(), tries=1), 0, 1, "no answer from " + down.destination)
        self.assert_fails(ask(self.client, down.url(), within_ms=1), 0, 0, "breaker is open")

    def test_one_shard_keeps_a_destination_busy(self) -> None:
        silent = self.receiver(lambda _: HANG)
        for _ in range(8):
            self.client.command("alarm", "busy", "Call", {"url": silent.url(), "tries": 1})
        silent.wait(8, 10)


class Capacity(Case):
    def start(self, descriptors: int, *allow: str, **env: str) -> Node:
        node = self.enterContext(Node(
            args=["--module", ALARM, "--shards", "16", "--effects-allow", ",".join(("127.0.0.1:*", *allow))], env=env,
            preexec=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))))
        self.client = self.enterContext(t.TroupeClient(node.host, node.port))
        return node

    def effects(self) -> Any:
        return self.client.status()["effects"]

    def test_an_open_breaker_holds_one_effect_at_most(self) -> None:
        self.start(1024)
        down, busy, sound = self.receiver(start=False), self.receiver(lambda _: 503), self.receiver()
        for receiver in [down, busy] * 40:
            ask(self.client, receiver.url(), b"x" * 20000)
        until(self, lambda: (now := self.effects())["breakersOpen"] == 2 and now["held"] <= 2)
        self.assertTrue(self.outcome(ask(self.client, sound.url()))["ok"])

    def test_receivers_that_hang_leave_descriptors_to_the_store_and_to_sound_receivers(self) -> None:
        """libcurl itself takes all names below localhost for loopback, and asks nobody."""
        node, sound = self.start(512, "*.localhost:*"), self.receiver()
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=1024))
        self.assertTrue(self.outcome(ask(self.client, sound.url()))["ok"])
        for n in range(600):
            ask(self.client, f"http://h{n}.localhost:{silent.getsockname()[1]}/", timeout_ms=300000)
        until(self, lambda: self.effects()["held"] == 600)
        assert node.process is not None
        self.assertLess(len(os.listdir(f"/proc/{node.process.pid}/fd")), 512 - 128)
        self.assertGreater(scrape(node).one("troupe_effects_waiting_for_capacity"), 0)
        self.assertTrue(self.outcome(ask(self.client, sound.url()))["ok"])

    def start_with_resolver(self, *allow: str) -> Node:
        """Lookups below .invalid never end, and two.test has two addresses."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", folder + "/resolver.so"], check=True, text=True,
                       input=RESOLVER)
        return self.start(1024, *allow, LD_PRELOAD=folder + "/resolver.so",
                          ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")

    @LONG
    def test_an_address_that_is_silent_leaves_time_for_the_next_one(self) -> None:
        """A listener whose backlog is full drops SYNs."""
        self.start_with_resolver("two.test:*", "127.0.0.2:*")
        receiver = self.receiver()
        self.enterContext(socket.create_server(("127.0.0.2", receiver.port), backlog=0))
        self.enterContext(socket.create_connection(("127.0.0.2", receiver.port)))
        self.assertEqual(self.outcome(ask(self.client, receiver.url(host="two.test"), tries=1))["error"], "")

    def test_name_lookups_that_outlive_their_attempts_are_limited(self) -> None:
        node = self.start_with_resolver("*.invalid")
        assert node.process is not None
        threads = f"/proc/{node.process.pid}/task"
        before = len(os.listdir(threads))
        names = [ask(self.client, f"http://h{n}.invalid/", timeout_ms=50, tries=1) for n in range(100)]
        self.assert_fails(names[0], 0, 1, "timed out")
        until(self, lambda: (now := self.effects())["held"] + now["tries"][1]["count"] >= 100)
        self.assertLess(len(os.listdir(threads)) - before, 50)
        self.assertTrue(self.outcome(ask(self.client, self.receiver().url()))["ok"])
        self.assertEqual(node.terminate(), 0)


class Starts(Case):
    def test_settings_that_say_nothing_are_refused(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        shared = save(os.path.join(folder, "shared"), "")
        os.chmod(shared, 0o644)
        for words, said in ((["--roles", "write,effects"], "no effect is sent without --effects-allow"),
                            (["--effects-secrets", shared], "no effect is sent without --effects-allow"),
                            (["--roles", "write", *LOOPBACK], "lacks the role effects"),
                            (["--roles", "effects", *LOOPBACK], "--feed"),
                            (["--effects-allow", "a,http://b"], 'found "http://b"'),
                            (["--effects-secrets", shared, *LOOPBACK], "open to all users"),
                            (["--effects-ca", shared, *LOOPBACK], "has no certificate")):
            done = subprocess.run([trouped(), "--data", folder + "/data", "--rpc", "tcp://127.0.0.1:0", *words],
                                  capture_output=True, text=True, timeout=30)
            self.assertIn(said, done.stderr)
            self.assertNotEqual(done.returncode, 0)

    def test_a_name_may_not_lead_to_loopback_unless_that_is_listed(self) -> None:
        """libcurl itself takes all below localhost for loopback, and asks nobody."""
        receiver, listed = self.receiver(), self.receiver()
        node = self.enterContext(Node(args=["--module", ALARM, "--shards", "1", "--effects-allow",
                                            "*.localhost:*," + listed.destination]))
        self.client = self.enterContext(t.TroupeClient(node.host, node.port))
        self.assert_fails(ask(self.client, receiver.url(host="a.localhost")), 0, 0, "is not public")
        self.assertTrue(self.outcome(ask(self.client, listed.url(host="a.localhost")))["ok"])
        listed.answer = lambda _: (307, b"", {"Location": receiver.url(host="a.localhost")})
        self.assert_fails(ask(self.client, listed.url()), 307, 1, "is not public")
        self.assertEqual(receiver.requests, [])

    def test_the_examples_of_the_manual(self) -> None:
        """With its file of secrets; only the two addresses are others."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        page, requesting = Page("docs/sending-effects.md"), Page("docs/effects.md")
        secrets, = [content for language, content, _ in page.blocks if language == "ini"]
        token, key = re.findall(r"(Bearer \w+|whsec_\S+)", secrets)
        files = certificate(folder, "mail")
        mail = self.receiver(lambda r: (200, b'{"id":"m1"}') if r.headers["Authorization"] == token else 401, tls=files)
        program = self.enterContext(subprocess.Popen(
            [sys.executable, os.path.join(ROOT, "docs/examples/webhook/receiver.py"), "0", folder + "/db"],
            env=dict(os.environ, WEBHOOK_KEY=key), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.addCleanup(program.kill)
        assert program.stdout is not None
        own = "localhost:" + program.stdout.readline().split()[-1]

        def here(text: str) -> str:
            return text.replace("api.mail.example", mail.destination).replace("localhost:8099", own)

        def node(*more: str) -> Node:
            allow = re.findall(r"--effects-allow (api\S*,\S*)", page.text)[0]
            return self.enterContext(Node(args=["--module", ALARM, "--shards", "1", "--effects-allow", here(allow),
                                                "--effects-ca", files[0], *more]))
        sender = node("--effects-secrets", save(folder + "/secrets", here(secrets)))
        self.client = self.enterContext(t.TroupeClient(sender.host, sender.port))
        to_mail, = re.findall(r'\.url = "(.*?)"', here(requesting.text))
        to_own, = re.findall(r"`(http://.*?)`", here(requesting.text))
        self.assertEqual(self.outcome(ask(self.client, to_mail, b"{}"))["body"], '{"id":"m1"}')
        # Its 204 does not count as done here, so the effect can be sent a second time.
        name = ask(self.client, to_own, b'{"order":17}', done=[200])
        self.client.command("$timers", "all", "Retry", {"key": self.outcome(name)["key"]})
        self.assertEqual([self.outcome(name, number)["status"] for number in (1, 2)], [204, 204])
        save(folder + "/secrets", here(secrets).replace(key, KEY))
        self.assert_fails(ask(self.client, to_own, b'{"order":18}'), 401, 1, "401")
        with contextlib.closing(sqlite3.connect(folder + "/db")) as database:
            self.assertEqual(database.execute("SELECT body FROM shipments").fetchall(), [(b'{"order":17}',)])


class Ends(Case):
    def hang(self, count: int) -> tuple[Receiver, list[str]]:
        receiver = self.receiver(lambda _: HANG)
        names = [ask(self.client, receiver.url(), timeout_ms=300000) for _ in range(count)]
        receiver.wait(count)
        receiver.answer = lambda _: 200
        return receiver, names

    def assert_sent_twice(self, receiver: Receiver, names: list[str]) -> None:
        keys = [self.outcome(name)["key"] for name in names]
        self.assertEqual(sorted(request.key for request in receiver.requests), sorted(keys * 2))

    def store(self, *more: str) -> Node:
        node = self.enterContext(Node(args=["--module", ALARM, "--shards", "2", *more]))
        self.client = self.enterContext(t.RetryingClient(node.host, node.port))
        return node

    def test_what_a_killed_node_had_under_way_is_sent_again(self) -> None:
        node = self.store(*LOOPBACK)
        receiver, names = self.hang(3)
        busy = self.receiver(in_turn(HANG, 409, 200))
        paid = ask(self.client, busy.url(), timeout_ms=300000)
        busy.wait(1)
        node.kill9()
        node.start()
        self.assert_sent_twice(receiver, names)
        self.assertTrue(self.outcome(paid)["ok"], "a 409 after the restart is retried")

    def test_a_sender_alone_outlives_its_leader_and_sends_nothing_twice(self) -> None:
        node = self.store()
        nobody = self.receiver(start=False)
        sender = self.enterContext(Sender(args=["--feed", f"tcp://{nobody.destination},{node.url}"]))
        with contextlib.ExitStack() as later:
            gate = threading.Event()
            later.callback(gate.set)
            receiver = self.receiver(lambda _: gate.wait() and 200)
            names = [ask(self.client, receiver.url(), timeout_ms=300000) for _ in range(3)]
            receiver.wait(3)
            node.kill9()
            node.start()
            until(self, lambda: [item["state"] for item in self.listed()] == ["sending"] * 3)
        self.assertTrue(all(self.outcome(name)["ok"] for name in names))
        self.assertEqual(len(receiver.requests), 3)
        self.assertEqual(scrape(sender).one("troupe_effect_tries_total", verdict="done"), 3)
        self.assertNotRegex(scrape(node).text, r'troupe_requests_total.*kind="command"')
        with t.TroupeClient(sender.host, sender.port) as client:
            self.assertIn("role effects only", client.command("alarm", "a", "Clear", {}).error)
        self.assertEqual(sender.terminate(), 0)

    @LONG
    def test_409_is_retried_after_another_sender_broke_off(self) -> None:
        node = self.store()
        receiver = self.receiver(in_turn(HANG, 409, 200))
        with Sender(args=["--feed", node.url]) as first:
            name = ask(self.client, receiver.url(), timeout_ms=300000)
            receiver.wait(1)
            self.enterContext(Sender(args=["--feed", node.url]))
            first.terminate()
        self.assertTrue(self.outcome(name)["ok"])

    def test_a_sender_of_a_safe_cluster_needs_the_right(self) -> None:
        node = self.enterContext(SafeNode(args=["--module", ALARM, "--shards", "2"]))
        self.client = self.enterContext(node.local())
        receiver = self.receiver()
        name = ask(self.client, receiver.url())
        with Sender(args=["--feed", node.url], env=node.environment(node.token("reader", "read"))) as sender:
            until(self, lambda: "effects" in sender.effects()["error"])
        self.assertEqual(receiver.requests, [])
        self.enterContext(Sender(args=["--feed", node.url], env=node.environment(node.token("sender", "effects"))))
        self.assertTrue(self.outcome(name)["ok"])

    @LONG
    def test_another_sender_takes_over_from_one_that_ends(self) -> None:
        node = self.store()
        sender = self.enterContext(Sender(args=["--feed", node.url]))
        for end in sender.terminate, sender.kill9:
            receiver, names = self.hang(3)
            end()
            sender.start()
            self.assert_sent_twice(receiver, names)

    @LONG
    def test_a_slow_answer_is_waited_for_beyond_a_lease(self) -> None:
        self.store(*LOOPBACK)
        receiver = self.receiver(lambda request: HANG)
        self.assert_fails(ask(self.client, receiver.url(), tries=1, timeout_ms=13000), 0, 1, "timed out")
        self.assertEqual(len(receiver.requests), 1)

    @LONG
    def test_what_is_dropped_while_a_sender_holds_it_is_given_up(self) -> None:
        self.store(*LOOPBACK, "--effects-limit", "1")
        receiver, _ = self.hang(1)
        name = ask(self.client, receiver.url())
        until(self, lambda: self.shown(receiver)["held"] == 2)
        item, = self.listed(entity="alarm/" + name)
        self.assertEqual(self.client.command("$timers", "all", "Drop", {"key": item["name"]}).code, t.OK)
        until(self, lambda: self.shown(receiver)["held"] == 1)


class Cluster(cluster.ClusterTest):
    @LONG
    def test_a_sender_alone_leaves_a_node_that_stands_still(self) -> None:
        nodes = self.start(3, "--module", ALARM)
        self.wait_even(3)
        receiver = self.enterContext(Receiver())
        self.enterContext(Sender(args=["--feed", ",".join(node.url for node in nodes)]))
        with t.RetryingClient(nodes[1].host, nodes[1].port) as client:
            ask(client, receiver.url())
            receiver.wait(1)
            nodes[0].signal(signal.SIGSTOP)
            self.addCleanup(nodes[0].signal, signal.SIGCONT)
            for _ in range(20):
                ask(client, receiver.url())
        until(self, lambda: len({request.key for request in receiver.requests}) == 21)


if __name__ == "__main__":
    unittest.main()
