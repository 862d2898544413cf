#!/usr/bin/env python3
"""Changes of `evolve` that the digests miss, on CPython, Node.js and Bun. Needs the npm registry, unless BUN names Bun.

Each change is deployed while a client reads the entities in turn. The test prints how many responses were wrong, and
for how long. See "States are checked" in docs/snapshots.md.
"""
import functools
import itertools
import os
import random
import sys
import tempfile
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from node import until  # noqa: E402
from state_checks import CHANGES, EVENTS, Deploys, setUpModule, type_of  # noqa: E402, F401
from typescript import INSTALL, do  # noqa: E402

CALLS_PER_SECOND = 100
IDS = [f"e{number}" for number in range(100)]
# Bun shows no closures, so its digests cover the source files of the program's package instead.
ON_BUN = {
    "monorepo.mjs": ('import { rate } from "../shared/rate.mjs";', "rate"),
    **{name: CHANGES[name] for name in ("file.mjs", "library.mjs", "time-zone.mjs")},
}


class MissedChanges(Deploys):
    def read_until_right(self, name: str, right: dict[str, int]) -> None:
        """Ends when every entity has given the right response after the last wrong one."""
        wrong, unseen, began, seconds = 0, set(right), time.monotonic(), 0.0
        for count, id in enumerate(itertools.cycle(right)):
            # Sets the rate of the measured load; no assertion depends on it.
            time.sleep(max(0, began + count / CALLS_PER_SECOND - time.monotonic()))
            if self.client.query(type_of(name), id, "Show", {}).payload != right[id]:
                wrong, unseen, seconds = wrong + 1, set(right), time.monotonic() - began
            else:
                unseen.discard(id)
            if not unseen or seconds > 900:
                break
        print(f"\n{self.id()}: {wrong} of {count + 1} responses were wrong, the last after {seconds:.1f} s")
        self.assertEqual(unseen, set())
        self.assertGreater(wrong, 0)
        self.assertRegex(until(self, self.alerts)[0], "field points ")

    def change(self, name: str, program: tuple[str, str]) -> None:
        self.begin(1, {name: program}, IDS[:20])
        self.deploy(2)
        self.read_until_right(name, dict.fromkeys(self.ids, 2 * EVENTS))

    def change_on_bun(self, name: str, program: tuple[str, str]) -> None:
        self.javascript = os.environ.get("BUN") or install_bun()
        self.change(name, program)

    def test_a_deploy_in_which_the_old_worker_stops_after_the_new_one_has_started(self) -> None:
        self.begin(1, {"environment.py": CHANGES["environment.py"]}, IDS[:20])
        self.start_workers(2)
        self.points()
        self.stop_workers(keep=1)
        self.read_until_right("environment.py", dict.fromkeys(self.ids, 2 * EVENTS))

    def test_a_change_in_a_fifth_of_the_entities_and_in_none_of_the_first(self) -> None:
        self.begin(1, {"few.py": ("", 'int(os.getenv("POINTS")) if self.context.id[-1] in "89" else 1')}, IDS)
        self.deploy(2)
        later = IDS[8:]
        random.shuffle(later)
        self.read_until_right("few.py", {id: EVENTS * (1 + (id[-1] in "89")) for id in IDS[:8] + later})

    def test_a_change_in_only_the_last_of_a_hundred_entities(self) -> None:
        self.begin(1, {"one.py": ("", 'int(os.getenv("POINTS")) if self.context.id == "e99" else 1')}, IDS)
        self.deploy(2)
        self.read_until_right("one.py", {id: EVENTS * (1 + (id == "e99")) for id in IDS})


@functools.cache
def install_bun() -> str:
    folder = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
    (folder / "package.json").write_text("{}")
    do(folder, *INSTALL, "--ignore-scripts", "bun@1.5.0")
    return str(next(folder.glob("node_modules/@oven/*/bin/bun")))


for change, programs in (MissedChanges.change, CHANGES), (MissedChanges.change_on_bun, ON_BUN):
    for name, program in programs.items():
        case = f"test_{change.__name__}_{name}".replace(".", "_").replace("-", "_")
        setattr(MissedChanges, case, functools.partialmethod(change, name, program))

if __name__ == "__main__":
    unittest.main()
