#!/usr/bin/env python3
"""`troupe init`, `troupe dev` and `trouped --ephemeral`, used as docs/develop.md and docs/test-node.md say."""
import json
import os
import re
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from nng_clients import nngcat, protoc
from node import ROOT, troupe, trouped

PATIENCE_S = 120


class Workspace(unittest.TestCase):
    program = source = "app.py"

    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        self.project, self.temporary = self.home / "project", self.home / "tmp"
        self.project.mkdir()
        self.temporary.mkdir()
        self.env = dict(os.environ, PYTHONPATH=ROOT + "/sdk/python", TMPDIR=str(self.temporary),
                        PATH=os.path.dirname(sys.executable) + ":" + os.environ["PATH"],
                        TROUPED=os.path.abspath(trouped()))

    def troupe(self, *words):
        return subprocess.run([os.path.abspath(troupe()), *words], cwd=self.project, env=self.env, text=True,
                              capture_output=True)

    def until(self, condition):
        end = time.monotonic() + PATIENCE_S
        while not (result := condition()):
            self.assertLess(time.monotonic(), end, self.said())
            time.sleep(.05)
        return result

    def said(self):
        return "".join(path.read_text() for path in self.home.glob("log"))

    def dev(self, waits=True):
        with open(self.home / "log", "w") as log:
            process = subprocess.Popen(
                [os.path.abspath(troupe()), "dev", self.program, "--", "--rpc", "tcp://127.0.0.1:0"],
                cwd=self.project, env=self.env, stdin=subprocess.PIPE, stdout=log, stderr=log)
        self.addCleanup(process.communicate)
        self.addCleanup(process.terminate)
        if waits:
            self.wait_for_worker(1)
        return process

    def wait_for_worker(self, number):
        self.until(lambda: self.said().count("serving counter") >= number)
        self.env["TROUPE_URL"] = re.findall(r"export TROUPE_URL=(\S+)", self.said())[-1]

    def edit(self, old, new):
        """Saves as editors do, by a rename."""
        path = self.project / self.source
        (self.project / ".app.py.new").write_text(path.read_text().replace(old, new))
        (self.project / ".app.py.new").rename(path)

    def add(self, n):
        return json.loads(self.troupe("send", "counter/a", "Add", json.dumps({"n": n}), "--timeout", "120").stdout)


class Project(Workspace):
    def test_dev_reloads_keeps_the_data_and_starts_over_on_request(self):
        self.assertEqual(self.troupe("init", "python").returncode, 0)
        dev = self.dev()
        self.assertRegex(self.said(), r"the console is at http://127.0.0.1:\d+/console")
        self.assertEqual(self.add(2)["seq"], 1)
        self.edit("require(n > 0", "require(n > > 5")
        self.until(lambda: "the worker has ended" in self.said())
        self.edit("n > > 5", "n > 5")
        self.wait_for_worker(2)
        self.assertEqual((self.add(2)["refused"], self.add(6)["seq"]), ("n must be positive", 2))
        self.edit("Added", "Raised")  # The node rejects that, since it has such events.
        self.until(lambda: self.said().count("the worker has ended") == 2)
        self.assertIn("does not accept this worker", self.said())
        dev.stdin.write(b"\n")
        dev.stdin.flush()
        self.wait_for_worker(3)
        self.assertEqual(self.add(6)["seq"], 1)
        dev.terminate()
        self.assertEqual((dev.wait(), list(self.temporary.iterdir())), (0, []))

    def dev_with_held_worker(self, then=""):
        """Starts a worker that waits for a line of input, and runs `then` before the program."""
        self.troupe("init", "python")
        source = self.project / self.source
        source.write_text(f"input()\n{then}\n{source.read_text()}")
        dev = self.dev(waits=False)
        self.env["TROUPE_URL"], = self.until(lambda: re.findall(r"export TROUPE_URL=(\S+)\n", self.said()))
        self.assertIn("CODE_UNAVAILABLE", self.ask_once("counter"))
        return dev

    def ask_once(self, type_):
        request = protoc("--encode", "Batch", b'calls { type: "%s" id: "a" name: "Add" }' % type_.encode())
        return protoc("--decode", "Answers", nngcat("--req", self.env["TROUPE_URL"], request).stdout).decode()

    def test_a_command_waits_for_the_types_of_the_first_worker(self):
        dev = self.dev_with_held_worker()
        dev.stdin.write(b"go\n")
        dev.stdin.flush()
        self.assertEqual(self.add(1)["seq"], 1)
        self.assertIn("CODE_NOT_FOUND", self.ask_once("other"))

    def test_no_command_waits_for_a_first_worker_that_has_ended(self):
        dev = self.dev_with_held_worker(then="raise SystemExit")
        dev.stdin.write(b"go\n")
        dev.stdin.flush()
        self.until(lambda: "CODE_NOT_FOUND" in self.ask_once("counter"))

    def test_nothing_outlives_a_killed_dev(self):
        self.troupe("init", "python")
        dev = self.dev()
        children = Path(f"/proc/{dev.pid}/task/{dev.pid}/children")
        worker, = json.loads(self.troupe("status", "--json").stdout)["sessions"]
        pids = {worker["name"].rsplit(":", 1)[1], *(children.read_text().split() if children.exists() else [])}
        dev.kill()

        def runs(pid):
            try:
                return Path(f"/proc/{pid}/cmdline").read_bytes() != b""
            except OSError:
                return False

        self.until(lambda: not any(map(runs, pids)) and not list(self.temporary.iterdir()))

    def test_the_tests_of_the_python_project_pass(self):
        self.troupe("init", "python")
        run = ("import test_app as t, troupe.testing as k; t.test_the_rules_without_a_node(); "
               "t.test_it_clears_itself_in_a_real_node(k.TestNode)")
        subprocess.run([sys.executable, "-c", run], cwd=self.project, env=self.env, check=True)
        self.until(lambda: not list(self.temporary.iterdir()))  # although nobody has closed the node

    def test_init_overwrites_nothing(self):
        (self.project / "test_app.py").write_text("mine")
        done = self.troupe("init", "python")
        self.assertEqual((done.returncode, os.listdir(self.project)), (2, ["test_app.py"]))
        self.assertIn("test_app.py exists already", done.stderr)
        self.assertIn("expected python, typescript, java", self.troupe("init", "cobol").stderr)
        self.assertIn("cannot read app.py", self.troupe("dev", "app.py").stderr)

    def test_init_only_adds_to_a_package_json(self):
        path = self.project / "package.json"
        path.write_text("{broken")
        self.assertIn("nothing was written: line 1", self.troupe("init", "typescript").stderr)
        path.write_text('{"type": "commonjs"}')
        self.assertIn("npm pkg set type=module", self.troupe("init", "typescript").stderr)
        self.assertEqual(os.listdir(self.project), ["package.json"])
        mine = {"type": "module", "dependencies": {"troupe": "file:t.tgz"}, "devDependencies": {"typescript": "6"},
                "scripts": {"test": 'echo "Error: no test specified" && exit 1', "check": "mine"}}
        path.write_text(json.dumps(mine))
        self.assertEqual(self.troupe("init", "typescript").returncode, 0)
        now = json.loads(path.read_text())
        self.assertEqual((now["dependencies"], now["devDependencies"]["typescript"], now["scripts"]),
                         (mine["dependencies"], "6", {"test": "node --test", "check": "mine"}))
        self.assertIn("@types/node", now["devDependencies"])

    def test_the_node_fires_schedules_and_refuses_bad_requests(self):
        with subprocess.Popen([trouped(), "--ephemeral", "--examples", "yes", "--projection", "bank_totals"],
                              env=self.env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:
            def ask(line):
                print(line, file=node.stdin, flush=True)
                return json.loads(node.stdout.readline())

            self.env["TROUPE_URL"] = json.loads(node.stdout.readline())["url"]
            self.troupe("send", "account/a", "Open")
            self.troupe("schedule", "add", "pay", "every 1d", "account/a", "Deposit", '{"amount":1}')
            self.assertIn("timeMs", ask('{"advanceMs": %d, "timeoutMs": 120000}' % (5 * 86400000)))
            self.assertEqual(json.loads(self.troupe("query", "account/a", "Balance").stdout)["reply"], {"balance": 5})
            self.assertIn("only forward", ask('{"advanceMs": -1}')["error"])
            self.assertIn("advance_ms", ask('{"advance_ms": 1}')["error"])
            self.assertIn("not valid", ask("x" * 5000)["error"])
        self.assertEqual((node.returncode, list(self.temporary.iterdir())), (0, []))


if __name__ == "__main__":
    unittest.main()
