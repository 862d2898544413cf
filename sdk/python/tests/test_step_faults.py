"""Steps that race, block, fail or are cancelled, in functions with (event, send, step), with a real node."""
import asyncio
import contextlib
import os
import re
import subprocess
import sys
import threading
import time
from decimal import Decimal
from pathlib import Path
from unittest import mock

import troupe
from tally import Added, Tally
from test_process import Case
from troupe import Refused, Send, Step, Stored, process

SECONDS = 20


class Steps(Case):
    async def serve(self, body, **options):
        """Starts a process manager that runs `body(event, send, step)`. Returns it, its source and its worker."""
        source = await self.new_source()

        @process(source, name=f"manager{next(self.names)}", start="beginning")
        async def manager(event: Stored[Added], send: Send, step: Step) -> None:
            await body(event, send, step)

        return manager, source, await self.work(manager, **options)

    async def finish(self, *runs) -> None:
        await self.client.wait_for(*await self.runs(*runs), timeout=SECONDS)

    async def times_out(self, call, pattern: str) -> None:
        """On a busy machine a call may time out before the node has said why, so this repeats it."""
        deadline = time.monotonic() + 3 * SECONDS
        while True:
            with self.assertRaises(troupe.Timeout) as raised:
                await call()
            if re.search(pattern, str(raised.exception)) or time.monotonic() > deadline:
                return self.assertRegex(str(raised.exception), pattern)

    def gate(self) -> threading.Event:
        """An event for a step's thread to wait for, which is set at the latest when the test ends."""
        gate = threading.Event()
        self.addCleanup(gate.set)
        return gate

    async def until(self, test) -> None:
        for _ in range(SECONDS * 50):
            if test():
                return
            await asyncio.sleep(.02)
        self.fail("the state is not reached")


class Races(Steps):
    async def test_a_race_has_the_same_winner_in_a_replay(self) -> None:
        winners, decided = [], asyncio.Event()

        async def slow() -> str:
            await decided.wait()
            return "dhl"

        async def run(send: Send, step: Step) -> None:
            quotes = [step("dhl", slow), step("ups", lambda: "ups")]
            await asyncio.wait(quotes, return_when=asyncio.FIRST_COMPLETED)
            winners.append(next(one.result() for one in quotes if one.done()))
            await step("book", lambda: None)
            decided.set()
            await asyncio.gather(*quotes)
            await send("race", Tally.add(len(set(winners))))

        await self.finish(run, run, run)
        self.assertEqual((winners, await self.added("race")), (["ups"] * 3, [1]))

    async def test_a_race_with_a_plain_timer_has_the_same_winner_in_a_replay(self) -> None:
        decided = asyncio.Event()

        async def run(send: Send, step: Step) -> None:
            payment = step("pay", decided.wait)
            done, _ = await asyncio.wait([payment], timeout=.2)
            await send("shipped" if done else "cancelled", Tally.add())
            decided.set()
            await payment
            await send("closed", Tally.take_notes("closed"))

        await self.finish(run, run)
        self.assertEqual((await self.added("shipped"), await self.added("cancelled")), ([], [1]))

    async def test_steps_of_a_loop_get_their_own_items(self) -> None:
        paid = []
        await self.finish(lambda send, step: asyncio.gather(
            *[step(f"pay-{who}", lambda key: paid.append(who)) for who in ("ann", "bob", "cy")]))
        self.assertEqual(sorted(paid), ["ann", "bob", "cy"])
        await self.logged("uses who, which has changed since the step was started")

    async def test_a_command_and_a_step_inside_a_step_take_effect_once(self) -> None:
        attempts, inner = [], []

        async def run(send: Send, step: Step) -> None:
            async def call() -> None:
                await send("billed", Tally.add(1))
                await step("inner", lambda: inner.append(1))
                attempts.append(1)
                if len(attempts) < 3:
                    raise OSError("flaky")

            await step("call", call)
            await send("billed", Tally.add(2))

        await self.finish(run, run)
        self.assertEqual((await self.added("billed"), inner), ([1, 2], [1]))
        await self.logged("is started inside step 'call'")

    async def test_a_timeout_around_a_step_is_recorded(self) -> None:
        calls, gate = [], self.gate()

        async def run(send: Send, step: Step) -> None:
            try:
                await asyncio.wait_for(step("slow", lambda: (calls.append(1), gate.wait(SECONDS))), .5)
            except TimeoutError:
                await send("timed-out", Tally.add())

        await self.finish(run, run)
        gate.set()
        self.assertEqual(await self.added("timed-out"), [1])
        self.assertLessEqual(len(calls), 1)

    async def test_a_task_group_cancels_the_sibling_of_a_refused_step(self) -> None:
        calls, began = [], asyncio.Event()

        async def flight() -> None:
            calls.append(1)
            began.set()
            await asyncio.Event().wait()

        async def hotel() -> None:
            await began.wait()
            raise Refused("full")

        async def run(send: Send, step: Step) -> None:
            async def book(function) -> None:
                await step(function.__name__, function)

            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(book(flight))
                    group.create_task(book(hotel))
            except Exception:
                await send("group", Tally.add())

        await self.finish(run, run)
        self.assertEqual((await self.added("group"), calls), ([1], [1]))

    async def test_a_timeout_around_a_command_halts_with_a_remedy(self) -> None:
        async def run(send: Send, step: Step) -> None:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(send("a", troupe.Command.json("nobody", "Pay")), .2)
            await send("unsent", Tally.add())

        name, at = await self.runs(run)
        self.assertRegex(await self.logged(name + " stops"), "Pay to nobody/a was cancelled.*without a timeout")
        self.assertEqual(await self.added("unsent"), [])
        await self.troupe("process", "skip", name, at)

    async def test_the_run_waits_for_its_branches(self) -> None:
        refused = asyncio.Event()

        async def run(send: Send, step: Step) -> None:
            async def flight() -> None:
                await refused.wait()
                await asyncio.sleep(.5)
                await send("branch", Tally.add(2))

            try:
                await asyncio.gather(flight(), send("branch", Tally.add(-1)))
            except Refused:
                await send("branch", Tally.add(1))
                refused.set()

        await self.finish(run)
        self.assertEqual(await self.added("branch"), [1, 2])

    async def test_what_nobody_awaits_is_logged_with_its_names(self) -> None:
        async def run(send: Send, step: Step) -> None:
            async def reserve() -> None:
                await send("branch-poor", Tally.add(-1))

            async def forgotten() -> None:
                await send("forgotten", Tally.add())

            send("poor", Tally.add(-1))
            asyncio.create_task(reserve())
            with self.assertWarns(RuntimeWarning):
                forgotten()

        await self.finish(run)
        self.assertRegex(await self.logged("Add to tally/poor"), r"manager\d+: source\d+/a event 1 .*too little")
        self.assertIn("too little", await self.logged("has not awaited the branch reserve()"))
        await self.logged("forgotten() was called but never awaited")


class Attempts(Steps):
    async def test_an_async_step_that_blocks_past_the_lease_is_recorded(self) -> None:
        calls = []

        async def ask() -> None:
            calls.append(1)
            time.sleep(2.5)

        manager, source, _ = await self.serve(lambda event, send, step: step("ask", ask), patience=.5)
        await self.client.wait_for(manager, (await self.client.send("a", source.add())).position, timeout=SECONDS)
        self.assertEqual(calls, [1])
        await self.logged("step 'ask' blocked the event loop for")

    async def test_a_running_step_survives_restarts_of_the_node(self) -> None:
        calls, gate, runs = [], self.gate(), []

        async def body(event, send, step) -> None:
            runs.append(1)
            await send("export", Tally.add(await step("export", lambda: (calls.append(1), gate.wait(60), 7)[2])))

        manager, source, _ = await self.serve(body)
        sent = await self.client.send("a", source.add())
        await self.until(lambda: calls)
        for stop in (self.node.terminate, self.node.kill9):
            before = len(runs)
            await asyncio.to_thread(stop)
            await asyncio.to_thread(self.node.start)
            await self.until(lambda: len(runs) > before)
        gate.set()
        await self.client.wait_for(manager, sent.position, timeout=SECONDS)
        self.assertEqual((calls, await self.added("export")), ([1], [7]))

    async def test_a_stopping_worker_keeps_its_step_until_the_thread_ends(self) -> None:
        calls, gate = [], self.gate()

        async def body(event, send, step) -> None:
            await send("stop", Tally.add(await step("export", lambda: (calls.append(1), gate.wait(60), 7)[2])))

        self.enterContext(mock.patch.dict("os.environ", TROUPE_GRACE="100ms"))
        manager, source, worker = await self.serve(body)
        sent = await self.client.send("a", source.add())
        await self.until(lambda: calls)
        await self.work(manager)
        stopping = asyncio.ensure_future(worker.aclose())
        await self.logged("waits for the threads of step 'export'")
        with self.assertRaises(troupe.Timeout):
            await self.client.wait_for(manager, sent.position, timeout=1)
        gate.set()
        await stopping
        await self.client.wait_for(manager, sent.position, timeout=SECONDS)
        self.assertEqual((calls, await self.added("stop")), ([1], [7]))

    async def test_a_corrected_name_does_not_handle_old_events_again(self) -> None:
        source, charged = await self.new_source(), self.enterContext(mock.patch("os.getlogin"))
        charged.return_value = ""

        async def fulfilment(event: Stored[Added], send: Send, step: Step) -> None:
            await step("charge", lambda: os.getlogin())

        async def fulfillment(event: Stored[Added], send: Send, step: Step) -> None:
            await step("charge", lambda: os.getlogin())

        worker = await self.work(process(source)(fulfilment))
        sent = await self.client.send("a", source.add())
        await self.client.wait_for("fulfilment", sent.position, timeout=SECONDS)
        await worker.aclose()
        worker = await self.work(process(source)(fulfillment))
        self.assertIn("start", await self.logged("fulfillment: "))
        self.assertEqual(charged.call_count, 1)
        await worker.aclose()
        await self.work(process(source, start="beginning")(fulfillment))
        await self.client.wait_for("fulfillment", sent.position, timeout=SECONDS)
        self.assertEqual(charged.call_count, 2)

    async def test_a_failing_step_holds_back_only_its_own_entity(self) -> None:
        source = await self.new_source()

        @process(source)
        async def mailing(event: Stored[object], send: Send, step: Step) -> None:
            if event.id == "bad":
                await step("mail", lambda: int("no such mailbox"))

        await self.work(mailing)
        bad = await self.client.send("bad", source.add())
        for id in range(99):
            if (await self.client.send(id, source.add())).position.shard == bad.position.shard:
                break
        for _ in range(45):
            await self.client.send(id, source.take_notes("", 100))
        await self.client.wait_for(mailing, (await self.client.send(id, source.add())).position, timeout=300)
        await self.times_out(lambda: self.client.wait_for(mailing, bad.position, timeout=.2), "mail.*no such mailbox")
        await self.troupe("process", "skip", "mailing", bad.position)

    async def test_a_slow_step_is_named_and_is_not_stalled(self) -> None:
        manager, source, _ = await self.serve(lambda event, send, step: step("export", asyncio.Event().wait))
        at = (await self.client.send("a", source.add())).position
        await self.times_out(lambda: self.client.wait_for(manager, at, timeout=6), "export")
        listed = await self.client.query(manager.name, troupe.Query.json("$consumers", "List"))
        self.assertEqual(listed["consumers"][0]["state"], "running")
        await self.troupe("process", "skip", manager.name, at)

    async def test_slow_steps_do_not_starve_another_step(self) -> None:
        exports, gate = [], self.gate()

        async def body(event, send, step) -> None:
            if event.id == "pay":
                await step("pay", lambda: None)
            else:
                await step("export", lambda: (exports.append(1), gate.wait(60)))

        manager, source, _ = await self.serve(body)
        await asyncio.gather(*[self.client.send(n, source.add()) for n in range(40)])
        await self.until(lambda: len(exports) == 32)
        try:
            await self.client.wait_for(manager, (await self.client.send("pay", source.add())).position, timeout=SECONDS)
            self.assertEqual(len(exports), 32)
        finally:
            gate.set()

    async def test_a_step_that_raises_stop_iteration_or_exits_is_retried(self) -> None:
        def exits() -> None:
            raise SystemExit("a library calls sys.exit") from KeyError("the cause")

        calls = iter([lambda: next(iter([])), exits, lambda: None])
        await self.finish(lambda send, step: step("find", lambda: next(calls)()))
        await self.logged("step 'find': StopIteration")

    async def test_a_lambda_may_return_a_decimal(self) -> None:
        results = []

        async def run(send: Send, step: Step) -> None:
            results.append(await step("price", lambda: {1: Decimal("1.50")}))

        await self.finish(run, run)
        self.assertEqual(results, [{1: Decimal("1.50")}] * 2)

    async def test_django_recovers_from_a_lost_connection(self) -> None:
        source = await self.new_source()
        program = f"""if True:
            import django.conf, troupe
            django.conf.settings.configure(DATABASES={{"default": {{"ENGINE": "django.db.backends.sqlite3",
                                                                   "NAME": {self.node.data + "-db"!r}}}}})
            django.setup()
            from django.db import connection

            def query():
                connection.cursor().execute("SELECT 1")
                connection.connection.close()

            @troupe.process({source.add().type!r})
            async def writes(event, send, step):
                await step("query", query)

            troupe.run(writes)"""
        with subprocess.Popen([sys.executable, "-c", program], cwd=Path(troupe.__file__).parents[1],
                              env={"TROUPE_URL": self.node.url}, stderr=subprocess.PIPE, text=True) as worker:
            try:
                for _ in range(3):
                    sent = await self.client.send("a", source.add())
                await self.until_handled("writes", sent)
            finally:
                worker.terminate()
            self.assertEqual(worker.stderr.read(), "")

    async def until_handled(self, name: str, sent: troupe.Sent) -> None:
        while True:
            with contextlib.suppress(troupe.NotFound):  # Its worker has not joined yet.
                return await self.client.wait_for(name, sent.position, timeout=SECONDS)
            await asyncio.sleep(.05)
