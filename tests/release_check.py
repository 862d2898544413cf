#!/usr/bin/env python3
"""Runs the checks that CI leaves out, part by part, and prints one table: `make release-check`.

A part that has passed is not run again while its commands and its files are unchanged (release_parts.py). The
results are in tests/release_results.json, which is committed. The logs are in build/release-check/.
"""
import argparse
import hashlib
import json
import os
import random
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TypedDict

from release_parts import PARTS, Part
from runner import processes

RESULTS = "tests/release_results.json"
# No key covers these files: a part's commands and paths are in its own key, and must not change those of the others.
NOT_IN_KEYS = f":!{RESULTS}", ":!tests/release_parts.py"
PART_MINUTES = 15
SKIPPED = re.compile(r"^\S.*: skipped\b.*|^.*\bskipped=[1-9].*|^.*\bSKIPPED\b.*", re.M)


class Result(TypedDict):
    key: str
    outcome: str
    minutes: float
    build_minutes: float
    seed: int
    problems: list[str]


@dataclass
class Runner:
    root: Path
    parts: dict[str, Part]
    seed: int
    hang_seconds: float = 2 * PART_MINUTES * 60  # A build, and a part's checks, are ended after this time.

    def git(self, *words: str) -> bytes:
        return subprocess.check_output(["git", *words], cwd=self.root)

    def key(self, part: Part) -> str:
        """Hashes the part's commands, and its files as they are in the work tree."""
        paths = "--", *part.paths, *NOT_IN_KEYS
        digest = hashlib.sha256(repr(part).encode())
        for name in sorted(set(self.git("ls-files", "-z", "-co", "--exclude-standard", *paths).split(b"\0"))):
            path = self.root / os.fsdecode(name)
            if path.is_symlink() or path.is_file():
                content = os.fsencode(path.readlink()) if path.is_symlink() else path.read_bytes()
                digest.update(b"%b\0%d %d\0%b" % (name, path.lstat().st_mode & 0o100, len(content), content))
        if part.clones:  # The result for a commit without the latest changes must not count once they are committed.
            digest.update(self.git("status", "--porcelain", *paths))
        return digest.hexdigest()[:16]

    def run_command(self, name: str, command: str, deadline: float) -> tuple[str, str]:
        """Returns the outcome, and a line that describes it."""
        began = time.monotonic()
        log = self.root / f"build/release-check/{name}.log"
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("w") as file:
            print("$", command, file=file, flush=True)
            code = processes.supervise(["sh", "-c", command], file, max(deadline - began, 0), {"MAKEFLAGS": ""})
        text = re.sub(r"\x1b\[[0-9;]*m", "", log.read_text(errors="replace"))  # Maven writes colours.
        skipped = SKIPPED.search(text)
        outcome = "HUNG" if code is None else "FAILED" if code != 0 else "incomplete" if skipped else "passed"
        lines = [line for line in text.splitlines()[1:] if line.strip() and not line.startswith("make")]
        said = (skipped[0] if skipped and code == 0 else "".join(lines[-1:]))[:100]
        print(f"  {name:20} {outcome:10} {time.monotonic() - began:4.0f} s  {said}", flush=True)
        return outcome, said

    def run_part(self, name: str, only: str | None = None) -> Result:
        """Runs the part's build, and then all its checks or only the named one."""
        part = self.parts[name]
        print(f"{name}: seed {self.seed}, logs in build/release-check/", flush=True)
        key, began = self.key(part), time.monotonic()
        ends = {"build": self.run_command(f"{name}-build", part.build, began + self.hang_seconds)}
        built = time.monotonic()
        # Checks with equal seeds would make the same choices.
        commands = {check: command.replace("$SEED", str(self.seed + number))
                    for number, (check, command) in enumerate(part.checks.items()) if only in (None, check)}
        if ends["build"][0] == "passed":
            with ThreadPoolExecutor(part.jobs) as pool:
                ends.update(zip(commands, pool.map(
                    lambda check: self.run_command(check, commands[check], built + self.hang_seconds), commands)))
        if self.key(part) != key:
            ends["sources"] = "FAILED", "they have changed during the run"
        outcomes = {outcome for outcome, _ in ends.values()}
        return {"key": key, "seed": self.seed,
                "outcome": next(one for one in ("FAILED", "HUNG", "incomplete", "passed") if one in outcomes),
                "minutes": round((time.monotonic() - built) / 60, 1), "build_minutes": round((built - began) / 60, 1),
                "problems": [check for check, (outcome, _) in ends.items() if outcome != "passed"]}

    def saved(self) -> dict[str, Result]:
        saved: dict[str, Result] = json.loads((self.root / RESULTS).read_text())
        return {name: result for name, result in saved.items() if name in self.parts}

    def outcome(self, name: str) -> str:
        result = self.saved().get(name)
        return "not run" if not result else result["outcome"] if result["key"] == self.key(self.parts[name]) \
            else "outdated"

    def run(self, names: list[str], again: bool = False) -> bool:
        """Runs those of the named parts that have not passed, and prints the table of all."""
        for name in names:
            if again or self.outcome(name) != "passed":
                result = self.run_part(name)
                rows = (f" {json.dumps(part)}: {json.dumps(one)}"
                        for part, one in sorted({**self.saved(), name: result}.items()))
                new = self.root / "build/release-check/results.json"
                new.write_text("{\n" + ",\n".join(rows) + "\n}\n")
                new.replace(self.root / RESULTS)
        results, outcomes = self.saved(), {name: self.outcome(name) for name in self.parts}
        print("\n| part | outcome | minutes | and to build | seed | look at |\n|---|---|---|---|---|---|")
        for name, outcome in outcomes.items():
            if one := results.get(name):
                over = f" (over {PART_MINUTES})" if one["minutes"] > PART_MINUTES else ""
                print(f"| {name} | {outcome} | {one['minutes']}{over} | {one['build_minutes']} | {one['seed']} | "
                      f"{', '.join(one['problems'])} |")
            else:
                print(f"| {name} | {outcome} | | | | |")
        passed = sum(outcome == "passed" for outcome in outcomes.values())
        to_run = sum(outcome in ("not run", "outdated") for outcome in outcomes.values())
        print(f"\n{sum(one['minutes'] for one in results.values()):.0f} minutes in all")
        print(f"{passed} passed, {len(outcomes) - passed - to_run} failed, {to_run} to run")
        return all(outcomes[name] == "passed" for name in names)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PART", help="run only these")
    parser.add_argument("--list", action="store_true", help="print each part's commands, and the table")
    parser.add_argument("--again", action="store_true", help="also run the parts that have passed")
    parser.add_argument("--check", help="run this one check of a part, and record nothing")
    parser.add_argument("--seed", type=int, default=random.randrange(1, 10**8), help="(default: a new one)")
    args = parser.parse_args()
    if unknown := [name for name in args.names if name not in PARTS]:
        parser.error(f"no part is named {unknown[0]}; the parts are: {', '.join(PARTS)}")
    runner = Runner(Path(processes.ROOT), PARTS, args.seed)
    if args.list:
        for name, part in PARTS.items():
            print(f"{name}: {part.build}", *(f"  {check:20} {line}" for check, line in part.checks.items()), sep="\n")
        runner.run([])
        return 0
    os.environ.update(TROUPE_CONTEXT="none", PYTHONDONTWRITEBYTECODE="1",
                      PATH=os.path.dirname(sys.executable) + os.pathsep + os.environ["PATH"])
    processes.exit_on_signals()
    if args.check:
        owners = [name for name, part in PARTS.items() if args.check in part.checks]
        if not owners:
            parser.error(f"no check is named {args.check}; --list prints them")
        return int(runner.run_part(owners[0], args.check)["outcome"] != "passed")
    return int(not runner.run(args.names or list(PARTS), args.again))


if __name__ == "__main__":
    sys.exit(main())
