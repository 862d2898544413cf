#!/usr/bin/env python3
"""`troupe cluster recover` of a node that has lost the tails of some shards: what becomes of runs."""
import os
import unittest
from typing import Any

from cli import DONE, run_troupe
from cluster import ClusterTest
from node import until
from proxied import ProxiedMember
from wallets import Wallet, credits, has_processes, start_worker

from troupe import Client, RunStatus, Sent


class LaggingSurvivor(ClusterTest):
    """The survivor stops hearing one node. It keeps the shards of the third up to date, and loses the others' tails."""

    def start_with_proxies(self) -> None:
        for name in "n1", "n2", "n3":
            member = ProxiedMember(self.directory, name, self.url or None, "--election-ms", "2000")
            self.nodes.append(self.enterContext(member))
        status = self.wait_even(3)
        names = {member["node"]: member["name"] for member in status["nodes"]}
        self.leaders = [names[group["leader"]] for group in status["groups"]]
        self.heard = next(node for node in self.nodes if node.name == self.leaders[-1])
        self.survivor, self.unheard = (node for node in self.nodes if node is not self.heard)

    def wallet(self, leader: Any, prefix: str, opens: bool = True) -> str:
        return next(id for id in (f"{prefix}{n}" for n in range(999)) if self.leaders[
            self.client.send(id, Wallet.open() if opens else Wallet.note("")).position.shard] == leader.name)

    def route(self, id: str) -> Sent[Any]:
        return self.client.send(id, Wallet.route(os.path.join(self.directory, id)))

    def let_route(self, id: str, *to: str) -> None:
        with open(os.path.join(self.directory, id), "w", encoding="utf-8") as file:
            file.write(" ".join(to))

    def wait_state(self, process: str, sent: Sent[Any], state: str) -> RunStatus:
        until(self, lambda: self.client.run_of(process, sent).status().state == state)
        return self.client.run_of(process, sent).status()

    def test_runs_send_what_was_lost_once_and_halt_if_that_turns_out_differently(self) -> None:
        self.start_with_proxies()
        worker = start_worker(self, self.url)
        self.client = self.enterContext(Client(self.heard.url, timeout=60))
        until(self, lambda: "wallet" in self.call("types").out and has_processes(self.client))
        kept = {name: self.wallet(self.heard, name) for name in
                ("payer", "router", "asker", "waiter", "second", "old", "new", "same", "joiner", "last")}
        lost = {name: self.wallet(self.unheard, name) for name in
                ("payee", "approver", "early", "turncoat", "steady", "first")}
        unopened = self.wallet(self.unheard, "unopened", opens=False)
        turned, steady = self.route(lost["turncoat"]), self.route(lost["steady"])
        self.client.wait_for("paying", self.client.send(kept["payer"], Wallet.pay("before", [lost["payee"]])).position)
        self.call("cluster", "check")

        self.heard.proxy.drops_relayed = True
        self.survivor.proxy.refused = {self.unheard.pid}
        self.unheard.proxy.refused = {self.survivor.pid}
        for ref in "first", "second":
            paid = self.client.send(kept["payer"], Wallet.pay(ref, [lost["payee"]]))
        self.client.wait_for("paying", paid.position)
        self.client.send(unopened, Wallet.open())
        routed = self.route(kept["router"])
        self.let_route(kept["router"], unopened, kept["second"])
        self.let_route(lost["turncoat"], kept["old"])
        self.let_route(lost["steady"], kept["same"])
        joined = self.route(kept["joiner"])
        self.let_route(kept["joiner"], lost["first"] + "+" + kept["last"])
        asked = self.client.send(kept["asker"], Wallet.ask(lost["approver"]))
        self.wait_state("asking", asked, "waiting")
        self.client.send(lost["early"], Wallet.approve())
        waited = self.client.send(kept["waiter"], Wallet.ask(lost["early"]))
        self.client.run_of("asking", waited).result()
        self.client.wait_for("routing", [routed.position, joined.position])
        until(self, lambda: credits(self.client, kept["old"]) and credits(self.client, kept["same"]))
        for id in kept.values():  # The survivor has all of these shards.
            at = self.client.send(id, Wallet.note("")).position
            self.call("query", f"wallet/{id}", "Accepts", "--stale", "--after", str(at), url=self.survivor.url)
        for process in worker, *(node.process for node in self.nodes):
            process.kill()
        for node in self.nodes:
            node.wait()

        result = run_troupe("cluster", "recover", self.survivor.data)
        self.assertEqual(result.code, DONE, result.err)
        self.assertEqual((result.answer["reopenedRuns"], result.answer["unjournaledRuns"]), (6, 2))
        self.let_route(lost["turncoat"], kept["new"])
        self.survivor.start()
        start_worker(self, self.survivor.url)
        self.client = self.enterContext(Client(self.survivor.url, timeout=60))

        with self.subTest("finished runs resend their commands in order"):
            paid = self.client.send(kept["payer"], Wallet.pay("after", [lost["payee"]]))
            self.client.wait_for("paying", paid.position)
            self.assertEqual(credits(self.client, lost["payee"]), ["before", "first", "second", "after"])
        with self.subTest("a command that later ones rest on is now refused"):
            self.assertIn("not open", self.wait_state("routing", routed, "halted").reason)
            self.call("process", "continue", "routing", str(routed.position))
            self.client.run_of("routing", routed).result()
            self.assertEqual(credits(self.client, kept["second"]), ["routed"])
        with self.subTest("a transaction is torn"):
            self.assertEqual([one["entity"] for one in result.answer["torn"]], ["wallet/" + kept["last"]])
            self.assertIn("lost some parts", self.wait_state("routing", joined, "halted").reason)
            self.assertEqual([credits(self.client, id) for id in (lost["first"], kept["last"])], [[], ["routed"]])
        with self.subTest("a wait has lost its watch"):
            self.client.send(lost["approver"], Wallet.approve())
            self.assertEqual(self.client.run_of("asking", asked).result(), "approved for ")
            self.assertEqual([event.name for event in self.client.events(Wallet, lost["approver"])].count("Noted"), 1)
        with self.subTest("an awaited event is lost"):
            self.assertIn("Approved", self.wait_state("asking", waited, "halted").reason)
            self.assertEqual(credits(self.client, lost["early"]), [])
        with self.subTest("a run without its journal repeats itself"):
            self.client.run_of("routing", steady).result()
            self.assertEqual(credits(self.client, kept["same"]), ["routed"])
        with self.subTest("a run without its journal takes another branch"):
            self.wait_state("routing", turned, "halted")
            self.assertEqual((credits(self.client, kept["old"]), credits(self.client, kept["new"])), (["routed"], []))


if __name__ == "__main__":
    unittest.main()
