"""The recipes in docs/recipes/python, on a test node with its clock."""
import asyncio
import contextlib
import importlib
import inspect
import io
import os
import sys
import tempfile
import unittest
from datetime import timedelta
from pathlib import Path
from unittest import mock

from node import ROOT, trouped, until
from troupe import RunCancelled, RunFailed
from troupe.testing import TestNode

with mock.patch.object(sys, "path", [os.path.join(ROOT, "docs/recipes/python"), *sys.path]):
    agent, approval, cancellation, children, limited_queue, polling, signals, sleep, updatable_timer = map(
        importlib.import_module, ["agent", "approval", "cancellation", "children", "limited_queue", "polling",
                                  "signals", "sleep", "updatable_timer"])


class Recipes(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch.dict(os.environ, TROUPED=trouped()))
        self.printed = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))

    def start(self, *parts):
        self.node = self.enterContext(TestNode(*parts))
        return self.node.client

    def test_signals_arrive_in_order_even_before_the_run_waits(self) -> None:
        client = self.start(signals.Party, signals.greeter)
        handle = client.run_of(signals.greeter, client.send("p", signals.Party.open()))
        for name in ("Ann", "Bob"):
            client.send("p", signals.Party.arrive(name))
        self.node.advance(days=1)
        client.send("p", signals.Party.arrive("Cy"))
        client.send("p", signals.Party.close())
        self.assertEqual(handle.result(), ["Hello, Ann", "Hello, Bob", "Hello, Cy"])

    def test_a_run_sleeps_for_months(self) -> None:
        client = self.start(sleep.Member, sleep.reminders)
        handle = client.run_of(sleep.reminders, client.send("m", sleep.Member.sign_up("ann")))
        self.node.advance(days=61)
        self.assertEqual(self.printed.getvalue(), "to ann: You joined 30 days ago\nto ann: You joined 60 days ago\n")
        self.assertEqual(handle.status().state, "waiting")
        self.node.advance(days=299, hours=1)
        self.assertEqual((handle.status().state, self.printed.getvalue().count("\n")), ("done", 12))

    def test_a_timer_is_moved(self) -> None:
        alarm = updatable_timer.Alarm
        client = self.start(alarm, updatable_timer.ringing)
        now = self.node.wait_until_idle()
        handle = client.run_of(updatable_timer.ringing, client.send("a", alarm.set(now + timedelta(days=1))))
        client.send("a", alarm.move(now + timedelta(days=10)))
        self.node.advance(days=2)
        client.send("a", alarm.move(now + timedelta(days=5)))
        self.node.advance(days=3, hours=1)
        self.assertEqual((handle.result() - now).days, 5)

    def test_an_approval_is_given_denied_or_expires(self) -> None:
        expense = approval.Expense
        client = self.start(expense, approval.approval)
        yes, no, late = (client.run_of(approval.approval, client.send(id, expense.request(5))) for id in "abc")
        self.node.advance(days=2, hours=12)
        client.send("a", expense.decide(True))
        client.send("b", expense.decide(False))
        self.node.advance(hours=13)
        self.assertEqual([one.result() for one in (yes, no, late)], ["approved", "rejected", "expired"])
        self.assertEqual(self.printed.getvalue().count("Please approve"), 3)
        self.assertLessEqual(len(inspect.getsourcelines(approval.approval._function)[0]), 15)

    def test_a_step_polls_each_minute(self) -> None:
        client, path = self.start(polling.Report, polling.fetching), self.directory / "report"
        with self.assertLogs("troupe"):
            handle = client.run_of(polling.fetching, client.send("r", polling.Report.order(str(path))))
            self.node.advance(minutes=4, seconds=30)
        path.write_text("ready")
        self.node.advance(minutes=1)
        self.assertEqual((handle.result(), handle.status().operations[0].attempts), ("ready", 6))

    def test_a_cancelled_export_cleans_up(self) -> None:
        client, path = self.start(cancellation.Export, cancellation.exporting), self.directory / "rows"
        handle = client.run_of(cancellation.exporting, client.send("e", cancellation.Export.start(str(path), 3600)))
        until(self, path.exists)
        handle.cancel()
        self.assertRaises(RunCancelled, handle.result)
        self.assertFalse(path.exists())

    def test_children_run_in_a_window(self) -> None:
        client = self.start(children.Batch, children.Record, children.parent, children.child)
        handle = client.run_of(children.parent, client.send("b", children.Batch.submit(["a b"] * 10)))
        self.assertEqual(handle.result(), 20)
        events = sorted(client.feed(children.Record, follow=False), key=lambda one: (one.time_ms, -one.seq))
        widths = [sum(3 - 2 * one.seq for one in events[:end]) for end in range(len(events))]
        self.assertLessEqual(max(widths), 3)

    def test_a_queue_keeps_its_limit(self) -> None:
        running, widths, convert = set(), [], limited_queue.convert

        async def observed(name: str) -> str:
            running.add(name)
            widths.append(len(running))
            await asyncio.sleep(.2)
            running.remove(name)
            if name == "broken":
                raise ValueError("not a document")
            return await convert(name)

        client = self.start(limited_queue.Upload, limited_queue.converting)
        with mock.patch.object(limited_queue, "convert", observed), self.assertLogs("troupe"):
            broken, *good = (client.run_of("converting", client.send(name, limited_queue.Upload.add("t", name)))
                             for name in ["broken", *"abcd"])
            self.assertEqual([one.result() for one in good], ["a.pdf", "b.pdf", "c.pdf", "d.pdf"])
            self.assertRaisesRegex(RunFailed, "attempt 3: ValueError: not a document", broken.result)
        self.assertLessEqual(max(widths), 2)

    def test_an_agent_uses_tools_with_long_results(self) -> None:
        client = self.start(agent.Chat, agent.agent)
        handle = client.run_of(agent.agent, client.send("c", agent.Chat.ask("why so blue")))
        self.assertEqual(handle.result(), "I have read 600000 characters")
