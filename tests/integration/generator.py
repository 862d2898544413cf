#!/usr/bin/env python3
"""troupe bench against a node: what it says it did is what the node has, and it hides no pause."""
import collections
import json
import os
import pty
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from node import Node, troupe  # noqa: E402

DONE, USAGE, UNAVAILABLE = 0, 2, 3


class Generator(unittest.TestCase):
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = Node()
        cls.addClassCleanup(cls.node.close)

    def words(self, *options: str) -> list[str]:
        return [troupe(), "bench", "--url", self.node.url, "--timeout", "60", "--entities", "5",
                "--prefix", self._testMethodName, *options]

    def ran(self, words: list[str], code: int = DONE) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(words, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def bench(self, *options: str, code: int = DONE) -> Any:
        return json.loads(self.ran(self.words(*options), code).stdout)

    def deposits(self, prefix: str = "") -> list[tuple[int, int]]:
        """(entity, amount) as the node has them."""
        out = (self.ran([troupe(), "events", f"account/{prefix or self._testMethodName}{key}", "--url", self.node.url])
               for key in range(5))
        return sorted((key, event["data"]["amount"]) for key, done in enumerate(out)
                      for event in map(json.loads, done.stdout.splitlines()) if event["event"] == "MoneyDeposited")

    def test_a_mix_does_what_it_says_and_the_same_with_its_seed(self) -> None:
        load = ["--rate", "1k", "--seconds", "300ms", "--setup", "Open", "--keys", "zipf", "--connections", "2",
                "--command", '6 Deposit {"amount": {{1..1000}}, "ref": "{{uuid}}"}', "--query", "3 Balance",
                "--command", 'WithdrawAtm {"amount": 1000000000}']
        result = self.bench(*load)
        deposit, balance, withdraw = result["operations"]
        self.assertEqual((result["calls"], result["model"], result["failed"]), (300, "open", 0))
        self.assertEqual(deposit["outcomes"], {"ok": len(self.deposits())})
        self.assertEqual((result["commands"], result["queries"]), (deposit["calls"], balance["calls"]))
        self.assertEqual(result["outcomes"], {"ok": 300 - withdraw["calls"], "refused": withdraw["calls"]})
        self.assertEqual(withdraw["firstRefusal"], "insufficient funds")
        self.bench(*load, "--seed", str(result["seed"]), "--prefix", "again", "--callers", "3")
        self.assertEqual(self.deposits("again"), self.deposits())

    def test_a_warm_up_is_sent_and_not_counted(self) -> None:
        result = self.bench("--warm-up", "0.1", "--stages", "0.2:500/s,0.1:500/s", "--keys", "sequential")
        self.assertEqual([stage["calls"] for stage in result["stages"]], [50, 50])
        self.assertEqual(result["commands"], 100)
        self.assertEqual(collections.Counter(self.deposits()), {(key, 1): 30 for key in range(5)})

    def test_callers_follow_their_stages(self) -> None:
        result = self.bench("--stages", "0:4,0.3:4,0:0,0.1:0")
        self.assertEqual((result["model"], result["callers"]), ("closed", 4))
        self.assertEqual([stage["calls"] for stage in result["stages"]], [len(self.deposits()), 0])

    def paused(self, *options: str) -> tuple[Any, float, str]:
        """The result of a load whose node stands still for ten lines of progress; for how long at least; the lines."""
        with subprocess.Popen(self.words("--seconds", "10m", "--progress", "100ms", *options), text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as load:
            try:
                assert load.stderr
                lines = (line for line in load.stderr if "/s due" in line)
                next(lines)
                self.node.signal(signal.SIGSTOP)
                os.waitid(os.P_PID, self.node.pid, os.WSTOPPED)
                began, said = time.monotonic(), ""
                while said.count("behind") < 10:
                    said += next(lines)
                pause = time.monotonic() - began
                load.send_signal(signal.SIGINT)
                self.node.signal(signal.SIGCONT)
                out, _ = load.communicate(timeout=120)
            finally:
                self.node.signal(signal.SIGCONT)
                load.kill()
        self.assertEqual(load.returncode, -signal.SIGINT)
        return json.loads(out), pause, said

    def test_a_pause_of_the_node_shows_in_all_calls_that_were_due(self) -> None:
        """One caller has one slow answer; the calls behind it are late all the same."""
        result, pause, _ = self.paused("--rate", "400", "--callers", "1")
        self.assertTrue(result["interrupted"])
        self.assertGreaterEqual(result["calls"], 400 * pause - 1)
        self.assertEqual(result["calls"], len(self.deposits()))
        # Those of the first half of the pause have waited for the second half at least.
        self.assertGreater(result["meanUs"] * result["calls"], (400 * pause / 2 - 1) * pause / 2 * 1e6)

    def test_calls_that_are_too_late_are_dropped_and_said(self) -> None:
        self.node.signal(signal.SIGSTOP)
        self.addCleanup(self.node.signal, signal.SIGCONT)
        os.waitid(os.P_PID, self.node.pid, os.WSTOPPED)
        done = self.ran(self.words("--query", "Balance", "--rate", "500", "--seconds", "0.2", "--callers", "1",
                                   "--timeout", "0.1", "--keep-going"), UNAVAILABLE)
        result = json.loads(done.stdout)
        self.assertEqual(result["failed"] + result["dropped"], 100)
        self.assertIn(f"{result['dropped']} calls were dropped", done.stderr)

    def test_the_first_failure_stops_it_and_is_explained(self) -> None:
        done = self.ran(self.words("--command", "Depsit", "--seconds", "10m", "--callers", "2"), USAGE)
        self.assertIn("did you mean Deposit?", done.stderr)
        self.assertIn(json.loads(done.stdout)["failed"], (1, 2))
        done = self.ran(self.words("--setup", 'Open {"colour": 1}'), USAGE)
        self.assertIn("colour", done.stderr)
        self.assertEqual(done.stdout, "")
        done = self.ran(self.words("--command", 'Deposit {"amount": 1}', "--rate", "50", "--seconds", "0.1"))
        self.assertIn("is a --setup missing?", done.stderr)

    def test_a_terminal_gets_a_live_line_and_a_table_and_files_are_compared(self) -> None:
        ours, theirs = pty.openpty()
        with tempfile.NamedTemporaryFile("w") as file, open(ours, "rb", buffering=0) as terminal:
            with subprocess.Popen(self.words("--rate", "100", "--seconds", "10m"), stdout=file, stderr=theirs,
                                  env=os.environ | {"TERM": "xterm"},
                                  preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as load:
                os.close(theirs)
                self.addCleanup(load.kill)
                shown = b""
                while b"/s due" not in shown:
                    shown += terminal.read(4096)
                load.send_signal(signal.SIGINT)
                while b"from sending" not in shown:
                    shown += terminal.read(4096)
            self.assertRegex(shown.decode(), r"(?s)\r +\d\.\d s +100/s due[^\n]*\x1b\[K.*\nDeposit +\d+ ")
            found = json.loads(self.ran([troupe(), "bench", "compare", file.name, file.name, "--json"]).stdout)
        self.assertEqual((found["runs"], found["differs"]), ([1, 1], []))
        self.assertEqual([figure["ratio"] for figure in found["figures"] if figure["name"] == "p99Us"], [1])
        self.assertIn("nothing.json", self.ran([troupe(), "bench", "compare", "nothing.json", "b"], USAGE).stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
