#!/usr/bin/env python3
"""The node compares the states in workers with replays (docs/changing.md). The digests miss each of these changes."""
import os
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from node import ROOT, until  # noqa: E402
from troupe_client import OK, RetryingClient  # noqa: E402

PYTHON = """
import os, random, time
from dataclasses import dataclass
from troupe import Aggregate, command, query, run

@dataclass
class Bought:
    pass

@dataclass
class Carried:
    points: int
    kept: set[str]

class Card(Aggregate, name="%s"):
    kept: set[str] = set()
    points: int = 0

    @command
    def buy(self) -> Bought:
        return Bought()

    @command
    def carry(self) -> Carried:
        return Carried(self.points, self.kept)

    @query
    def show(self) -> int:
        return self.points

    def evolve(self, event: Bought | Carried) -> None:
        if isinstance(event, Carried):
            self.points, self.kept = event.points, set(event.kept)
            return
        self.kept.add(str(self.context.seq))
        self.points += %s

run(Card)
"""
JAVASCRIPT = """
import { readFileSync } from "node:fs";
import { aggregate, t, work } from "%s/build/typescript/node_modules/troupe/dist/index.js";
await work([aggregate("%%s", {
  state: { points: t.int.default(0) }, commands: { Buy: {} }, events: { Bought: {} }, queries: { Show: {} },
  decide: { Buy: (_, __, { emit }) => emit("Bought") }, answer: { Show: ({ points }) => points },
  evolve: { Bought: (state) => { state.points += %%s; } },
})]);
""" % ROOT
RATES = {"environment.py": 'int(os.getenv("RATE"))', "file.py": 'int(open("rate").read())',
         "file.mjs": 'Number(readFileSync("rate", "utf8"))'}
CHANCES = {"random.py": "random.getrandbits(30)", "clock.py": "time.time_ns() % 10**9",
           "random.mjs": "Math.floor(Math.random() * 1e9)", "clock.mjs": "Math.floor(performance.now() * 1000)"}
EVENTS = 12


def setUpModule():
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


def type_of(name):
    return name.replace(".", "-")


class StateChecks(ClusterTest):
    def begin(self, node_count, programs):
        self.start(node_count, "--snapshot-every", "5")
        self.client, self.programs, self.workers = self.enterContext(RetryingClient(self.url)), programs, []
        self.addCleanup(self.stop_workers)
        for name, points in programs.items():
            with open(os.path.join(self.directory, "app-" + name), "w") as file:
                file.write((PYTHON if name.endswith(".py") else JAVASCRIPT) % (type_of(name), points))
        self.deploy(1)
        for name in programs:
            for id in "abc" * EVENTS:
                self.assertEqual(self.client.command(type_of(name), id, "Buy", {}).code, OK)

    def stop_workers(self):
        for worker in self.workers:
            worker.kill()
            worker.wait()

    def deploy(self, rate):
        self.stop_workers()
        until(self, lambda: not any(one["workers"] for one in self.types()))
        with open(os.path.join(self.directory, "rate"), "w") as file:
            file.write(str(rate))
        settings = {**os.environ, "TROUPE_URL": self.url, "RATE": str(rate), "PYTHONPATH": ROOT + "/sdk/python"}
        self.workers = [subprocess.Popen([sys.executable if name.endswith(".py") else "node", "app-" + name],
                                         cwd=self.directory, env=settings, stderr=subprocess.DEVNULL)
                        for name in self.programs]
        until(self, lambda: sum(one["workers"] > 0 for one in self.types()) == len(self.programs) * len(self.nodes))

    def statuses(self):
        return [run_troupe("status", "--json", url=node.url).answer for node in self.nodes]

    def types(self):
        return [one for status in self.statuses() for one in status["workerTypes"]]

    def points(self):
        return {self.client.query(type_of(name), id, "Show", {}).payload for name in self.programs for id in "abc"}

    def alerts(self):
        return [one["text"] for one in self.statuses()[0].get("troubles", []) if one["kind"] == "states_differ"]

    def test_a_change_that_no_digest_sees_ends_in_right_states_on_all_nodes_and_after_a_restart(self):
        self.begin(3, RATES)
        self.deploy(2)
        self.assertNotEqual(self.points(), {2 * EVENTS})
        until(self, lambda: self.points() == {2 * EVENTS})
        until(self, lambda: len(self.alerts()) == len(RATES))
        self.assertRegex(self.alerts()[0], r"field points of \S+/[abc] after event 12 differs from a replay")
        self.assertEqual({len(one["releases"]) for one in self.types()}, {1})
        for node in self.nodes:
            node.restart()
        self.assertEqual(self.points(), {2 * EVENTS})

    def test_the_next_release_brings_no_retired_snapshot_back(self):
        self.begin(1, {"file.py": RATES["file.py"]})
        self.deploy(2)
        until(self, lambda: self.client.query("file-py", "a", "Show", {}).payload == 2 * EVENTS)
        with open(os.path.join(self.directory, "app-file.py"), "w") as file:
            file.write((PYTHON % ("file-py", RATES["file.py"])).replace("return self.points", "return -self.points"))
        self.deploy(2)
        self.assertEqual(self.points(), {-2 * EVENTS})

    def test_a_carry_stores_no_state_of_an_old_snapshot(self):
        self.begin(1, {"file.py": RATES["file.py"]})
        self.deploy(2)
        self.client.query("file-py", "a", "Show", {})
        self.assertEqual(run_troupe("keep", "file-py", "1s", "--carry", "Carry", url=self.url).code, 0)

        def carried():
            run_troupe("sweep", "--now", url=self.url)
            events = [one for id in "abc" for one in run_troupe("events", "file-py/" + id, url=self.url).lines]
            points = [one["data"]["points"] for one in events if one["event"] == "Carried"]
            return len(points) >= 3 and set(points)
        self.assertEqual(until(self, carried), {2 * EVENTS})

    def test_a_history_that_no_longer_replays_is_named_and_its_error_is_not_logged(self):
        self.begin(1, {"file.py": '[1, 1][int(open("rate").read()) if self.context.seq == 1 else 0]'})
        self.deploy(2)
        until(self, lambda: self.points() == {EVENTS} and self.alerts())
        self.assertIn("cannot be replayed", self.alerts()[0])
        self.assertNotIn("IndexError", self.nodes[0].log())

    def test_an_evolve_that_is_not_deterministic_is_named_and_a_sound_one_is_not(self):
        self.begin(1, {"sound.py": "1", "sound.mjs": "1", **CHANCES})
        until(self, lambda: self.points() and len(self.alerts()) >= len(CHANCES))
        self.assertEqual({one["name"] for one in self.types() if one["differences"]}, set(map(type_of, CHANCES)))
        self.assertRegex(self.alerts()[0], "field points .* differs between two replays")
        self.assertEqual({one["releases"][0]["retirements"] for one in self.types()}, {0})


if __name__ == "__main__":
    unittest.main()
