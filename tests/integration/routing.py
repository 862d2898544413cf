#!/usr/bin/env python3
"""The clients for C, Python and TypeScript are given one node, and learn to call each shard's leader."""
import collections
import os
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
import safe_cluster  # noqa: E402
from node import ROOT, Node, program, until  # noqa: E402

ACCOUNTS, REPEATS = 24, 4
PROGRAMS = {"c": [program("ACCOUNTS", "tests/client/accounts")],
            "python": [sys.executable, f"{ROOT}/tests/client/accounts.py"],
            "typescript": ["node", f"{ROOT}/tests/client/accounts.mjs"]}


def setUpModule():
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


class Caller:
    """One client, which has opened its accounts."""

    def __init__(self, test, language, url, prefix="", env=os.environ):
        self.test, self.language, self.prefix, self.seq = test, language, f"{prefix}{language}-ü", 1
        self.process = test.enterContext(subprocess.Popen(
            [*PROGRAMS[language], url, self.prefix], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env={**env, "PYTHONPATH": f"{ROOT}/sdk/python"}))
        test.addCleanup(self.process.kill)
        self.begin("Open")
        test.assertEqual(self.process.stdout.readline().split(), ["1"] * ACCOUNTS, language)

    def begin(self, name="Deposit"):
        print(name, file=self.process.stdin, flush=True)

    def end(self):
        """Each deposit has taken effect once."""
        seqs = list(map(int, self.process.stdout.readline().split()))
        expected = [self.seq + 1 + i for i in range(REPEATS)]
        self.test.assertEqual([sorted(seqs[i::ACCOUNTS]) for i in range(ACCOUNTS)], [expected] * ACCOUNTS,
                              self.language)
        self.seq += REPEATS

    def arrivals(self, calls):
        """How many calls of a round each node got from this client, or a few more because of pings."""
        before = calls()
        self.begin()
        self.end()
        return [now - then - 1 for now, then in zip(calls(), before)]

    def close(self):
        self.process.stdin.close()
        self.test.assertEqual(self.process.wait(60), 0, self.language)


class Plain(cluster.ClusterTest):
    def calls(self):
        return [self.call("status", "--json", url=node.url).answer["rpc"]["calls"] for node in self.nodes
                if node.running()]

    def led(self, caller):
        """The calls of one round by the node that leads their shard."""
        with cluster.RetryingClient(self.nodes[0].url, deadline_s=60) as client:
            served = collections.Counter(client.query("account", f"{caller.prefix}{i}", "Balance", {}).node
                                         for i in range(ACCOUNTS))
        return [REPEATS * served[number] for number, node in enumerate(self.nodes, 1) if node.running()]

    def test_calls_follow_the_leaders_through_a_pause_a_kill_and_a_start(self):
        first, second, _ = self.start(3)
        callers = [Caller(self, language, first.url) for language in PROGRAMS]

        def all_go_to_the_leaders():
            for caller in callers:
                until(self, lambda: caller.arrivals(self.calls) == self.led(caller))

        def all_go_on():
            for step in (Caller.begin, Caller.end):
                for caller in callers:
                    step(caller)

        all_go_to_the_leaders()
        self.assertNotIn(0, self.led(callers[0]))
        os.kill(second.pid, signal.SIGSTOP)
        all_go_on()
        second.kill9()
        all_go_on()
        all_go_to_the_leaders()
        second.start()
        self.wait_even(3)
        all_go_to_the_leaders()
        for caller in callers:
            caller.close()

    def test_an_address_of_another_cluster_gets_no_command_and_routing_can_be_off(self):
        stranger = self.enterContext(Node())
        self.add("n1"), self.add("n2"), self.add("n3", args=["--advertise-rpc", stranger.url])
        self.wait_even(3)
        for language in PROGRAMS:
            asked = self.call("status", "--json", url=stranger.url).answer["rpc"]["calls"]
            caller = Caller(self, language, self.nodes[0].url)
            until(self, lambda: caller.arrivals(self.calls)[1:] == [self.led(caller)[1], 0])
            self.assertGreater(self.call("status", "--json", url=stranger.url).answer["rpc"]["calls"], asked + 1)
            caller = Caller(self, language, self.nodes[0].url, "off-", {**os.environ, "TROUPE_ROUTING": " Off"})
            self.assertEqual(sum(sum(caller.arrivals(self.calls)[1:]) >= ACCOUNTS for _ in range(5)), 0, language)
        self.assertEqual(self.call("feed", "--type", "account", url=stranger.url).lines, [])


class Safe(safe_cluster.SafeCluster):
    def test_with_tls_and_a_token_that_may_only_send(self):
        nodes = self.cluster(2)
        self.until(lambda: all(node["leaders"] > 1 for node in self.members(nodes)["nodes"]))
        env = nodes[0].environment(nodes[0].token("teller", "command account"))
        for language in PROGRAMS:
            caller = Caller(self, language, nodes[0].url, env=env)
            self.until(lambda: caller.arrivals(lambda: [nodes[1].status()["rpc"]["calls"]])[0] >= ACCOUNTS / 2)
            caller.close()


if __name__ == "__main__":
    unittest.main()
