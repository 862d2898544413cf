"""What tests of safe clusters share: nodes whose options change between starts, authorities of a company, and
a load that counts what it was promised."""
import contextlib
import os
import re
import secrets
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import unittest
from collections.abc import Sequence
from typing import Any

from node import ROOT, trouped, until
from safe import SafeNode

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
import troupe_client as wire  # noqa: E402

AUTO = ("--tls", "auto")
LENIENT = "--insecure-listen-anywhere"
SHARDS = 4


class Member(SafeNode):
    """Keeps its folder and ports. `safety` and `program` may be changed before each start."""

    def __init__(self, folder: str, name: str, safety: Sequence[str], **more: Any) -> None:
        self.name, self.safety, self.program, self.peer = name, list(safety), trouped(), 0
        super().__init__(data=os.path.join(folder, name), start=False, **more)

    @property
    def url(self) -> str:
        return "%s://%s:%d" % ("tls+tcp" if self.safety else "tcp", self.host, self.port)

    def command(self) -> list[str]:
        self.peer = self.peer or self.reserve_port()
        return [self.program, "--data", self.data, "--rpc", self.url, "--cluster", f"tcp://127.0.0.1:{self.peer}",
                "--http", "none", "--name", self.name, "--workers", "2" if self.name == "n2" else "1",
                "--election-ms", "300", "--shards", str(SHARDS), *self.safety, *self.args]

    def answers(self) -> bool:
        found = re.search(r"nodes call +\S+:(\d+)", self.screen)
        self.peer = int(found.group(1)) if found else self.peer
        return "\nready " in self.screen

    def file(self, name: str) -> str:
        return os.path.join(self.data, "tls", name)

    def ask(self, name: str) -> Any:
        """At its own socket; None while it cannot say."""
        with contextlib.suppress(OSError, wire.CallFailed), self.local() as client:
            return client.cluster(name)
        return None

    def status(self) -> Any:
        with self.local() as client:
            return client.status()

    def invitation(self, **more: int) -> str:
        token = self.token("invite-" + secrets.token_hex(4), **{"nodes": 1, "lasts_ms": 3600000, **more})
        return "%s.%s" % (token, self.ask("authority")["fingerprint"].removeprefix("sha256:"))

    def shows(self, ca: str | None = None, host: str = "127.0.0.1") -> Any:
        """Its certificate, checked as strictly as Python can."""
        context = ssl.create_default_context(cafile=ca or self.ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        with socket.create_connection((self.host, self.port), 10) as plain:
            with context.wrap_socket(plain, server_hostname=host) as stream:
                return stream.getpeercert()


class Company:
    """An authority that signs for anybody in it."""

    def __init__(self, folder: str, name: str = "company") -> None:
        self.folder, self.ca = folder, os.path.join(folder, name + ".pem")
        self.key = self.make(name, "-days", "3650", "-addext", "keyUsage=critical,keyCertSign")[1]

    def make(self, name: str, *words: str) -> tuple[str, str]:
        pem, key = (os.path.join(self.folder, name + end) for end in (".pem", ".key"))
        subprocess.run(["openssl", "req", "-x509", "-noenc", "-subj", "/CN=" + name, "-keyout", key, "-out", pem,
                        "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", *words], check=True,
                       capture_output=True)
        return pem, key

    def sign(self, name: str) -> tuple[str, str]:
        """The files of certificate and key."""
        return self.make(name, "-days", "90", "-CA", self.ca, "-CAkey", self.key, "-addext",
                         "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1",
                         "-addext", "extendedKeyUsage=serverAuth")  # as from a public authority

    def options(self, name: str) -> list[str]:
        pem, key = self.sign(name)
        return ["--tls-cert", pem, "--tls-key", key, "--tls-ca", self.ca]


class Load:
    """Deposits of 1 by a retrying client. `anew`: each on a new connection, and so with a new handshake."""

    def __init__(self, nodes: Sequence[Member], name: str, token: str | None = None, ca: str | None = None,
                 anew: bool = False) -> None:
        self.client = wire.RetryingClient(",".join(f"tcp://{n.host}:{n.port}" for n in nodes), token=token, ca=ca)
        self.accounts, self.anew = [f"{name}-{i}" for i in range(2 * SHARDS)], anew
        self.rounds = 0
        self.errors: list[object] = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def send(self, name: str, payload: dict[str, int]) -> None:
        calls = [wire.command("account", a, name, payload, secrets.token_hex(8)) for a in self.accounts]
        self.errors += [answer for answer in self.client.send_batch(calls) if answer.code != wire.OK]

    def run(self) -> None:
        try:
            self.send("Open", {})
            while not self.stopping.wait(.002):
                if self.anew:
                    self.client.close()
                    self.client.move_on()
                self.send("Deposit", {"amount": 1})
                self.rounds += 1
        except Exception as error:
            self.errors.append(error)
        finally:
            self.client.close()

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()


class SafeCluster(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory(prefix="troupe-test-")
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.nodes: list[Member] = []

    def member(self, name: str, *safety: str, **more: Any) -> Member:
        node = Member(self.folder, name, safety, **more)
        self.addCleanup(node.kill9)
        self.nodes.append(node)
        return node

    def invited(self, name: str, by: Member, *safety: str, invitation: str | None = None, **more: Any) -> Member:
        return self.member(name, "--join", by.url, "--invite", invitation or by.invitation(), *safety, **more)

    def cluster(self, count: int, *safety: str) -> list[Member]:
        first = self.member("n1", *AUTO, *safety).start()
        nodes = [first] + [self.invited(f"n{k}", first, *safety).start(wait=False) for k in range(2, count + 1)]
        for node in nodes:
            node.wait_ready()
        self.spread(nodes)
        return nodes

    def until(self, what: Any) -> Any:
        try:
            return until(self, what, 30)
        except AssertionError as error:
            raise AssertionError("".join(f"---- {n.name}\n{n.log()[-3000:]}" for n in self.nodes)) from error

    def logs(self, node: Member, words: str) -> None:
        self.until(lambda: words in node.log())

    def members(self, nodes: Sequence[Member]) -> Any:
        """What the coordinator says; None while there is none."""
        for node in nodes:
            if node.safety:
                return node.ask("status")
        with contextlib.suppress(OSError, wire.CallFailed), wire.TroupeClient(nodes[0].host, nodes[0].port) as client:
            return client.cluster()
        return None

    def spread(self, nodes: Sequence[Member]) -> Any:
        """Each of them is heard, and has a vote in every group."""
        def done() -> Any:
            status = self.members(nodes)
            whole = status and sum(n["reachable"] for n in status["nodes"]) == len(nodes) and all(
                g["leader"] and sum(r["voter"] for r in g["replicas"]) == len(nodes) for g in status["groups"])
            return whole and status

        return self.until(done)

    def load(self, *words: Any, **more: Any) -> Load:
        load = Load(*words, **more)
        self.addCleanup(load.stop)
        self.goes_on(load)
        return load

    def goes_on(self, load: Load) -> None:
        before = load.rounds
        self.until(lambda: load.rounds > before + 2 or load.errors)
        self.assertEqual(load.errors, [])

    def assert_kept(self, load: Load, node: Member) -> None:
        """It saw no error, and each deposit is there once."""
        load.stop()
        self.assertEqual(load.errors, [])
        with node.local() as client:
            for account in load.accounts:
                self.until(lambda: client.query("account", account, "Balance").code == wire.OK)
                self.assertEqual(client.query("account", account, "Balance").payload, {"balance": load.rounds})

    def ends(self, node: Member, code: int, words: str) -> None:
        node.start(wait=False)
        self.assertEqual(node.wait(), code, node.log())
        self.assertIn(words, node.log())
