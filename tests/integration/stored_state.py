#!/usr/bin/env python3
"""All that a node stores is in the table of docs/storage.md, and only the log of removals grows for ever.

YEAR_STEP_DAYS=1 lets the year pass day by day, which takes about half an hour.
"""
import base64
import contextlib
import os
import random
import re
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from tenants import Case, Meter, Node, Used, run_troupe, until  # noqa: E402
from cli import DONE, REFUSED  # noqa: E402
from receiver import Receiver  # noqa: E402
from troupe import Run, Stored, process  # noqa: E402

MANUAL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "storage.md")
STEP_DAYS = int(os.environ.get("YEAR_STEP_DAYS", "13"))
ORDERS = 300 if STEP_DAYS == 1 else 40  # of each step
QUARTER_DAYS = 91
# What an address, some ids and a few lines compress to. The log of removals grows for each order whatever its size, so
# with orders that hold next to nothing it alone would add more than a tenth in a quarter.
BYTES_OF_AN_ORDER = 200
SHARDS, BYTES_OF_A_REMOVAL, BYTES_OF_A_SWEEP = 4, 12, 120


class Table(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(Node())
        run_troupe("send", "account/a", "Open", url=self.node.url)
        self.node.terminate()

    def test_the_manual_has_the_same_rows_as_the_code(self):
        with open(MANUAL) as file:
            section = file.read().split("## The table of stored state")[1].split("\n## ")[0]
        rows = [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in section.splitlines()]
        documented = [(row[0], name.replace("\\|", "|").strip('"'), *row[3:])
                      for row in rows if row for name in re.findall("`(.*?)`", row[1])]
        counted = run_troupe("verify", self.node.data, "--kinds")
        self.assertEqual(counted.code, DONE, counted.err)
        self.assertCountEqual(documented, [(kind["place"], kind["name"], kind["recovery"], kind["sweep"],
                                            kind["erasure"]) for kind in counted.lines])
        self.assertEqual([kind["count"] for kind in counted.lines if kind["name"] == "*"], [1, 0])

    def test_a_file_without_a_row_is_named(self):
        open(os.path.join(self.node.data, "cache"), "w").close()
        counted = run_troupe("verify", self.node.data, "--kinds")
        self.assertEqual((counted.code, counted.err),
                         (REFUSED, 'troupe: the table of stored state lacks the file "cache"\n'))


@process(Meter, name="billing")
async def billing(event: Stored[Used], run: Run):
    if event.id.startswith("order"):
        await run.step("price", lambda: event.data.amount)
        await run.send("total", Meter.use(event.data.amount))


class Year(Case):
    def measure(self, data):
        usage = self.call("usage", "--json").answer
        sizes = []
        for directory, _, names in os.walk(data):
            for name in names:
                with contextlib.suppress(FileNotFoundError):  # A compaction has just removed it.
                    sizes.append(os.path.getsize(os.path.join(directory, name)))
        own = [one for one in usage["types"] if one["type"] in ("cluster", "process") or "." in one["type"]]
        removals = sum(one["bytes"] for one in usage["types"] if one["type"] == "$removals")
        return {"bytes of records": sum(one["bytes"] for one in usage["types"]),
                "bytes of the meta group": sum(one["bytes"] for one in own),
                "bytes of files": sum(sizes), "files": len(sizes), "bytes of the log of removals": removals}

    def is_swept(self, day):
        status = self.call("query", "$sweeps/all", "Status").answer["reply"]
        return all(int(shard["id"]) == day and shard["state"] == "done" for shard in status["shards"])

    def is_purged(self):
        """During a purge the store has old and new files, and one more segment of the journal."""
        return self.call("status", "--json").answer["store"]["sweeping"] == 0

    def place(self, day, number):
        order = f"order-{day:03}-{number:02}"
        details = base64.b64encode(random.Random(order).randbytes(BYTES_OF_AN_ORDER)).decode()
        for command in Meter.install(str(number)), Meter.visit(details), Meter.use(1):
            self.client.send(order, command)

    def test_the_last_quarter_takes_no_more_than_the_one_before(self):
        data = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        receiver = self.enterContext(Receiver())
        with mock.patch.dict(os.environ, TMPDIR=data):
            self.start(Meter, billing, options=["--effects-allow", receiver.destination])
        self.call("outlet", "add", "hook", "--to", receiver.url(), "--type", "meter")
        self.call("keep", "meter", "28d", "--carry", "Carry", "--idle", "42d")
        customers = self.enterContext(ThreadPoolExecutor(10))
        quarters = [], []
        for day in range(0, 4 * QUARTER_DAYS, STEP_DAYS):
            list(customers.map(self.place, [day] * ORDERS, range(ORDERS)))
            self.call("outlet", "pause", "hook")  # The meta group gets records too.
            self.call("outlet", "resume", "hook")
            today = int(self.node.advance(days=STEP_DAYS).timestamp()) // 86400
            until(self, lambda: self.is_swept(today))  # noqa: B023
            receiver.requests.clear()
            if day >= 2 * QUARTER_DAYS:
                until(self, self.is_purged)
                quarters[day // QUARTER_DAYS - 2].append(self.measure(data))
        self.assertEqual(self.client.state(Meter, "total").total, ORDERS * 4 * QUARTER_DAYS // STEP_DAYS)
        before, last = ({what: sum(one[what] for one in quarter) / len(quarter) for what in quarter[0]}
                        for quarter in quarters)
        print(*(f"{what}: {before[what]:.0f}, then {last[what]:.0f}" for what in last), sep="\n")
        # The log is permanent. It is part of the records and the files, and has a limit of its own.
        growth = last.pop("bytes of the log of removals") - before["bytes of the log of removals"]
        self.assertLess(growth / len(quarters[-1]), ORDERS * BYTES_OF_A_REMOVAL + SHARDS * BYTES_OF_A_SWEEP)
        # Small table files are merged in waves, which only a daily step averages out.
        limits = {**dict.fromkeys(last, 1.1), "files": 1.1 if STEP_DAYS == 1 else 1.5}
        self.assertEqual([what for what in last if last[what] > limits[what] * before[what]], [])


if __name__ == "__main__":
    unittest.main()
