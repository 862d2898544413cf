#!/usr/bin/env python3
"""troupe generate: the programs in generated/ call each other's aggregates through generated modules.

Compiling caller.ts is a test too: tsc must find the mistakes that it marks.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
from node import ROOT, Node, troupe, until  # noqa: E402
from troupe_worker import Counter, Json, Worker  # noqa: E402

BUILT = os.path.join(ROOT, "build", "typescript")


class Odd(Counter):
    """Its names and values are not valid in source code as they are."""

    declaration: Json = {
        "name": "odd", "commands": [{"name": "delete.it", "message": "M"}, {"name": "Context"}],
        "queries": [{"name": "delete.it", "reply": "m"}],
        "events": [{"name": "Echo", "message": "M"}, {"name": "echo"}],
        "enums": [{"name": "None", "values": ['é😀"', "*/ \\"]}],
        "messages": [{"name": "m"}, {"name": "M", "fields": [
            {"name": "a\"'\\`${", "type": "None"}, {"name": "class", "type": "int64", "constants": ["1", "-2"]},
            {"name": "1st", "type": "string", "optional": True, "default_json": json.dumps('"""\\😀')},
            *({"name": name, "type": "string", "optional": True} for name in ("str", "Class", "名", "__proto__"))]}]}

    def decide(self, state: Json, name: str, command: Json) -> list[tuple[str, Json]]:
        return [("Echo", command)]

    def evolve(self, state: Json, name: str, version: int, event: Json) -> None:
        pass


class Aggregates(unittest.TestCase):
    """Runs aggregates in Python, TypeScript and C."""

    folder: str
    env: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)
        node = cls.enterClassContext(Node(args=["--roles", "write", "--shards", "2"]))
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        cls.env = {**os.environ, "TROUPE_URL": node.url, "TROUPE_PATIENCE": "60",
                   "PYTHONPATH": os.path.join(ROOT, "sdk", "python")}
        shutil.copytree(os.path.join(HERE, "generated"), cls.folder, dirs_exist_ok=True)
        os.symlink(os.path.join(BUILT, "node_modules"), os.path.join(cls.folder, "node_modules"))
        with open(os.path.join(cls.folder, "package.json"), "w") as file:
            file.write('{"type": "module"}')
        for program in ([sys.executable, "basket.py"], ["node", "parcel.js"]):
            worker = cls.enterClassContext(subprocess.Popen(program, cwd=cls.folder, env=cls.env))
            cls.addClassCleanup(worker.kill)
        cls.addClassCleanup(Worker(node.url, Odd(), patience_ms=60000).close)
        old = {"type": "notebook", "id": "old", "seq": 1, "event": "NoteCreated", "version": 1, "timeMs": 10**12,
               "data": {"note_id": "n", "subject": "s", "body": "b"}}  # The node upcasts it when it is read.
        pathlib.Path(cls.folder, "old.jsonl").write_text(json.dumps(old) + "\n")
        cls().exits(0, troupe(), "import", "old.jsonl")
        for name in ("basket", "parcel"):
            until(cls(), lambda: cls.execute(troupe(), "describe", name).returncode == 0, 120)

    @classmethod
    def execute(cls, *words: str) -> subprocess.CompletedProcess[str]:
        program = os.path.abspath(words[0]) if os.sep in words[0] else words[0]
        return subprocess.run([program, *words[1:]], cwd=cls.folder, env=cls.env, text=True, timeout=300,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def exits(self, code: int, *words: str) -> str:
        done = self.execute(*words)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout


class Generated(Aggregates):
    def test_typescript_calls_python_and_c(self) -> None:
        self.exits(0, troupe(), "generate", "typescript", "odd", "basket", "account", "parcel", "notebook",
                   "--out", "types.ts")
        self.exits(0, troupe(), "generate", "typescript", "basket", "--bigint", "--out", "big.ts")
        self.exits(0, BUILT + "/node_modules/.bin/tsc", "--noUnusedLocals", "--module", "nodenext", "--skipLibCheck",
                   "--lib", "esnext", "--types", "node", "caller.ts")
        self.exits(0, "node", "caller.js")

    def test_python_calls_typescript_and_c(self) -> None:
        self.exits(0, troupe(), "generate", "python", "odd", "basket", "account", "parcel", "notebook",
                   "--out", "shop.py")
        self.exits(0, sys.executable, "caller.py")

    def test_check_finds_a_stale_module_and_no_other_file_is_overwritten(self) -> None:
        generate = troupe(), "generate", "python"
        self.exits(0, *generate, "--out", "all.py")
        module = pathlib.Path(self.folder, "all.py")
        module.write_bytes(module.read_bytes().replace(b"\n", b"\r\n"))  # as git's autocrlf does
        self.exits(0, *generate, "parcel", "odd", "basket", "odd", "--out", "all.py", "--check")
        self.assertIn("out of date", self.exits(1, *generate, "parcel", "--out", "all.py", "--check"))
        self.assertIn("was not written by troupe generate", self.exits(2, *generate, "--out", "basket.py"))
        self.assertIn("baskets", self.exits(2, *generate, "baskets"))


if __name__ == "__main__":
    unittest.main()
