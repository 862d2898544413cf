"""Outside strict mode, a guess about a program fails no call and no test. Nothing is dropped in silence either way."""
import asyncio
import json
import unittest
from dataclasses import dataclass
from typing import Any, Iterator, Optional

import test_slips
from bed import Bed
from test_slips import INTERNAL, OK, Added, Base, Cart
from troupe import (Aggregate, BadRequest, Delete, Forbidden, Refused, Reply, Send, Stored, Timer, Worker, _slips,
                    command, process, strict)
from troupe.testing import given


class Lenient(unittest.TestCase):
    serve, call = test_slips.Slips.serve, test_slips.Slips.call

    def setUp(self):
        test_slips.Slips.setUp(self)
        self.addCleanup(strict, _slips.is_strict)
        strict(False)

    def warnings(self):
        return "\n".join(record.getMessage() for record in self.log)

    def test_an_event_that_is_made_only_to_validate_and_a_counter_in_the_class(self):
        class Counted(Cart):
            STATS = {"calls": 0}

            @command
            def rename(self, item: str) -> Optional[Added]:
                self.STATS["calls"] += 1
                Added(item)
                return None if item in self.items else Added(item)

        self.serve(Counted)
        self.assertEqual([self.call(Counted.rename("tea"))[0] for _ in range(2)], [OK, OK])
        self.assertEqual(Counted.STATS, {"calls": 2})
        given(Counted, Added("tea")).when(Counted.rename("tea")).then()
        self.assertRegex(self.warnings(), "(?s)is created but not used.*STATS is not a field")
        strict()
        self.assertEqual(self.call(Counted.rename("tea"))[0], INTERNAL)

    def test_a_constant_that_evolve_puts_into_all_states_still_fails(self):
        class Sharing(Base):
            items: list[str] = []

            def evolve(self, event: Added) -> None:
                self.items = NONE
                self.items.append(event.item)

        self.serve(Sharing)
        self.assertEqual((self.call(Sharing.add("tea"))[0], NONE), (INTERNAL, []))

    def test_an_event_that_no_node_stores_is_reported(self):
        @dataclass
        class Noted:
            note: Any

        class Notes(Aggregate):
            def evolve(self, event: Noted) -> None:
                pass

        deepest = json.loads("[" * 31 + "]" * 31)
        for note, said in (([{"a\0": 1}], "field note: a key has a NUL"), ([deepest], "field note: JSON is nested")):
            strict(False)
            given(Notes, Noted(note))
            self.assertIn(said, self.warnings())
            strict()
            self.assertRaisesRegex(AssertionError, said, given, Notes, Noted(note))
        given(Notes, Noted(deepest), Noted("a\0"))

    def test_doubtful_classes_pass_their_tests(self):
        class Sized(Cart):
            sizes = ["s", "m"]

        class Bare(Base):
            total: int = 0

        class Popping(Cart):
            @command
            def nothing(self) -> Added:
                return None

            def evolve(self, event: Added):
                self.items.append(event.item)
                return self.items.pop()

        for cls in Sized, Bare, Popping:
            given(cls).when(cls.add("tea")).then(Added("tea"))
        given(Popping).when(Popping.nothing()).then()
        for said in "Sized.sizes", "no evolve", "returned a value", "returned None":
            self.assertIn(said, self.warnings())

    def test_a_reason_that_looks_like_a_kind_arrives_as_it_is(self):
        class Picky(Cart):
            @command
            def no(self, why: str) -> None:
                raise Refused(why)

        for why in 'bad [Line {"n":1}]', 'bad [Line {"n":1}] here', "x [Refused {}]", "[a]":
            refusal = given(Picky).when(Picky.no(why))._refused
            self.assertEqual((refusal.reason, refusal.kind or None), (why, None))

    def test_what_a_command_returns_after_it_has_yielded_counts(self):
        class Closing(Cart):
            @command
            def close(self, how: int) -> Iterator[Added | Timer | Delete]:
                yield Added("tea")
                return [Added("gin"), Timer("t", Cart.add("rum"), days=1), (Added("gin"), Delete())][how]

            @command
            def count(self) -> Reply[int, Added]:
                yield Added("tea")
                return Reply(2, Added("gin"))

        given(Closing).when(Closing.close(0)).then(Added("tea"), Added("gin"))
        self.assertEqual([timer.name for timer in given(Closing).when(Closing.close(1)).timers], ["t"])
        given(Closing).when(Closing.close(2)).then(Added("tea"), Added("gin"), Delete())
        given(Closing).when(Closing.count()).then(Added("tea"), Added("gin")).then_reply(2)

    def test_an_event_that_is_yielded_and_returned_is_stored_once(self):
        class Echoing(Cart):
            @command
            def echo(self, as_list: bool) -> Iterator[Added]:
                yield (event := Added("tea"))
                return [event] if as_list else event

            @command
            def count(self) -> Reply[int, Added]:
                yield (event := Added("tea"))
                return Reply(1, event)

        for sent in Echoing.echo(False), Echoing.echo(True), Echoing.count():
            given(Echoing).when(sent).then(Added("tea"))


NONE: list[str] = []


class Embedded(Bed):
    async def test_the_block_does_not_begin_if_a_process_manager_is_rejected(self):
        @dataclass
        class Other:
            pass

        class Shelf(Aggregate):
            @command
            def fill(self) -> Other:
                return Other()

        @process(Cart, name="flow")
        async def first(event: Stored[Added], send: Send) -> None:
            pass

        @process(Shelf, name="flow")
        async def second(event: Stored[Other], send: Send) -> None:
            pass

        await self.work(Cart, first)
        with self.assertRaisesRegex(BadRequest, "flow"):
            async with Worker(Shelf, second, nodes=self.node.url).running():
                self.fail("the block has begun")

    def ending_worker(self, is_strict):
        """Returns a worker, and an event that ends it."""
        self.addCleanup(strict, _slips.is_strict)
        strict(is_strict)
        worker, ends = Worker(Cart, nodes=self.node.url), asyncio.Event()

        async def serve(ready, joined):
            ready()
            await ends.wait()
            raise Forbidden("the token was revoked")

        worker._serve = serve
        return worker, ends

    async def test_a_later_end_is_logged_at_once_and_raised_after_the_block(self):
        (worker, ends), has_finished = self.ending_worker(False), False
        with self.assertLogs("troupe", "ERROR") as logs, self.assertRaisesRegex(Forbidden, "revoked"):
            async with worker.running():
                ends.set()
                while not logs.output:
                    await asyncio.sleep(0)
                await asyncio.sleep(0)
                has_finished = True
        self.assertTrue(has_finished)

    async def test_a_later_end_is_raised_in_the_block_in_strict_mode(self):
        worker, ends = self.ending_worker(True)
        with self.assertLogs("troupe", "ERROR") as logs, self.assertRaisesRegex(Forbidden, "revoked"):
            async with worker.running():
                ends.set()
                await asyncio.Event().wait()
        self.assertIn("the worker has ended: the token was revoked", logs.output[0])
