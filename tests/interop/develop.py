#!/usr/bin/env python3
"""The projects of `troupe init` under the test runners that people use, and `troupe dev` on a terminal.

Needs PyPI, the npm registry, and the packages of `make sdk`.
"""
import glob
import os
import pty
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from node import ROOT, troupe, trouped  # noqa: E402

TROUPE = os.path.abspath(troupe())
OWN_CLIENT = """
import pytest
from app import Counter
from troupe import AsyncClient, Client


def test_a_client_of_the_application_finds_the_node(troupe_node):
    node = troupe_node(Counter)
    with Client() as client:
        client.send("a", Counter.add(3))
    assert node.client.query("a", Counter.value()) == 3


@pytest.mark.asyncio
async def test_in_an_event_loop_and_with_two_nodes(troupe_node):
    first, second = troupe_node(Counter), troupe_node(Counter)
    async with AsyncClient(first.url) as client:
        assert (await client.send("a", Counter.add(1))).seq == 1
    assert second.client.send("a", Counter.add(1)).seq == 1
"""


class Project(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        # No test may reach the cluster that the environment names.
        self.env = dict(os.environ, TROUPED=os.path.abspath(trouped()), TROUPE_URL="tcp://127.0.0.1:9")
        self.env.pop("PYTHONPATH", None)

    def do(self, *words):
        done = subprocess.run(words, cwd=self.home, env=self.env, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=900)
        self.assertEqual(done.returncode, 0, done.stdout)
        return re.sub(r"\x1b\[[0-9;]*m", "", done.stdout)

    def test_python(self):
        self.do(sys.executable, "-m", "venv", ".venv")
        self.do(".venv/bin/pip", "install", *glob.glob(ROOT + "/build/sdk/*.whl"), "pytest", "pytest-xdist",
                "pytest-asyncio", "mypy")
        self.do(TROUPE, "init", "python")
        self.do(".venv/bin/mypy", "--strict", ".")
        (self.home / "test_more.py").write_text(OWN_CLIENT)
        self.assertIn("4 passed", self.do(".venv/bin/pytest", "-W", "error::pytest.PytestUnraisableExceptionWarning",
                                          "-W", "error::ResourceWarning", "-n", "2"))
        self.debug()

    def debug(self):
        """Stops at a breakpoint in a command, looks at a variable, continues, and presses Ctrl-C."""
        app = self.home / "app.py"
        app.write_text(app.read_text().replace("        require(n > 0", "        breakpoint()\n        require(n > 0"))
        pid, terminal = pty.fork()
        if pid == 0:
            os.chdir(self.home)
            os.execve(TROUPE, [TROUPE, "dev", "app.py", "--", "--rpc", "tcp://127.0.0.1:0"], self.env)
        self.addCleanup(os.close, terminal)
        screen = ""

        def shows(pattern):
            nonlocal screen
            while not (found := re.search(pattern, screen)):
                screen += os.read(terminal, 4096).decode()
            return found

        url = shows(r"serving counter at (\S+)\s")[1]
        send = subprocess.Popen([TROUPE, "send", "counter/a", "Add", '{"n":21}', "--url", url, "--timeout", "10m"],
                                stdout=subprocess.PIPE, text=True)
        shows(r"\(Pdb\)")
        # The debugger stays for longer than a worker usually may.
        os.write(terminal, b"p __import__('time').sleep(5) or n * 2\n")
        shows(r"\b42\r\n")
        os.write(terminal, b"continue\n")
        self.assertIn('"seq":1', send.communicate()[0])
        os.write(terminal, b"\x03")
        self.assertEqual(os.waitpid(pid, 0)[1], 0)

    def test_typescript(self):
        self.do("npm", "init", "-y", "--init-type=module")
        self.do("npm", "install", *glob.glob(ROOT + "/build/sdk/*.tgz"))
        self.do(TROUPE, "init", "typescript")
        said = self.do("npm", "install") + self.do("npm", "run", "check") + self.do("npm", "test")
        self.assertRegex(said, r"pass 2\n")
        self.assertNotRegex(said, r"(?i)warn|deprecated|experimental")
        # ts-jest does not accept TypeScript 7, and Jest runs CommonJS.
        self.do("npm", "install", "--save-dev", "vitest", "jest", "ts-jest", "@jest/globals", "typescript@6")
        (self.home / "tsconfig.json").write_text('{"compilerOptions": {"types": ["node"], "target": "es2025"}}')
        test = (self.home / "counter.test.ts").read_text().replace("./counter.ts", "./counter")
        (self.home / "vitest.spec.ts").write_text(test.replace("node:test", "vitest"))
        (self.home / "jest.spec.ts").write_text(test.replace("node:test", "@jest/globals"))
        self.assertIn("2 passed", self.do("npx", "--no", "--", "vitest", "run", "--testTimeout=60000", "vitest.spec"))
        self.assertIn("2 passed", self.do("npx", "--no", "--", "jest", "--preset=ts-jest", "--testTimeout=60000",
                                          "jest.spec"))


if __name__ == "__main__":
    unittest.main()
