#!/usr/bin/env python3
"""troupe generate java: Caller.java calls other languages' aggregates with generated classes. Needs `make java`."""
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/integration"))
from generated_clients import Aggregates  # noqa: E402
from node import troupe  # noqa: E402

QUICK = "-XX:TieredStopAtLevel=1"


class Generated(Aggregates):
    def generate(self, code, words):
        return self.exits(code, troupe(), "generate", "java", *words.split())

    def test_java_calls_python_typescript_and_c(self):
        self.generate(0, "odd basket account parcel notebook --package com.shop --out src.d/java")
        sources = map(str, Path(self.folder, "src.d/java/com/shop").iterdir())
        path = f"classes:{ROOT}/build/java/lib/*"
        self.exits(0, "javac", f"-J{QUICK}", "-cp", path, "-encoding", "ascii", "-Xlint:all,-processing,-path",
                   "-Werror", "-d", "classes", "-processor", "io.troupe.processor.TroupeProcessor", "Caller.java",
                   *sources)
        self.exits(0, "java", QUICK, "-cp", path, "Caller")

    def test_check_writes_nothing_and_no_other_file_is_overwritten(self):
        self.assertIn("out of date", self.generate(1, "--package a --out checked --check"))
        self.assertFalse(Path(self.folder, "checked").exists())
        self.generate(0, "--package a --out checked")
        self.generate(0, "--package a --out checked --check")
        Path(self.folder, "checked/a/Parcel.java").write_text("class Parcel {}")
        self.assertIn("was not written by troupe generate", self.generate(2, "--package a --out checked"))
        for words in ("--out x", "--package a", "--package a/b --out x", "--package a. --out x"):
            self.assertIn("needs a package", self.generate(2, words))

    def test_a_keyword_is_no_package(self):
        for package, word in ("com.new.shop", "new"), ("int", "int"), ("a.while", "while"), ("a._", "_"):
            self.assertIn(f'"{word}" is a keyword', self.generate(2, f"--package {package} --out x"))
        self.generate(0, "--package com.news.in.wait --out x")


if __name__ == "__main__":
    unittest.main()
