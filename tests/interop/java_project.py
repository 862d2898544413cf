#!/usr/bin/env python3
"""`troupe init java` and `troupe dev` with Maven, and with Gradle if that is on the PATH. Needs `make install-java`."""
import os
import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from develop import Workspace  # noqa: E402


class Maven(Workspace):
    program, source = "src/main/java/app/App.java", "src/main/java/app/Counter.java"
    template, tests = "java", ["mvn", "-B", "-q", "test"]

    def setUp(self):
        super().setUp()
        self.env["GRADLE_OPTS"] = "-Dorg.gradle.daemon=false"
        self.assertEqual(self.troupe("init", self.template).returncode, 0)

    def test_its_tests_pass_with_the_node_of_the_artifact(self):
        decoy = self.home / "trouped"
        decoy.symlink_to("/bin/false")
        env = {**self.env, "TROUPED": "", "PATH": f"{self.home}:{os.environ['PATH']}"}
        subprocess.run(self.tests, cwd=self.project, env=env, check=True)
        report, = self.project.rglob("TEST-*.xml")
        self.assertEqual(len(re.findall("<testcase ", report.read_text())), 2)

    def test_dev_compiles_each_change_and_keeps_the_data(self):
        dev = self.dev()
        self.assertEqual(self.add(2)["seq"], 1)
        self.edit("require(n > 0", "require(n > > 5")
        self.until(lambda: "the worker has ended" in self.said())
        self.assertIn("illegal start of expression", self.said())
        self.edit("n > > 5", "n > 4")
        self.until(lambda: self.said().count("restarting the worker") == 2)
        self.edit("n > 4", "n > 5")  # This interrupts the build.
        self.wait_for_worker(2)
        self.assertEqual((self.add(5)["refused"], self.add(6)["seq"]), ("n must be positive", 2))
        self.assertEqual(self.said().count("restarting the worker"), 3)
        dev.terminate()
        self.assertEqual((dev.wait(), list(self.temporary.iterdir())), (0, []))


@unittest.skipUnless(shutil.which("gradle"), "needs Gradle 8 or later")
class Gradle(Maven):
    template, tests = "java-gradle", ["gradle", "-q", "test"]


if __name__ == "__main__":
    unittest.main()
