#!/usr/bin/env python3
"""The table of behaviour in docs/rebuilding.md, row by row, for a view in the node and a projection in a worker.

Each case has its row's first cell as docstring. Both projections get the same events, and pass the same checks.
"""
import contextlib
import itertools
import logging
import os
import re
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, Literal

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]
from tenants import Case, User, until  # noqa: E402
from cli import DONE, REFUSED  # noqa: E402
from node import ROOT, let_the_clock_move  # noqa: E402
from troupe import Position, Stored, projection  # noqa: E402
from troupe_client import TroupeClient  # noqa: E402

IN_WORKER = "in_worker"
NO_EVENT = 10**6  # an offset that no shard reaches


class Behaviour(Case):
    module: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.module = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-")) + "/seen.so"
        flags = subprocess.check_output(["pkg-config", "--cflags", "libprotobuf-c"], text=True).split()
        subprocess.run(["cc", "-std=c11", "-D_GNU_SOURCE", "-shared", "-fPIC", "-I", ROOT + "/proto/include", *flags,
                        "-o", cls.module, ROOT + "/tests/fixtures/seen/seen.c"], check=True)
        os.chmod(cls.module, 0o755)
        logging.getLogger("troupe").setLevel(logging.CRITICAL)  # The worker's failures are intended.

    def begin(self, policy: Literal["park", "stop"] = "park", join: bool = True, **options: Any) -> None:
        self.refusals = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        os.environ["SEEN_REFUSALS"] = str(self.refusals)
        self.in_node = policy + "_in_node"
        self.names = [self.in_node, IN_WORKER]
        self.start(User, options=["--module", self.module, "--projection", self.in_node])
        host, port = self.url.removeprefix("tcp://").split(":")
        self.wire = self.enterContext(TroupeClient(host, int(port)))
        if join:
            self.join(on_error=policy, **options)

    def join(self, **options: Any) -> None:
        """Starts the worker's equal of tests/fixtures/seen/seen.c."""
        def project(event: Stored[Any], db: sqlite3.Cursor) -> None:
            what = f"{event.id} {event.name}"
            if (self.refusals / what).exists():
                raise ValueError("refused")
            db.execute("INSERT INTO seen VALUES (?)", (what,))

        declare = projection("user", name=IN_WORKER, connect=self.connect, setup="CREATE TABLE seen (what TEXT)",
                             reset="DROP TABLE seen", forget=project, changed=project, **options)
        self.enterContext(self.worker(declare(project)))
        self.each(lambda name: self.consumer(name).get("state") == "running")

    def connect(self) -> sqlite3.Connection:
        return sqlite3.connect(os.path.join(self.directory, "db"), timeout=60)

    def seen(self, name: str) -> list[str]:
        if name == self.in_node:
            return [row["what"] for row in self.wire.view(name, "seen")]
        with contextlib.closing(self.connect()) as db:
            return [what for what, in db.execute("SELECT what FROM seen ORDER BY rowid")]

    def status(self, name: str) -> dict[str, Any]:
        return dict(self.wire.projection("status", name))

    def parked(self, name: str) -> list[str]:
        return [f"{one['id']} {one['event']}" for one in self.wire.projection("parked", name)["parked"]]

    def each(self, holds: Callable[[str], object]) -> None:
        """Waits until the condition holds for each projection."""
        for name in self.names:
            with self.subTest(name):
                until(self, lambda: holds(name))

    def each_sees(self, *expected: str) -> None:
        self.each(lambda name: len(self.seen(name)) >= len(expected))
        self.assertEqual({name: self.seen(name) for name in self.names}, dict.fromkeys(self.names, list(expected)))

    def order(self, verb: str) -> list[Any]:
        return [self.wire.projection(verb, name) for name in self.names]

    def register(self, id: str, after: Position | str = "") -> Position:
        return Position(*self.client.send(id, User.register(id + "@example.com"), depends_on=after).position)

    def greet(self, id: str, after: Position | str = "") -> Position:
        return Position(*self.client.send(id, User.greet(), depends_on=after).position)

    def users_of_all_shards(self) -> tuple[list[str], list[Position], list[str]]:
        """Returns a user and the end for each shard, and what the projections have seen so far."""
        last: dict[int, tuple[str, Position]] = {}
        rows = []
        for id in itertools.takewhile(lambda _: len(last) < 4, map(str, itertools.count())):
            at = self.register(id, after=",".join(str(end) for _, end in last.values()))
            last[at.shard] = id, at
            rows.append(id + " Registered")
        self.each_sees(*rows)
        return [last[shard][0] for shard in range(4)], [last[shard][1] for shard in range(4)], rows

    def listed(self) -> set[str]:
        """Returns the projections that may still have removed data."""
        said = self.attempt("sweep", "status")
        return set(re.findall(r"projection (\w+) may still have", said.out + said.err))

    def rebuild(self) -> None:
        for name in self.names:
            self.call("projection", "rebuild", name, "--wait")
        until(self, lambda: self.attempt("projection", "drop-old", self.in_node).code == DONE)

    def test_every_row_has_its_case(self) -> None:
        table = Path(ROOT, "docs/rebuilding.md").read_text().split("## Behaviour")[1].split("|---|---|\n")[1]
        rows = [line.split(" | ")[0].removeprefix("| ") for line in table.split("\n\n")[0].splitlines()]
        self.assertCountEqual(rows, [case.__doc__ for name, case in vars(Behaviour).items()
                                     if name.startswith("test_") and case.__doc__])

    def test_causes_come_first(self) -> None:
        """an event has a cause in another shard"""
        self.begin()
        ids, _, rows = self.users_of_all_shards()
        self.order("pause")
        cause: Position | str = ""
        for id in ids[::-1] + ids:
            cause = self.greet(id, after=cause)
            rows.append(id + " Greeted")
        self.order("resume")
        self.each_sees(*rows)

    def test_a_cause_that_does_not_exist_is_given_up(self) -> None:
        """`depends_on` names no event"""
        self.begin()
        first = self.register("ann")
        self.greet("ann", after=f"{(first.shard + 1) % 4}:{NO_EVENT},{(first.shard + 2) % 4}:{NO_EVENT}")
        self.greet("ann")
        self.each_sees("ann Registered", "ann Greeted", "ann Greeted")
        self.rebuild()
        self.each_sees("ann Registered", "ann Greeted", "ann Greeted")

    def test_the_oldest_event_of_a_cycle_goes_first(self) -> None:
        """events wait for each other"""
        self.begin()
        ids, ends, rows = self.users_of_all_shards()
        cause = Position(0, ends[0].offset + 1)
        for id in ids[::-1]:
            cause = self.greet(id, after=cause)
            rows.append(id + " Greeted")
            let_the_clock_move()
        self.each_sees(*rows)

    def test_skip_ends_a_wait(self) -> None:
        """`skip` while events wait for causes"""
        self.begin(patience=3600)
        self.greet("ann", after=f"{(self.register('ann').shard + 1) % 4}:{NO_EVENT}")
        # On a slow machine, the view's own limit may come first.
        self.each(lambda name: self.attempt("projection", "skip", name).code == DONE or len(self.seen(name)) == 2)
        self.each_sees("ann Registered", "ann Greeted")
        self.assertEqual([self.parked(name) for name in self.names], [[], []])

    def test_a_failing_event_is_parked_and_redriven(self) -> None:
        """the function fails, and the policy is to park"""
        self.begin()
        (self.refusals / "ann Registered").touch()
        self.register("ann")
        self.greet("ann")
        self.each_sees("ann Greeted")
        self.each(lambda name: self.parked(name) == ["ann Registered"] and self.status(name)["parked"] == 1)
        self.assertEqual(self.order("redrive"), [{"applied": 0, "failed": 1}] * 2)
        (self.refusals / "ann Registered").unlink()
        self.assertEqual(self.order("redrive"), [{"applied": 1, "failed": 0}] * 2)
        self.each_sees("ann Greeted", "ann Registered")

    def test_a_failing_event_stops_it_until_it_is_skipped(self) -> None:
        """the function fails, and the policy is to stop"""
        self.begin("stop")
        (self.refusals / "ann Greeted").touch()
        self.register("ann")
        self.greet("ann")
        self.register("ann")
        self.each(lambda name: self.status(name)["state"] == "stopped" and "refused" in self.status(name)["error"])
        self.each_sees("ann Registered")
        self.order("skip")
        self.each_sees("ann Registered", "ann Registered")
        self.each(lambda name: self.parked(name) == ["ann Greeted"])

    def test_a_notice_drops_the_parked_events(self) -> None:
        """an entity is erased or deleted"""
        self.begin()
        (self.refusals / "ann Registered").touch()
        (self.refusals / "ann Greeted").touch()
        self.register("ann")
        self.greet("ann")
        self.each(lambda name: self.status(name)["parked"] == 2)
        self.erase("user/ann")
        self.each(lambda name: self.parked(name) == ["ann Greeted"] and self.status(name)["parked"] == 1)
        self.client.send("ann", User.leave())
        self.each(lambda name: self.parked(name) == [] and self.status(name)["parked"] == 0)
        self.each_sees("ann $Changed", "ann $Deleted")
        self.assertEqual(self.listed(), set())

    def test_a_parked_notice_keeps_the_erasure_incomplete(self) -> None:
        """the function fails at a notice"""
        self.begin()
        (self.refusals / "ann Registered").touch()
        (self.refusals / "ann $Changed").touch()
        self.register("ann")
        self.erase("user/ann", code=REFUSED)
        self.greet("ann")
        self.each_sees("ann Greeted")
        self.each(lambda name: self.parked(name) == ["ann $Changed"])
        self.assertEqual(self.listed(), set(self.names))
        for path in self.refusals.iterdir():
            path.unlink()
        self.assertEqual(self.order("redrive"), [{"applied": 1, "failed": 0}] * 2)
        self.each_sees("ann Greeted", "ann $Changed")
        self.assertEqual(self.listed(), set(self.names))
        self.rebuild()
        until(self, lambda: not self.listed())

    def test_a_skipped_notice_keeps_the_erasure_incomplete(self) -> None:
        """a notice is skipped"""
        self.begin("stop")
        (self.refusals / "ann $Changed").touch()
        self.register("ann")
        self.each_sees("ann Registered")
        self.erase("user/ann", code=REFUSED)
        self.each(lambda name: self.status(name)["state"] == "stopped")
        self.order("skip")
        self.greet("ann")
        self.each_sees("ann Registered", "ann Greeted")
        for name in self.names:
            self.call("projection", "drop", name, "--all")
        self.assertEqual(self.listed(), set(self.names))

    def test_a_parked_event_that_was_swept_holds_up_no_redrive(self) -> None:
        self.begin(join=False)
        self.names = [self.in_node]
        for id in "ann", "bob":
            (self.refusals / f"{id} $Deleted").touch()
        self.register("ann")
        self.client.send("ann", User.leave())
        self.each(lambda name: self.parked(name) == ["ann $Deleted"])
        self.pass_days(36)
        self.pass_days(1)
        self.register("bob")
        self.client.send("bob", User.leave())
        self.each(lambda name: len(self.parked(name)) == 2)
        for path in self.refusals.iterdir():
            path.unlink()
        self.assertEqual(self.order("redrive"), [{"applied": 1, "failed": 1}])
        self.each_sees("ann Registered", "bob Registered", "bob $Deleted")
        self.assertEqual(self.parked(self.in_node), ["ann $Deleted"])

    def test_a_reset_of_the_view_skips_the_notices_that_it_passes(self) -> None:
        self.begin(join=False)
        self.register("ann")
        self.register("bob")
        self.erase("user/bob")
        self.wire.projection("pause", self.in_node)
        self.greet("ann")
        self.wire.projection("reset", self.in_node, to="end")
        self.assertEqual(self.listed(), set())
        self.erase("user/ann", code=REFUSED)
        self.wire.projection("reset", self.in_node, to="end")
        self.wire.projection("resume", self.in_node)
        self.assertEqual(self.listed(), {self.in_node})
        self.wire.projection("reset", self.in_node, to="beginning")
        self.assertEqual(self.listed(), set())

    def test_a_time_is_the_first_event_of_each_shard_from_then_on(self) -> None:
        """it starts at a time, or is reset to one"""
        self.begin(join=False)
        for id in "abcdefgh":
            self.register(id)
        let_the_clock_move()
        cause = self.greet("a")
        time = list(self.client.events(User, "a"))[-1].time
        for id in "bcdefgh":
            cause = self.greet(id, after=cause)
        since_ms = round((time - datetime.fromtimestamp(0, timezone.utc)).total_seconds() * 1000)
        self.wire.projection("reset", self.in_node, time_ms=since_ms, clear=True)
        self.join(start=time)
        self.each_sees(*(id + " Greeted" for id in "abcdefgh"))

    def test_a_rebuild_applies_each_event_once_and_retries_the_parked(self) -> None:
        """`rebuild`"""
        self.begin()
        (self.refusals / "ann Registered").touch()
        self.register("ann")
        self.greet("ann")
        self.each_sees("ann Greeted")
        (self.refusals / "ann Registered").unlink()
        self.rebuild()
        self.each_sees("ann Registered", "ann Greeted")
        self.each(lambda name: self.parked(name) == [])


if __name__ == "__main__":
    unittest.main()
