#!/usr/bin/env python3
"""Runs the programs in docs/code, from which the manual takes its examples. Each asserts what the manual says.

    doc_examples.py                                  those in Python and TypeScript
    doc_examples.py java                             those in Java, after `make java`
    doc_examples.py python/timers java/Timers        some of them
"""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from node import ROOT, troupe, trouped

CODE, BUILT = Path(ROOT, "docs/code"), Path(ROOT, "build")
CHOSEN = [word for word in sys.argv[1:] if not word.startswith("-")] or ["python", "typescript"]
# One JVM runs all programs, because starting one costs more than most of them.
LAUNCHER = """class Launcher {
    public static void main(String[] names) throws Exception {
        for (String name : names) {
            System.err.println("running " + name);
            Class.forName(name).getMethod("main", String[].class).invoke(null, (Object) new String[0]);
        }
        System.exit(0);
    }
}"""


def programs(language):
    return [path for path in sorted(CODE.glob(language + "/*.*"))
            if language in CHOSEN or f"{language}/{path.stem}" in CHOSEN]


class Examples(unittest.TestCase):
    def call(self, *command):
        env = {name: value for name, value in os.environ.items() if not name.startswith("TROUPE")}
        env.update(TROUPE=os.path.abspath(troupe()), TROUPED=os.path.abspath(trouped()), TROUPE_STRICT="1",
                   TROUPE_CONTEXT="none", PYTHONPATH=ROOT + "/sdk/python", PYTHONDONTWRITEBYTECODE="1")
        with tempfile.TemporaryDirectory(prefix="troupe-test-") as folder:
            done = subprocess.run(command, cwd=folder, env=env, text=True, capture_output=True, timeout=300)
        self.assertEqual(done.returncode, 0, (done.stdout + done.stderr)[-8000:])

    def run_python(self):
        for path in programs("python"):
            with self.subTest(path.name):
                self.call(sys.executable, "-W", "error", path)

    def run_typescript(self):
        subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)
        for path in programs("typescript"):
            with self.subTest(path.name):
                self.call("node", BUILT / "typescript/code" / path.name)

    def run_java(self):
        out = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        (out / "Launcher.java").write_text(LAUNCHER)
        classes = f"{BUILT}/java/lib/*:{out}"
        self.call("javac", "-J-XX:TieredStopAtLevel=1", "-cp", classes, "-d", out, "-processor",
                  "io.troupe.processor.TroupeProcessor", out / "Launcher.java", *programs("java"))
        self.call("java", "-ea", "-XX:TieredStopAtLevel=1", "-cp", classes, "Launcher",
                  *(f"{path.stem.lower()}.{path.stem}" for path in programs("java")))


for language in filter(programs, ("python", "typescript", "java")):
    setattr(Examples, "test_" + language, getattr(Examples, "run_" + language))

if __name__ == "__main__":
    if unknown := [word for word in CHOSEN if not (CODE / word).is_dir() and not any(CODE.glob(word + ".*"))]:
        sys.exit(f"docs/code has no {unknown[0]}")
    unittest.main(argv=sys.argv[:1], verbosity=2)
