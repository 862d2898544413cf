#!/usr/bin/env python3
"""Two nodes cannot reach each other, while a third reaches both (docs/recovery.md, "A broken link")."""
import os
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import REFUSED, run_troupe  # noqa: E402
from cluster import PATIENCE, ClusterTest  # noqa: E402
from cluster_days import health  # noqa: E402
from node import until  # noqa: E402
from proxied import ProxiedMember  # noqa: E402
from together import part, together  # noqa: E402
from troupe_client import OK, RetryingClient, command, query  # noqa: E402

ACCOUNTS = ["a%d" % number for number in range(40)]


class BrokenLink(ClusterTest):
    def setUp(self):
        super().setUp()
        for name in "n1", "n2", "n3":
            self.nodes.append(self.enterContext(ProxiedMember(self.directory, name, self.url or None)))
        status = self.wait_even(3)
        coordinator = status["groups"][-1]["leader"]
        self.nodes.sort(key=lambda node: self.member(status, node)["node"] != coordinator)
        self.clients = {node: self.enterContext(RetryingClient(node.url, deadline_s=PATIENCE)) for node in self.nodes}
        self.seqs = dict.fromkeys(ACCOUNTS, 0)
        self.send_to_all(self.nodes[0], "Open", {})

    def send_to_all(self, node, name, fields):
        answers = self.clients[node].send_batch([command("account", id, name, fields) for id in ACCOUNTS])
        self.assertEqual({one.code for one in answers}, {OK}, self.logs())
        self.seqs = {id: seq + 1 for id, seq in self.seqs.items()}

    def assert_all_serve(self):
        for node, client in self.clients.items():
            self.send_to_all(node, "Deposit", {"amount": 1})
            self.assertEqual(together(client, [part(id, "Deposit", amount=1) for id in ACCOUNTS[:8]])[0].code, OK)
            self.seqs.update({id: self.seqs[id] + 1 for id in ACCOUNTS[:8]})
            answers = client.send_batch([query("account", id, "Balance", {}) for id in ACCOUNTS])
            self.assertEqual([one.seq for one in answers], list(self.seqs.values()))
        for node, client in self.clients.items():
            until(self, lambda: len(client.feed(type="account", limit=1000).events) == sum(self.seqs.values()))
            until(self, lambda: all(one["state"] == "up" and one["reachable"] for one in client.cluster()["nodes"]))
            until(self, lambda: health(*node.http, "ready")[0] == 200)

    def assert_alerts(self, *beginnings):
        def are_all(client):
            texts = [one["text"] for one in client.status().get("troubles", [])
                     if one["kind"] in ("majority_lost", "node_down")]
            return len(texts) == len(beginnings) and all(map(str.startswith, sorted(texts), sorted(beginnings)))

        for client in self.clients.values():
            until(self, lambda: are_all(client))

    def test_every_node_serves_until_it_is_cut_off_from_all(self):
        first, second, third = self.nodes
        alert = "The link from %s to %s is broken, so " + third.name + " relays"
        first.proxy.refused = {second.pid}
        self.assert_all_serve()
        self.assert_alerts(alert % (second.name, first.name))

        second.proxy.refused = {first.pid}
        self.assert_all_serve()
        self.assert_alerts(alert % (second.name, first.name), alert % (first.name, second.name))
        self.assertEqual([one["name"] for one in self.clients[first].status()["nodes"] if one["linked"]], [third.name])

        def is_needed():
            said = run_troupe("cluster", "can-stop", third.name, url=first.url)
            return said.code == REFUSED and "relays the traffic of a broken link" in said.out + said.err

        until(self, is_needed)

        second.proxy.refused, third.proxy.refused = {first.pid, third.pid}, {second.pid}
        until(self, lambda: health(*second.http, "ready")[0] == 503)
        self.send_to_all(first, "Deposit", {"amount": 1})

        for node in self.nodes:
            node.proxy.refused = set()
        self.assert_all_serve()
        self.assert_alerts()


if __name__ == "__main__":
    unittest.main()
