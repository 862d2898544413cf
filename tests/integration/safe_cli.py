#!/usr/bin/env python3
"""troupe at nodes with TLS and tokens.

    python3 tests/integration/safe_cli.py        TROUPED and TROUPE name the programs, else build/release
"""
import hashlib
import json
import os
import pathlib
import pty
import re
import shlex
import ssl
import subprocess
import tempfile
import unittest
from typing import Any

import work_module
from node import Node, troupe, until
from safe import SafeNode

DONE, REFUSED, USAGE, UNAVAILABLE, DENIED = range(5)
OTHER = "sha256:" + "0" * 64
SMALL = ["--shards", "4", "--workers", "1"]


def tearDownModule() -> None:
    work_module.tearDownModule()


class Case(unittest.TestCase):
    node: SafeNode
    fingerprint: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(args=SMALL))
        pem = pathlib.Path(str(cls.node.ca)).read_text()
        cls.fingerprint = "sha256:" + hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest()

    def setUp(self) -> None:
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))

    def start(self, line: str, token: str = "", env: dict[str, str] = {}, **more: Any) -> subprocess.Popen[str]:
        """With a token: over the network, else as the line says."""
        given = {"TROUPE_URL": self.node.url, "TROUPE_TOKEN": token, "TROUPE_CA": self.fingerprint} if token else {}
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        process = self.enterContext(subprocess.Popen(
            [os.path.abspath(troupe()), *shlex.split(line)], cwd=self.home, text=True, **{**pipes, **more},
            env={"HOME": str(self.home), **given, **env}))
        self.addCleanup(process.kill)
        return process

    def ends(self, process: subprocess.Popen[str], code: int, says: str = "") -> str:
        out, self.said = process.communicate(timeout=60)
        self.assertEqual(process.returncode, code, self.said)
        self.assertRegex(self.said or "", says or "^")
        return out

    def do(self, line: str, token: str = "", code: int = DONE, says: str = "", **env: str) -> str:
        return self.ends(self.start(line, token, env), code, says)

    def local(self, line: str, code: int = DONE, says: str = "", **env: str) -> str:
        return self.do(f"{line} --data {self.node.data}", "", code, says, **env)


class Tokens(Case):
    def test_the_life_of_a_token(self) -> None:
        out = self.local("token add shop --may 'command account/*' --role read --expires '90 days' --rate 2k "
                         "--calls 7 --readers 3", says=f"TROUPE_URL=tls.tcp://.* TROUPE_CA={self.fingerprint}")
        self.assertRegex(out, r"\Atroupe_[0-9a-f]{48}\n\Z")
        token = out.strip()
        self.assertNotIn(token, self.said)
        self.assertRegex(self.do("whoami", token), r"\Ashop\npermissions: +read, command account/\*\n")
        self.do("send account/a Open", token)
        self.assertEqual(json.loads(self.do("events account/a", token))["by"], "shop")
        self.do("status", token, DENIED, '(?s)forbidden: .*"status".*troupe whoami')
        self.local("token add shop --role read", REFUSED, "shop")
        shop, = [one for one in map(json.loads, self.local("token list --json").splitlines()) if one["name"] == "shop"]
        self.assertEqual((shop["state"], shop["limits"], shop["expiresMs"] - shop["addedMs"]),
                         ("valid", {"rate": 2000, "calls": 7, "readers": 3}, 90 * 86400_000))

        followers = [self.start(line, token) for line in ("feed --type account --follow", "events account/a --follow")]
        for follower in followers:
            assert follower.stdout
            self.assertIn('"account"', follower.stdout.readline())
            self.assertRegex(pathlib.Path(f"/proc/{follower.pid}/limits").read_text(), r"core file size +0 +0 ")
        self.local("token revoke shop", TROUPE_TOKEN=token)
        for follower in followers:
            self.ends(follower, DENIED, "(?s)revoked.*you need a new token")
        self.assertRegex(self.local("token list"), r"\nshop +revoked +\d{4}-.* read, command account/\*; rate 2000")

    def test_mistakes_are_explained_and_show_no_token(self) -> None:
        token = self.node.token("careless", "admin")
        for line, says in [("token add a", "needs --preset"), ("token add a --role read --expires 90", "with its unit"),
                           ("token add a --role read --expires 2001-01-01", "is in the past"),
                           ("token add a --role read --rate 0.5", "whole number"),
                           ("--rate 5 token add a --role read", "must come after"),
                           (f"token revoke {token}", "argument 3 is a token"),
                           (f"status --token={token}", "is a token"),
                           ("status --token-file none", "No such file"), ("status --ca sha256:12", "64 hex")]:
            self.do(line, token, USAGE, says)
            self.assertNotIn(token, self.said)
        self.do("token add a --role reed", token, REFUSED, "reed")
        self.do("status", token[:-1], USAGE, "TROUPE_TOKEN: .*cut off")
        self.do("status", token, DENIED, "set TROUPE_TOKEN", TROUPE_TOKEN="")
        self.do("cluster status --watch", token, DENIED, "set TROUPE_TOKEN", TROUPE_TOKEN="")
        self.do("status --data .", "", UNAVAILABLE, "local.sock")

    def test_a_token_may_come_from_a_pipe(self) -> None:
        process = self.start("cluster check --token-file /dev/stdin", " ", stdin=subprocess.PIPE)
        assert process.stdin
        process.stdin.write(self.node.token("piped", "operate") + "\r\n")
        self.ends(process, DONE, "0 differ")

    def test_the_own_socket_is_found_here_and_at_any_depth(self) -> None:
        (self.home / "troupe-data").symlink_to(self.node.data)
        (self.home / ("deep" * 40)).symlink_to(self.node.data)
        for line in ("whoami", "whoami --data " + "deep" * 40):
            self.assertRegex(self.do(line), r"\Alocal\n")
        self.do("whoami", says="ignores your token", TROUPE_TOKEN=self.node.token("idle", "read"))

    def test_the_trail_is_plain_text_and_can_be_followed(self) -> None:
        token = self.node.token("auditor", "audit")
        self.node.token("marker", "read")
        until(self, lambda: "marker" in self.do("audit", token))
        last = len(self.do("audit", token).splitlines())
        self.assertEqual(self.do("audit --from 1h --limit 1", token), self.do("audit --limit 1", token))
        self.assertEqual(self.do("audit --from 2999-01-01", token), "")
        follower = self.start(f"audit --follow --from {last + 1}", token)
        self.do("send 'account/\x9b2J\u202e' 'A\x1b[31m'", token, DENIED)
        assert follower.stdout
        line = next(line for line in follower.stdout if "auditor from" in line)
        self.assertRegex(line, r"^\d+  \S+Z  refused  auditor from 127\.0\.0\.1 .*: command account/.* -> forbidden")
        as_json = self.do("audit --json", token)
        self.assertNotRegex(line + as_json + self.said, "[\x00-\x09\x0b-\x1f\x7f-\x9f\u202e]")
        self.assertEqual(json.loads(as_json.splitlines()[int(line.split()[0]) - 1])["data"]["token"], "auditor")


class Trust(Case):
    def answer(self, typed: str, code: int) -> str:
        """At a terminal."""
        master, slave = pty.openpty()
        self.addCleanup(os.close, master)
        os.write(master, typed.encode() + b"\n")
        process = self.start("whoami", self.token, {"TROUPE_CA": ""}, stdin=slave, stderr=slave)
        self.ends(process, code)
        os.close(slave)
        shown = b""
        while b"Trust it" not in shown:
            shown += os.read(master, 4096)
        return shown.decode()

    def test_an_unknown_authority_is_asked_about_once(self) -> None:
        self.token, known = self.node.token("person", "read"), self.home / ".config/troupe/known_clusters"
        self.do("whoami", self.token, DENIED, "set TROUPE_CA", TROUPE_CA="")
        for typed in ("no", "", "yesterday", OTHER):
            self.assertIn(self.fingerprint, self.answer(typed, DENIED))
        self.assertFalse(known.exists())
        for typed in (" Yes", self.fingerprint.upper()):
            known.unlink(missing_ok=True)
            self.answer(typed, DONE)
            self.assertEqual(known.read_text(), f"127.0.0.1:{self.node.port} {self.fingerprint}\n")
        self.do("whoami", self.token, TROUPE_CA="")
        known.write_text(f"\ufeff# mine\r\n127.0.0.1:{self.node.port}\t{OTHER} # old\r\n")
        self.do("whoami", self.token, DENIED, f"(?s)HAS CHANGED.*{OTHER}.*{self.fingerprint}.*line 2", TROUPE_CA="")

    def test_the_authority_serves_as_a_file_and_as_a_fingerprint(self) -> None:
        token = self.node.token("any", "read")
        (self.home / "ca.pem").write_text(self.local("cluster authority", says=self.fingerprint))
        self.do("types --ca ca.pem", token, TROUPE_CA=OTHER)
        self.do(f"types --url tls+tcp://localhost:{self.node.port}", token)
        self.do(f"types --ca {OTHER} --timeout 600", token, DENIED, "is not trusted")

    def test_the_wrong_scheme_is_said(self) -> None:
        token = self.node.token("schemer", "read")
        self.do(f"types --timeout 600 --url tcp://127.0.0.1:{self.node.port}", token, DENIED, r"tls\+tcp://")
        with Node(args=SMALL) as plain:
            self.do(f"types --timeout 600 --url tls+{plain.url}", token, DENIED, "does not use TLS")
            self.ends(self.start(f"cluster invite --url {plain.url}"), REFUSED, "--tls auto")


class Services(Case):
    def test_a_worker_serves_until_its_token_is_revoked(self) -> None:
        line = f"work --module {work_module.module(work_module.ROUGH)}"
        self.do(line, self.node.token("idle", "work other"), DENIED, "forbidden")
        line += f" --url tls+tcp://localhost:{self.node.port}"  # The name is looked up before a fork, and after.
        worker = self.start(line, self.node.token("worker", "work *", "feed rough", "command rough", "status"))
        assert worker.stderr
        self.assertIn("works for node",
                      next(said for said in worker.stderr if re.search("works for|no response", said)))
        self.local("""send rough/a Do '{"to": "b"}'""")
        self.assertEqual(json.loads(self.local("events rough/b --follow --limit 1"))["by"], "worker")
        self.node.revoke("worker")
        self.ends(worker, DENIED, "revoked")

    def test_a_guarded_feed_is_pushed_within_the_machine_until_its_token_is_revoked(self) -> None:
        token = self.node.token("pusher", "feed account")
        # Only the usual forms count as loopback, so this one stands for another machine.
        self.do(f"queue --push tcp://127.1:{self.node.port}", token, USAGE, "--insecure-push")
        self.local("send account/q Open")
        sender = self.start(f"queue --type account --state state --listen ipc://{self.home}/queue", token)
        until(self, (self.home / "state").exists)
        self.node.revoke("pusher")
        self.ends(sender, DENIED, "revoked")

    def test_a_load_runs(self) -> None:
        self.do("bench --seconds 200ms --entities 20 --connections 2", self.node.token("bench", "write"))
        self.do("bench --seconds 200ms --entities 20", self.node.token("weak", "read"), DENIED, "forbidden")


class Joining(Case):
    def test_an_invitation_is_one_line_that_a_new_node_runs(self) -> None:
        self.local("cluster invite", REFUSED, "--loopback")
        line = self.local("cluster invite --loopback --expires 10m")
        self.assertRegex(line, rf"\Atrouped --join tls\+tcp://127.0.0.1:{self.node.port} "
                               rf"--invite troupe_[0-9a-f]{{48}}\.{self.fingerprint[7:]}\n\Z")
        self.enterContext(SafeNode(args=["--workers", "1", *line.split()[1:]]))
        self.assertRegex(self.local("token list"), r"\ninvite-[0-9a-f]{8} +used .* 1 of 1 joined")
        until(self, lambda: self.local("cluster status --json").count("tls+tcp://") == 2)
        self.local("cluster check", DENIED, "set TROUPE_TOKEN")
        env = {"TROUPE_TOKEN": self.node.token("operator", "operate")}
        until(self, lambda: self.start(f"cluster check --data {self.node.data}", env=env).wait() == DONE)


if __name__ == "__main__":
    unittest.main()
