#!/usr/bin/env python3
"""Sessions that one node forwards to another (docs/workers.md). The conformance suite tests the packages' side."""
import os
import random
import sys
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from node import Node, until  # noqa: E402
from troupe_client import chunk, number  # noqa: E402
from troupe_worker import Counter, item  # noqa: E402
from workers import ASKS, SNAPSHOT, Hand, event  # noqa: E402

PATIENCE_MS = 600_000  # No session of these tests ends by its turn timeout.


class Forwarded(cluster.ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.pool = self.enterContext(ThreadPoolExecutor(2))
        # With one replica, a busy machine causes no election, which would take a turn away from a `Hand`.
        options = "--replication", "1", "--snapshot-every", "1", "--check-states", "no"
        for index in 1, 2, 3:
            self.add(f"n{index}", args=options)
        # The target has the meta group, so that it accepts workers while the other nodes are down.
        self.target = self.nodes[self.wait_even(3, copies=1)["groups"][-1]["leader"] - 1]
        self.first, self.second = (node for node in self.nodes if node is not self.target)
        self.client = self.enterContext(wire.RetryingClient(self.target.url))
        self.ids = (f"e{index}" for index in range(1000))

    def number(self, node: Node) -> int:
        return self.nodes.index(node) + 1

    def hand(self, node: Node) -> Hand:
        def connect() -> Hand | None:
            try:
                return Hand(node.url, Counter(), forward=self.number(self.target), patience_ms=PATIENCE_MS)
            except wire.CallFailed:
                return None

        hand: Hand = until(self, connect)
        self.addCleanup(hand.link.close)
        return hand

    def forwarders(self) -> list[int]:
        return [session["forwardedBy"] for session in self.client.status()["sessions"]]

    def close(self, hand: Hand) -> None:
        hand.link.close()
        until(self, lambda: not self.forwarders())

    def entity(self) -> str:
        """Returns a new id in a shard that the target leads."""
        reads = ((id, self.client.send_batch([wire._call(wire.EVENTS, "counter", id)])[0]) for id in self.ids)
        return next(id for id, answer in reads if (answer.code, answer.node) == (wire.OK, self.number(self.target)))

    def add_later(self, id: str, count: int) -> Future[Any]:
        client = self.enterContext(wire.RetryingClient(self.target.url))
        calls = [wire.command("counter", id, "Add", {"n": 1}, timeout_ms=60000) for _ in range(count)]
        return self.pool.submit(client.send_batch, calls)

    def test_forwarded_sessions(self) -> None:
        self.check_refusals()
        self.check_a_snapshot_larger_than_a_frame()
        self.check_blame()

    def check_refusals(self) -> None:
        with self.assertRaisesRegex(wire.CallFailed, "cannot forward this worker's calls to node 9"):
            Hand(self.first.url, Counter(), forward=9)
        hand = self.hand(self.first)
        self.assertEqual((hand.node, self.forwarders()), (self.number(self.target), [self.number(self.first)]))
        for name, payload, error in (("forward", number(1, 9), "this connection belongs to node"),
                                     ("forward", b"", "must be a Node"), ("forward", b"\xff", "must be a Node"),
                                     ("hung-up", b"", "is not known")):
            with self.assertRaisesRegex(wire.CallFailed, error):
                hand.call(name, payload)
        self.assertEqual(self.forwarders(), [self.number(self.first)])
        self.close(hand)

    def check_a_snapshot_larger_than_a_frame(self) -> None:
        snapshot, id = random.Random(0).randbytes(11 << 20), self.entity()

        def restores() -> bool:
            """The snapshot is stored in the background, so a first session may get the events instead."""
            hand = self.hand(self.first)
            answers = self.add_later(id, 1)
            turn = hand.take()
            restored = turn.data(SNAPSHOT) == snapshot
            while not turn.messages(ASKS):
                hand.give(item(1, b""))
                turn = hand.take()
            hand.work(hand.turns.number(1), item(1, item(1, event()) + chunk(2, b"" if restored else snapshot)))
            self.assertEqual(answers.result()[0].code, wire.OK)
            self.close(hand)
            return restored

        until(self, restores)

    def check_blame(self) -> None:
        """A call that is suspected of having crashed its worker is retried in a turn of its own."""
        for node, end, id, asks in ((self.first, None, self.entity(), 1),
                                    (self.first, self.first.terminate, self.entity(), 2),
                                    (self.second, self.second.kill9, self.entity(), 2)):
            hand = self.hand(node)
            answers = self.add_later(id, 2)
            hand.take()
            end, hand = end or hand.link.close, self.hand(self.target)
            end()
            until(self, lambda: self.forwarders() == [0])
            self.assertEqual(len(hand.take().messages(ASKS)), asks)
            hand.give()
            if asks == 1:
                hand.take()
                hand.give()
            self.assertEqual([answer.payload for answer in answers.result()], [{"total": 1}, {"total": 2}])
            self.close(hand)


if __name__ == "__main__":
    unittest.main()
