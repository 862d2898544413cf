"""The build that this one is compared with: BENCH_BEFORE names a tree that is built, or a commit."""

import os
import subprocess
import sys
from typing import NamedTuple

# Targets of make. The rows of nodes need only the first, and a row that lacks one of the second says so.
NEEDED = tuple(f"build/release/{program}" for program in ("cmd/trouped/trouped", "cmd/troupe/troupe", "bench/rpc"))
OTHERS = ("build/release/bench/account.so", "build/release/bench/store", "build/release/bench/raft",
          "build/release/bench/auth", "build/typescript/programs.ok")


class Before(NamedTuple):
    build: str  # its build/release
    name: str  # its commit, where that is known


def _commit(tree: str, name: str) -> str:
    """Empty: git knows none of that name there."""
    return subprocess.run(["git", "-C", tree, "rev-parse", "--short=8", "--verify", "--quiet", "--end-of-options",
                           name + "^{commit}"], capture_output=True, text=True).stdout.strip()


def _lacks(tree: str, targets: tuple[str, ...]) -> list[str]:
    return [target for target in targets if not os.path.exists(f"{tree}/{target}")]


def _build(commit: str) -> str:
    tree = f"build/before/{commit}"
    if lacks := _lacks(tree, NEEDED + OTHERS):
        print(f"building {commit} in {tree}", file=sys.stderr, flush=True)
        os.makedirs(tree, exist_ok=True)
        subprocess.run(["tar", "-x", "-C", tree], input=subprocess.check_output(["git", "archive", commit]), check=True)
        plain = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "MFLAGS"))}
        if subprocess.run(["make", "--silent", "-C", tree, f"-j{os.cpu_count()}", "V=release", *lacks],
                          env=plain, stdout=subprocess.DEVNULL).returncode != 0:
            sys.exit(f"BENCH_BEFORE: {commit} does not build, see {tree}")
    return f"{tree}/build/release"


def find(word: str) -> Before:
    """Builds a commit, once. Ends the program when the word names nothing that can be measured."""
    tree = os.path.expanduser(word)
    if os.path.isdir(tree):
        build = os.path.join(tree, "build/release")
        if lacks := _lacks(tree, NEEDED):
            sys.exit(f"BENCH_BEFORE: {word} is not built: make -C {word} {' '.join(lacks)}")
        name = _commit(tree, "HEAD") if os.path.exists(f"{tree}/.git") else ""
        return Before(build, name or os.path.basename(os.path.abspath(tree)))
    if commit := _commit(".", word):
        return Before(_build(commit), commit)
    sys.exit(f'BENCH_BEFORE: "{word}" is neither a folder nor a commit')
