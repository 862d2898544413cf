#!/usr/bin/env python3
"""What the packages must get right in a turn: an object in two places of a state, and batches that turn out slow."""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "client"))
import troupe_client as wire  # noqa: E402
from node import ROOT, Node, until  # noqa: E402

PYTHON = """
import time
from dataclasses import dataclass
from typing import Optional
from troupe import Aggregate, Reply, command, run

@dataclass
class Line:
    count: int = 0

@dataclass
class Added:
    pass

class Cart(Aggregate):
    lines: list[Line] = []
    named: dict[int, Line] = {}
    current: Optional[Line] = None

    @command
    def add(self, ms: int) -> Reply[dict[str, int], Added]:
        time.sleep(ms / 1000)  # This is the slow command itself, which the node times by its own clock.
        return Reply({"sum": sum(line.count for line in [*self.lines, *self.named.values()])}, Added())

    def evolve(self, event: Added) -> None:
        if not self.lines:
            self.current = self.named[7] = Line()
            self.lines += [Line(), self.current]
        self.current.count += 1

run(Cart)
"""
JAVASCRIPT = """
import { aggregate, t, work } from "troupe";
const line = t.object({ count: t.int });
await work([aggregate("cart", {
  state: { lines: t.array(line).default([]), named: t.record(line).default({}), current: line.default({ count: 0 }) },
  commands: { Add: { ms: t.int } }, events: { Added: {} }, replies: { Add: { sum: t.int } },
  decide: { Add(state, { ms }, { emit }) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    emit("Added", {});
    return { sum: [...state.lines, ...Object.values(state.named)].reduce((sum, { count }) => sum + count, 0) };
  } },
  evolve: { Added(state) {
    if (state.lines.length === 0) state.lines.push({ count: 0 }, state.named.a = state.current = { count: 0 });
    state.current.count++;
  } },
})]);
"""


def setUpModule():
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


class Python(unittest.TestCase):
    program, name, source = sys.executable, "cart.py", PYTHON
    changed_by_a_restore = PYTHON.replace("count: int = 0", """count: int = 0

    def __post_init__(self):
        print("<attempt>", flush=True)
        self.count = 0""")

    def start(self, *options):
        self.node = self.enterContext(
            Node(args=["--examples", "no", "--shards", "1", "--check-states", "no", *options]))
        self.client = wire.TroupeClient(self.node.host, self.node.port, timeout=120)
        self.addCleanup(self.client.link.close)
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.home / self.name).write_text(self.source)
        (self.home / "node_modules").symlink_to(ROOT + "/build/typescript/node_modules")
        with open(self.home / "log", "w") as log:
            self.addCleanup(self.enterContext(subprocess.Popen(
                [self.program, self.name], cwd=self.home, stdout=log, stderr=log,
                env=dict(os.environ, PYTHONPATH=ROOT + "/sdk/python", TROUPE_URL=self.node.url,
                         TROUPE_PATIENCE="5"))).kill)
        until(self, lambda: self.client.status()["sessions"])

    def add(self, ids, ms=0):
        answers = self.client.send_batch([wire.command("cart", id, "Add", {"ms": ms}, timeout_ms=60000) for id in ids])
        self.assertEqual([one.payload for one in answers], [{"sum": 2 * (one.seq - 1)} for one in answers])

    def test_an_object_in_several_places_is_still_one_after_a_restore(self):
        self.start("--memory", "1K")
        until(self, lambda: self.add("abcdefgh") or sum(
            thread["cachedLoads"] for thread in self.client.status()["threads"]) > 50)
        self.assertNotIn("snapshot", (self.home / "log").read_text())

    def test_a_snapshot_that_would_change_the_state_is_refused_and_tried_ever_more_rarely(self):
        self.source = self.changed_by_a_restore
        self.start()
        for _ in range(300):
            self.add("a")
        log = (self.home / "log").read_text()
        self.assertIn("would come back changed", log)
        self.assertIn(log.count("<attempt>"), range(2, 50))

    def slow_after_fast(self, ids):
        self.start()
        for _ in range(30):
            self.add(ids)
        self.add(ids, 100)
        self.assertNotIn("is gone", self.node.log())

    def test_slow_commands_to_many_entities_do_not_end_the_session(self):
        self.slow_after_fast(list(map(str, range(100))))

    def test_slow_commands_to_one_entity_do_not_end_the_session(self):
        self.slow_after_fast("a" * 100)


class TypeScript(Python):
    program, name, source = "node", "cart.mjs", JAVASCRIPT
    changed_by_a_restore = JAVASCRIPT.replace("state: {", "state: { note: t.object({ n: t.int }).default({ n: 0 }),")
    changed_by_a_restore = changed_by_a_restore.replace("state.current.count++;", """state.current.count++;
        state.note = new (class { get n() { console.log("<attempt>"); return 0; } })();""")

    def test_a_state_that_would_lose_its_methods_is_replayed(self):
        self.source = JAVASCRIPT.replace("current = { count: 0 }", "current = new Line()").replace(
            "current.count++", "current.add()")
        self.source = "class Line { count = 0; add() { this.count++; } }" + self.source
        self.start("--memory", "1K")
        for _ in range(120):  # This passes the first snapshots.
            self.add("abcdefgh")
        self.assertIn("state.lines.1 would come back changed", (self.home / "log").read_text())


if __name__ == "__main__":
    unittest.main()
