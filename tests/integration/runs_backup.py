#!/usr/bin/env python3
"""Restores of clusters with runs: each goes on from its journal, whatever the point.

    python3 tests/integration/runs_backup.py        CUTS=50 restores so many random points; SEED=n
"""
import collections
import os
import random
import tempfile
import threading
import unittest
from typing import Any

import unpacked
from cli import DONE, REFUSED, Result, run_troupe
from node import Node, until
from wallets import Credited, Debited, Wallet, credits, has_processes, start_worker

from troupe import Client, NotFound, Position, Query, Sent, Timeout

SHARDS = 4


def position(ends: dict[int, int]) -> str:
    return "f1." + ".".join(f"{ends[shard]:x}" if shard in ends else "" for shard in range(SHARDS))


class Restores(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.backups = os.path.join(self.directory, "backups")
        self.serve(Node(args=["--shards", str(SHARDS)]))
        until(self, lambda: has_processes(self.client))
        self.wallets = [next(id for id in (f"w{shard}-{n}" for n in range(999))
                             if self.client.send(id, Wallet.open()).position.shard == shard) for shard in range(SHARDS)]

    def serve(self, node: Node, processes: bool = True) -> None:
        self.node = self.enterContext(node)
        start_worker(self, node.url, processes=processes)
        self.client = self.enterContext(Client(node.url, timeout=60))
        until(self, lambda: "wallet" in self.call("types").out)

    def call(self, *words: str, code: int = DONE) -> Result:
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def restore(self, *flags: str, processes: bool = True) -> Any:
        data = tempfile.mkdtemp(dir=self.directory)
        said = self.call("restore", self.backups, "--data", data, "--json", *flags).answer
        self.serve(Node(data=data), processes)
        return said

    def state(self, process: str, sent: Sent[Any]) -> str:
        return self.client.run_of(process, sent).status().state

    def ask(self, address: str = "") -> Sent[Any]:
        asked = self.client.send(self.wallets[0], Wallet.ask(self.wallets[1], address))
        until(self, lambda: self.state("asking", asked) == "waiting")
        return asked

    def test_each_debit_is_credited_once_at_any_point_although_steps_race(self) -> None:
        seed = int(os.environ.get("SEED", random.randrange(1 << 30)))
        print("SEED", seed)
        choice = random.Random(seed).choice

        def pay(id: str) -> None:
            for n in range(15):
                self.client.send(id, Wallet.pay(f"{id} {n}", [other for other in self.wallets if other != id]))

        payers = [threading.Thread(target=pay, args=(id,)) for id in self.wallets]
        for payer in payers:
            payer.start()
        self.call("backup", self.backups)
        for payer in payers:
            payer.join()
        until(self, lambda: sum(len(credits(self.client, id)) for id in self.wallets) == 15 * SHARDS)
        self.call("backup", self.backups)
        credited = [event.position for event in self.client.feed(Wallet, follow=False)
                    if isinstance(event.data, Credited)]

        # A point that names only a credit has no more of the other shards than the causes bring along.
        points: list[Position] = [choice(credited) for _ in range(int(os.environ.get("CUTS", 3)))]
        restored = []
        for flags in [["--backup", "1"], *(["--at", position({at.shard: at.offset})] for at in points)]:
            self.restore(*flags)
            restored.append((flags, self.client))
        for flags, client in restored:
            debits = [event for event in client.feed(Wallet, follow=False) if isinstance(event.data, Debited)]
            client.wait_for("paying", [event.position for event in debits])
            refs = collections.Counter(event.data.ref for event in client.feed(Wallet, follow=False)
                                       if isinstance(event.data, Credited))
            self.assertEqual(refs, collections.Counter(event.data.ref for event in debits), flags)

    def test_a_command_brings_its_entry_and_not_the_rows_after_that(self) -> None:
        path = os.path.join(self.directory, "route")
        self.client.send(self.wallets[0], Wallet.route(path))
        with open(path, "w", encoding="utf-8") as file:
            file.write(" ".join(self.wallets[1:3]))
        until(self, lambda: credits(self.client, self.wallets[2]))
        first = list(self.client.events(Wallet, self.wallets[1]))[-1].position
        self.call("backup", self.backups)

        os.remove(path)  # The step would never return again.
        self.restore("--at", position({first.shard: first.offset}), processes=False)
        self.assertEqual(credits(self.client, self.wallets[2]), [])
        self.client.send(self.wallets[2], Wallet.open())
        start_worker(self, self.node.url)
        until(self, lambda: credits(self.client, self.wallets[2]) == ["routed"])
        self.assertEqual(credits(self.client, self.wallets[1]), ["routed"])

    def test_a_waiting_run_pins_its_event_before_its_worker_is_back_and_then_goes_on(self) -> None:
        asked = self.ask("Elm Street")
        routed = self.client.send(self.wallets[3], Wallet.route(os.path.join(self.directory, "never")))
        until(self, lambda: self.call("query", "process/routing", "Offsets").answer["reply"]["offsets"][3:]
              >= [routed.position.offset])
        self.call("process", "pause", "parking")
        parked = self.client.send(self.wallets[2], Wallet.park("Oak Street", 0))
        for id in self.wallets[0], self.wallets[2]:
            self.client.send(id, Wallet.leave())
        self.call("backup", self.backups)

        self.restore(processes=False)
        self.call("sweep", "--now", code=REFUSED)
        self.assertRaises(Timeout, self.client.wait_for, "routing", routed.position, timeout=.2)
        start_worker(self, self.node.url)
        self.client.send(self.wallets[1], Wallet.approve())
        self.assertEqual(self.client.run_of("asking", asked).result(), "approved for Elm Street")
        self.assertEqual(self.client.run_of("parking", parked).result(), "Oak Street")

    def test_a_run_watches_again_if_the_point_lies_before_its_watch(self) -> None:
        asked = self.ask()
        noted = list(self.client.events(Wallet, self.wallets[1]))[-1].position
        later = self.client.send(self.wallets[0], Wallet.open()).position
        self.call("backup", self.backups)

        self.restore("--at", position({later.shard: later.offset, noted.shard: noted.offset}))
        self.client.send(self.wallets[1], Wallet.approve())
        self.assertEqual(self.client.run_of("asking", asked).result(), "approved for ")

    def test_a_run_that_has_seen_a_deletion_brings_it_along(self) -> None:
        self.client.send(self.wallets[1], Wallet.leave())
        mourned = self.client.send(self.wallets[0], Wallet.mourn(self.wallets[1]))
        self.client.run_of("mourning", mourned).result()
        later = self.client.send(self.wallets[0], Wallet.open()).position
        self.call("backup", self.backups)

        self.restore("--at", position({later.shard: later.offset}))
        self.assertRaisesRegex(NotFound, "deleted", self.client.send, self.wallets[1], Wallet.open())

    def test_the_runs_of_a_removed_process_manager_can_be_skipped_for_an_erasure(self) -> None:
        parked = self.client.send("ann", Wallet.park("Elm Street 1", 30))
        until(self, lambda: self.state("parking", parked) == "waiting")
        for other in ("paying", "asking", "routing", "mourning"):  # The backup must have their checkpoints.
            self.client.wait_for(other, parked.position)
            self.client.query(other, Query.json("process", "Offsets"))
        self.call("backup", self.backups)
        self.restore(processes=False)
        self.call("process", "remove", "parking")

        erase = ["erase", "owner/ann", "--why", "test"]
        self.assertIn(f"the run parking {parked.position}", self.call(*erase, code=REFUSED).err)
        self.call("process", "skip", "parking", str(parked.position))
        self.call(*erase)

    def test_a_run_whose_journal_has_values_that_were_erased_later_is_held(self) -> None:
        asked = self.ask("Elm Street 1")
        self.call("backup", self.backups)
        self.call("process", "skip", "asking", str(asked.position))
        erase = ["erase", *(f"owner/{id}" for id in self.wallets[:2]), "--why", "test"]
        until(self, lambda: run_troupe(*erase, url=self.node.url).code == DONE)
        self.call("backup", self.backups)

        self.assertEqual(self.restore("--backup", "1")["heldRuns"], 1)
        self.client.send(self.wallets[1], Wallet.approve())
        status = self.client.run_of("asking", asked).status()
        self.assertEqual((status.state, "erased" in status.reason), ("halted", True))
        alert, = until(self, lambda: [text for text in self.call("status", "--json").answer.get("attention", [])
                                      if "asking has stopped" in text])
        self.assertRegex(alert, r"erased after the restore point[^;]*\).*; check the run's entities")
        self.call("process", "continue", "asking", str(asked.position))
        until(self, lambda: "another value of field" in self.client.run_of("asking", asked).status().reason)
        alert, = until(self, lambda: [text for text in self.call("status", "--json").answer.get("attention", [])
                                      if "has stand-ins" in text])
        self.assertNotIn("process continue", alert + self.client.run_of("asking", asked).status().reason)
        self.call("process", "skip", "asking", str(asked.position))
        until(self, lambda: run_troupe("sweep", "--now", url=self.node.url).code == DONE)
        self.assertEqual(unpacked.found(["Elm Street 1"], self.node.data), {})
        self.assertEqual(credits(self.client, self.wallets[1]), [])


if __name__ == "__main__":
    unittest.main()
