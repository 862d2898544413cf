"""Finds the test cases in the output of a program, and counts those of a whole run."""

import re
from collections.abc import Callable
from typing import NamedTuple

from .processes import Run, how_it_ended


class Cases(NamedTuple):
    """What one program reported. `problem` says why the program itself counts as a failed case."""
    passed: list[str]
    failed: list[str]
    problem: str = ""
    skipped: int = 0


type Reader = Callable[[Run], Cases]


def exit_code(run: Run) -> Cases:
    """Reads a program that is one case."""
    return Cases(["exit code 0"], []) if run.code == 0 else Cases([], [], how_it_ended(run))


def cmocka(run: Run) -> Cases:
    """Reads cmocka's lines. A program may run several groups, each of which announces its number of cases."""
    _, *groups = re.split(r"Running (\d+) test\(s\)", run.text())
    all_passed: list[str] = []
    all_failed: list[str] = []
    is_whole = bool(groups)
    for announced, text in zip(groups[::2], groups[1::2]):
        passed = set(re.findall(r"^\[ +OK \] (\S+)", text, re.M))
        failed = set(re.findall(r"^\[  (?:FAILED|ERROR)  \] (\S+)$", text, re.M))
        skipped = set(re.findall(r"^\[  SKIPPED \] (\S+)$", text, re.M))
        is_whole &= len(passed) + len(failed) + len(skipped) >= int(announced)
        all_passed += sorted(passed)
        all_failed += sorted(failed)
    if all_failed or (run.code == 0 and is_whole):
        return Cases(all_passed, all_failed)
    return Cases(all_passed, [], how_it_ended(run) if run.code != 0 else "ran fewer cases than it announced")


def summary(run: Run) -> Cases:
    """Reads unittest's summary, or else the line "N passed, N failed". Only failed cases have names there."""
    text = run.text()
    own = re.findall(r"^(\d+) passed, (\d+) failed$", text, re.M)
    ran = sum(map(int, re.findall(r"^Ran (\d+) tests?", text, re.M)))
    skipped = sum(map(int, re.findall(r"\bskipped=(\d+)", text)))
    good = bad = 0
    if ran:
        bad = sum(map(int, re.findall(r"\b(?:failures|errors|unexpected successes)=(\d+)", text)))
        good = ran - bad - skipped
    elif own:
        good, bad = map(int, own[-1])
    names = [name.strip() for name in re.findall(r"^(?:FAIL|ERROR): ([^(\n]+)", text, re.M)]
    failed = [names[i] if i < len(names) else f"failed {i + 1}" for i in range(bad)]
    problem = ""
    if not bad and (run.code != 0 or good + skipped == 0):
        problem = how_it_ended(run) if run.code != 0 else "no test case found in its output"
    return Cases([f"passed {i + 1}" for i in range(good)], failed, problem, skipped)


def mutants(run: Run) -> Cases:
    """Each mutant that a test has killed is a case."""
    totals = re.findall(r"^\d+ mutants, (\d+) killed$", run.text(), re.M)
    killed = int(totals[-1]) if totals else 0
    return Cases([f"killed {i + 1}" for i in range(killed)], [], "" if run.code == 0 and killed else how_it_ended(run))


def build(run: Run) -> Cases:
    """A build counts only if it fails."""
    return exit_code(run)._replace(passed=[])


class Result:
    """The cases of a run. A case counts once however many builds run it, and passes if it passes in all."""

    def __init__(self) -> None:
        self.cases: dict[str, bool] = {}

    def add(self, program: str, cases: Cases) -> None:
        for name in cases.passed:
            self.cases.setdefault(f"{program}: {name}", True)
        for name in cases.failed + ([cases.problem] if cases.problem else []):
            self.cases[f"{program}: {name}"] = False

    def failures(self) -> list[str]:
        return [name for name, passed in self.cases.items() if not passed]

    def count(self) -> tuple[int, int]:
        passed = sum(self.cases.values())
        return passed, len(self.cases) - passed
