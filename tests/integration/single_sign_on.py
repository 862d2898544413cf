#!/usr/bin/env python3
"""JWTs as tokens: what is accepted, what the claims grant, who is named, and how clients get and renew them."""
import concurrent.futures
import hashlib
import hmac
import json
import os
import random
import shlex
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from jwt.utils import base64url_encode

from cli import DONE, USAGE, Result, run_trouped
from issuer import CURVES, Issuer, jwk, key
from node import ROOT, Node, troupe, until
from safe import TRAIL, SafeNode, wire
from web import Web

DENIED = 4
SUBJECT = "troupe.subject"
RULES = """
allow = command cart/{sub}
allow = events cart/{sub}
allow = feed cart/{sub}
allow = command account/{sub}:*
allow = query team/{teams}
allow = admin if groups = "site admins" and email_verified = true
allow = status if kubernetes.io.serviceaccount.name = metrics-*
allow = audit if email = *@example.com
allow = timers if scope = timers
"""


def run_carts(case, env, *words):
    worker = case.enterContext(subprocess.Popen(
        [sys.executable, ROOT + "/tests/fixtures/carts.py", *words], stderr=subprocess.DEVNULL,
        env={**os.environ, "PYTHONPATH": ROOT + "/sdk/python", **env}))
    case.addCleanup(worker.kill)
    return worker


class Case(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        self.issuer = self.enterContext(Issuer())
        self.sign = self.issuer.sign

    def options(self, rules):
        (self.home / "issuers").write_text(f"issuer = user\nurl = {self.issuer.url}\naudience = troupe\n{rules}")
        return ["--shards", "2", "--issuers", str(self.home / "issuers")]

    def start(self, rules=RULES):
        self.node = self.enterContext(SafeNode(tls=False, args=self.options(rules)))
        self.web = self.enterContext(Web(self.node))  # All callers share a connection, as behind a proxy.
        self.admin = self.node.token("boss", "admin")
        self.addCleanup(lambda: self.assertEqual(self.node.terminate(), 0, self.node.log()))

    def http(self, token, path="/openapi.json", body=None, **headers):
        return self.web.request("GET" if body is None else "POST", path, body, Authorization="Bearer " + token,
                                **headers)

    def may(self, token):
        return self.http(token, "/.troupe/session")["rights"]

    def cli(self, line, token=None, code=DONE, **env):
        given = {"TROUPE_URL": self.node.url, "TROUPE_TOKEN": token or self.admin} if token != "" else {}
        result = Result(subprocess.run([troupe(), *shlex.split(line)], env={"HOME": str(self.home), **given, **env},
                                       capture_output=True, text=True, timeout=120))
        self.assertEqual(result.code, result.code if code is None else code, result.out + result.err)
        return result

    def assert_refused(self, token, says):
        answer = self.http(token)
        self.assertEqual(answer.status, 401, says)
        self.assertIn(says, answer["error"])
        self.assertIn('error="invalid_token"', answer.headers["WWW-Authenticate"])

    def alert(self):
        alerts = self.cli("status --json").answer.get("alerts", [])
        return "".join(alert["text"] for alert in alerts if alert["kind"] == "issuer_unreachable")

    def carts(self, **env):
        worker = run_carts(self, {"TROUPE_URL": self.node.url, **(env or {"TROUPE_TOKEN": self.admin})})
        until(self, lambda: "packing" in self.cli("process list").out and '"cart"' in self.cli("types").out)
        return worker

    def subjects(self, id):
        return [event.get("metadata", {}).get(SUBJECT) for event in self.cli("events " + id, code=None).lines]


class Validation(Case):
    def test_each_algorithm_is_accepted(self):
        self.issuer.keys += [{"kty": "OKP"}, 7, {"kty": "RSA", "n": "AQAB"}, *map(jwk, CURVES)]
        self.start()
        for alg in [kind + bits for kind in ("RS", "PS", "ES") for bits in ("256", "384", "512")]:
            token = self.sign(by=alg if alg in CURVES else "one", alg=alg, aud=["other", "troupe"],
                              header={"typ": "at+JWT"}, nbf=time.time() + 30)
            self.assertEqual(self.http(token).status, 200, alg)

    def test_what_the_specifications_reject_is_rejected(self):
        self.issuer.keys += [jwk("short"), jwk("two", use="enc"), jwk("ES256")]
        self.issuer.keys[0]["alg"] = "RS256"
        self.start()
        header, claims, signature = self.sign().split(".")

        def signed_part(**fields):
            return base64url_encode(json.dumps(fields).encode()).decode() + "." + claims
        public = key("one").public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        mac = base64url_encode(hmac.digest(public, signed_part(alg="HS256").encode(), "sha256")).decode()
        for token, says in [
                (self.sign(lasts=-1), "expired"), (self.sign(exp=None), "(exp)"), (self.sign(exp="9e99"), "(exp)"),
                (self.sign(nbf=time.time() + 3000), "(nbf)"), (self.sign(aud="troupe2"), "(aud)"),
                (self.sign(aud=None), "(aud)"), (self.sign(iss=self.issuer.url + "/"), "(iss)"),
                (self.sign(None), "subject"), (self.sign("|" * 50), "subject"), (self.sign("a\0b"), "malformed"),
                (signed_part(alg="none") + ".", "(alg)"), (signed_part(alg="HS256") + "." + mac, "(alg)"),
                (self.sign(header={"crit": ["x"]}), "(crit)"), (self.sign(header={"typ": "logout+jwt"}), "neither"),
                (self.sign(cnf={"jkt": "x"}), "(cnf)"), (self.sign(teams=list(range(300))), "256 permissions"),
                (self.sign(by="ES256", alg="ES256", header={"kid": "one"}), "signature"),
                (self.sign(alg="PS256"), "signature"), (self.sign(by="short"), "signature"),
                (self.sign(by="two", header={"jwk": jwk("two")}), "signature"),
                (f"{header}.{self.sign('bob').split('.')[1]}.{signature}", "signature")]:
            self.assertEqual(self.http(f"{header}.{claims}.{signature}").status, 200)
            self.assert_refused(token, says)

    def test_no_changed_jwt_is_accepted_and_few_fetches_follow(self):
        self.start()
        good, dice, began = self.sign(), random.Random(1), time.monotonic()
        changed = [good[:at] + dice.choice(["", ".", "AA", "é"]) + good[at + dice.choice([1, 2, 999]):]
                   for at in dice.sample(range(2, len(good) - 3), 100)]

        def call(token):
            with self.node.client(token) as client:
                return client.command("account", "ann:1", "Open").code
        with concurrent.futures.ThreadPoolExecutor(50) as pool:
            self.assertEqual(set(pool.map(call, set(changed) - {good})), {wire.UNAUTHENTICATED})
        self.assertLessEqual(self.issuer.requests.count(("/keys", {})), time.monotonic() - began + 2)

    def test_a_new_key_works_at_once_and_a_withdrawn_one_ends(self):
        self.start()
        old = self.sign()
        self.assertEqual(self.http(old).status, 200)
        self.issuer.keys = [jwk("two")]
        self.assertEqual(self.cli("whoami --json", self.sign(by="two")).answer["subject"], "user/ann")
        until(self, lambda: self.http(old).status == 401)

    def test_a_provider_that_is_down_leaves_the_known_keys(self):
        self.issuer.down = True
        self.start()
        self.assertEqual(self.http(self.sign()).status, 503)
        until(self, lambda: "all its JWTs fail" in self.alert())
        self.issuer.down = False
        self.assertEqual(self.http(self.sign()).status, 200)
        until(self, lambda: not self.alert())
        self.issuer.metadata["issuer"] += "/other"
        self.assertEqual([self.http(self.sign("bob", by)).status for by in ("two", "one")], [503, 200])
        until(self, lambda: "calls itself" in self.alert())

    def test_a_stream_ends_when_its_jwt_expires(self):
        self.start("allow = read")
        self.assertIn("expired", self.cli("feed --follow", self.sign(lasts=2), DENIED).err)
        until(self, lambda: [self.http(jwt, "/v1/feed?type=account&wait=20s").status
                             for jwt in [self.sign(lasts=2)] * 2] == [503, 401])

    def test_files_of_keys_and_of_a_bearer_and_a_jwt_with_only_a_client(self):
        (self.home / "keys").write_text(json.dumps({"keys": self.issuer.keys}), "utf-8-sig")
        (self.home / "bearer").write_text("opaque\r\n")
        self.start(f"allow = read\nkeys = {self.home}/keys\nissuer = second\nurl = {self.issuer.url}\n"
                   f"audience = app\nbearer-file = {self.home}/bearer\nallow = status")
        self.assertEqual([self.may(self.sign(aud=aud, client_id="app")) for aud in ("troupe", None)],
                         [["read"], ["status"]])
        self.assert_refused(self.sign(aud="other", client_id="app"), "(aud)")

    def test_where_tokens_are_optional_a_foreign_jwt_is_ignored(self):
        self.web = self.enterContext(Web(self.enterContext(Node(args=self.options(RULES)))))
        self.assertEqual([self.http(token, "/v1/account/x/Open", {}, Troupe_Metadata=f'{{"{SUBJECT}":"a/b"}}').status
                          for token in (self.sign(), self.sign(iss="https://other.example"))], [403, 200])
        self.assertFalse(self.web.request("GET", "/v1/account/x/events")["events"][0].get("metadata"))


class Rules(Case):
    def test_no_value_widens_a_permission(self):
        self.start()
        for sub, id in [("auth0|123", "auth0~7C123"), ("auth0~7C123", "auth0~7E7C123"), ("*", "~2A"), (7, "7"),
                        ("a b/\"{sub}", "a~20b~2F~22~7Bsub~7D"), ("ann:1", "ann~3A1"), ("Zoë", "Zo~C3~AB")]:
            self.assertEqual(self.may(self.sign(sub))[2:], ["feed cart/" + id, f"command account/{id}:*"])
            self.assertEqual([self.http(self.sign(sub), f"/v1/account/{one}:1/Open", {}).status
                              for one in (id, "ann:1")], [200, 403])

    def test_conditions_and_lists(self):
        self.start()
        for claims, more in [
                ({"teams": ["a", "", None, "b"]}, ["query team/a", "query team/b"]),
                ({"groups": ["x", "site admins"], "email_verified": True}, ["admin"]),
                ({"groups": "site admins", "email_verified": False}, []),
                ({"groups": "site admins2", "email_verified": True}, []),
                ({"kubernetes.io": {"serviceaccount": {"name": "metrics-1"}}}, ["status"]),
                ({"email": "a@example.com"}, ["audit"]), ({"email": "a@example.com.org"}, []),
                ({"scope": "openid timers"}, ["timers"]), ({"scope": "notimers"}, [])]:
            self.assertEqual(self.may(self.sign(**claims))[4:], more, claims)

    def test_a_mistake_in_the_file_names_its_line(self):
        for line, says in [
                ("allow = command cart/{sub}*", "colon"), ("allow = command cart/{a}-{b}", "colon"),
                ("allow = command cart/${sub}", "{NAME}"), ("allow = command cart/{sub", "{NAME}"),
                ("allow = work {sub}", "only in an entity's id"), ("allow = view a/{sub}", "only in an entity's id"),
                ("allow = admin if a != b", "CLAIM = VALUE"), ("allow = admin if a = b or c = d", "CLAIM = VALUE"),
                ("allow = admin if", "CLAIM = VALUE"), ("allow = admin when a = b", "takes no target"),
                ("allow = admin if a = b*c", "one *"), ("subject = email", "braces"), ("alow = read", "no such"),
                ("allow = admin if a = b,c", "plain quotes"), ("allow = admin if a = “b”", "plain quotes"),
                ("keys = http://keys.invalid/", "https"), ("url = https://second.invalid", "twice")]:
            result = run_trouped(*self.options(line), "--print-config")
            self.assertEqual(result.code, USAGE, line)
            self.assertIn(says, result.err.partition("issuers:4: ")[2], result.err)

    def test_the_file_of_the_manual_is_valid(self):
        result = run_trouped("--issuers", os.path.join(ROOT, "docs/examples/config/issuers.conf"), "--print-config")
        self.assertEqual(result.code, DONE, result.err)

    def test_limits_are_those_of_the_subject(self):
        self.start("rate = 1\nallow = read if sub = a*")
        self.assertEqual(self.http(self.sign("bob")).status, 403)
        until(self, lambda: self.http(self.sign("ann")).status == 429)
        self.assertEqual(self.http(self.sign("amy")).status, 200)

    def test_an_end_user_cannot_register_a_consumer(self):
        self.start()
        with self.node.client(self.sign()) as client:
            answer = client.query("$consumers", "mine", "Join", {"kind": "KIND_PROJECTION", "types": ["cart"]})
        self.assertIn('lacks the permission "projection mine"', answer.error)


class Subjects(Case):
    def test_decide_can_trust_the_subject(self):
        self.start()
        self.carts()
        forged = json.dumps({"a": '"', SUBJECT: "user/bob"})
        for token in self.sign(), self.admin:
            self.assertEqual(self.http(token, "/v1/cart/ann/Sign", {}, Troupe_Metadata=forged).status, 200)
            self.cli(f"send cart/ann Sign --metadata {SUBJECT}=user/bob", token)
        events = self.cli("events cart/ann", self.sign()).lines
        self.assertEqual([event["data"]["item"] for event in events], ["user/ann"] * 2 + ["nobody"] * 2)
        self.assertEqual(events[0]["metadata"], {SUBJECT: "user/ann", "a": '"'})
        self.assertEqual(events[0]["by"], "user#" + hashlib.sha256(b"user/ann").hexdigest()[:16])

    def test_a_command_id_belongs_to_its_subject(self):
        self.start("allow = write")
        self.carts()
        for sub in "ann", "bob", "ann", "bob":
            answer = self.http(self.sign(sub, pad="x" * 5500), "/v1/cart/a/Sign", {}, Idempotency_Key="k", A="x" * 999)
            self.assertEqual(answer.status, 200)
        self.assertEqual(self.subjects("cart/a"), ["user/ann", "user/bob"])

    def test_timers_sagas_transactions_and_the_audit_log_name_it(self):
        self.start()
        self.carts()
        for name in "Order", "Remind":
            self.assertEqual(self.http(self.sign(), "/v1/cart/ann/" + name, {"seconds": 0.01}).status, 200)
        until(self, lambda: self.subjects("cart/ann") + self.subjects("cart/parcel-ann") == ["user/ann"] * 4)
        for route in "together", "batch":
            parts = [{"type": "account", "id": f"ann:{route}{n}", "command": "Open"} for n in range(2)]
            self.assertEqual((answer := self.http(self.sign(), "/v1/" + route, {"parts": parts})).status, 200, answer)
            self.assertEqual([self.subjects("account/" + part["id"]) for part in parts], [["user/ann"]] * 2)
        self.cli("token add x --preset read", self.sign(groups="site admins", email_verified=True))
        with self.node.local() as client:
            until(self, lambda: "user/ann" in [event.payload["token"] for event in client.events(*TRAIL).events])

    def test_an_erasure_reaches_it_without_a_marker_and_in_a_restore(self):
        self.start("allow = write")
        self.carts()
        name = "Qz8kWv3xTr5yNp"
        for sub in name, "bob":
            self.cli("send cart/shared Add '{\"item\":\"tea\"}'", self.sign(sub))
        self.cli(f"backup {self.home}/backup")
        self.cli("send cart/other Remind '{\"seconds\":9999}'", self.sign(name))
        self.cli(f"backup {self.home}/backup")
        self.cli("process cancel packing 0:1", self.sign(name), code=None)
        self.assertIn("reminder of cart/other", self.cli(f"erase user/{name} --why test", code=1).err)
        self.cli("timers cart/other --clear reminder")
        self.cli(f"erase user/{name} --why test")
        self.assertRegex(" ".join(self.subjects("cart/shared")), r"^erased-[\d-]+ user/bob$")
        self.cli(f"backup {self.home}/backup")
        held = self.cli(f"restore {self.home}/backup --backup 2 --data {self.home}/held --json").answer["heldTimers"]
        self.assertEqual(held, 1)
        self.cli(f"restore {self.home}/backup --backup 1 --data {self.home}/restored")
        self.assertEqual(subprocess.run(["grep", "-rls", name, self.node.data, self.home / "restored"],
                                        capture_output=True).stdout, b"")


class Clients(Case):
    def test_each_language_follows_the_file_of_its_jwt(self):
        self.start("allow = admin")
        file = self.home / "jwt"
        file.write_text(old := self.sign())
        env = {**os.environ, "TROUPE_URL": self.node.url, "TROUPE_TOKEN_FILE": str(file),
               "PYTHONPATH": ROOT + "/sdk/python"}
        programs = [
            [sys.executable, "-c", "from troupe import *\nc = Client()\nfor n in range(10**9):\n"
             " c.send(f'p{n}', Command.json('account', 'Open', {}))"],
            ["node", "--input-type=module", "-e", "import {Client} from 'troupe'; const c = new Client();"
             "for (let n = 0; ; n++) await c.send('account', `t${n}`, 'Open', {});"],
            [troupe(), "bench", "--rate", "50", "--entities", "1", "--seconds", "1h"]]
        for program in programs:
            file.write_text(old)
            with subprocess.Popen(program, env=env, cwd=ROOT + "/build/typescript", stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL) as process:
                try:
                    for sub in "ann", "bob":
                        (self.home / "next").write_text(f"\ufeff{self.sign(sub)}\r\n")
                        (self.home / "next").rename(file)
                        until(self, lambda: f"user/{sub}" in self.cli("feed --from now --follow --limit 1").out)
                    self.assertIsNone(process.poll())
                finally:
                    process.kill()

    def test_a_login_is_saved_renewed_and_forgotten(self):
        self.start("client = troupe\nscope = openid offline_access\nallow = read")
        answers = iter([{"error": "authorization_pending"}, {"id_token": self.sign(lasts=59), "refresh_token": "r&1"},
                        {"id_token": self.sign("renewed")}, {"id_token": self.sign("printed")},
                        {"error": "access_denied"}])
        self.issuer.routes |= {"/token": lambda _: next(answers), "/device": lambda _: {
            "device_code": "d", "user_code": "AB-CD", "verification_uri": "here", "expires_in": 600, "interval": 1}}
        self.may(self.sign())
        self.cli("context add prod --url " + self.node.url, "")
        self.assertIn("AB-CD", self.cli("login --context prod", "").err)
        self.assertEqual((self.home / ".config/troupe/contexts/prod.login").stat().st_mode & 0o777, 0o600)
        for _ in range(2):
            self.assertIn("user/renewed", self.cli("whoami --context prod", "").out)
        self.assertEqual(self.issuer.requests[-1][1]["refresh_token"], "r&1")
        self.cli("logout prod", "")
        self.cli("whoami --context prod", "", DENIED)
        self.assertIn("user/printed", self.cli("whoami", self.cli("login user", self.sign(lasts=-1)).out).out)
        self.assertIn("access_denied", self.cli("login", code=DENIED).err)


if __name__ == "__main__":
    unittest.main()
