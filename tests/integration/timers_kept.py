#!/usr/bin/env python3
"""Timers, schedules and effects after a restore, a recovery, and the move of their module to `troupe work`.

    python3 tests/integration/timers_kept.py        TROUPED and TROUPE name the programs, else build/release
"""
import json
import os
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from cli import DONE, run_troupe
from node import ROOT, Node, let_the_clock_move, program, troupe, until
from receiver import Receiver

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
from troupe_client import INTERNAL, OK, RetryingClient  # noqa: E402

HOUR = 3_600_000
SHARDS = 4
ANSWERS = {"/done": 200, "/parked": 400, "/waits": (500, b"", {"Retry-After": 3600})}


def alarm() -> str:
    return str(program("ALARM", "tests/fixtures/alarm/alarm.so"))


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.receiver = self.enterContext(Receiver(lambda request: ANSWERS[request.path]))

    def open(self, data: str | None = None, module: bool = True) -> None:
        self.node = self.enterContext(Node(data=data, args=[
            "--examples", "no", "--shards", str(SHARDS), "--journal", "256K",
            "--effects-allow", self.receiver.destination, *(["--module", alarm()] if module else [])]))
        self.client = self.enterContext(RetryingClient(self.node.url))

    def troupe(self, *words: str) -> None:
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, DONE, result.out + result.err)

    def do(self, id: str, command: str, type: str = "alarm", /, **fields: Any) -> Any:
        answer = self.client.command(type, id, command, fields)
        self.assertEqual(answer.code, OK, answer)
        return answer

    def operate(self, command: str, /, **fields: Any) -> None:
        self.do("all", command, "$timers", **fields)

    def count(self, id: str, what: str) -> int:
        answer = self.client.query("alarm", id, "Count")
        return int(answer.payload[what]) if answer.code == OK else 0

    def listed(self, what: str) -> list[Any]:
        answer = self.client.query("$timers", "all", what, {})
        self.assertEqual((answer.code, answer.payload.get("missed", [])), (OK, []), answer)
        return [{name: value for name, value in item.items() if name != "place"} for item in answer.payload["items"]]

    def all(self) -> list[list[Any]]:
        # A new node reports this error until its sender has polled the shard.
        until(self, lambda: "no node sends effects" not in str(self.listed("Effects")))
        return [self.listed(what) for what in ("Timers", "Effects", "Schedules")]

    def ring(self, id: str) -> None:
        before = self.count(id, "rang")
        self.do(id, "Set", name="now")
        until(self, lambda: self.count(id, "rang") > before)

    def fill(self) -> list[list[Any]]:
        """One of each state, of which none changes within an hour."""
        for id in "abcd":
            self.do(id, "Set", name="far", after_ms=HOUR, mark=ord(id))
        self.do("b", "Clear", name="far")
        self.ring("a")
        for path in ANSWERS:
            self.do("a", "Call", url=self.receiver.url(path), body=path)
        self.do("b", "Relay", url=self.receiver.url("/done"), to="c")
        until(self, lambda: (self.count("a", "answered"), self.count("c", "answered")) == (2, 1)
              and [item["tries"] for item in self.listed("Effects")] == [1, 1])
        timers, effects, _ = found = self.all()
        self.assertEqual(sorted(item["entity"] for item in timers), ["alarm/a", "alarm/c", "alarm/d"])
        self.assertEqual(sorted(item["state"] for item in effects), ["parked", "waiting"])
        return found

    def assert_kept(self, expected: list[list[Any]]) -> None:
        """And nothing is done again that was done."""
        self.assertEqual(self.all(), expected)
        self.ring("a")
        self.do("a", "Call", url=self.receiver.url("/done"))
        until(self, lambda: self.count("a", "answered") >= 3)
        self.assertEqual([self.count("a", what) for what in ("rang", "answered")], [2, 3])
        self.assertEqual(len([request for request in self.receiver.requests if request.body]), 4)


class Backups(Case):
    def fill(self) -> list[list[Any]]:
        for name in ("paused", "yearly"):
            self.operate("Add", name=name, rule="every 36500d", entity="alarm/s", command="Ring", payload='{"mark":7}')
        self.operate("Pause", name="paused")
        found = super().fill()
        self.assertEqual([item["state"] for item in found[2]], ["paused", "waiting"])
        return found

    def restore(self, *flags: str) -> None:
        data = tempfile.mkdtemp(dir=self.folder)
        self.troupe("restore", self.folder + "/backup", "--data", data, *flags)
        self.node.kill9()
        self.open(data)

    def test_a_restore_has_them_as_they_were_at_its_moment(self) -> None:
        self.open()
        then = self.fill()
        let_the_clock_move()
        changed = self.do("a", "Clear", name="far")
        self.do("e", "Set", name="later", after_ms=HOUR)
        self.operate("Drop", all=True)
        self.operate("Remove", name="yearly")
        last = self.all()
        self.assertEqual([len(items) for items in last], [3, 1, 1])
        self.troupe("backup", self.folder + "/backup", "--hurry")
        self.restore()
        self.assert_kept(last)
        self.restore("--at", f"{changed.shard}:{changed.offset - 1}")
        self.assert_kept(then)

        self.troupe("restore", self.folder + "/backup", "--only", "alarm/a", "--as", "alarm/copy")
        self.assertEqual([self.count("copy", what) for what in ("set", "rang", "asked")], [2, 1, 3])
        self.assertEqual(self.all(), then)

    def test_what_was_under_way_at_the_moment_has_its_effect_once(self) -> None:
        def ends() -> list[int]:
            return [int(part.split("-")[0], 16) for part in self.client.feed("end").position.split(".")[1:]]

        self.open()
        ids = {self.client.query("alarm", str(n), "Count").shard: str(n) for n in range(40)}
        timer = self.do(ids[1], "Set", name="now", url=self.receiver.url("/done"))
        effect = self.do(ids[2], "Call", url=self.receiver.url("/done"))
        self.operate("Add", name="s", rule="every 36500d", entity="alarm/" + ids[3], command="Ring")
        before = ends()
        self.operate("Run", name="s")
        until(self, lambda: ends()[0] == before[0] + 2)  # The run was asked for, and is over.
        until(self, lambda: self.count(ids[1], "answered") == self.count(ids[2], "answered") == 1)
        self.troupe("backup", self.folder + "/backup", "--hurry")
        # Each shard is cut at another step. Schedules are in shard 0.
        self.restore("--at", "f1.%x.%x.%x.%x" % (before[0] + 2, timer.offset, effect.offset, before[3]))
        until(self, lambda: self.count(ids[1], "answered") == self.count(ids[2], "answered") == 1)
        self.assertEqual([self.count(ids[shard], "rang") for shard in (1, 3)], [1, 1])
        keys = [request.key for request in self.receiver.requests]
        self.assertEqual((len(set(keys)), sorted(keys[:2])), (2, sorted(keys[2:])))

    def test_a_recovered_node_has_them(self) -> None:
        self.open()
        then = self.fill()
        self.do("z", "Set", name="soon", after_ms=100)
        self.node.kill9()
        self.troupe("cluster", "recover", self.node.data)
        self.node.start()
        until(self, lambda: self.count("z", "rang") == 1)
        self.assert_kept(then)


class Work(Case):
    def test_a_module_has_them_in_a_process_of_its_own_and_back_in_the_node(self) -> None:
        self.open(module=False)
        worker = self.enterContext(subprocess.Popen([troupe(), "work", "--url", self.node.url, "--module", alarm()],
                                                    stderr=subprocess.DEVNULL))
        self.addCleanup(worker.terminate)
        until(self, lambda: self.client.command("alarm", "first", "Clear", {"name": "x"}).code == OK)
        then = self.fill()
        self.assertEqual([json.loads(item["payload"])["mark"] for item in then[0] if item["entity"] == "alarm/a"], [97])
        self.assertEqual([(event.payload["ok"], event.payload["status"], event.payload["sent"])
                          for event in self.client.events("alarm", "c").events[1:]], [(True, 200, "b relay 0 3")])
        wrong = self.client.command("alarm", "d", "Set", {"name": "a blank"})
        self.assertEqual((wrong.code, self.count("d", "set")), (INTERNAL, 1))
        self.assertIn("the name of a timer must", wrong.error)
        worker.terminate()
        self.assertEqual(worker.wait(60), 0)
        self.node.args += ["--module", alarm()]
        self.node.restart()
        self.assert_kept(then)


if __name__ == "__main__":
    unittest.main()
