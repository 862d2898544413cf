#!/usr/bin/env python3
"""Workers of both packages are replaced one by one by programs that write a newer version of an event."""
import os
import subprocess
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from node import ROOT, until  # noqa: E402

PROGRAMS = ([sys.executable, "sdk/python/examples/account.py"], ["node", "build/typescript/examples/account.js"])
ACCOUNTS = ["a%d" % i for i in range(64)]


class Deploy(cluster.ClusterTest):
    rounds = 0

    def worker(self, program: list[str], version: int, total: int) -> subprocess.Popen[bytes]:
        """Returns when every node has so many."""
        process = subprocess.Popen([*program, "--node", self.nodes[0].url, "--event-version", str(version)], cwd=ROOT)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        for node in self.nodes:
            with wire.RetryingClient(node.url) as client:
                until(self, lambda: len(client.status()["sessions"]) == total)
        return process

    def deposit_until(self, stop: threading.Event) -> None:
        with wire.RetryingClient(self.url) as client:
            client.send_batch([wire.command("account", id, "Open") for id in ACCOUNTS])
            while not stop.is_set():
                answers = client.send_batch([wire.command("account", id, "Deposit", {"amount": 1}) for id in ACCOUNTS])
                self.rounds += 1
                self.assertEqual([(a.error, a.payload) for a in answers], [("", {"balance": self.rounds})] * 64)
            print("%d commands, %d messages sent again" % (self.rounds * 64, client.attempts - self.rounds - 1))

    def test_no_client_sees_an_error(self) -> None:
        self.start(3, "--examples", "no", "--snapshot-every", "7")
        old = [self.worker(program, 1, total) for total, program in enumerate(PROGRAMS, 1)]
        stop = threading.Event()
        load = self.enterContext(ThreadPoolExecutor(1)).submit(self.deposit_until, stop)
        self.addCleanup(stop.set)

        def go_on() -> None:
            goal = self.rounds + 20
            until(self, lambda: self.rounds > goal or load.done())

        for program, process in zip(PROGRAMS, old):
            go_on()
            new = self.worker(program, 2, 3)
            process.terminate()
            self.assertEqual(process.wait(30), 0)
            go_on()
            new.kill()  # At the first step only an old program is left, which must not get its accounts.
            new.wait()
            self.worker(program, 2, 2)
        go_on()
        stop.set()
        load.result()
        with wire.RetryingClient(self.url) as client:
            for id in ACCOUNTS:
                versions = [event.version for event in client.events("account", id, from_seq=2).events]
                self.assertEqual((versions, set(versions)), (sorted(versions), {1, 2}))


if __name__ == "__main__":
    unittest.main()
