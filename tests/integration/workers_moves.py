#!/usr/bin/env python3
"""Entities move between workers: away from a saturated one, and to a new release after a replay in the background."""
import os
import subprocess
import sys
import threading
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import releases  # noqa: E402
import troupe_client as wire  # noqa: E402
from node import ROOT, Node, troupe, until  # noqa: E402
from releases import release  # noqa: E402
from troupe_client import chunk, number  # noqa: E402
from troupe_worker import WORK, Worker, item  # noqa: E402
from workers import Flexible  # noqa: E402


class Gated(Flexible):
    """Replays an event, or decides a command that adds 99, only while its gate is open."""

    def __init__(self, name, factor=1, **changes):
        super().__init__(name, **changes)
        self.factor, self.gate, self.entered = factor, threading.Event(), threading.Event()

    def wait(self):
        self.entered.set()
        self.gate.wait()

    def decide(self, state, name, command):
        if command["n"] == 99:
            self.wait()
        return super().decide(state, name, command)

    def evolve(self, state, name, version, event):
        if version > 0:
            self.wait()
        super().evolve(state, name, version, {"n": event["n"] * self.factor})


class Moves(releases.Releases):
    def gated(self, factor=1, **changes):
        aggregate = Gated(self.type, factor, **changes)
        aggregate.worker = Worker(self.node.url, aggregate, name=self.type, patience_ms=120000)
        self.addCleanup(aggregate.worker.close)
        self.addCleanup(aggregate.gate.set)
        return aggregate

    def test_an_entity_leaves_a_saturated_worker_and_the_status_shows_the_backlog(self):
        first = self.gated()
        self.client.send_batch([self.add(id=id) for id in "ab"])
        held = self.later(*[self.add(99)] * 3)
        until(self, lambda: (status := self.status())["busyPercent"] > 95 and status["queuedCalls"] == 3)
        until(self, lambda: self.status()["oldestQueuedMs"] > 0)
        self.worker()
        age = self.status()["oldestQueuedMs"]
        until(self, lambda: self.status()["oldestQueuedMs"] > age + 1500)  # The node has weighed both by then.
        self.assertEqual((self.do(self.add(id="b")).payload, held.done()), ({"total": 2}, False))
        first.gate.set()
        held.result()
        until(self, lambda: (status := self.status())["busyPercent"] < 5 and status["queuedCalls"] == 0)

    def test_the_entities_of_a_leaving_worker_move_before_it_is_gone(self):
        leaving = self.hand()
        answer = self.later(self.add())
        leaving.take()
        self.worker()
        work = number(1, leaving.id) + number(2, leaving.turns.number(1)) + chunk(3, leaving.results(leaving.turns))
        leaving.link.send(item(1, chunk(4, "work") + chunk(5, work + number(5, True)) + number(8, WORK)))
        answer.result()
        self.assertEqual([self.do(self.add(id=id)).payload["total"] for id in "abc"], [2, 1, 1])
        self.assertEqual([one["entities"] for one in self.sessions()], [0, 3])

    def begin_deploy(self, factor):
        self.old = Worker(self.node.url, Flexible(self.type, **release("old")), name=self.type, patience_ms=120000)
        self.addCleanup(self.old.close)
        for _ in range(6):
            self.client.send_batch([self.add() for _ in range(100)])
        new = self.gated(factor, **release("new", evolve_code=2))
        self.assertEqual(self.do(self.add()).payload, {"total": 601})
        until(self, new.entered.is_set)
        self.assertEqual(self.do(self.add()).payload, {"total": 602})
        return new

    def test_the_old_worker_serves_while_the_new_one_replays(self):
        new = self.begin_deploy(10)
        new.gate.set()
        answer = until(self, lambda: (one := self.do(self.add())).payload["total"] != one.seq and one)
        self.assertEqual((answer.payload["total"], new.replayed), (10 * answer.seq, answer.seq - 1))

    def test_an_entity_stays_if_the_new_release_cannot_replay_it(self):
        self.begin_deploy(None).gate.set()
        until(self, lambda: any(one["unfit"] for one in self.sessions()))
        for total in range(603, 620):
            self.assertEqual(self.do(self.add()).payload, {"total": total})
        self.assertEqual(sum(one["unfit"] for one in self.sessions()), 1)

    def test_a_replay_whose_worker_was_lost_runs_in_the_background_again(self):
        self.begin_deploy(10).worker.sessions[1].link.close()
        until(self, lambda: len(self.sessions()) == 1)
        again = self.gated(10, **release("new", evolve_code=2))
        until(self, lambda: self.assertEqual(self.do(self.add()).code, wire.OK) or again.entered.is_set())

    def test_a_worker_without_turns_is_told_to_stay_while_an_entity_waits_for_its_replay(self):
        self.begin_deploy(10)
        work, told = self.old.sessions[1].work, []
        self.old.sessions[1].work = lambda *args: told.append(turns := work(*args)) or turns

        def is_told_twice():
            seen = len(told)
            self.do(self.add())
            until(self, lambda: len(told) > seen + 3)
            return sum(turns.number(5) and not turns.number(1) for turns in told[seen:]) >= 2

        until(self, is_told_twice)


class Drain(unittest.TestCase):
    """A busy worker of each language tells the node that it is leaving."""

    def drain(self, *program):
        node = self.enterContext(Node(args=["--examples", "no", "--shards", "4", "--check-states", "no"]))
        client = self.enterContext(wire.RetryingClient(node.url))

        def start(*command):
            process = self.enterContext(subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL,
                                                         env={**os.environ, "TROUPE_URL": node.url}))
            self.addCleanup(process.kill)
            return process

        def has_drained():
            """A worker that a busy machine starves for half a second leaves at once, so this may take several tries."""
            workers.append(start(*program))
            until(self, lambda: len(sessions := client.status()["sessions"]) == 2 and sessions[0]["turns"] > 3000)
            workers[0].terminate()
            self.assertEqual(workers.pop(0).wait(60), 0)
            return "is handing its entities over" in node.log()

        workers = [start(*program)]
        until(self, lambda: client.status()["sessions"])
        load = start(troupe(), "bench", "--entities", "100", "--seconds", "10m", "--setup", "Open",
                     "--command", 'Deposit {"amount": 1}')
        until(self, has_drained)
        self.assertIsNone(load.poll())

    def test_python(self):
        self.drain(sys.executable, "sdk/python/examples/account.py")

    def test_typescript(self):
        subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)
        self.drain("node", "build/typescript/examples/account.js")

    def test_c(self):
        self.drain(troupe(), "work", "--module", "build/release/bench/account.so")


if __name__ == "__main__":
    unittest.main()
