#!/usr/bin/env python3
"""`make release-check` repeats only what a change concerns, and takes no failed or skipped check for a pass."""
import contextlib
import io
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path

from node import ROOT

sys.path.insert(0, os.path.join(ROOT, "tests"))
from release_check import RESULTS, SKIPPED, Runner  # noqa: E402
from release_parts import PARTS, Part  # noqa: E402

COMMANDS = "\n".join(line for part in PARTS.values() for line in (part.build, *part.checks.values()))


class Results(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        self.runner = Runner(self.folder / "tree", {}, 7)
        for name, text in {RESULTS: "{}", ".gitignore": "build", "src/a.c": "", "manual.md": ""}.items():
            self.write(name, text)
        self.runner.git("init", "-q")
        self.commit()
        self.add("good", "true")

    def write(self, name: str, text: str) -> None:
        (self.runner.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.runner.root / name).write_text(text)

    def commit(self) -> None:
        self.runner.git("add", "-A")
        self.runner.git("-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "-qm", "Change")

    def add(self, name: str, command: str, build: str = "") -> None:
        self.runner.parts[name] = Part((".", ":!*.md"), build, {name: f"echo {name} >> {self.folder}/ran; {command}"})

    def check(self, again: bool = False) -> tuple[bool, list[str], list[str]]:
        """Returns whether all have passed, which have run, and the outcomes in the table."""
        (self.folder / "ran").write_text("")
        with contextlib.redirect_stdout(io.StringIO()) as out:
            passed = self.runner.run(list(self.runner.parts), again)
        self.table = out.getvalue()
        return passed, (self.folder / "ran").read_text().split(), re.findall(r"(?m)^\| \w+ \| (.*?) \|", self.table)[1:]

    def test_a_second_run_repeats_only_what_has_not_passed(self) -> None:
        self.add("bad", f"test -e {self.folder}/fixed")
        self.add("partial", "echo 'mangos: skipped, no Go compiler'")
        self.add("unbuilt", "true", build="false")
        self.assertEqual(self.check(),
                         (False, ["good", "bad", "partial"], ["passed", "FAILED", "incomplete", "FAILED"]))
        (self.folder / "fixed").touch()
        self.assertEqual(self.check(), (False, ["bad", "partial"], ["passed", "passed", "incomplete", "FAILED"]))
        self.assertEqual(self.check(again=True)[1], ["good", "bad", "partial"])

    def test_a_result_outlives_other_files_changes_commits_and_a_clone(self) -> None:
        self.write("src/new.c", "")
        self.check()
        self.write("manual.md", "changed")
        self.commit()
        self.runner.git("clone", "-q", ".", "../clone")
        self.runner.root = self.folder / "clone"
        self.assertEqual(self.check(), (True, [], ["passed"]))

    def test_each_change_of_a_parts_files_or_commands_runs_it_again(self) -> None:
        source = self.runner.root / "src/a.c"
        self.check()
        for change in (lambda: source.write_text("changed"), lambda: source.chmod(0o755), source.unlink,
                       lambda: self.write("src/untracked.c", ""), lambda: self.add("good", "true; true")):
            change()
            self.assertEqual(self.runner.outcome("good"), "outdated")
            self.assertEqual(self.check(), (True, ["good"], ["passed"]))

    def test_a_test_of_the_last_commit_says_nothing_about_uncommitted_changes(self) -> None:
        self.runner.parts["good"] = replace(self.runner.parts["good"], clones=True)
        self.write("src/a.c", "changed")
        self.check()
        self.commit()
        self.assertEqual(self.check()[1], ["good"])

    def test_a_result_does_not_count_if_the_sources_changed_meanwhile(self) -> None:
        self.add("good", f"echo changed > {self.runner.root}/src/a.c")
        self.assertFalse(self.check()[0])
        self.write("src/a.c", "")
        self.assertEqual(self.runner.outcome("good"), "FAILED")

    def test_a_check_that_hangs_is_ended(self) -> None:
        self.add("good", "tail -f /dev/null")
        self.runner.hang_seconds = 0.2
        self.assertEqual(self.check()[::2], (False, ["HUNG"]))

    def test_the_table_shows_a_part_that_took_too_long(self) -> None:
        self.check()
        self.write(RESULTS, json.dumps({"good": {**self.runner.saved()["good"], "minutes": 15.1}}))
        self.check()
        self.assertIn("| 15.1 (over 15) |", self.table)

    def test_each_runners_way_of_skipping_is_noticed(self) -> None:
        for line in "OK (skipped=2)", "models not verified, skipped=1", "power cut: SKIPPED, 3 s":
            self.assertRegex(line, SKIPPED)


class Parts(unittest.TestCase):
    def test_they_leave_out_no_run_of_chaos(self) -> None:
        table = Path(ROOT, "tests/chaos/all.py").read_text().partition("FULL = (")[2].partition("\n)")[0]
        for program in re.findall(r'\["(?!test_)(\w+\.py)', table):  # CI runs the tests of the harness.
            self.assertIn(f"tests/chaos/{program}", COMMANDS)

    def test_they_leave_out_no_script_of_interop(self) -> None:
        rules = re.findall(r"(?m)^(interop-[\w-]+):.*\n((?:\t.*\n)+)", Path(ROOT, "packaging/interop.mk").read_text())
        for target, recipe in rules:
            if not re.search(rf"make {target}( |$)", COMMANDS, re.M):
                for script in re.findall(r"tests/\S+\.py", recipe):
                    self.assertIn(script, COMMANDS)

    def test_they_leave_out_no_case_of_a_script_that_they_split(self) -> None:
        for script in "tests/interop/kafka_faults.py", "tests/chaos/sweeps.py":
            named = " ".join(re.findall(script + " (.*)", COMMANDS)).split()
            for name, body in re.findall(r"(?ms)^class (\w+)(.*?)(?=^class |\Z)", Path(ROOT, script).read_text()):
                for case in re.findall(r"def (test_\w+)", body):
                    self.assertEqual(named.count(name) + named.count(f"{name}.{case}"), 1, case)

    def test_they_name_targets_and_scripts_that_exist(self) -> None:
        rules = subprocess.run(["make", "-C", ROOT, "-pn", "help"], text=True, capture_output=True).stdout
        for targets in re.findall(r"\bmake(?: -j\S+)?((?: [a-z][\w-]*)+)", COMMANDS):
            for target in targets.split():
                self.assertTrue(f"\n{target}:" in rules, target)
        for script in re.findall(r"tests/\S+\.py", COMMANDS):
            self.assertTrue(Path(ROOT, script).exists(), script)

    def test_no_two_checks_share_a_log(self) -> None:
        names = [name for part in PARTS.values() for name in part.checks]
        self.assertCountEqual(names, set(names))

    def test_the_simulations_depend_on_the_node_and_not_on_the_manual_or_on_java(self) -> None:
        files = Runner(Path(ROOT), PARTS, 1).git("ls-files", "--", *PARTS["simulations"].paths).decode().split()
        self.assertLessEqual({"Makefile", "sharding/raft/raft.c", "tests/clustersim/main.c"}, set(files))
        self.assertEqual([name for name in files if name.startswith(("docs/", "sdk/java/", "README"))], [])


if __name__ == "__main__":
    unittest.main()
