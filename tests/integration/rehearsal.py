#!/usr/bin/env python3
"""troupe rehearse finds what new code cannot read or reads differently, and writes nothing.

    python3 tests/integration/rehearsal.py        TROUPED and TROUPE name the programs, else build/release
"""
import json
import os
import pty
import shlex
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from cluster_commands import is_gone
from module_releases import Release, release
from node import ROOT, Node, troupe, until
from safe import SafeNode
from work_module import BARE, tearDownModule  # noqa: F401

sys.path.insert(0, os.path.join(ROOT, "sdk", "python"))
from troupe import Client, Command  # noqa: E402

CLEAN, FINDINGS, USAGE, UNAVAILABLE, DENIED = range(5)

# Its arguments are the changes that make it a new release.
PYTHON = """
import os, sys, time
from dataclasses import dataclass
from troupe import Aggregate, Client, command, run
CHANGES = sys.argv[1:]

@dataclass
class Added:
    sku: str
    n: int
    if "rename" in CHANGES:
        remark: str = ""
    else:
        note: str = ""

@dataclass
class Emptied:
    pass

@dataclass
class Line:
    sku: str
    if "grow" in CHANGES:
        gift: bool = False

class Cart(Aggregate, name="cart"):
    if "float" in CHANGES:
        stock: dict[str, int] = {}
        total: float = 0.0
    else:
        total: int = 0
        stock: dict[str, int] = {}
    last: list[Line] = []
    if "grow" in CHANGES:
        visits: int = 0

    @command
    def add(self, sku: str, n: int = 1, times: int = 1, note: str = "") -> list[Added]:
        return [Added(sku, n, note)] * times

    if "forget" not in CHANGES:
        @command
        def empty(self) -> Emptied:
            return Emptied()

    def evolve(self, event) -> None:
        if isinstance(event, Emptied):
            self.total, self.stock = 0, {}
            return
        self.total += event.n * (2 if "double" in CHANGES and event.sku == "odd" or "all" in CHANGES else 1)
        self.last = [Line(event.sku)]
        if not ("skip" in CHANGES and event.sku == "odd"):
            self.stock[event.sku] = event.n
        if event.sku == "poison":
            if "raise" in CHANGES:
                raise KeyError("no poison")
            if "exit" in CHANGES:
                os._exit(9)
            if "hang" in CHANGES:
                time.sleep(3600)

class Coupon(Aggregate):
    @command
    def void(self) -> Emptied:
        return Emptied()

    def evolve(self, event: Emptied) -> None:
        pass

if "send" in CHANGES:
    Client().send("intruder", Cart.add("tea"))
assert "TROUPE_REHEARSAL" not in os.environ or "TROUPE_TOKEN" not in os.environ
run(Cart, *([] if "alone" in CHANGES else [Coupon]), nodes=os.environ["NODE"], patience=60 - 59 * ("hang" in CHANGES))
"""

TYPESCRIPT = """
import { aggregate, t, work } from "troupe";
const changes = process.argv.slice(2);
await work([aggregate("tab", {
  state: { total: t.int.default(0), note: t.string.optional() },
  commands: { Add: { n: t.int } },
  events: { Added: { n: t.int } },
  decide: { Add: (_, data, { emit }) => emit("Added", data) },
  evolve: {
    Added(state, { n }) {
      if (n === 13 && changes.includes("throw")) throw new RangeError("unlucky");
      state.total += n === 7 && changes.includes("double") ? 14 : n;
      if (n === 1 || (n === 13 && !changes.includes("silent"))) state.note = "seen";
    },
  },
})], { nodes: process.env.NODE, patienceMs: 60000 });
"""


class Result:
    def __init__(self, done: "subprocess.CompletedProcess[str]") -> None:
        self.code, self.out, self.error = done.returncode, done.stdout, done.stderr
        self.lines = [json.loads(line) for line in self.out.splitlines() if line.startswith("{")]
        self.summary = self.lines[-1] if self.lines else {}

    def of(self, kind: str, *fields: str) -> list[Any]:
        return sorted(tuple(line[field] for field in fields) for line in self.lines if line["kind"] == kind)

    def counts(self) -> tuple[int, ...]:
        return tuple(self.summary[name] for name in ("same", "different", "unreadable", "notCompared"))


class Case(unittest.TestCase):
    node: Node
    folder: str
    environment: dict[str, str]

    @classmethod
    def open(cls, node: Node) -> None:
        cls.node = cls.enterClassContext(node)
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        os.mkdir(cls.folder + "/tmp")
        cls.environment = dict(os.environ, PYTHONPATH=ROOT + "/sdk/python", TMPDIR=cls.folder + "/tmp",
                               TROUPE_URL=node.url, NODE=node.url)

    @classmethod
    def save(cls, name: str, source: str) -> str:
        with open(os.path.join(cls.folder, name), "w") as file:
            file.write(source)
        return file.name

    @classmethod
    def serve(cls, *program: str) -> "subprocess.Popen[bytes]":
        worker = subprocess.Popen(program, env=cls.environment, stderr=subprocess.PIPE)
        cls.addClassCleanup(lambda: (worker.kill(), worker.communicate()))
        said = worker.stderr.readline()
        while said and b"serving" not in said:
            said = worker.stderr.readline()
        assert said, "the worker has ended"
        return worker

    def troupe(self, *words: str, **environment: str) -> Result:
        return Result(subprocess.run([troupe(), *words], env=self.environment | environment, text=True,
                                     capture_output=True, timeout=300))

    def rehearse(self, code: int, *words: str, **environment: str) -> Result:
        timeout = [] if "--timeout" in words else ["--timeout", "60"]
        result = self.troupe("rehearse", *timeout, *words, **environment)
        self.assertEqual(result.code, code, result.out + result.error)
        self.assertEqual(os.listdir(self.folder + "/tmp"), [])
        return result


class Python(Case):
    """250 plain carts, and some with a story."""
    CARTS, EVENTS = 255, 250 + 4 + 5 + 4501 + 3 + 1

    @classmethod
    def setUpClass(cls) -> None:
        cls.open(Node(args=["--shards", "2"]))
        cls.program = [sys.executable, cls.save("cart.py", PYTHON)]
        cls.serve(*cls.program)
        with Client(cls.node.url, timeout=60) as client:
            def add(id: str, *skus: str, **more: Any) -> None:
                for sku in skus:
                    client.send(id, Command.json("cart", "Add", {"sku": sku, **more}) if sku else
                                Command.json("cart", "Empty"))

            for number in range(250):
                add("plain-%d" % number, "tea")
            add("short", "tea", "tea", "odd", "tea")
            add("again", "odd", "", "tea", "tea", "odd")
            for sku in ("tea", "tea", "tea", "odd", "tea", "tea"):
                add("long", sku, times=1 if sku == "odd" else 900)
            add('sick"', "tea", "poison", "tea")
            add("noted", "tea", note="no sugar")
            client.send("c", Command.json("coupon", "Void"))

    def changed(self, code: int, *changes: str, options: tuple[str, ...] = ()) -> Result:
        return self.rehearse(code, "--json", "--type", "cart", *options, "--", *self.program, *changes)

    def test_the_running_program_is_clean_and_nothing_is_written(self) -> None:
        def stored() -> Any:
            feed = {(e["shard"], e["offset"], e["seq"]): {**e, "position": None} for e in self.troupe("feed").lines}
            return feed, self.troupe("events", "$catalog/types").lines

        before = stored()
        result = self.rehearse(CLEAN, "--json", "--", *self.program, "float")
        self.assertEqual(result.counts(), (self.CARTS + 1, 0, 0, 0))
        self.assertEqual((result.summary["events"], len(result.lines)), (self.EVENTS + 1, 1))
        self.assertEqual(stored(), before)
        self.assertEqual(len(before[1]), 2)

    def test_the_first_differing_event_is_found(self) -> None:
        old = shlex.join(self.program)
        for options in (), ("--against", old):
            result = self.changed(FINDINGS, "double", options=options)
            self.assertEqual(result.of("different", "id", "seq", "event", "field", "old", "new"), [
                ("again", 1, "Added", "total", "1", "2"), ("long", 2701, "Added", "total", "2701", "2702"),
                ("short", 3, "Added", "total", "3", "4")])
            self.assertEqual(result.counts(), (self.CARTS - 3, 3, 0, 0))
            self.assertEqual(result.summary["events"], self.EVENTS)

    def test_findings_are_sentences(self) -> None:
        lines = self.rehearse(FINDINGS, "--", *self.program, "double", "raise").out.splitlines()
        self.assertIn("cart/short differs from event 3 (Added): total was 3, and would be 4; "
                      "after the last, event 4 (Added): total was 4, and would be 5", lines)
        self.assertIn("cart/sick\" cannot be read at event 2 (Added): KeyError: 'no poison'", lines)
        self.assertRegex(lines[-1], r"^256 entities, 4765 events in .* s: 1 cannot be read, 3 differ, 252 are the same")

    def test_a_new_field_is_noted_once_but_a_key_of_a_map_differs(self) -> None:
        result = self.changed(CLEAN, "grow")
        self.assertEqual(result.of("note", "text"), [
            ("only the new states have the field %s, so it is not compared" % name,)
            for name in ("last[].gift", "visits")])
        self.assertEqual(self.changed(FINDINGS, "skip").of("different", "id", "field", "new"),
                         [(id, "stock.odd", "") for id in ("again", "long", "short")])
        self.changed(CLEAN, "skip", "double", options=("--ignore", "stock.odd", "--ignore", "total"))

    def test_an_event_that_is_gone_or_would_lose_a_field_cannot_be_read(self) -> None:
        self.assertEqual(self.changed(FINDINGS, "forget").of("unreadable", "id", "seq", "error"),
                         [("again", 2, "event type Emptied is not known")])
        result = self.changed(FINDINGS, "rename")
        (id, error), = result.of("unreadable", "id", "error")
        self.assertEqual(id, "noted")
        self.assertIn("note", error)
        self.assertIn("upcast", result.of("note", "text")[0][0])

    def test_the_entity_that_ends_or_hangs_the_program_is_named(self) -> None:
        for change, options, how in (("exit", (), "ended with exit code 9"), ("hang", ("--timeout", "10"), "hangs")):
            result = self.changed(FINDINGS, change, options=options)
            (id, seq, error), = result.of("unreadable", "id", "seq", "error")
            self.assertEqual((id, seq, result.counts()), ('sick"', 2, (self.CARTS - 1, 0, 1, 0)))
            self.assertIn("the program " + how, error)

    def test_what_the_old_program_cannot_read_is_not_called_the_same(self) -> None:
        result = self.changed(CLEAN, options=("--against", shlex.join([*self.program, "raise", "forget"])))
        self.assertEqual(result.counts(), (self.CARTS - 2, 0, 0, 2))

    def test_a_sample_is_the_same_each_time_and_the_list_has_a_limit(self) -> None:
        first, second = (self.changed(FINDINGS, "all", options=("--sample", size)) for size in ("26", "10%"))
        self.assertEqual(len(first.of("different", "id")), 26)
        self.assertEqual(first.of("different", "id"), second.of("different", "id"))
        limited = self.changed(FINDINGS, "all", options=("--limit", "3"))
        self.assertEqual((len(limited.lines), limited.summary["notListed"]), (4, self.CARTS - 3))

    def test_a_type_that_the_old_program_served_is_missed(self) -> None:
        words = "--json", "--sample", "1"
        self.assertEqual(self.rehearse(CLEAN, *words, "--", *self.program, "alone").of("note", "type"), [("coupon",)])
        result = self.rehearse(FINDINGS, *words, "--against", shlex.join(self.program), "--", *self.program, "alone")
        self.assertEqual(result.of("type", "type"), [("coupon",)])

    def test_a_renamed_class_is_missed(self) -> None:
        os.mkdir(self.folder + "/renamed")
        program = self.save("renamed/cart.py", PYTHON.replace("Coupon", "Voucher"))
        result = self.rehearse(FINDINGS, "--json", "--sample", "1", "--", sys.executable, program)
        self.assertEqual((result.of("type", "type"), result.of("note", "type")), ([("coupon",)], [("voucher",)]))

    def test_a_backup_is_compared_only_with_an_old_program(self) -> None:
        backup = self.folder + "/one.backup"
        self.assertEqual(self.troupe("backup", backup, "--hurry").code, 0)
        alone = self.rehearse(CLEAN, "--backup", backup, "--", *self.program, "double")
        self.assertIn("note: cart: states are not compared: a backup has no workers", alone.out)
        self.assertNotIn("same", alone.out)
        result = self.changed(FINDINGS, "double", options=("--backup", backup, "--against", shlex.join(self.program)))
        self.assertEqual(result.counts(), (self.CARTS - 3, 3, 0, 0))
        self.assertIn("nowhere", self.rehearse(USAGE, "--backup", self.folder + "/nowhere", "--", "true").error)

    def test_a_program_that_does_not_connect_is_explained(self) -> None:
        for words, texts in (
                (["--", sys.executable, "-c", "import nothing"], ["No module named", "exit code 1 before it conn"]),
                (["--", "no-such-program"], ["no-such-program", "exit code 127"]),
                (["--timeout", "2", "--", "sleep", "3600"], ["has not connected as a worker within 2 s"]),
                (["--timeout", "15", "--", *self.program, "send"], ["makes calls as a client"]),
                (["--type", "crat", "--", *self.program], ['does not serve "crat"; it serves cart']),
                (["--sample", "5 %", "--", "true"], ["--sample: expected"]),
                (self.program, ["a program after --"])):
            error = self.rehearse(USAGE, *words).error
            for text in texts:
                self.assertIn(text, error)
        self.assertNotEqual(self.troupe("state", "cart/intruder").code, 0)

    def test_an_interruption_leaves_nothing_behind(self) -> None:
        child = "sleep 3600 & echo $! > %s/pid.new; mv %s/pid.new %s/pid; wait" % ((self.folder,) * 3)
        process = subprocess.Popen([troupe(), "rehearse", "--timeout", "600", "--", "sh", "-c", child],
                                   env=self.environment, stderr=subprocess.DEVNULL)
        until(self, lambda: os.path.exists(self.folder + "/pid"))
        process.terminate()
        self.assertEqual(process.wait(60), UNAVAILABLE)
        with open(self.folder + "/pid") as file:
            pid = int(file.read())
        until(self, lambda: is_gone(pid))
        self.assertEqual(os.listdir(self.folder + "/tmp"), [])

    def test_a_terminal_gets_a_progress_bar(self) -> None:
        ours, theirs = pty.openpty()
        process = subprocess.Popen([troupe(), "rehearse", "--timeout", "60", "--", *self.program],
                                   env=self.environment | {"TERM": "xterm"}, stdout=theirs, stderr=theirs)
        os.close(theirs)
        with open(ours, "rb", buffering=0) as terminal:
            shown = b""
            while b"are the same" not in shown:
                shown += terminal.read(4096)
            self.assertEqual(process.wait(60), CLEAN)
        self.assertRegex(shown, rb"(?s)^\r\[[# ]{20}\] .*\r\x1b\[K256 entities")


class Guarded(Case):
    def test_reading_rights_suffice_and_a_cluster_without_workers_is_not_compared(self) -> None:
        node = SafeNode(args=["--shards", "2"])
        self.open(node)
        self.environment.update(TROUPE_CA=node.ca, TROUPE_TOKEN=node.token("app", "work *", "command */*"))
        program = [sys.executable, self.save("cart.py", PYTHON)]
        worker = self.serve(*program)
        self.assertEqual(self.troupe("send", "cart/a", "Add", '{"sku": "odd"}').code, 0)
        reader = {"TROUPE_TOKEN": node.token("ci", "status", "events cart/*")}
        self.assertEqual(self.troupe("send", "coupon/a", "Void").code, 0)
        self.assertIn("events coupon/", self.rehearse(DENIED, "--", *program, **reader).error)
        program.append("alone")
        self.assertEqual(self.rehearse(FINDINGS, "--json", "--", *program, "double", **reader).counts(), (0, 1, 0, 0))
        worker.kill()
        until(self, lambda: not self.troupe("status", "--json", **reader).summary["sessions"])
        result = self.rehearse(CLEAN, "--json", "--", *program, "double", **reader)
        self.assertEqual(result.counts(), (0, 0, 0, 1))
        self.assertIn("no worker serves it", result.out)


class TypeScript(Case):
    def test_what_throws_or_differs_is_found(self) -> None:
        subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)
        self.open(Node(args=BARE))
        os.symlink(ROOT + "/build/typescript/node_modules", self.folder + "/node_modules")
        program = ["node", self.save("tab.mjs", TYPESCRIPT)]
        self.serve(*program)
        for id, numbers in {"a": (1, 7, 2), "b": (2, 13), "c": (1,)}.items():
            for n in numbers:
                self.assertEqual(self.troupe("send", "tab/" + id, "Add", '{"n": %d}' % n).code, 0)
        self.assertEqual(self.rehearse(CLEAN, "--json", "--", *program).counts(), (3, 0, 0, 0))
        result = self.rehearse(FINDINGS, "--json", "--", *program, "double", "throw")
        self.assertEqual(result.of("different", "id", "seq", "field"), [("a", 2, "total")])
        self.assertEqual(result.of("unreadable", "id", "seq"), [("b", 2)])
        self.assertIn("unlucky", result.out)
        # An optional field that is no longer set is not mistaken for one that was removed.
        self.assertRegex(self.rehearse(FINDINGS, "--", *program, "silent").out, r"tab/b differs.* note |note.* tab/b")


class Modules(Case):
    def fill(self) -> None:
        for id, hows in {"a": ("", "twice", ""), "b": ("", "", "replay", ""), "c": ("",)}.items():
            for how in hows:
                self.assertEqual(self.troupe("send", "rough/" + id, "Do", json.dumps({"how": how})).code, 0)

    def check(self, *options: str) -> None:
        self.assertEqual(self.rehearse(CLEAN, "--json", *options, "--module", release("first")).counts(), (3, 0, 0, 0))
        result = self.rehearse(FINDINGS, "--json", *options, "--module", release("doubling"))
        self.assertEqual(result.of("different", "id", "seq", "field", "old", "new"), [("a", 2, "count", "2", "3")])

    def test_a_module_of_a_worker(self) -> None:
        self.open(Node(args=BARE))
        Release(self, self.node.url, "first")
        self.fill()
        self.check()
        result = self.rehearse(FINDINGS, "--json", "--module", release("first"), ROUGH_REPLAY="1")
        self.assertEqual((result.of("unreadable", "id", "seq"), result.counts()), ([("b", 3)], (2, 0, 1, 0)))
        self.assertIn("signal 11 in evolve", result.out)

    def test_a_module_of_the_node_and_its_backup(self) -> None:
        self.open(Node(args=BARE + ["--module", release("first")]))
        self.fill()
        self.check()
        keys = ("--keys", self.folder + "/keys")
        self.assertEqual(self.troupe("backup", self.folder + "/one.backup", "--hurry", *keys).code, 0)
        self.check("--backup", self.folder + "/one.backup", *keys, "--against", release("first"))


if __name__ == "__main__":
    unittest.main()
