#!/usr/bin/env python3
"""The node compares the states in workers with replays (docs/snapshots.md). The digests miss each of these changes."""
import os
import shutil
import subprocess
import sys
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from node import ROOT, until  # noqa: E402
from troupe_client import OK, RetryingClient, query  # noqa: E402

PYTHON = """
import contextvars, os, random, time
from dataclasses import dataclass
from troupe import Aggregate, command, query, run
%(before)s

@dataclass
class Bought:
    pass

@dataclass
class Carried:
    points: int
    kept: set[str]

class Card(Aggregate, name="%(type)s"):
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
        self.points += %(points)s

run(Card)
"""
JAVASCRIPT = """
import { readFileSync } from "node:fs";
import { aggregate, t, work } from "%(root)s/build/typescript/node_modules/troupe/dist/index.js";
%(before)s
await work([aggregate("%(type)s", {
  state: { points: t.int.default(0), limit: t.number.default(1e20) },  // JSON has it in digits beyond 64 bits.
  commands: { Buy: {} }, events: { Bought: {} }, queries: { Show: {} },
  decide: { Buy: (_, __, { emit }) => emit("Bought") }, answer: { Show: ({ points }) => points },
  evolve: { Bought: (state) => { state.points += %(points)s; } },
})]);
"""
# A program is what stands before its aggregate, and the points for an event. A deploy sets RATE to 1 or 2: in the
# programs, in the files beside them, and in the environment.
FILES = {"rate": "RATE", "site-packages/rates.py": "def rate():\n    return RATE",
         "node_modules/rates/index.js": "exports.rate = () => RATE;", "shared/rate.mjs": "export const rate = RATE;"}
CHANGES = {
    "environment.py": ("", 'int(os.getenv("POINTS"))'),
    "file.py": ("", 'int(open("../rate").read())'),
    "library.py": ("from rates import rate", "rate()"),
    "library-call.py": ('rate = contextvars.ContextVar("rate", default=RATE)', "rate.get()"),
    "cache.py": ('rates = {}\nrates["card"] = RATE', 'rates.setdefault("card", 0)'),
    "file.mjs": ("", 'Number(readFileSync("../rate", "utf8"))'),
    "library.mjs": ('import rates from "rates";', "rates.rate()"),
    "library-call.mjs": ('const rates = new URLSearchParams("card=RATE");', 'Number(rates.get("card"))'),
    "time-zone.mjs": ("", "new Date(0).getHours()"),
    "cache.mjs": ("let rate = RATE;", "(rate ??= 0)"),
}
CHANCES = {"random.py": ("", "random.getrandbits(30)"), "clock.py": ("", "time.time_ns() % 10**9"),
           "random.mjs": ("", "Math.floor(Math.random() * 1e9)"),
           "clock.mjs": ("", "Math.floor(performance.now() * 1000)")}
EVENTS = 12


def setUpModule():
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


def type_of(name):
    return name.replace(".", "-")


class Deploys(ClusterTest):
    """Each program is a package with a worker of its own."""

    javascript = "node"

    def begin(self, node_count, programs, ids="ab", options=("--snapshot-every", "5")):
        self.start(node_count, *options)
        self.client, self.programs, self.workers = self.enterContext(RetryingClient(self.url)), programs, []
        self.addCleanup(self.stop_workers)
        self.deploy(1)
        self.ids = list(ids)
        for name in programs:
            for id in self.ids * EVENTS:
                self.assertEqual(self.client.command(type_of(name), id, "Buy", {}).code, OK)

    def store_snapshots(self):
        """Snapshots are written in the background, and a clean stop waits for them."""
        self.nodes[0].restart()

    def stop_workers(self, keep=0):
        while len(self.workers) > keep:
            with self.workers.pop(0) as worker:
                worker.kill()

    def deploy(self, rate):
        self.stop_workers()
        until(self, lambda: not any(one["workers"] for one in self.types()))
        self.start_workers(rate)

    def start_workers(self, rate):
        files = dict(FILES)
        for name, (before, points) in self.programs.items():
            files[f"{name}/package.json"] = "{}"
            files[f"{name}/app-{name}"] = (PYTHON if name.endswith(".py") else JAVASCRIPT) % {
                "root": ROOT, "type": type_of(name), "before": before, "points": points}
        for name, text in files.items():
            path = Path(self.directory, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text.replace("RATE", str(rate)))
        shutil.rmtree(Path(self.directory, "site-packages/__pycache__"), ignore_errors=True)
        settings = {**os.environ, "TROUPE_URL": self.url, "POINTS": str(rate), "TZ": f"Etc/GMT-{rate}",
                    "TROUPE_STRICT": "", "PYTHONPATH": f"{ROOT}/sdk/python:{self.directory}/site-packages"}
        self.workers += [subprocess.Popen([sys.executable if name.endswith(".py") else self.javascript, "app-" + name],
                                          cwd=Path(self.directory, name), env=settings, stderr=subprocess.DEVNULL)
                         for name in self.programs]
        until(self, lambda: sum(one["workers"] for one in self.types()) == len(self.workers) * len(self.nodes))

    def statuses(self):
        return [run_troupe("status", "--json", url=node.url).answer for node in self.nodes]

    def types(self):
        return [one for status in self.statuses() for one in status["workerTypes"]]

    def points(self):
        return {self.client.query(type_of(name), id, "Show", {}).payload for name in self.programs for id in self.ids}

    def alerts(self):
        return [one["text"] for one in self.statuses()[0].get("troubles", []) if one["kind"] == "states_differ"]


class StateChecks(Deploys):
    def test_a_change_that_no_digest_sees_ends_in_right_states_on_all_nodes_and_after_a_restart(self):
        self.begin(3, CHANGES, ids="a")
        self.deploy(2)
        self.assertNotEqual(self.points(), {2 * EVENTS})
        until(self, lambda: self.points() == {2 * EVENTS})
        # A node tells the others only four alerts of a kind, so each node is asked.
        until(self, lambda: {one["name"] for one in self.types() if one["differences"]} == set(map(type_of, CHANGES)))
        self.assertRegex(until(self, self.alerts)[0], r"field points of \S+/a after event 12 differs from a replay")
        self.assertEqual({len(one["releases"]) for one in self.types()}, {1})
        for node in self.nodes:
            node.restart()
        self.assertEqual(self.points(), {2 * EVENTS})

    def test_a_change_in_one_entity_of_each_type_is_found_although_each_is_called_only_once(self):
        """No call follows the loads, so no later sample can make up for one that was left out."""
        rare = "", 'int(os.getenv("POINTS")) if self.context.id == "t" else 1'
        self.begin(1, {"one.py": rare, "two.py": rare}, ids="abcdefghijklmnopqrst")
        self.deploy(2)
        for id in self.ids:  # A read of the whole state loads no entity, but it uses the snapshot.
            self.client.query("one-py", id, "Show", {})
            self.assertEqual(run_troupe("state", "two-py/" + id, url=self.url).code, 0)
        until(self, lambda: all(one["releases"][0]["retirements"] for one in self.types()))
        self.assertEqual(self.points(), {EVENTS, 2 * EVENTS})

    def test_a_state_that_is_wrong_only_in_the_memory_of_a_worker_is_replaced(self):
        self.begin(1, {name: CHANGES[name] for name in ("file.py", "file.mjs")}, ids="")
        self.ids = ["a"]
        for name in self.programs:  # One event is too few for a snapshot.
            self.assertEqual(self.client.command(type_of(name), "a", "Buy", {}).code, OK)
        Path(self.directory, "rate").write_text("2")
        until(self, lambda: self.points() == {2})
        self.assertRegex(until(self, self.alerts)[0], r"field points of \S+/a after event 1 differs")

    def test_a_state_that_is_wrong_only_in_the_cache_is_replaced(self):
        self.begin(1, {"file.py": CHANGES["file.py"]}, ids="", options=("--memory", "1K"))
        self.ids = list("abcd")
        for id in self.ids * 2:
            self.assertEqual(self.client.command("file-py", id, "Buy", {}).code, OK)
        until(self, lambda: self.points() and sum(one["cachedStates"] for one in self.statuses()[0]["workers"]) == 4)
        self.deploy(2)
        self.assertIn(2, self.points())
        self.client.send_batch([query("file-py", "other-%d" % i, "Show", {}) for i in range(8)])  # These evict them.
        until(self, self.alerts)
        until(self, lambda: self.points() == {4})

    def test_the_next_release_brings_no_retired_snapshot_back(self):
        self.begin(1, {"file.py": CHANGES["file.py"]})
        self.store_snapshots()
        self.deploy(2)
        until(self, lambda: self.client.query("file-py", "a", "Show", {}).payload == 2 * EVENTS)
        self.assertEqual(self.types()[0]["releases"][0]["retirements"], 1)
        with mock.patch(__name__ + ".PYTHON", PYTHON.replace("return self.points", "return -self.points")):
            self.deploy(2)
        self.assertEqual(self.points(), {-2 * EVENTS})

    def test_a_carry_stores_no_state_of_an_old_snapshot(self):
        self.begin(1, {"file.py": CHANGES["file.py"]})
        self.deploy(2)
        self.client.query("file-py", "a", "Show", {})
        self.assertEqual(run_troupe("keep", "file-py", "1s", "--carry", "Carry", url=self.url).code, 0)

        def carried():
            run_troupe("sweep", "--now", url=self.url)
            events = [one for id in self.ids for one in run_troupe("events", "file-py/" + id, url=self.url).lines]
            points = [one["data"]["points"] for one in events if one["event"] == "Carried"]
            return len(points) >= len(self.ids) and set(points)
        self.assertEqual(until(self, carried), {2 * EVENTS})

    def test_a_history_that_no_longer_replays_is_named_and_its_error_is_not_logged(self):
        self.begin(1, {"file.py": ("", '[1, 1][int(open("../rate").read()) if self.context.seq == 1 else 0]')})
        self.store_snapshots()
        self.deploy(2)
        until(self, lambda: self.points() == {EVENTS} and self.alerts())
        self.assertIn("cannot be replayed", self.alerts()[0])
        self.assertNotIn("IndexError", self.nodes[0].log())

    def test_an_evolve_that_is_not_deterministic_is_named_and_a_sound_one_is_not(self):
        self.begin(1, {"sound.py": ("", "1"), "sound.mjs": ("", "1"), **CHANCES})
        until(self, lambda: self.points() and len(self.alerts()) >= len(CHANCES))
        self.assertEqual({one["name"] for one in self.types() if one["differences"]}, set(map(type_of, CHANCES)))
        self.assertRegex(self.alerts()[0], "field points .* differs between two replays")
        self.assertEqual({one["releases"][0]["retirements"] for one in self.types()}, {0})


if __name__ == "__main__":
    unittest.main()
