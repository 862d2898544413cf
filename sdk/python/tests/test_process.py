"""Process managers, with a real node. Most run twice for one event, the second time as if their code had changed."""
import asyncio
import contextlib
import itertools
import tempfile
import threading
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any
from unittest import mock

import troupe
from bed import Bed
from cli import run_troupe
from tally import Added, Tally
from test_client import ONE, OPEN
from test_worker import OldAdded, OldTally
from troupe import Command, Position, Refused, Send, Step, Stored, _consumer, process
from troupe.testing import react

Run = Callable[[Send, Step], Awaitable[object]]


@dataclass
class Receipt:
    amount: Decimal


class Case(Bed):
    names = itertools.count()

    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        await self.work(Tally)

    async def new_source(self) -> Any:
        source = type("Source", (Tally,), {}, name=f"source{next(self.names)}")
        await self.work(source)
        return source

    async def added(self, id: str) -> list[int]:
        try:
            return [one.data.n async for one in self.client.events(Tally, id)]
        except troupe.NotFound:
            return []

    async def troupe(self, *words: object) -> None:
        done = await asyncio.to_thread(run_troupe, *map(str, words), url=self.node.url)
        self.assertEqual(done.code, 0, done.err)

    async def runs(self, *runs: Run) -> tuple[str, Position]:
        """A process manager that fails after each run but the last, and the place of its one event."""
        source, left = await self.new_source(), list(runs)

        @process(source, name=f"manager{next(self.names)}")
        async def manager(event: Stored[Added], send: Send, step: Step) -> None:
            if len(left) == 1:
                await left[0](send, step)
                return
            await left[0](send, step)
            del left[0]
            raise OSError("the worker is lost")

        await self.work(manager, patience=60)  # A lost lease would add a run.
        return manager.name, (await self.client.send("a", source.add())).position

    async def finish(self, *runs: Run) -> None:
        await self.client.wait_for(*await self.runs(*runs))

    async def stopped(self, name: str) -> str:
        """The error with which the node lists it as differing."""
        for _ in range(1200):
            listed = await self.client.query(name, troupe.Query.json("$consumers", "List"))
            if listed["consumers"] and listed["consumers"][0]["differs"]:  # Its worker may not have joined yet.
                return str(listed["consumers"][0]["error"])
            await asyncio.sleep(.05)
        self.fail(f"it does not stop: {listed}")


def sends(*commands: tuple[str, Any]) -> Run:
    async def run(send: Send, step: Step) -> None:
        for id, command in commands:
            await send(id, Tally.add(command) if isinstance(command, int) else command)
    return run


class ChangedCode(Case):
    async def test_reordered_added_and_removed_commands_take_effect_once(self) -> None:
        await self.finish(sends(("r", 1), ("r", 2), ("r", 2), ("s", 3)),
                          sends(("n", Tally.take_notes("new")), ("s", 3), ("r", 2), ("r", 1), ("r", 2), ("r", 2)),
                          sends(("r", 2), ("s", 3)))
        self.assertEqual((await self.added("r"), await self.added("s")), ([1, 2, 2, 2], [3]))
        self.assertEqual(await self.client.query("n", Tally.sizes()), [3])

    async def test_a_branch_may_overtake_one_that_an_earlier_run_finished(self) -> None:
        async def both(send: Send, step: Step) -> None:
            await asyncio.gather(asyncio.ensure_future(send("o", Tally.add(2))), late(send))

        async def late(send: Send) -> None:
            await self.client.query("o", Tally.total())  # a lookup, during which the other branch goes first
            await send("o", Tally.add(1))

        await self.finish(sends(("o", 1)), both)
        self.assertEqual(await self.added("o"), [1, 2])

    async def test_a_command_with_a_further_field_is_the_same_command(self) -> None:
        await self.finish(sends(("f", Command.json("tally", "TakeNotes", {"text": "x"}))),
                          sends(("f", Command.json("tally", "TakeNotes", {"times": 1.0, "text": "x"}))))
        self.assertEqual(await self.client.query("f", Tally.sizes()), [1])

    async def test_what_may_be_a_changed_step_is_held_back_until_an_operator_decides(self) -> None:
        charged: list[str] = []
        ids = (f"random{n}" for n in itertools.count())

        def charges(name: str) -> Run:
            return lambda send, step: step(name, lambda: charged.append(name))

        async def catches(send: Send, step: Step) -> None:
            with contextlib.suppress(Exception):
                await send("amount", Tally.add(2))
            await send("caught", Tally.take_notes("compensation"))

        def anywhere(send: Send, step: Step) -> Awaitable[object]:
            return send(next(ids), Tally.add())

        few = Command.json("tally", "TakeNotes", {"text": "x"})
        amount, renamed, random, twins = stops = await asyncio.gather(
            self.runs(sends(("amount", 1)), catches), self.runs(charges("charge"), charges("bill")),
            self.runs(anywhere, anywhere),
            self.runs(sends(("twins", few)), sends(("twins", Tally.take_notes("x", 2)), ("twins", few))))
        errors = [await self.stopped(name) for name, _ in stops]
        self.assertIn("Add to tally/amount with another value of field n", errors[0])
        self.assertIn("troupe process continue %s %s" % amount, errors[0])
        self.assertRegex(errors[1], 'the step "bill".*the step "charge"')
        self.assertEqual((await self.added("amount"), await self.added("caught"), charged), ([1], [], ["charge"]))
        self.assertEqual([await self.added(f"random{n}") for n in range(2)], [[1], []])
        await self.troupe("process", "continue", *amount)
        await self.troupe("process", "skip", *renamed)
        for stop in (amount, renamed):
            await self.client.wait_for(*stop)
        self.assertEqual((await self.added("amount"), charged), ([1, 2], ["charge"]))

    async def test_a_replaced_command_stops_every_run_until_it_is_accepted(self) -> None:
        runs = asyncio.Queue[None]()

        async def replaced(send: Send, step: Step) -> None:
            await send("after", Tally.take_notes("instead"))
            runs.put_nowait(None)

        name, at = await self.runs(sends(("before", 1)), replaced)
        self.assertRegex(await self.stopped(name), "TakeNotes to tally/after.*Add to tally/before")
        for _ in range(3):
            await asyncio.wait_for(runs.get(), 60)
        await self.troupe("process", "continue", name, at)
        await self.client.wait_for(name, at)
        self.assertEqual(await self.client.query("after", Tally.sizes()), [7])

    async def test_a_corrected_command_is_continued_for_all_events_at_once(self) -> None:
        source, fields, tried = await self.new_source(), {"amont": 1}, set[str]()

        @process(source, name="corrected")
        async def manager(event: Stored[Added], send: Send) -> None:
            sending = asyncio.ensure_future(send("bulk", Command.json("tally", "Add", dict(fields))))
            if "amont" in fields:
                await self.logged("corrected retries")
                tried.add(event.id)
                await asyncio.wait([sending, fixed], return_when=asyncio.FIRST_COMPLETED)
                raise OSError("the worker is lost")

        fixed = asyncio.get_running_loop().create_future()
        await self.work(manager, patience=60)
        sent = [await self.client.send(id, source.add()) for id in "abc"]
        while len(tried) < 3:
            await self.client.status()
        fields = {"n": 1}
        fixed.set_result(None)
        while await self.added("bulk") != [1, 1, 1]:
            await self.troupe("process", "continue", "corrected", "all")
        await self.client.wait_for("corrected", [one.position for one in sent])

    async def test_a_refusal_stays_a_refusal(self) -> None:
        told = []

        async def run(send: Send, step: Step) -> None:
            for id in ("poor", "no id"):
                try:
                    await send(id, Tally.add(-1))
                except Refused as refusal:
                    told.append(refusal.reason[:10])
            await send("poor", Tally.add(5))

        await self.finish(run, run)
        self.assertEqual((told, await self.added("poor")), (["too little", "field id: "] * 2, [5]))

    async def test_a_malformed_command_is_no_refusal(self) -> None:
        async def run(send: Send, step: Step) -> None:
            with contextlib.suppress(Refused):
                await send("a", Command.json("account", "Deposit", {"amont": 1}))
            await send("cancelled", Tally.add())

        name, at = await self.runs(run)
        self.assertIn("field amont", await self.logged(name + " retries"))
        await self.troupe("process", "skip", name, at)
        await self.client.wait_for(name, at)
        self.assertEqual(await self.added("cancelled"), [])


class RecordedSteps(Case):
    async def test_a_step_is_retried_under_one_key_and_its_result_is_replayed(self) -> None:
        keys, results = [], []

        def charge(key: str) -> Receipt:
            keys.append((key, threading.current_thread() is threading.main_thread()))
            if len(keys) < 3:
                raise ConnectionError("the bank is away")
            return Receipt(Decimal("1.50"))

        async def decline() -> None:
            keys.append(("declined", True))
            raise Refused("declined", {"code": 51})

        async def run(send: Send, step: Step) -> None:
            results.append(await step("charge", charge))
            results.append(await step("plain", lambda key: (1, key != keys[0][0])))
            with self.assertRaises(Refused) as caught:
                await step("decline", decline)
            results.append(caught.exception.reply)

        await self.finish(run, run)
        self.assertEqual(results, [Receipt(Decimal("1.50")), [1, True], {"code": 51}] * 2)
        self.assertEqual(keys, [(keys[0][0], False)] * 3 + [("declined", True)])
        lines = [self.log.get_nowait().message for _ in range(self.log.qsize())]
        self.assertEqual(sum("the bank is away" in line for line in lines), 1)

    async def test_a_step_whose_result_cannot_be_stored_is_not_called_again(self) -> None:
        source, runs, calls = await self.new_source(), asyncio.Queue[None](), list[str]()

        @process(source)
        async def mails(event: Stored[Added], send: Send, step: Step) -> None:
            runs.put_nowait(None)
            await step("mail", lambda key: (calls.append(key), object()))

        await self.work(mails)
        await self.client.send("a", source.add())
        for _ in range(3):
            await asyncio.wait_for(runs.get(), 30)
        self.assertEqual(len(calls), 1)

    async def test_the_test_kit_runs_steps_once_or_takes_their_outcomes(self) -> None:
        numbers = itertools.count(7)

        @process(Tally)
        async def draws(event: Stored[Added], send: Send, step: Step) -> None:
            try:
                await send(event.id, Tally.add(await step("draw", lambda: next(numbers))))
            except Refused:
                await send(event.id, Tally.add(0))

        self.assertEqual(react(draws, "a", Added(1)), [("a", Tally.add(7))])
        self.assertEqual(react(draws, "a", Added(1), steps={"draw": 3}), [("a", Tally.add(3))])
        self.assertEqual(react(draws, "a", Added(1), steps={"draw": Refused("no")}), [("a", Tally.add(0))])
        with self.assertRaisesRegex(AssertionError, "drew"):
            react(draws, "a", Added(1), steps={"drew": 3})

    async def test_slips_are_named(self) -> None:
        slips: dict[str, Run] = {
            "used twice": lambda send, step: asyncio.gather(step("a", int), step("a", int)),
            "without calling it": lambda send, step: step("a", 5),  # type: ignore[call-overload]
            "key or no parameter": lambda send, step: step("a", lambda key, amount: 0),
            "cannot be stored": lambda send, step: step("a", lambda: Receipt(Decimal(1)))}
        for message, run in slips.items():
            @process(Tally)
            async def slip(event: Stored[Added], send: Send, step: Step) -> None:
                with contextlib.suppress(Exception):
                    await run(send, step)

            with self.assertRaisesRegex((TypeError, ValueError), message):
                react(slip, "a", Added(1))
        for options in ({"start": "end"}, {"start": datetime(2030, 1, 1)}, {"version": 0}):
            self.assertRaises(ValueError, process(Tally, **options), slip._function)


class Workers(Case):
    async def test_ids_are_those_of_the_node(self) -> None:
        @process("account", tag="transfer", name="transfers_too")
        async def copy(event: Stored[object], send: Send) -> None:
            await send("ids", Tally.add())

        await self.work(copy)
        for id, command in [("a", OPEN), ("b", OPEN), ("a", ONE),
                            ("a", Command.json("account", "Transfer", {"to": "b", "amount": 1}))]:
            sent = await self.client.send(id, command)
        await self.client.wait_for("transfers", sent.position)
        credit, = [one async for one in self.client.events("account", "b", from_seq=2)]
        await self.client.wait_for(copy, sent.position)
        # The credit is an event of another entity, so its command may come before that of the debit.
        own, = [one async for one in self.client.events(Tally, "ids") if one.depends_on == str(sent.position)]
        self.assertEqual(own.command_id[4:], credit.command_id[4:])

    async def test_a_slow_event_runs_in_one_worker_which_finishes_it_before_it_leaves(self) -> None:
        source, ran, go = await self.new_source(), asyncio.Queue[int](), asyncio.Event()

        def instance(number: int) -> troupe.Process:
            @process(source)
            async def slow(event: Stored[Added], send: Send) -> None:
                ran.put_nowait(number)
                await go.wait()
                await send("slow", Tally.add(event.data.n))
            return slow

        self.stack.enter_context(mock.patch.object(_consumer, "DRAIN_SECONDS", 60))
        workers = [await self.work(instance(number)) for number in (0, 1)]
        first = await self.client.send("a", source.add(1))
        owner = await asyncio.wait_for(ran.get(), 30)
        with self.assertRaises(troupe.Timeout):  # for longer than the lease
            await self.client.wait_for("slow", first.position, timeout=4)
        leaving = asyncio.ensure_future(workers[owner].aclose())
        await self.client.status()
        go.set()
        await leaving
        await self.client.wait_for("slow", (await self.client.send("a", source.add(2))).position)
        self.assertEqual((await self.added("slow"), ran.get_nowait(), ran.qsize()), ([1, 2], 1 - owner, 0))

    async def test_it_may_begin_now_or_at_a_time(self) -> None:
        source = await self.new_source()
        await self.client.send("a", source.add(1))
        first, = [one async for one in self.client.events(source, "a")]
        while (moment := datetime.now(timezone.utc)).timestamp() * 1000 < first.time_ms + 2:
            await asyncio.sleep(0)
        before = await self.client.send("a", source.add(2))
        for name, start, expected in (("timed", moment, [2]), ("from_now", "now", []), ("all", "beginning", [1, 2])):
            @process(source, name=name + "_", start=start)
            async def copy(event: Stored[Added], send: Send) -> None:
                await send(name, Tally.add(event.data.n))

            await self.work(copy)
            await self.client.wait_for(copy, before.position)
            self.assertEqual(await self.added(name), expected)

    async def test_copied_events_order_nothing(self) -> None:
        source = await self.new_source()

        @process(source)
        async def mirror(event: Stored[Added], send: Send) -> None:
            await send("mirror", Tally.add(event.data.n))

        await self.work(mirror)
        await self.client.wait_for(mirror, (await self.client.send("a", source.add(1))).position)
        place, name = self.stack.enter_context(tempfile.TemporaryDirectory()), source.add().type
        await self.troupe("backup", place)
        await self.troupe("restore", place, "--only", name + "/a", "--as", name + "/b")
        await self.client.wait_for(mirror, (await self.client.send("b", source.add(2))).position)
        self.assertEqual(await self.added("mirror"), [1, 2])

    async def test_it_stops_until_the_event_is_skipped(self) -> None:
        source = await self.new_source()

        @process(source)
        async def divide(event: Stored[Added], send: Send) -> None:
            await send("divide", Tally.add(6 // event.data.n))

        await self.work(divide)
        at = (await self.client.send("a", source.add(0))).position
        await self.logged(f"troupe process skip divide {at}")
        later = await self.client.send("a", source.add(2))
        await self.troupe("process", "skip", "divide", at)
        await self.client.wait_for(divide, later.position)
        self.assertEqual(await self.added("divide"), [3])

    async def test_it_stops_at_an_event_that_is_newer_than_its_program(self) -> None:
        @process(type("Earlier", (OldTally,), {}, name="tally"))
        async def behind(event: Stored[OldAdded], send: Send) -> None:
            pass

        await self.client.send("n", Tally.add())
        await self.work(behind)
        self.assertIn("stored in version 2", await self.logged("behind stops"))
