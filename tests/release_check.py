#!/usr/bin/env python3
"""Runs the checks that CI leaves out, and prints one table: `make release-check`.

A result belongs to one commit, so a second run on that commit repeats only what has not passed. Results
and logs are in build/release-check/. With uncommitted changes, no result is used again.
"""
from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypedDict

from runner import processes

# The python3 on the PATH may be a version manager's, which lacks Debian's modules.
PYTHON = shlex.quote(sys.executable)
OLD = "build/release-check/0.14.0"
# Each commit gets seeds of its own. Those from 2^40 on have all kinds of faults.
SEEDS = '-k -j "$(nproc)" -s $((0x1$(git rev-parse HEAD | cut -c1-10)))'
CLUSTERSIM = 'make -j"$(nproc)" campaign-build && build/campaign/tests/clustersim/clustersim'
# `make chaos` takes hours. In parts, an interruption loses less.
CHAOS = {"node": "test_history.py test_rig.py kill.py powercut.py upgrade.py", "disk": "damage.py",
         "members": "calc_cluster.py transfers.py recovery.py grow.py", "pauses": "failover.py zones.py",
         "sweeps": "sweeps.py", "cluster": "cluster.py", "backups": "backups.py", "workers": "workers.py",
         "together": "together.py", "day": "clustersim"}
# The short ones come first, so that a fault shows early.
CHECKS = {
    "lint": 'make -j"$(nproc)" lint',
    "conformance": "make conformance",
    "conformance-java": "make conformance-java",
    "runbook": f"make tools && RUNBOOK_ALL=1 {PYTHON} tests/integration/runbook.py",
    "damage": f"make tools && {PYTHON} tests/integration/damage_table.py --all",
    "memory": f"make tools && ROOM_SECONDS=60 ROOM_ENTITIES=1000000 {PYTHON} tests/integration/room.py",
    "upgrade": f'mkdir -p {OLD} && git archive 199b906e | tar -x -C {OLD} && make -j"$(nproc)" -C {OLD} && '
               f"make tools && {PYTHON} tests/interop/rolling_upgrade.py {OLD}/build/release/cmd/trouped/trouped",
    "downloads": 'make -j"$(nproc)" test-dist',
    "packages": 'make -j"$(nproc)" test-packages',
    "first-run": f"sh packaging/deps.sh packages && {PYTHON} tests/packages/first_run.py",
    **{f"interop-{name}": f"make interop-{name}"
       for name in ("metrics", "kafka", "history", "bucket", "oidc", "helm", "webhooks", "jvm", "sdks")},
    "openapi-clients": "make interop-clients",
    "fuzz": "make fuzz",
    "spin": "make spin",
    "everything": "make chaos-everything CHAOS_ROUNDS='--seconds 600'",
    "everything-java": "make chaos-everything-java CHAOS_ROUNDS='--seconds 300'",
    "workers-java": "make chaos-workers-java",
    "mutants": "make mutants",
    "sim-groups": f"make tools && build/release/tests/sim/sim -n 100000 {SEEDS}",
    "sim-nights": f"{CLUSTERSIM} nights -n 100 {SEEDS}",
    **{f"sim-{world or 'clusters'}": f"{CLUSTERSIM} {world} -n 20000 {SEEDS}"
       for world in ("", "sweeps", "disasters", "together", "runs")},
    "effects": f"make tools typescript && EFFECTS_LONG=1 {PYTHON} tests/integration/effects.py",
    **{f"chaos-{name}": f"make tools typescript && {PYTHON} tests/chaos/all.py {programs}"
       for name, programs in CHAOS.items()}}
SKIPPED = re.compile(r"^\S.*: skipped\b.*|^.*\bskipped=[1-9].*|^.*\bSKIPPED\b.*", re.M)


class Result(TypedDict):
    commit: str
    command: str
    outcome: str
    seconds: int
    said: str


def run(command: str, commit: str, log: Path) -> Result:
    began = time.monotonic()
    with log.open("w") as file:
        code = processes.supervise(["sh", "-c", command], file, None, {"MAKEFLAGS": ""})
    text = re.sub(r"\x1b\[[0-9;]*m", "", log.read_text(errors="replace"))  # Maven writes colours.
    skipped = SKIPPED.search(text)
    lines = [line for line in text.splitlines() if line.strip() and not line.startswith("make")]
    return {"commit": commit, "command": command, "seconds": round(time.monotonic() - began),
            "outcome": "FAILED" if code != 0 else "incomplete" if skipped else "passed",
            "said": skipped[0] if skipped and code == 0 else "".join(lines[-1:])}


def current_commit() -> str:
    """Returns "" if there are uncommitted changes."""
    is_changed = subprocess.check_output(["git", "status", "--porcelain"])
    return "" if is_changed else subprocess.check_output(["git", "rev-parse", "HEAD"], text=True).strip()


def check(checks: dict[str, str], wanted: list[str], folder: Path, read_commit: Callable[[], str]) -> bool:
    """Runs the wanted checks that have not passed, and prints the table of all."""
    commit = read_commit()
    folder.mkdir(parents=True, exist_ok=True)
    saved = folder / "results.json"
    earlier: dict[str, Result] = json.loads(saved.read_text()) if saved.exists() else {}
    results = {name: one for name, one in earlier.items()
               if commit and (one["commit"], one["command"]) == (commit, checks.get(name))}

    def has_passed(name: str) -> bool:
        return name in results and results[name]["outcome"] == "passed"

    for name in [name for name in wanted if not has_passed(name)]:
        print(f"{name}: {checks[name]} > {folder / name}.log", flush=True)
        result = run(checks[name], commit, folder / f"{name}.log")
        if read_commit() != commit:
            print(f"the sources have changed during the check {name}; start again")
            return False
        results[name] = result
        (folder / "new.json").write_text(json.dumps(results, indent=1))
        (folder / "new.json").replace(saved)
    print(f"\n| check of {commit[:8] or 'uncommitted changes'} | outcome | minutes | last line |\n|---|---|---|---|")
    for name in checks:
        one = results.get(name)
        print(f"| {name} | not run | | |" if one is None else
              f"| {name} | {one['outcome']} | {one['seconds'] / 60:.1f} | {one['said'][:100].replace('|', '/')} |")
    passed = sum(map(has_passed, checks))
    print(f"\n{passed} passed, {len(results) - passed} failed, {len(checks) - len(results)} not run")
    return all(map(has_passed, wanted))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CHECK", help="run only these")
    parser.add_argument("--list", action="store_true", help="print each check's command")
    args = parser.parse_args()
    if unknown := [name for name in args.names if name not in CHECKS]:
        parser.error(f"no check is named {unknown[0]}; the checks are: {', '.join(CHECKS)}")
    if args.list:
        print("\n".join(f"{name:17} {command}" for name, command in CHECKS.items()))
        return 0
    os.chdir(processes.ROOT)
    os.environ.update(TROUPE_CONTEXT="none", PYTHONDONTWRITEBYTECODE="1")
    processes.exit_on_signals()
    return 0 if check(CHECKS, args.names or list(CHECKS), Path("build/release-check"), current_commit) else 1


if __name__ == "__main__":
    sys.exit(main())
