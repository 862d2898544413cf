#!/usr/bin/env python3
"""What `make run` says about missing and old libraries on a system without apt."""
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from node import ROOT


class WithoutApt(unittest.TestCase):
    def setUp(self):
        self.bin = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        for program in ("ar", "awk", "dirname", "pkg-config", "protoc-gen-c"):
            (self.bin / program).symlink_to(shutil.which(program))

    def check(self, includes="-isystem /usr/include/postgresql", compiler=shutil.which("clang-22")):
        env = {"PATH": str(self.bin), "CC": compiler, "INCLUDES": includes, "PKG_CONFIG_PATH": str(self.bin)}
        done = subprocess.run(["/bin/sh", os.path.join(ROOT, "packaging/deps.sh"), "build"], env=env, text=True,
                              capture_output=True)
        return done.returncode, done.stderr

    def test_nothing_is_said_if_all_is_there(self):
        self.assertEqual(self.check(), (0, ""))

    def test_only_what_is_missing_is_listed(self):
        (self.bin / "protoc-gen-c").unlink()
        code, said = self.check(includes="")
        listed = [line.split()[0] for line in said.splitlines()[1:]]
        self.assertEqual((code, listed), (1, ["protoc-gen-c", "libpq-fe.h"]))

    def test_a_compiler_that_is_too_old_is_refused_in_one_line(self):
        old = shutil.which("clang-22") + " -U__clang_major__ -D__clang_major__=21"
        code, said = self.check(compiler=old)
        self.assertEqual((code, said.count("\n")), (1, 1))
        self.assertIn("needs GCC 16 or clang 22", said)

    def test_a_library_that_is_too_old_is_named(self):
        (self.bin / "rocksdb.pc").write_text("Name: rocksdb\nDescription: old\nVersion: 6.11.4\n")
        code, said = self.check()
        self.assertEqual(code, 1)
        self.assertIn("rocksdb 6.11.4 is too old; the build needs 7.8", said)


if __name__ == "__main__":
    unittest.main()
