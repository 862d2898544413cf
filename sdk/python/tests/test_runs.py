"""Functions with a Run, their handles and limits, with a real node."""
import asyncio
import contextlib
import gc
import random
import sys
import tempfile
import time
import weakref
from collections import Counter
from datetime import timedelta
from decimal import Decimal
from unittest import mock

import troupe
from tally import Added, Noted, Tally
from test_process import Receipt
from test_step_faults import SECONDS, Steps
from test_worker import Member
from troupe import AsyncClient, Limit, Refused, Run, RunCancelled, RunFailed, StepFailed, Stored, current_step, process
from troupe._run_session import Session


class Runs(Steps):
    async def manager(self, body, **options):
        """Starts a process manager that runs `body(event, run)`, and returns a function that starts a run."""
        self.source = source = await self.new_source()

        @process(source, name=f"manager{next(self.names)}", start="now", **options)
        async def manager(event: Stored[Added], run: Run):
            return await body(event, run)

        async def start(id="a", n=1):
            return self.client.run_of(manager, await self.client.send(id, source.add(n)))

        self.process, self.worker = manager, await self.work(manager)
        return start

    async def status(self, handle, test):
        for _ in range(SECONDS * 20):
            if test(status := await handle.status()):
                return status
            await asyncio.sleep(.05)
        self.fail(f"the run stays at {status}")


class Memory(Runs):
    async def test_a_finished_run_is_freed_without_the_garbage_collector(self) -> None:
        executions = []

        async def body(event, run):
            executions.append(weakref.ref(run._execution))
            await run.send("freed", Tally.add())
            await run.step("pause", asyncio.sleep, 0)
            return 1

        start = await self.manager(body)
        gc.disable()
        self.addCleanup(gc.enable)
        await (await start()).result(timeout=SECONDS)
        for _ in range(SECONDS * 20):
            if executions[-1]() is None:
                return
            await asyncio.sleep(.05)
        self.fail("the run is part of a reference cycle")


class Losers(Runs):
    async def test_the_loser_of_a_race_takes_no_event(self) -> None:
        async def body(event, run):
            got = []
            for cancels in (True, False, True, False):
                waits = [run.wait_for(Tally, "signals", kind) for kind in (Added, Noted)]
                done, pending = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
                got.append(done.pop().result().seq)
                for loser in pending if cancels else ():
                    loser.cancel()
                await run.send("log", Tally.add())  # Meanwhile the loser gets its outcome.
            return sorted(got)

        for command in (Tally.add(), Tally.take_notes("x")) * 2:
            await self.client.send("signals", command)
        self.assertEqual(await (await (await self.manager(body))()).result(), [1, 2, 3, 4])

    async def test_a_task_or_as_completed_around_the_loser_takes_no_event(self) -> None:
        async def body(event, run):
            got = []
            while len(got) < 4:
                waits = [run.wait_for(Tally, f"wrapped{event.data.n}", kind, timeout=SECONDS)
                         for kind in (Added, Noted)]
                if event.data.n != 1:
                    waits = list(map(asyncio.create_task, waits))
                if event.data.n == 3:
                    done, _ = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
                    got.append(done.pop().result().seq)
                else:
                    got.append((await next(asyncio.as_completed(waits))).seq)
                await run.send("log", Tally.add())  # Meanwhile the loser gets its outcome.
            return sorted(got)

        start = await self.manager(body)
        for n in (1, 2, 3):
            for command in (Tally.add(), Tally.take_notes("x")) * 2:
                await self.client.send(f"wrapped{n}", command)
        for handle in [await start(f"wrapping{n}", n) for n in (1, 2, 3)]:
            self.assertEqual(await handle.result(timeout=SECONDS), [1, 2, 3, 4])

    async def test_an_async_function_that_loses_a_race_and_takes_an_event_is_warned_of(self) -> None:
        async def body(event, run):
            async def signal():
                return await run.wait_for(Tally, "taken", Added)

            loser = asyncio.create_task(signal())
            await asyncio.wait([loser, run.step("quick", int)], return_when=asyncio.FIRST_COMPLETED)
            await run.send("taken", Tally.add())
            while not loser.done():
                await asyncio.sleep(.05)
            await run.send("taken", Tally.add())
            return (await signal()).seq

        self.assertEqual(await (await (await self.manager(body))()).result(timeout=SECONDS), 2)
        await self.logged("passes over event 1, which went to the branch signal() after that had lost a race")

    async def test_the_loser_of_a_race_takes_no_cancellation(self) -> None:
        async def body(event, run):
            loser = run.sleep("deadline", 3600)
            if event.data.n in (2, 3):
                loser = asyncio.create_task(asyncio.wait_for(loser, None) if event.data.n == 2 else loser)
            await asyncio.wait([run.step("quote", int), loser], return_when=asyncio.FIRST_COMPLETED)
            await run.step("pay", paid.wait, shielded=True)
            if event.data.n > 2:
                loser.cancel()
            try:
                return await run.step("ship", str, "shipped")
            except RunCancelled:
                return await run.step("refund", str, "refunded")

        paid, start = asyncio.Event(), await self.manager(body)
        handles = [await start(f"loser{n}", n) for n in range(1, 5)]
        for handle in handles:
            await self.status(handle, lambda status: len(status.operations) == 3)
            await handle.cancel()
        paid.set()
        self.assertEqual([await handle.result() for handle in handles], ["refunded"] * 4)

    async def test_a_race_may_be_decided_before_it_begins(self) -> None:
        async def body(event, run):
            early = run.sleep("early", .001)
            await run.sleep("later", .01)
            await asyncio.wait([early, run.sleep("deadline", 3600)], return_when=asyncio.FIRST_COMPLETED)
            return await run.step("count", dict, Counter(tea=1))

        self.assertEqual(await (await (await self.manager(body))()).result(), {"tea": 1})

    async def test_each_attempt_gets_the_arguments_as_they_were_at_the_call(self) -> None:
        def upload(batch, receipt):
            batch["items"].append(current_step().attempt)
            receipt.amount += 1
            if current_step().attempt == 1:
                raise OSError("down")
            return [*batch["items"], int(receipt.amount)]

        async def body(event, run):
            batch, receipt = {"items": [7]}, Receipt(Decimal(4))
            uploading = run.step("upload", upload, batch, receipt, backoff=.001)
            batch["items"].clear()
            return await uploading, batch, int(receipt.amount)

        self.assertEqual(await (await (await self.manager(body))()).result(), [[7, 2, 5], {"items": []}, 4])


class Deploys(Runs):
    async def deploy(self, amount, handles=Added):
        if hasattr(self, "worker"):
            await self.worker.aclose()
        else:
            self.source, self.name = await self.new_source(), f"manager{next(self.names)}"
            self.target = self.name
        target = self.target

        async def manager(event, run):
            await run.send(target, Tally.add(amount))
            for _ in range(2):
                await run.wait_for(Tally, f"{target}-signals", Added)
            return "finished"

        manager.__annotations__ = {"event": Stored[handles], "run": Run}
        self.worker = await self.work(process(self.source, name=self.name)(manager), name=self.name)

    async def waiting_run(self):
        await self.deploy(1)
        handle = self.client.run_of(self.name, await self.client.send("a", self.source.add()))
        await self.status(handle, lambda status: status.state == "waiting")
        return handle

    async def signal(self):
        await self.client.send(f"{self.name}-signals", Tally.add())

    async def test_code_that_no_longer_handles_the_event_halts_a_waiting_run(self) -> None:
        handle = await self.waiting_run()
        await self.deploy(1, Noted)
        await self.signal()
        status = await self.status(handle, lambda status: status.state in ("halted", "done"))
        self.assertIn("does nothing for the event", status.reason)
        await self.deploy(1)
        await self.signal()
        self.assertEqual(await handle.result(), "finished")

    async def test_continue_accepts_only_the_difference_that_has_halted_the_run(self) -> None:
        handle = await self.waiting_run()
        with self.assertRaisesRegex(AssertionError, "has not halted"):
            await self.troupe("process", "continue", self.name, handle.position)
        await self.deploy(2)
        await self.signal()
        await self.status(handle, lambda status: status.state == "halted")
        await self.troupe("process", "continue", self.name, handle.position)
        await self.status(handle, lambda status: status.state == "waiting" and len(status.operations) == 4)
        await self.deploy(3)
        await self.signal()
        await self.status(handle, lambda status: status.state == "halted")
        await self.deploy(2)
        self.assertEqual((await handle.result(), await self.added(self.name)), ("finished", [1, 2]))

    async def test_a_new_name_cannot_go_on_after_one_with_unfinished_runs(self) -> None:
        handle, old = await self.waiting_run(), self.name
        self.name += "_renamed"
        await self.deploy(1)
        await self.logged("--after")
        with self.assertRaisesRegex(AssertionError, "has unfinished runs"):
            await self.troupe("process", "start", self.name, "--after", old)
        await self.troupe("process", "skip", old, handle.position)
        await self.troupe("process", "start", self.name, "--after", old)

    async def test_a_due_run_without_a_worker_is_stuck(self) -> None:
        handle = await self.waiting_run()
        await self.worker.aclose()
        await self.signal()
        ask = troupe.Query.json("$runs", "Runs", {"process": self.name, "state": "stuck"})
        await self.status(handle, lambda status: status.stuck)
        self.assertEqual([run["id"] for run in (await self.client.query("all", ask))["runs"]], ["a"])


class Handles(Runs):
    async def test_a_result_has_the_type_of_its_hint(self) -> None:
        source = await self.new_source()

        @process(source, start="now")
        async def priced(event: Stored[Added], run: Run) -> Receipt:
            sent, _ = await run.send.together(("x", Tally.add(event.data.n)), ("y", Tally.add(1)))
            return Receipt(Decimal(sent.reply))

        await self.work(priced)
        sent = await self.client.send("a", source.add(5))
        self.assertEqual(await self.client.run_of(priced, sent).result(), Receipt(Decimal(5)))
        self.assertEqual(await self.client.run_of("priced", str(sent.position)).result(), {"amount": "5"})

    async def test_a_run_without_a_result_is_done_and_a_refused_one_has_failed(self) -> None:
        async def body(event, run):
            await run.send("handles", Tally.add(event.data.n - 5))

        start = await self.manager(body)
        failed = await start(n=1)
        with self.assertRaisesRegex(RunFailed, "too little"):
            await failed.result()
        self.assertEqual([(op.name, op.state) for op in (await failed.status()).operations], [("Add", "refused")])
        done = await start(n=6)
        self.assertEqual((await done.result(), (await done.status()).state), (None, "done"))

    async def test_the_status_of_a_forgotten_run_does_not_claim_success(self) -> None:
        source = await self.new_source()

        @process(source, start="now", keep=.001)
        async def brief(event: Stored[Added], run: Run) -> None:
            await run.sleep("outlast", .01)

        await self.work(brief)
        handle = self.client.run_of(brief, await self.client.send("a", source.add(5)))
        deadline = asyncio.get_running_loop().time() + 60
        while "too old" not in (status := await handle.status()).reason:
            self.assertLess(asyncio.get_running_loop().time(), deadline, status)

    async def test_a_cancelled_run_aborts_its_step_and_compensates(self) -> None:
        seen = []

        def export() -> None:
            seen.append("began")
            seen.append(current_step().wait(60))

        async def body(event, run):
            try:
                await asyncio.gather(run.step("export", export), asyncio.sleep(3600))
            except RunCancelled:
                await run.send("undone", Tally.add(await run.step("undo", int, "4")))
                raise

        handle = await (await self.manager(body))()
        await self.until(lambda: seen)
        await self.times_out(lambda: handle.result(.2), "export")
        await handle.cancel()
        with self.assertRaises(RunCancelled):
            await handle.result()
        await self.until(lambda: seen == ["began", True])
        self.assertEqual(await self.added("undone"), [4])

    async def test_a_waiting_run_lets_later_events_pass_and_misses_none(self) -> None:
        async def body(event, run):
            await run.sleep("nap", .05)
            with contextlib.suppress(TimeoutError):
                await run.wait_for(Tally, "silent", Noted, timeout=.05)
            early = await run.wait_for(Tally, "early", Noted)
            own = await run.wait_for(self.source, event.id, Noted, timeout=timedelta(days=30))
            return [early.data.text, own.data.text, run.now >= own.time > event.time]

        await self.client.send("early", Tally.take_notes("early"))
        start = await self.manager(body)
        first, second = await start(), await start()
        await self.client.wait_for(self.process, second.position)
        await self.status(first, lambda status: len(status.operations) == 4 and status.state == "waiting")
        await self.client.send("a", self.source.take_notes("own"))
        self.assertEqual([await first.result(), await second.result()], [["early", "own", True]] * 2)

    async def test_a_patch_is_false_only_for_a_run_that_has_passed_it(self) -> None:
        deployed = []

        async def body(event, run):
            is_new = bool(deployed) and run.patched("fee")
            await run.send("patch", Tally.add(2 if is_new else 1))
            await run.wait_for(Tally, "go-on", Added)
            return is_new

        start = await self.manager(body)
        old = await start("old")
        await self.client.wait_for(self.process, old.position)
        for deploy in (lambda: start("new"), lambda: self.client.send("go-on", Tally.add())):
            await self.worker.aclose()
            deployed.append(await deploy())
            self.worker = await self.work(self.process)
            await self.client.wait_for(self.process, deployed[0].position)
        self.assertEqual([await old.result(), await deployed[0].result(), await self.added("patch")],
                         [False, True, [1, 2]])


class Options(Runs):
    async def test_a_step_fails_after_its_tries_or_its_timeout(self) -> None:
        seen = []

        def charge(amount: int) -> None:
            seen.append((amount, current_step().attempt, current_step().key))
            raise OSError("no answer") from KeyError("the cause")

        async def hang() -> None:
            try:
                await asyncio.Event().wait()
            finally:
                seen.append("aborted")

        async def body(event, run):
            failures = await asyncio.gather(run.step("charge", charge, 5, tries=3, backoff=.01),
                                            run.step("hang", hang, timeout=1), return_exceptions=True)
            return [[isinstance(one, StepFailed), isinstance(one, TimeoutError), one.error] for one in failures]

        self.assertEqual(await (await (await self.manager(body))()).result(),
                         [[True, False, "OSError: no answer (caused by KeyError: 'the cause')"], [True, True, ""]])
        await self.until(lambda: "aborted" in seen)
        seen.remove("aborted")
        self.assertEqual(seen, [(5, number, seen[0][2]) for number in (1, 2, 3)])

    async def test_changed_arguments_halt_the_run(self) -> None:
        amounts, charged = iter(range(99)), []

        async def body(event, run):
            await run.step("charge", charged.append, next(amounts))
            raise OSError("the worker is lost")

        handle = await (await self.manager(body))()
        await self.status(handle, lambda status: status.state == "halted" and "differs" in status.reason)
        self.assertEqual(charged, [0])

    async def test_a_limit_holds_across_workers_for_each_key(self) -> None:
        running, go, limit = [], asyncio.Event(), Limit("one_by_one", concurrent=1)

        async def work(tenant: int) -> int:
            running.append(tenant)
            await go.wait()
            await asyncio.sleep(.01)
            count = running.count(tenant)
            running.remove(tenant)
            return count

        start = await self.manager(lambda event, run: run.step("work", work, event.data.n, limit=limit(event.data.n)))
        await self.work(self.process)
        handles = [await start(id, id % 2) for id in range(8)]
        await self.until(lambda: len(running) >= 2)
        self.assertEqual(sorted(running), [0, 1])
        go.set()
        self.assertEqual([await one.result() for one in handles], [1] * 8)

    async def test_a_step_that_waits_for_a_thread_says_so(self) -> None:
        gate = self.gate()
        start = await self.manager(lambda event, run: run.step("export", gate.wait, 60), threads=1)
        await self.status(await start("a"), lambda status: status.operations and status.operations[0].attempts)
        handle = await start("b")
        await self.status(handle, lambda status: "waiting for a thread" in str(status))
        gate.set()
        self.assertTrue(await handle.result())

    async def test_a_stopping_worker_gives_up_an_async_step_after_its_grace(self) -> None:
        attempts = []

        async def export() -> int:
            attempts.append(current_step().attempt)
            if len(attempts) == 1:
                await asyncio.Event().wait()
            return len(attempts)

        with mock.patch.dict("os.environ", TROUPE_GRACE="0.1"):
            handle = await (await self.manager(lambda event, run: run.step("export", export)))()
        await self.until(lambda: attempts)
        await self.worker.aclose()
        await self.logged("gives up step 'export'")
        await self.work(self.process)
        self.assertEqual(await handle.result(), 2)

    async def test_a_step_runs_in_the_trace_of_the_command(self) -> None:
        from opentelemetry import trace
        from opentelemetry.sdk.trace import TracerProvider

        def ids() -> list[str]:
            span = trace.get_current_span()
            return [span.name, hex(span.get_span_context().trace_id)]

        def send() -> troupe.Sent:
            with troupe.Client(self.node.url) as client:
                return client.send("b", self.source.add())

        trace.set_tracer_provider(TracerProvider())
        start = await self.manager(lambda event, run: run.step("look", ids))
        with trace.get_tracer("test").start_as_current_span("request"):
            expected = ["step look", ids()[1]]
            handles = [await start(), self.client.run_of(self.process, await asyncio.to_thread(send))]
        self.assertEqual([await one.result() for one in handles], [expected] * 2)


class Replays(Runs):
    async def test_a_backlog_that_takes_longer_than_the_lease_is_not_replayed(self) -> None:
        source, started = await self.new_source(), []

        @process(source, start="beginning")
        async def slow(event: Stored[Added], run: Run) -> None:
            started.append(event.id)
            time.sleep(.01)  # This stands for a busy machine.

        sent = await asyncio.gather(*(self.client.send(id, source.add(1)) for id in range(400)))
        await self.work(slow, patience=2)
        await self.until(lambda: len(started) >= len(sent))
        await self.client.wait_for(slow, [one.position for one in sent], timeout=SECONDS)
        self.assertEqual(len(started), len(sent))

    async def test_dropping_the_sessions_after_every_outcome_changes_no_command(self) -> None:
        seed = random.randrange(1 << 32)
        print("seed", seed, file=sys.stderr)
        chance, calls = random.Random(seed), []

        async def fetch(id: str, n: int) -> int:
            calls.append((id, n))
            await asyncio.sleep(chance.random() / 20)
            return n

        async def body(event, run):
            order = []
            for one in asyncio.as_completed([run.step(f"fetch-{n}", fetch, event.id, n) for n in (1, 2, 3)]):
                order.append(await one)
                await run.send(event.id + "-order", Tally.add(order[-1]))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(run.wait_for(Tally, "silent", Added), .02)
            try:
                await run.send(event.id, Tally.add(-1))
            except Refused:
                await run.sleep("pause", .01)
            await run.send.together((event.id, Tally.add(sum(order))), (event.id + "-twin", Tally.add(1)))
            return order

        insist, outcomes, drops = Session._insist, {}, []

        async def drop_after_news(session, *call) -> bytes:
            """Ends the session once a run has got further than before: at once, or after its next operations."""
            for port in session.runs.values():
                if port.event.id != "calm" and port.execution.seen > outcomes.get(port.event.id, 0):
                    outcomes[port.event.id] = port.execution.seen
                    drops.append(session.id)
                    await asyncio.sleep(chance.choice([0, .02]))
                    raise troupe.NotFound("the session has ended")
            return await insist(session, *call)

        start = await self.manager(body)
        with mock.patch.object(Session, "_insist", drop_after_news):
            for id in ("calm", "dropped"):
                order = await (await start(id)).result(60)
                self.assertEqual([await self.added(id + end) for end in ("-order", "", "-twin")], [order, [6], [1]])
        self.assertEqual(sorted(calls), [(id, n) for id in ("calm", "dropped") for n in (1, 2, 3)])
        self.assertGreaterEqual(len(set(drops)), 5)

    async def test_a_worker_reaches_all_leaders_through_one_address_or_directly(self) -> None:
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        first = await asyncio.to_thread(Member, folder, "n1", args=["--shards", "4"])
        self.stack.callback(first.close)
        second = await asyncio.to_thread(Member, folder, "n2", first.url)
        self.stack.callback(second.close)
        await self.work(Tally, nodes=first.url)
        client = await self.stack.enter_async_context(AsyncClient(first.url))

        @process(Tally, start="now")
        async def doubling(event: Stored[Added], run: Run) -> int:
            return await run.step("double", lambda: 2 * event.data.n)

        for routing in ("off", "on"):
            with mock.patch.dict("os.environ", TROUPE_ROUTING=routing):
                async with await self.work(doubling, nodes=second.url):
                    for n in range(40):
                        self.assertEqual(await client.run_of(doubling, await client.send(n, Tally.add(n))).result(),
                                         2 * n)
