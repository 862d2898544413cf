#!/usr/bin/env python3
"""What operators see of the runs of process managers: `troupe process`, the HTTP routes, alerts and metrics.

    python3 tests/integration/process_runs.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import os
import pty
import subprocess
import sys
import unittest
from datetime import datetime, timezone
from typing import Any, Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
from cli import run_troupe  # noqa: E402
from node import ROOT, Node, let_the_clock_move, troupe, until  # noqa: E402
from web import Web  # noqa: E402


class FeedOfOneShard(unittest.TestCase):
    def test_starts_at_an_offset_or_at_a_time(self) -> None:
        with Node(args=["--shards", "4"]) as node, Web(node) as web:
            for id_ in "abcdef":
                web.post("/v1/account/%s/Open" % id_, {})
            for amount in range(1, 40):
                let_the_clock_move()
                web.post("/v1/account/a/Deposit", {"amount": amount})
            events = web.get("/v1/account/a/events")["events"]
            feed = "/v1/feed?shard=%d" % events[0]["shard"]
            for event in events[1:]:
                time = datetime.fromtimestamp(event["timeMs"] / 1000, timezone.utc).isoformat()[:-6] + "Z"
                for start in ("&offset=%d" % event["offset"], "&time=" + time):
                    self.assertEqual(web.get(feed + start + "&limit=1")["events"], [event])
            first = web.get(feed + "&time=2001-01-01T00:00:00Z&type=account&id=a&limit=7")
            rest = web.get(feed + "&type=account&id=a&position=" + first["position"])
            self.assertEqual(first["events"] + rest["events"], events)
            self.assertEqual({event["shard"] for event in web.get(feed)["events"]}, {events[0]["shard"]})
            for late in ("&time=2999-01-01T00:00:00Z", "&offset=99999"):
                self.assertEqual(web.get(feed + late)["events"], [])
            for wrong in ("shard=4&offset=1", "shard=4", "offset=1", "shard=0&offset=1&position=end", "shard=x"):
                self.assertEqual(web.get("/v1/feed?" + wrong).status, 400, wrong)


if __name__ == "__main__":
    unittest.main()
