#!/usr/bin/env python3
"""The conformance suite: the protocol of workers, and every kind of change as rolling deploy and as rollback.

    run.py                                   all rows in all languages
    run.py --language python 'field-*' -v    some rows, with their messages
    run.py protocol                          the protocol rows; "deploys" gives the others
    run.py --language ~/troupe-go/shop       a language of your own: README.md
"""
import argparse
import collections
import fnmatch
import os
import random
import shutil
import signal
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
# An installation has the modules that the suite needs from these directories beside this file.
sys.path += [str(HERE.parent / "client"), str(HERE.parent / "integration")]
import aggregate_rows  # noqa: E402
import cluster_rows  # noqa: E402
import consumer_rows  # noqa: E402
import value_rows  # noqa: E402
from changes import CHANGES, PLANTED, Change  # noqa: E402
from deploy import Deploy, Setup  # noqa: E402
from language import Language, binary, environment  # noqa: E402
from replay import Replay  # noqa: E402
from testbed import Row, Testbed  # noqa: E402

Played = Deploy | Replay | Testbed
TREE = HERE.parents[1 if HERE.parent.name == "tests" else 2]  # An installation has share/troupe/conformance.
PROTOCOL = [*value_rows.ROWS, *aggregate_rows.ROWS, *consumer_rows.ROWS, *cluster_rows.ROWS]
NOT_SHORT = {"timers", "consumers", "tokens", "three-nodes", "one-address-tokens", "one-address-each-node",
             "one-address-advertised"}
PLANTED_SECONDS = 6  # What a planted fault loses never comes, so a slow machine changes nothing.
EVICTED = Change("evicted", "right", "right")  # This row deploys nothing; replay.py plays it.
WIDTH = 22


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", default=["*"], metavar="ROW", help="names or patterns (default: all)")
    parser.add_argument("--language", action="append", metavar="NAME|DIR", help="repeat for more (default: not java)")
    parser.add_argument("--release", type=Path, default=TREE, metavar="TREE",
                        help="the built checkout or the installation to test (default: this one)")
    parser.add_argument("--short", action="store_true", help="leave out the slow protocol rows")
    parser.add_argument("--jobs", type=int, default=6 * (os.cpu_count() or 2), help="rows at once (default: 6 a core)")
    parser.add_argument("--seconds", type=float, default=60, help="to wait for anything (default: 60)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the amounts and the sample")
    parser.add_argument("--sample", type=int, metavar="N", help="run only N of the rows, chosen by the seed")
    parser.add_argument("--keep", action="store_true", help="keep sources, logs and data of rows that fail")
    parser.add_argument("-v", "--verbose", action="store_true", help="print the message of every outcome")
    return parser.parse_args()


def selected(change: Change | Row, args: argparse.Namespace) -> bool:
    if args.short and change.name in NOT_SHORT:
        return False
    group = "protocol" if isinstance(change, Row) else "deploys"
    return group in args.rows or any(fnmatch.fnmatch(change.name, row) for row in args.rows)


def planted(change: Change | Row) -> str:
    """Returns what the oracle must find, if the row runs a faulty program."""
    return change.finds if isinstance(change, Change) else ""


def applies(change: Change | Row, language: Language) -> bool:
    if isinstance(change, Row):
        return language.protocol is not None and change.needs not in language.lacks
    if change is EVICTED:
        return bool(language.replay_start)
    return not language.skips(change.name) and (not change.finds or language.has(change.name))


def passed(change: Change | Row, deploy: Played) -> bool:
    if fault := planted(change):
        return deploy.counts[fault] > 0
    return len(deploy.cells) == len(deploy.PHASES) and all(cell.passed for cell in deploy.cells)


def shown(change: Change | Row, deploy: Played) -> str:
    if fault := planted(change):
        return f"found {deploy.counts[fault]} {fault}" if passed(change, deploy) else "NOT FOUND"
    return " / ".join(cell.outcome if cell.passed else cell.outcome.upper() for cell in deploy.cells)


def explain(title: str, deploy: Played) -> None:
    lines = [title]
    for phase, cell in zip(deploy.PHASES, deploy.cells):
        lines += [f"  {phase}: {cell.outcome}", *(f"    {line}" for line in cell.message.strip().splitlines()[-12:])]
    print("\n".join(lines) + "\n", end="", flush=True)


def main() -> int:
    args = arguments()
    directories = [HERE / name for name in args.language or []] or [
        manifest.parent for manifest in sorted(HERE.glob("*/language.json"), key=lambda path: path.parent.name == "c")
        if manifest.parent.name != "java"]  # It needs Maven: make conformance-java.
    for directory in directories:
        if not (directory / "language.json").exists():
            sys.exit(f"{directory} has no language.json; give a name from {HERE}, or an absolute path")
    languages = [Language(directory) for directory in directories]
    rows: list[Change | Row] = [*CHANGES, *PLANTED, EVICTED, *PROTOCOL]
    changes = [change for change in rows if selected(change, args)]
    if not changes:
        sys.exit(f"no row is called {' or '.join(args.rows)}; see changes.py and README.md in {HERE}")
    pairs = [(change, language) for change in changes for language in languages if applies(change, language)]
    if args.sample:
        chosen = random.Random(args.seed).sample(range(len(pairs)), min(args.sample, len(pairs)))
        pairs = [pairs[index] for index in sorted(chosen)]
    for change, language in pairs:
        if isinstance(change, Change) and change is not EVICTED and not language.has(change.name):
            sys.exit(f'{language.name}/changes.txt lacks "== {change.name} after"; write it, or "skip" and a reason')
    os.environ["TROUPED"] = binary(args.release.resolve(), "trouped")
    if not os.path.exists(os.environ["TROUPED"]):
        sys.exit(f"{os.environ['TROUPED']} is missing: run make all typescript in {args.release}")
    scratch = Path(tempfile.mkdtemp(prefix="troupe-conformance-"))
    setup = Setup(environment(args.release.resolve(), scratch), args.seconds, args.seed, threading.Event())
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))

    def play(change: Change | Row, language: Language) -> Played:
        directory = scratch / f"{language.name}-{change.name}"
        directory.mkdir()
        lost_after = PLANTED_SECONDS if planted(change) == "lost" else args.seconds
        deploy: Played = (Testbed(language, change, directory, setup) if isinstance(change, Row)
                          else Replay(language, directory, setup) if change is EVICTED
                          else Deploy(language, change, directory, setup, lost_after))
        deploy.run()
        if passed(change, deploy):
            shutil.rmtree(directory, ignore_errors=True)  # A child of a worker may still be closing its files.
        if (args.verbose or not passed(change, deploy)) and not setup.interrupted.is_set():
            explain(f"{'ok' if passed(change, deploy) else 'FAIL'}: {change.name} in {language.name}", deploy)
        return deploy

    print(f"{len(pairs)} runs, seed {args.seed}", flush=True)
    pool = ThreadPoolExecutor(args.jobs)
    try:
        # The last rows wait the longest, for timers and leases, so they begin first.
        runs = dict(zip(pairs[::-1], pool.map(lambda pair: play(*pair), pairs[::-1])))
    finally:
        setup.interrupted.set()
        pool.shutdown(cancel_futures=True)
        if not args.keep:
            shutil.rmtree(scratch, ignore_errors=True)
    table = [["row (deploy / rollback)", *(language.name for language in languages)]]
    table += [[change.name, *(shown(change, runs[change, language]) if (change, language) in runs else "-"
                              for language in languages)] for change in changes]
    for name, *cells in table:
        print(f"{name:31}" + " ".join(f"{cell:{WIDTH}}" for cell in cells).rstrip())
    for language in languages:
        if not language.protocol and any(isinstance(change, Row) for change in changes):
            print(f'{language.name} has no protocol program, so those rows did not run; see "protocol" in README.md')
    total: collections.Counter[str] = collections.Counter()
    failed = 0
    for (change, _), deploy in runs.items():
        failed += not passed(change, deploy)
        total += collections.Counter() if planted(change) else deploy.counts
    if args.keep:
        print(f"the rows that failed are in {scratch}")
    print(f"{total['commands']} commands: {total['lost']} lost, {total['doubled']} doubled, "
          f"{total['wrong']} silently wrong")
    print(f"{len(pairs) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
