"""Functions with a Run, and the options of steps, in the test kit. Needs no node."""
import asyncio
import contextlib
import enum
import functools
import subprocess
import sys
import unittest
from dataclasses import dataclass, make_dataclass
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from unittest import mock
from uuid import UUID

import troupe
from tally import Added, Tally
from troupe import (Client, Delete, Limit, NotFound, Refused, Run, RunCancelled, Send, Step, StepFailed, Stored,
                    _paced_execution, current_step, process)
from troupe._digest import digest
from troupe._scalars import loads
from troupe._step_values import digest_of, read_tagged, write_tagged
from troupe.testing import Slow, Tries, react

DAY = timedelta(days=1)


def with_run(body, **script):
    """Runs `body(run)` as a process manager."""
    @process(Tally)
    async def manager(event: Stored[Added], run: Run):
        return await body(run)

    return react(manager, "a", Added(1), *script.pop("outcomes", ()), **script)


def with_step(body, **script):
    @process(Tally)
    async def manager(event: Stored[Added], send: Send, step: Step) -> None:
        await body(send, step)

    return react(manager, "a", Added(1), *script.pop("outcomes", ()), **script)


def amounts(sent):
    return [loads(command.payload)["n"] for _, command in sent]


class Time(unittest.TestCase):
    def test_sleeps_take_no_real_time_and_move_the_clock(self) -> None:
        async def body(run):
            began = run.now
            await run.sleep("month", 30 * DAY)
            await asyncio.sleep(3600)
            await run.sleep("until", began + 40 * DAY)
            await run.sleep("past", began)
            return (run.now - began).days

        done = with_run(body)
        self.assertEqual((done.state, done.result, done.elapsed), ("done", 40, 40 * DAY))

    def test_a_wait_gets_its_event_times_out_or_goes_on(self) -> None:
        async def body(run):
            first = await run.wait_for(Tally, "a", Added, timeout=2 * DAY)
            return [first.data.n, (await run.wait_for(Tally, "a", Added)).data.n,
                    (await run.wait_for(Tally, "a", Added, after=0)).data.n]

        self.assertEqual(with_run(body, later=[(9 * DAY, "a", Added(3)), (DAY, "a", Added(2))]).result, [2, 3, 1])
        self.assertEqual(with_run(body, later=[(DAY, "a", Added(2))]).state, "waiting")
        with self.assertLogs("troupe"):
            late = with_run(body, later=[(3 * DAY, "a", Added(2))])
        self.assertEqual((late.state, late.elapsed), ("failed", 2 * DAY))
        self.assertIn("Added of tally/a has timed out", late.error)
        with self.assertRaisesRegex(AssertionError, "does not wait for"), self.assertLogs("troupe"):
            with_run(body, later=[(DAY, "b", Added(2))])

    def test_a_wait_ends_when_its_entity_is_deleted(self) -> None:
        async def body(run):
            with contextlib.suppress(NotFound):
                await run.wait_for(Tally, "b", Added)
            return "deleted"

        self.assertEqual(with_run(body, later=[(DAY, "b", Delete())]).result, "deleted")

    def test_a_step_has_tries_backoff_and_a_timeout(self) -> None:
        async def body(run):
            try:
                return await run.step("call", int, tries=4, backoff=(10, 25), timeout=100)
            except StepFailed as failure:
                return [isinstance(failure, TimeoutError), failure.attempts, failure.error]

        down = OSError("down")
        for outcome, result, seconds in [(Tries(down, 7), 7, 10), (down, [False, 4, "OSError: down"], 55),
                                         (Tries(down, Slow(91, 7)), [True, 2, "OSError: down"], 100)]:
            done = with_run(body, steps={"call": outcome})
            self.assertEqual((done.result, done.elapsed.seconds), (result, seconds))

    def test_a_real_function_is_retried_only_if_the_step_says_how(self) -> None:
        def flaky() -> int:
            return 6 // (current_step().attempt // 3)

        self.assertEqual(with_run(lambda run: run.step("s", flaky, tries=3)).attempts, {"s": 3})
        self.assertEqual(with_step(lambda send, step: step("s", flaky, timeout=DAY)).attempts, {"s": 3})
        self.assertRaises(ZeroDivisionError, with_run, lambda run: run.step("s", flaky))

    def test_a_cancelled_run_compensates(self) -> None:
        async def body(run):
            try:
                await asyncio.wait_for(asyncio.sleep(600), 900)
            except RunCancelled:
                await run.sleep("grace", 5)
                await run.send("a", Tally.add(-1))
                raise

        done = with_run(body, cancel_after=60)
        self.assertEqual((amounts(done), done.state, done.elapsed.seconds), ([-1], "cancelled", 65))

    def test_both_sides_of_a_patch_can_be_tested(self) -> None:
        async def body(run):
            return run.patched("new")

        self.assertEqual([with_run(body, unpatched=names).result for names in ([], ["new"])], [True, False])


class Concurrency(unittest.TestCase):
    def test_an_asyncio_timeout_abandons_its_step(self) -> None:
        async def body(run):
            return await asyncio.wait_for(run.step("slow", int), 10)

        self.assertEqual(with_run(body, steps={"slow": Slow(9, 1)}).result, 1)
        with self.assertLogs("troupe"):
            done = with_run(body, steps={"slow": Slow(11, 1)})
        self.assertEqual((done.state, done.elapsed.seconds), ("failed", 10))

    def test_a_task_group_takes_operations_and_cancels_the_siblings(self) -> None:
        async def body(run):
            async with asyncio.timeout(500), asyncio.TaskGroup() as group:
                group.create_task(run.step("flight", int))
                group.create_task(run.step("hotel", int))

        with self.assertLogs("troupe"):
            done = with_run(body, steps={"flight": Slow(100), "hotel": Slow(1, Refused("full"))})
        self.assertEqual((done.state, done.error, done.elapsed.seconds), ("failed", "Refused: full", 1))

    def test_sets_of_futures_and_coroutines_have_one_order(self) -> None:
        async def tie(n):
            await asyncio.sleep(1)
            return n

        async def body(run):
            listed = [await one for one in asyncio.as_completed([tie(n) for n in (3, 1, 2, 5, 4)])]
            generated = [await one for one in asyncio.as_completed(map(tie, (3, 1, 2, 5, 4)))]
            done, _ = await asyncio.wait([*(asyncio.create_task(tie(n)) for n in range(9)), run.step("s", int, 9)])
            return [listed, generated, [one.result() for one in done]]

        first = with_run(body).result
        self.assertEqual(first[:2], [[3, 1, 2, 5, 4], [1, 2, 3, 4, 5]])
        for _ in range(5):
            self.assertEqual(with_run(body).result, first)

    def test_the_run_waits_for_a_branch_but_not_for_a_bare_sleep(self) -> None:
        async def body(run):
            async def book(name, n):
                await run.step(name, int)
                await asyncio.sleep(5)
                await run.send("a", Tally.add(n))

            self.loser = run.sleep("loser", DAY)
            asyncio.create_task(asyncio.sleep(999))
            with contextlib.suppress(Refused):
                await asyncio.gather(book("flight", 1), book("hotel", 2))

        with self.assertLogs("troupe") as logs:
            done = with_run(body, steps={"flight": Slow(1, 0), "hotel": Refused("full")})
        self.assertEqual((amounts(done), done.elapsed.seconds), ([1], 6))
        self.assertIn("before its branch book()", logs.output[0])

    def test_a_task_that_cannot_send_does_not_keep_an_older_form_open(self) -> None:
        async def refresh_tokens():
            await asyncio.Event().wait()

        async def body(send, step):
            self.task = asyncio.create_task(refresh_tokens())
            await send("a", Tally.add(1))

        self.assertEqual(with_step(body).state, "done")

    def test_an_older_form_gives_up_a_branch_that_never_ends(self) -> None:
        async def body(send, step):
            async def watchdog():
                await asyncio.Event().wait()
                await send("a", Tally.add(2))

            self.task = asyncio.create_task(watchdog())

        with mock.patch.object(_paced_execution, "BRANCH_SECONDS", .05), self.assertLogs("troupe"):
            self.assertIn("the branch watchdog() has neither ended", with_step(body).error)

    def test_a_cancelled_command_still_counts(self) -> None:
        async def body(run):
            run.send("a", Tally.add(1)).cancel()
            await run.send("a", Tally.add(2))

        self.assertEqual(amounts(with_run(body, outcomes=[Refused("dropped")])), [1, 2])


class Closures(unittest.TestCase):
    def test_each_step_of_a_loop_sees_its_own_item(self) -> None:
        async def lambdas(step, pay):
            await asyncio.gather(*[step(who, lambda: pay(who)) for who in "abc"])

        async def inner_functions(step, pay):
            async def paying():
                return pay(who)

            pending = []
            for who in "abc":
                pending.append(step(who, functools.partial(lambda: paying())))
            await asyncio.gather(*pending)

        async def assigned_again(step, pay):
            who = "a"
            first = step(who, lambda key: pay(who))
            who = "b"
            second = step(who, lambda key: pay(who))
            who = "c"
            await asyncio.gather(first, second, step(who, pay, who))

        for body in (lambdas, inner_functions, assigned_again):
            paid = []
            with_step(lambda send, step: body(step, paid.append))
            with_run(lambda run: body(run.step, paid.append))
            self.assertEqual(sorted(paid), list("aabbcc"), body.__name__)

    def test_a_nonlocal_variable_stays_shared(self) -> None:
        async def body(send, step):
            calls = 0

            def count():
                nonlocal calls
                calls += 1

            for name in "ab":
                calls += 10
                self.assertEqual(await step(name, lambda: count() or calls) % 10, "ab".index(name) + 1)

        with_step(body)

    def test_functions_that_were_made_before_the_loop_ended_are_named(self) -> None:
        async def body(run):
            for number, function in enumerate([lambda: who for who in "abc"]):
                await run.step(f"pay-{number}", function)

        with self.assertLogs("troupe") as logs:
            with_run(body)
        self.assertIn("same value of the loop variable who", logs.output[0])


class Colour(enum.Enum):
    RED = 1


@dataclass
class Line:
    price: Decimal


class Values(unittest.TestCase):
    def test_a_result_without_a_hint_keeps_its_types(self) -> None:
        for value in [Decimal("1.50"), {1: "a", (2, 3): {"dict": date(2030, 1, 1)}}, [b"\0", {UUID(int=1)}, 1.5]]:
            async def body(send, step):
                self.assertEqual(await step("s", lambda: value), value)

            with_step(body)
        value = [Line(Decimal(1)), Colour.RED, Path("a")]
        self.assertEqual(read_tagged(loads(write_tagged(value, []).encode())), value)

    def test_only_a_step_of_a_run_may_return_over_128_kib(self) -> None:
        async def body(run):
            return len(await run.step("s", "x".__mul__, 240_000))

        self.assertEqual(with_run(body).result, 240_000)
        with_step(lambda send, step: step("s", "x".__mul__, 130_000))
        self.assertRaisesRegex(ValueError, "131072", with_step, lambda send, step: step("s", "x".__mul__, 140_000))
        self.assertRaisesRegex(ValueError, "245760", with_run, lambda run: run.step("s", "x".__mul__, 250_000))

    def test_the_digest_of_arguments_depends_on_their_data_alone(self) -> None:
        code = "from troupe._step_values import *; print(digest_of((set('abc'), object(), {'x': 1, 'y': 2})).hex())"
        other = subprocess.run([sys.executable, "-c", code], cwd=Path(troupe.__file__).parents[1], check=True,
                               capture_output=True, text=True).stdout.strip()
        self.assertEqual(digest_of(({"c", "b", "a"}, object(), {"y": 2, "x": 1})).hex(), other)
        grown = make_dataclass("Line", ["price", ("note", str, "")])
        self.assertEqual(digest_of((grown(Decimal(1)),)), digest_of((Line(Decimal(1)),)))
        self.assertEqual(len({digest_of((one,)) for one in (Line(Decimal(1)), Line(Decimal(2)), 1, "1", [1])}), 5)

    def test_the_digest_of_the_code_does_not_depend_on_the_name(self) -> None:
        async def fulfilment(event, send):
            await send(event.id, Tally.add([lambda: 1][0]()))

        async def fulfillment(event, send):
            await send(event.id, Tally.add([lambda: 1][0]()))

        self.assertEqual(digest(fulfilment), digest(fulfillment))


class Slips(unittest.TestCase):
    def test_mistakes_halt_even_if_they_are_caught(self) -> None:
        async def forgotten(run):
            asyncio.sleep(1)

        async def impatient(run):
            run.wait_for(Tally, "a", Added)
            await run.send("a", Tally.add())

        async def lonely(run):
            await asyncio.Event().wait()

        async def nested(run):
            async def call():
                await run.send("a", Tally.add())

            await run.step("outer", call, tries=3)

        async def buggy_branch(run):
            async def branch():
                raise KeyError("a bug")

            asyncio.create_task(branch())

        async def blocking(run):
            Client("tcp://127.0.0.1:1").status()

        slips = [("cannot use the network.*run.step", lambda run: asyncio.open_connection("127.0.0.1", 1)),
                 ("cannot use a thread", lambda run: asyncio.to_thread(int)), ("cannot use a Client", blocking),
                 (r"sleep\(\) was called but never awaited", forgotten), ("nothing can wake it", lonely),
                 ("Added of tally/a was started but never awaited", impatient),
                 ("Add to tally/a is started inside step 'outer'", nested), ("a bug", buggy_branch),
                 ("needs the argument amount", lambda run: run.step("s", lambda amount: 0)),
                 ("cannot take 2 arguments", lambda run: run.step("s", lambda amount: 0, 1, 2)),
                 ("no option amount", lambda run: run.step("s", int, amount=1)),
                 ("tries: expected", lambda run: run.step("s", int, tries=0)),
                 ("expected a name", lambda run: run.sleep(5, 5)),
                 ("seconds or a timedelta", lambda run: run.sleep("s", "5m")),
                 ("name the events", lambda run: run.wait_for(Tally, "a")),
                 ("not an event of tally", lambda run: run.wait_for(Tally, "a", Line))]
        for message, slip in slips:
            async def body(run):
                with contextlib.suppress(Exception):
                    await slip(run)

            with self.subTest(message), self.assertRaisesRegex(Exception, message), contextlib.redirect_stderr(None):
                with_run(body)

    def test_arguments_that_differ_in_a_replay_fail_the_test(self) -> None:
        numbers = iter(range(9))
        with self.assertRaisesRegex(AssertionError, "different steps or arguments"):
            with_run(lambda run: run.step("s", int, next(numbers)))

    def test_a_parameter_that_is_only_named_run_is_send(self) -> None:
        @process(Tally)
        async def older(event, run):
            await run("a", Tally.add(1))
            with self.assertRaisesRegex(AttributeError, "run: Run"):
                run.sleep

        self.assertEqual(amounts(react(older, "a", Added(1))), [1])

    def test_a_limit_is_checked(self) -> None:
        for options in ({}, {"concurrent": 0}, {"per_second": 0}, {"concurrent": 1, "key": "k" * 129}):
            self.assertRaises(ValueError, Limit, "bank", **options)
