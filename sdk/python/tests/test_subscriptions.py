"""Subscriptions: their definition, the test kit, and a real node. tests/integration/subscriptions.py kills them."""
import asyncio
import functools
import os
import socket
import subprocess
import threading
import unittest
import warnings
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from unittest import mock

from bed import Bed
from node import troupe, trouped
from troupe import Aggregate, AsyncClient, Changed, Delete, Stored, Worker, command, event, subscription
from troupe._consumer import Consumer, Member
from troupe.testing import TestNode, deliver


@event(tags=lambda scored: ["high"] * (scored.n > 99))
@dataclass
class Scored:
    n: int


@dataclass
class Paused:
    pass


class Game(Aggregate):
    @command
    def score(self, numbers: list[int], pause: bool = False) -> list[Scored | Paused]:
        return [Scored(n) for n in numbers] + [Paused()] * pause

    @command
    def end(self) -> Delete:
        return Delete()


class Definition(unittest.TestCase):
    def test_slips_are_rejected_before_any_event(self):
        def generator(events):
            yield

        async def async_generator(events):
            yield

        def two(event, db): ...
        def single(event: Stored[Scored]): ...
        def bare(events: list[Scored]): ...
        def foreign(events: list[Stored[int]]): ...
        def fine(events): ...

        for message, make in [
                ("must not be a generator", lambda: subscription(Game)(generator)),
                ("must not be a generator", lambda: subscription(Game, forget=async_generator)),
                (r"one argument, \(events\)", lambda: subscription(Game)(two)),
                (r"one argument, \(notice\)", lambda: subscription(Game, changed=two)),
                (r"expected list\[Stored", lambda: Worker(subscription(Game)(single))),
                (r"expected list\[Stored", lambda: Worker(subscription(Game)(bare))),
                ("is not an event of game", lambda: Worker(subscription(Game)(foreign))),
                (r"as in @subscription\(Order\)", lambda: subscription(fine)),
                ("a function or a method", lambda: subscription(Game)(functools.partial(two, db=1))),
                ("name: expected", lambda: subscription(Game)(lambda events: None)),
                ("batch: expected", lambda: subscription(Game, batch=2001)),
                ("version: expected", lambda: subscription(Game, version="2")),
                ("each once", lambda: Worker(subscription(Game)(fine), subscription(Game)(fine)))]:
            with self.subTest(message), self.assertRaisesRegex((TypeError, ValueError), message):
                make()

    def test_a_rehearsal_runs_none(self):
        with mock.patch.dict(os.environ, TROUPE_REHEARSAL="tcp://127.0.0.1:1"):
            with self.assertRaisesRegex(SystemExit, "nothing to rehearse"):
                Worker(subscription(Game, name="s")(lambda events: None))


class Kit(unittest.TestCase):
    def summing(self, mark):
        totals, last = Counter(), {}

        def forget(deleted):
            if mark(deleted) is None or mark(deleted) > last[deleted.id]:
                del totals[deleted.id]

        @subscription(Game, forget=forget)
        async def sums(events: Sequence[Stored[Scored]]):
            for one in events:
                if mark(one) is None or one.id not in last or mark(one) > last[one.id]:
                    totals[one.id] += one.data.n
                    last[one.id] = mark(one)

        return lambda events: deliver(sums, events, read=lambda: totals)

    def test_a_function_that_counts_repeats_fails(self):
        with self.assertRaisesRegex(AssertionError, r"sums does not tolerate repeats.*game/a event 1.*3.*6"):
            self.summing(lambda one: None)({"a": [Scored(1), Paused(), Scored(2)]})

    def test_event_ids_outlast_the_reuse_of_an_entity_id_and_sequence_numbers_do_not(self):
        history = {"a": [Scored(1), Scored(2), Delete(), Scored(4)]}
        run = self.summing(lambda one: one.event_id)
        self.assertEqual(run(history), {"a": 4})
        self.assertEqual(run({"a": [Scored(1)]}), {"a": 5})
        self.assertEqual(self.summing(lambda one: one.seq)(history), {})

    def test_overwriting_passes_unless_it_needs_what_a_deletion_removed(self):
        best = {}

        @subscription(Game, forget=lambda deleted: best.pop(deleted.id, None), changed=lambda notice: best.clear())
        def bests(events):
            for one in events:
                best[one.id] = one.data.n if isinstance(one.data, Scored) else best[one.id]

        self.assertEqual(deliver(bests, {"a": [Scored(1), Changed([1], [], [])], "b": [Scored(2), Scored(3)]},
                                 read=lambda: best), {"b": 3})
        with self.assertRaisesRegex(AssertionError, "from game/c event 2 .* raises KeyError"):
            deliver(bests, {"c": [Scored(1), Paused(), Delete()]}, read=lambda: best)

    def test_a_write_that_is_not_awaited_runs_or_fails(self):
        written = set()

        async def write(events):
            written.update(one.id for one in events)

        async def forgets(events):
            write(events)

        async def keeps(events):
            result = write(events)  # noqa: F841

        async def returns(events):
            return write(events)

        def plain(events):
            write(events)

        def run(function):
            written.clear()
            return deliver(subscription(Game, name="s")(function), {"a": [Scored(1)]}, read=lambda: written)

        self.assertEqual([run(returns), run(lambda events: write(events))], [{"a"}, {"a"}])
        for function in forgets, keeps, plain, lambda events: [write([one]) for one in events]:
            with self.subTest(function), warnings.catch_warnings():
                warnings.simplefilter("ignore")
                with self.assertRaisesRegex(RuntimeError, r"write\(\) was called but never awaited"):
                    run(function)
        with self.assertRaisesRegex(TypeError, "has not run"):
            run(lambda events: map(print, events))

    def test_the_test_node_waits_for_it(self):
        seen = []
        part = subscription(Game, name="seen", tag="high", start="now")(lambda events: seen.extend(events))
        with mock.patch.dict(os.environ, TROUPED=trouped()), TestNode(Game, part) as node:
            node.client.send("a", Game.score([1, 100]))
            node.wait_until_idle()
            self.assertEqual([one.data for one in seen], [Scored(100)])


class AtANode(Bed):
    """Each test has entities of its own, and starts at "now"."""

    async def until(self, condition):
        for _ in range(6000):
            if condition():
                return
            await asyncio.sleep(.01)
        self.fail("the condition never held")

    async def cli(self, *words, code=0):
        done = await asyncio.to_thread(subprocess.run, [troupe(), *words, "--url", self.node.url], text=True,
                                       capture_output=True, timeout=60)
        self.assertIn(code, (done.returncode, None), done.stderr)
        return done.stdout

    async def test_results_are_dropped_quietly_once_the_client_is_closed(self):
        async with AsyncClient(self.node.url) as client:
            consumer = Consumer("late", Member(client, "worker", 3, b"", lambda: None))
        consumer.report(1)
        await consumer._reporting

    async def test_notices_come_between_the_batches_which_have_their_size(self):
        calls = []

        def note(notice):
            calls.append((notice.name, notice.data))

        @subscription(Game, start="now", batch=2, forget=note, changed=note)
        def ordered(events: list[Stored[Scored]]):
            self.assertIsNot(threading.current_thread(), threading.main_thread())
            calls.append([one.data.n for one in events])

        await self.work(Game, ordered)
        await self.client.send("ordered", Game.score([1, 2, 3], pause=True))
        await self.until(lambda: len(calls) == 2)
        await self.cli("redact", "game/ordered", "1", "--set", "n=0", "--why", "a test", code=None)
        await self.cli("projection", "pause", "ordered")
        await self.client.send("ordered", Game.score([4]))
        await self.client.send("ordered", Game.end())
        await self.cli("projection", "resume", "ordered")
        await self.until(lambda: len(calls) >= 5)
        self.assertEqual(calls, [[1, 2], [3], ("$Changed", Changed([1], ["Scored.n"], [])), [4], ("$Deleted", None)])

    async def test_one_without_forget_is_reported_until_it_is_rebuilt(self):
        async def is_reported():
            return "projection untold may still have deleted" in await self.cli("sweep", "status", code=None)

        await self.work(Game, subscription(Game, name="untold", start="now")(lambda events: None))
        await self.client.send("untold", Game.score([1]))
        await self.client.send("untold", Game.end())
        await self.cli("sweep", "--now", code=None)
        self.assertTrue(await is_reported())
        await self.cli("projection", "rebuild", "untold")
        self.assertFalse(await is_reported())

    async def test_a_failing_event_is_found_holds_back_only_its_shard_and_can_be_skipped(self):
        done, sizes = set(), []

        @subscription(Game, start="now")
        def picky(events):
            sizes.append(len(events))
            for one in events:
                one.data.n += 1000  # A retry must not see this.
                done.add(next(n for n in [one.data.n - 1000] if n != 77))  # StopIteration

        await self.work(Game, picky)
        stuck = await self.client.send("picky", Game.score(list(range(200))))
        await self.logged("fails at game/picky event 78 (Scored)")
        self.assertLess((sizes + [200]).index(200, 1), 25)
        for id in "abcdefgh":
            if (await self.client.send(id, Game.score([500]))).position.shard != stuck.position.shard:
                break
        await self.until(lambda: 500 in done)
        self.assertEqual(done, {*range(77), 500})
        self.assertIn("game/picky event 78", await self.cli("projection", "status", "picky"))
        await self.cli("projection", "skip", "picky")
        await self.logged("skips game/picky event 78")
        self.assertEqual(done, {*range(200), 500} - {77})

    async def test_a_store_that_is_down_costs_few_calls_and_loses_nothing(self):
        closed = self.stack.enter_context(socket.socket())
        closed.bind(("127.0.0.1", 0))
        sizes, done, mode = [], [], "unreachable"

        @subscription(Game, start="now")
        async def patient(events):
            sizes.append(len(events))
            if mode == "unreachable":
                try:
                    socket.create_connection(closed.getsockname())
                except OSError:
                    raise RuntimeError("the driver's own error")
            if mode == "rejecting" or len(events) > 30:
                raise RuntimeError("too many")
            done.extend(one.data.n for one in events)

        await self.work(Game, patient)
        await self.client.send("patient", Game.score(list(range(100))))
        await self.logged("cannot reach its store")
        await self.until(lambda: len(sizes) >= 2)
        self.assertEqual(set(sizes), {100})
        sizes, mode = [], "rejecting"
        await self.until(lambda: len(sizes) >= 4)
        self.assertEqual(sizes[:4], [100, 1, 100, 1])
        mode = "up"
        await self.logged("batch of 50 events, but succeeded with its parts")
        await self.until(lambda: len(done) >= 100)
        self.assertEqual(done, list(range(100)))

    async def test_a_stop_finishes_the_batch_and_only_a_new_version_starts_again(self):
        seen, release = [], asyncio.Event()

        async def slow(events):
            seen.extend(one.data.n for one in events)
            await release.wait()

        await self.work(Game)
        worker = await self.work(subscription(Game, start="now")(slow))
        await self.client.send("slow", Game.score([1]))
        await self.until(lambda: seen)
        asyncio.get_running_loop().call_later(.1, release.set)
        await worker.aclose()
        await self.client.send("slow", Game.score([2]))
        await self.work(subscription(Game, start="now")(slow))
        await self.until(lambda: 2 in seen)
        self.assertEqual(seen, [1, 2])
        await self.work(subscription(Game, start="now", version=2)(slow))
        await self.until(lambda: len(seen) >= 4)
        self.assertEqual(seen, [1, 2, 1, 2])
