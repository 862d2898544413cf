#!/usr/bin/env python3
"""From three bare machines to a safe cluster, by the lines of docs/security.md as they stand there.

    python3 tests/integration/safe_machines.py

The machines are network namespaces on one switch, with a fourth for their users. No way leads from them
to the network of this machine, or back.
"""
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest

from node import ROOT, troupe, trouped, until

sys.path.insert(0, os.path.join(ROOT, "tests", "chaos"))
import net  # noqa: E402

MACHINES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3", "desk": "10.0.0.9"}
DONE, NOT_ALLOWED = 0, 4
# Writes what crosses the switch, until its input ends.
LISTENER = """
import select, socket, sys
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
print(file=sys.stderr, flush=True)
while wire in select.select([wire, sys.stdin], [], [])[0]:
    sys.stdout.buffer.write(wire.recv(1 << 17))
"""


def typed_lines() -> list[list[str]]:
    with open(os.path.join(ROOT, "docs", "security.md")) as page:
        return [line.split("$ ", 1) for line in page.read().split("```")[1].splitlines()[1:]]


class ThreeMachines(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory(prefix="troupe-test-")
        self.addCleanup(folder.cleanup)
        self.folder, self.tag = folder.name, f"{net.MARK}{os.getpid()}-"
        path = os.pathsep.join([*(os.path.dirname(os.path.abspath(p)) for p in (troupe(), trouped())),
                                os.environ["PATH"]])
        self.env = {"PATH": path, "HOME": self.folder}
        if net.missing():
            self.skipTest("needs network namespaces: " + net.missing())
        net.sweep()
        try:
            self.namespace("switch")
        except OSError as error:
            self.skipTest(f"needs network namespaces: {error}")
        self.ip("switch", "link add hub up type bridge")
        for name, address in MACHINES.items():
            self.namespace(name)
            self.ip("switch", f"link add name {name} up master hub type veth peer name eth0 netns {self.tag}{name}")
            self.ip(name, f"addr add {address}/24 dev eth0")
            self.ip(name, "link set eth0 up")

    def namespace(self, name: str) -> None:
        net.run("ip", "netns", "add", self.tag + name)
        self.addCleanup(net.run, "ip", "netns", "del", self.tag + name)
        self.ip(name, "link set lo up")
        os.mkdir(f"{self.folder}/{name}")

    def ip(self, name: str, words: str) -> None:
        net.run("ip", "-n", self.tag + name, *words.split())

    def inside(self, name: str) -> list[str]:
        return ["nsenter", f"--net=/run/netns/{self.tag}{name}"]

    def run_at(self, name: str, line: str, **env: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.inside(name), "sh", "-c", line], cwd=f"{self.folder}/{name}", text=True,
                              env={**self.env, **env}, stdin=subprocess.DEVNULL, capture_output=True, timeout=60)

    def start_at(self, name: str, line: str) -> str:
        """Its screen."""
        node = self.enterContext(subprocess.Popen(
            [*self.inside(name), "sh", "-c", f"exec {line} 2>log"], cwd=f"{self.folder}/{name}", env=self.env,
            text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE))
        self.addCleanup(node.kill)
        screen = ""
        for said in node.stdout or []:
            screen += said
            if said.startswith("ready "):
                return screen
        self.fail(self.run_at(name, "cat log").stdout)

    def type_all(self) -> dict[str, str]:
        """The tokens that were printed, by name."""
        lines, printed, tokens = typed_lines(), "", {}
        self.assertLessEqual(len(lines), 10)
        for name, line in lines:
            if line.startswith("trouped "):  # The callers below use the examples in place of a worker.
                self.assertTrue(line.endswith(" --examples no"), line)
                line = line.removesuffix(" --examples no")
            if "INVITATION" in line:
                self.assertEqual(printed.split()[:1] + printed.split()[1::2], ["trouped", "--join", "--invite"])
                self.assertIn(line.split()[2], printed)
                line = printed
            if line.startswith("trouped "):
                screen = self.start_at(name, line)
                self.assertIn(f"tls+tcp://{MACHINES[name]}:7470", screen)
                self.assertIn(f"https://{MACHINES[name]}:7480", screen)
                continue
            done = self.run_at(name, line)
            self.assertEqual(done.returncode, DONE, line + done.stderr)
            printed = done.stdout.strip()
            if line.startswith("troupe token add "):
                tokens[line.split()[3]] = re.findall(r"troupe_[0-9a-f]{48}", printed)[0]
        return tokens

    def test_each_does_its_own_and_nothing_is_plain_on_the_wire(self) -> None:
        heard = self.enterContext(tempfile.TemporaryFile())
        listener = self.enterContext(subprocess.Popen([*self.inside("switch"), sys.executable, "-c", LISTENER],
                                                      stdin=subprocess.PIPE, stdout=heard, stderr=subprocess.PIPE))
        assert listener.stderr is not None
        self.assertEqual(listener.stderr.readline(), b"\n")
        tokens = self.type_all()
        ca = self.folder + "/n1/ca.pem"

        def call(who: str, machine: str, words: str, code: int = DONE) -> str:
            done = self.run_at("desk", "troupe " + words, TROUPE_URL=f"tls+tcp://{MACHINES[machine]}:7470",
                               TROUPE_TOKEN=tokens.get(who, ""), TROUPE_CA=ca)
            self.assertEqual(done.returncode, code, f"{who}: {words}: {done.stdout}{done.stderr}")
            return done.stdout

        def curl(who: str, words: str) -> str:
            return self.run_at("desk", f"curl -s -o /dev/null -w '%{{http_code}}' --cacert {ca} -H "
                               f"'Authorization: Bearer {tokens[who]}' https://10.0.0.3:7480{words}").stdout

        def spread() -> bool:
            status = json.loads(call("oncall", "n2", "cluster status --json"))
            return all(sum(replica["voter"] for replica in group["replicas"]) == 3 for group in status["groups"])

        call("shop", "n2", "send account/marmalade Open")
        call("shop", "n3", "send account/marmalade Deposit '{\"amount\": 5}'")
        self.assertIn('"balance":5', call("alice", "n1", "query account/marmalade Balance"))
        events = call("alice", "n3", "events account/marmalade").splitlines()
        self.assertEqual([json.loads(event)["by"] for event in events], ["shop", "shop"])
        call("oncall", "n3", "cluster configure --moves-max 64")
        until(self, spread)
        for who, words in (("shop", "cluster status"), ("shop", "send calculator/x Add"),
                           ("alice", "send account/marmalade Open"), ("alice", "cluster drain n3"),
                           ("oncall", "query account/marmalade Balance"), ("oncall", "token add more --role admin"),
                           ("nobody", "query account/marmalade Balance")):
            call(who, "n2", words, NOT_ALLOWED)
        self.assertEqual([curl(who, "/v1/account/marmalade/events") for who in ("alice", "oncall")],
                         ["200", "403"])
        self.assertEqual([curl(who, "/v1/cluster") for who in ("alice", "oncall")], ["403", "200"])

        # What is plain is heard.
        self.run_at("desk", "curl -s http://10.0.0.1:7480/quince")
        listener.communicate()
        heard.seek(0)
        wire = heard.read()
        self.assertIn(b"GET /quince", wire)
        self.assertGreater(len(wire), 100000)
        for word in ("marmalade", "Deposit", "troupe_", "PRIVATE KEY", "tcp://", "TRPN\1\0", "\0SP\0\0\x30"):
            self.assertFalse(word.encode() in wire, word)


if __name__ == "__main__":
    unittest.main()
